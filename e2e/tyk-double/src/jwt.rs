//! JSON Web Tokens: their claims, and authentication by RS256 with a key in the document. Policies are not modelled.

use jiff::Timestamp;
use rustls::{
    SignatureScheme,
    crypto::aws_lc_rs::default_provider,
    pki_types::{SubjectPublicKeyInfoDer, pem::PemObject as _},
};
use serde_json::Value;
use x509_parser::{prelude::FromDer as _, x509::SubjectPublicKeyInfo};

/// Decodes Base64 of either alphabet by the reader for PEM.
fn decode(text: &str) -> Option<Vec<u8>> {
    let standard = text.replace('-', "+").replace('_', "/");
    let padding = "=".repeat(standard.len().next_multiple_of(4) - standard.len());
    let pem = format!("-----BEGIN PUBLIC KEY-----\n{standard}{padding}\n-----END PUBLIC KEY-----\n");
    Some(
        SubjectPublicKeyInfoDer::from_pem_slice(pem.as_bytes())
            .ok()?
            .to_vec(),
    )
}

/// Returns the claims of a token without looking at its signature.
pub(crate) fn read_claims(token: &str) -> Option<Value> {
    serde_json::from_slice(&decode(token.split('.').nth(1)?)?).ok()
}

/// Checks a token against `source`, the Base64 of a public key in PEM. The error is status and message of Tyk's answer.
pub(crate) fn authenticate(token: &str, source: &str) -> Result<(), (u16, &'static str)> {
    if token.is_empty() {
        return Err((400, "Authorization field missing"));
    }
    let claims = verify(token, source).ok_or((403, "Key not authorized"))?;
    match claims.get("exp").and_then(Value::as_i64) {
        Some(end) if end < Timestamp::now().as_second() => {
            Err((401, "Key not authorized: token has expired"))
        }
        _ => Ok(()),
    }
}

fn verify(token: &str, source: &str) -> Option<Value> {
    let (signed, signature) = token.rsplit_once('.')?;
    let der = SubjectPublicKeyInfoDer::from_pem_slice(&decode(source)?).ok()?;
    let (_, key) = SubjectPublicKeyInfo::from_der(&der).ok()?;
    let mut known = default_provider()
        .signature_verification_algorithms
        .mapping
        .iter();
    let (_, algorithms) = known.find(|(scheme, _)| *scheme == SignatureScheme::RSA_PKCS1_SHA256)?;
    algorithms
        .first()?
        .verify_signature(
            &key.subject_public_key.data,
            signed.as_bytes(),
            &decode(signature)?,
        )
        .ok()?;
    read_claims(token)
}
