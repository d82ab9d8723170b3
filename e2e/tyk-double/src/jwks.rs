//! The public keys of JSON Web Tokens: where they come from, and whether one of them has signed a token.

use std::{
    collections::HashMap,
    io::{Read as _, Write as _},
    net::{TcpStream, ToSocketAddrs as _},
    time::{Duration, Instant},
};

use hmac::{Hmac, KeyInit as _, Mac as _};
use rustls::{
    SignatureScheme,
    crypto::aws_lc_rs::default_provider,
    pki_types::{SubjectPublicKeyInfoDer, pem::PemObject as _},
};
use serde_json::Value;
use sha2::Sha256;
use x509_parser::{prelude::FromDer as _, x509::SubjectPublicKeyInfo};

use crate::{document::text, url::Url};

/// The fetched key sets by API and URL, each with its end.
pub(crate) type KeySets = HashMap<(String, String), (Value, Instant)>;

/// Decodes Base64 of either alphabet by the reader for PEM.
pub(crate) fn decode(text: &str) -> Option<Vec<u8>> {
    let standard = text.replace('-', "+").replace('_', "/");
    let padding = "=".repeat(standard.len().next_multiple_of(4) - standard.len());
    let pem = format!("-----BEGIN PUBLIC KEY-----\n{standard}{padding}\n-----END PUBLIC KEY-----\n");
    Some(
        SubjectPublicKeyInfoDer::from_pem_slice(pem.as_bytes())
            .ok()?
            .to_vec(),
    )
}

/// Fetches a key set by plain HTTP, and blocks meanwhile.
pub(crate) fn fetch(url: &str) -> Option<Value> {
    read_body(&fetch_response(url)?)
}

pub(crate) fn read_body(response: &str) -> Option<Value> {
    serde_json::from_str(response.split_once("\r\n\r\n")?.1).ok()
}

/// Returns the whole response, with its head.
pub(crate) fn fetch_response(url: &str) -> Option<String> {
    let url = Url::parse(url).filter(|url| url.scheme == "http")?;
    let host = &url.authority;
    let mut addresses = host
        .to_socket_addrs()
        .or_else(|_| (host.as_str(), 80).to_socket_addrs())
        .ok()?;
    let patience = Duration::from_secs(5);
    let mut socket = TcpStream::connect_timeout(&addresses.next()?, patience).ok()?;
    socket.set_read_timeout(Some(patience)).ok()?;
    let request = format!("GET {} HTTP/1.0\r\nHost: {host}\r\n\r\n", url.escaped_path());
    socket.write_all(request.as_bytes()).ok()?;
    let mut answer = String::new();
    socket.read_to_string(&mut answer).ok()?;
    Some(answer)
}

fn encode_der(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = content.len().to_be_bytes();
    let digits: Vec<u8> = length.into_iter().skip_while(|byte| *byte == 0).collect();
    let count = u8::try_from(digits.len()).ok().filter(|_| content.len() > 127);
    let head = [tag].into_iter().chain(count.map(|count| 0x80 | count));
    head.chain(digits).chain(content.iter().copied()).collect()
}

/// Encodes two positive numbers as a sequence in DER.
fn encode_pair(numbers: [&[u8]; 2]) -> Vec<u8> {
    let encoded = numbers.map(|number| {
        let mut digits: Vec<u8> = number.iter().copied().skip_while(|byte| *byte == 0).collect();
        if digits.first().is_none_or(|first| *first > 127) {
            digits.insert(0, 0);
        }
        encode_der(2, &digits)
    });
    encode_der(0x30, &encoded.concat())
}

/// Reads one key of a set.
pub(crate) fn read_listed(key: &Value) -> Option<Vec<u8>> {
    let number = |name: &str| decode(text(key, name));
    match text(key, "/kty") {
        "RSA" => Some(encode_pair([&number("/n")?, &number("/e")?])),
        "EC" => Some([vec![4], number("/x")?, number("/y")?].concat()),
        _ => None,
    }
}

/// Reads the Base64 of a public key in PEM, or of the secret for the method `hmac`.
pub(crate) fn read_inline(source: &str, method: &str) -> Option<Vec<u8>> {
    if method == "hmac" {
        return decode(source);
    }
    let der = SubjectPublicKeyInfoDer::from_pem_slice(&decode(source)?).ok()?;
    let (_, key) = SubjectPublicKeyInfo::from_der(&der).ok()?;
    Some(key.subject_public_key.data.to_vec())
}

/// Checks the signature of a token by RS256 for the method `rsa`, by ES256 for `ecdsa`, or by HS256 for `hmac`.
pub(crate) fn verify(token: &str, method: &str, key: &[u8]) -> Option<()> {
    let (signed, signature) = token.rsplit_once('.')?;
    let signature = decode(signature)?;
    let (wanted, signature) = match method {
        "hmac" => {
            let digest = Hmac::<Sha256>::new_from_slice(key).ok()?.chain_update(signed);
            return digest.verify_slice(&signature).ok();
        }
        "rsa" => (SignatureScheme::RSA_PKCS1_SHA256, signature),
        "ecdsa" => {
            let halves = signature.split_at_checked(32)?;
            (SignatureScheme::ECDSA_NISTP256_SHA256, encode_pair(halves.into()))
        }
        _ => return None,
    };
    let mut known = default_provider()
        .signature_verification_algorithms
        .mapping
        .iter();
    let (_, algorithms) = known.find(|(scheme, _)| *scheme == wanted)?;
    algorithms
        .first()?
        .verify_signature(key, signed.as_bytes(), &signature)
        .ok()
}
