//! Secrets of type `kubernetes.io/tls`: certificate chain and key are parsed, compared and forgotten; an identity stays.
//! Bundles of CAs are public, and stay whole.

use std::{collections::BTreeSet, sync::Arc};

use jiff::Timestamp;
use k8s_openapi::ByteString;
use rustls::{
    SignatureAlgorithm,
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    sign::CertifiedKey,
};
use sha2::{Digest, Sha256};
use x509_parser::{certificate::X509Certificate, extensions::GeneralName};

use super::{hex, text::parse_hostname};
use crate::objects::digest::hash_fields;

/// A digest that detects changes without revealing content: hex SHA-256, or a part of it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Fingerprint(pub String);

impl Fingerprint {
    /// Returns the SHA-256 of some bytes in lower-case hex.
    pub fn of(bytes: &[u8]) -> Self {
        Self(hex(&Sha256::digest(bytes)))
    }
}

/// A certificate with a matching key, unless it comes from [`parse_keyless`] or [`assume_keyless`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Certificate {
    /// Lower-case hex SHA-256 of the leaf's DER: Tyk's id of it without the organisation in front.
    pub leaf: Fingerprint,
    /// Digest of chain and key together: changes when anything to upload changes.
    pub bundle: Fingerprint,
    /// DNS names that the leaf is for, lower-case and sorted: alternative names and the common name, as Tyk reads them.
    pub names: Arc<[String]>,
    /// The end of the leaf's validity; `None` if it has no end.
    pub expires: Option<Timestamp>,
    /// The key is of a kind that Tyk stores, and then cannot read.
    pub is_ed25519: bool,
}

impl Certificate {
    /// Whether Tyk can get the certificate. One without its key only stands for the certificate that Tyk had before.
    pub(crate) fn has_key(&self) -> bool {
        !self.bundle.0.is_empty()
    }

    /// Returns whether a gateway may serve the certificate for a hostname, or for some name below a wildcard. One without
    /// names is served for none, and fits every listener.
    pub(crate) fn is_for(&self, host: &str) -> bool {
        self.names.is_empty() || self.names.iter().any(|name| certifies(name, host))
    }
}

/// A wildcard in a certificate covers one label; one of Gateway API for one or more.
fn certifies(name: &str, host: &str) -> bool {
    if name == host {
        return true;
    }
    match (host.strip_prefix('*'), name.strip_prefix("*.")) {
        // Some name below the wildcard is certified.
        (Some(below), _) => name.strip_suffix(below).is_some_and(|front| !front.is_empty()),
        (None, Some(parent)) => host.split_once('.').is_some_and(|(_, rest)| rest == parent),
        (None, None) => false,
    }
}

/// The most bytes of a chain or a key: it is read whole, and uploaded for each organisation.
const MOST_BYTES: usize = 64 * 1024;

const UNREADABLE_NAMES: &str =
    "the first certificate of tls.crt has names that cannot be read; issue it again";

/// Parses a chain and checks that the key belongs to it. Messages never quote content.
pub(super) fn parse_certificate(chain: Option<&[u8]>, key: Option<&[u8]>) -> Result<Certificate, String> {
    let chain = chain
        .filter(|bytes| !bytes.is_empty())
        .ok_or("tls.crt is missing or empty")?;
    let key = key
        .filter(|bytes| !bytes.is_empty())
        .ok_or("tls.key is missing or empty")?;
    for (name, bytes) in [("tls.crt", chain), ("tls.key", key)] {
        if bytes.len() > MOST_BYTES {
            return Err(format!(
                "{name} has {} bytes, {MOST_BYTES} are the most: leave out certificates that do not belong to the chain",
                bytes.len()
            ));
        }
    }
    let certificates: Vec<CertificateDer<'static>> = CertificateDer::pem_slice_iter(chain)
        .collect::<Result<_, _>>()
        .map_err(|_| "tls.crt is no valid PEM")?;
    let leaf = certificates
        .first()
        .ok_or("tls.crt holds no PEM certificate")?
        .clone();
    let private = PrivateKeyDer::from_pem_slice(key).map_err(|_| "tls.key holds no valid PEM private key")?;

    let parts = certificates
        .iter()
        .map(AsRef::as_ref)
        .chain([private.secret_der()]);
    let bundle = Fingerprint(hash_fields(parts, 32));

    let signing = default_provider()
        .key_provider
        .load_private_key(private)
        .map_err(|_| "tls.key holds a private key of a kind that is not supported; use RSA or ECDSA")?;
    let is_ed25519 = signing.algorithm() == SignatureAlgorithm::ED25519;
    CertifiedKey::new(certificates, signing)
        .keys_match()
        .map_err(|error| match error {
            rustls::Error::InconsistentKeys(_) => {
                "tls.key does not belong to the first certificate of tls.crt"
            }
            _ => "tls.crt does not begin with a valid certificate",
        })?;
    let (_, parsed) = x509_parser::parse_x509_certificate(&leaf).map_err(|_| UNREADABLE_NAMES)?;
    Ok(Certificate {
        leaf: Fingerprint::of(leaf.as_ref()),
        bundle,
        // A certificate without names fits every listener, so unreadable names must not count as none.
        names: read_names(&parsed).ok_or(UNREADABLE_NAMES)?,
        expires: Timestamp::from_second(parsed.validity().not_after.timestamp()).ok(),
        is_ed25519,
    })
}

/// Reads the names of a chain whose key cannot be used. A chain is public, so the result must not get the id of its leaf: that
/// would give any user the key that Tyk's store holds for it.
pub(crate) fn parse_keyless(chain: &[u8]) -> Option<Certificate> {
    let leaf = CertificateDer::from_pem_slice(chain)
        .ok()
        .filter(|_| chain.len() <= MOST_BYTES)?;
    let (_, parsed) = x509_parser::parse_x509_certificate(&leaf).ok()?;
    Some(build_keyless(leaf.as_ref(), read_names(&parsed)?))
}

/// Stands for the earlier certificate of a listener whose chain cannot be read, and so tells no names.
pub(crate) fn assume_keyless(hostname: Option<&String>) -> Certificate {
    build_keyless(&[], hostname.into_iter().cloned().collect())
}

fn build_keyless(leaf: &[u8], names: Arc<[String]>) -> Certificate {
    Certificate {
        leaf: Fingerprint::of(&[b"keyless".as_slice(), leaf].concat()),
        bundle: Fingerprint(String::new()),
        names,
        expires: None,
        is_ed25519: false,
    }
}

/// `width` is the length of a line.
fn write_pem(label: &str, der: &[u8], width: usize) -> String {
    let encoded = serde_json::json!(ByteString(der.to_vec()));
    let lines = encoded.as_str().unwrap_or_default().as_bytes().chunks(width);
    let lines: Vec<_> = lines.map(String::from_utf8_lossy).collect();
    format!(
        "-----BEGIN {label}-----\n{}\n-----END {label}-----\n",
        lines.join("\n")
    )
}

/// Writes a chain and its key anew, so that no comment or second key gets into a document: Tyk replaces tokens in any text.
pub(crate) fn write_bundle(chain: &[u8], key: &[u8]) -> Option<String> {
    let key = PrivateKeyDer::from_pem_slice(key).ok()?;
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    let chain =
        CertificateDer::pem_slice_iter(chain).map(|one| Some(write_pem("CERTIFICATE", &one.ok()?, 64)));
    chain
        .chain([Some(write_pem(label, key.secret_der(), 64))])
        .collect()
}

/// Splits a bundle into one PEM for each certificate. Each is written anew, so that no key or comment gets into a document.
pub(super) fn parse_authorities(bundle: &str) -> Result<Arc<[String]>, String> {
    if bundle.len() > MOST_BYTES {
        return Err(format!(
            "has more than {MOST_BYTES} bytes; keep only the CAs of your clients"
        ));
    }
    let mut found = Vec::new();
    for certificate in CertificateDer::pem_slice_iter(bundle.trim_start_matches('\u{feff}').as_bytes()) {
        let certificate = certificate.map_err(|_| "is no valid PEM")?;
        x509_parser::parse_x509_certificate(&certificate).map_err(|_| "holds an invalid certificate")?;
        found.push(write_pem("CERTIFICATE", &certificate, MOST_BYTES));
    }
    match found.is_empty() {
        true => Err("holds no PEM certificate".to_owned()),
        false => Ok(found.into()),
    }
}

/// Names that Tyk serves a leaf for: all DNS names among its alternative names, and its common name. Go takes names that
/// the Web's rules do not, such as `*.org`: so they are read as written.
fn read_names(parsed: &X509Certificate<'_>) -> Option<Arc<[String]>> {
    let extension = parsed.subject_alternative_name().ok()?;
    let alternative = extension.iter().flat_map(|found| &found.value.general_names);
    let alternative = alternative.filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
        _ => None,
    });
    let common = parsed.subject().iter_common_name();
    let common =
        common.filter_map(|name| Some(std::str::from_utf8(name.as_slice()).ok()?.to_ascii_lowercase()));
    let names: BTreeSet<String> = alternative
        .chain(common.filter(|name| parse_hostname(name, true).is_ok()))
        .collect();
    Some(names.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn self_signed(name: &str) -> (String, String) {
        let made = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
        (made.cert.pem(), made.signing_key.serialize_pem())
    }

    #[test]
    fn a_matching_pair_has_the_fingerprint_of_its_leaf() {
        let made = rcgen::generate_simple_self_signed(["a.example.com".to_owned()]).unwrap();
        let (other, _) = self_signed("b.example.com");
        let chain = format!("{}{other}", made.cert.pem());
        let key = made.signing_key.serialize_pem();
        let found = parse_certificate(Some(chain.as_bytes()), Some(key.as_bytes())).unwrap();
        assert_eq!(found.leaf, Fingerprint::of(made.cert.der()));
        let without_chain =
            parse_certificate(Some(made.cert.pem().as_bytes()), Some(key.as_bytes())).unwrap();
        assert_eq!(without_chain.leaf, found.leaf);
        assert_ne!(
            without_chain.bundle, found.bundle,
            "a longer chain is to be uploaded again"
        );
    }

    #[test]
    fn what_is_no_pair_is_told_without_its_content() {
        let (chain, key) = self_signed("a.example.com");
        let (_, other) = self_signed("b.example.com");
        let cut = chain.replacen("MII", "!!!", 1);
        let broken = "-----BEGIN CERTIFICATE-----\naGVsbG8=\n-----END CERTIFICATE-----\n";
        for (chain, key, says) in [
            (None, Some(key.as_str()), "tls.crt is missing or empty"),
            (Some(""), Some(key.as_str()), "tls.crt is missing or empty"),
            (Some(chain.as_str()), None, "tls.key is missing or empty"),
            (
                Some("hello"),
                Some(key.as_str()),
                "tls.crt holds no PEM certificate",
            ),
            (Some(cut.as_str()), Some(key.as_str()), "tls.crt is no valid PEM"),
            (
                Some(broken),
                Some(key.as_str()),
                "tls.crt does not begin with a valid certificate",
            ),
            (
                Some(chain.as_str()),
                Some("hello"),
                "tls.key holds no valid PEM private key",
            ),
            (
                Some(chain.as_str()),
                Some(other.as_str()),
                "tls.key does not belong to the first certificate of tls.crt",
            ),
        ] {
            let said = parse_certificate(chain.map(str::as_bytes), key.map(str::as_bytes)).unwrap_err();
            assert_eq!(said, says);
        }
    }

    #[test]
    fn names_are_those_that_tyk_serves_the_leaf_for() {
        let mut params = rcgen::CertificateParams::new(
            ["Shop.example.com", "*.b.example.com", "*.org", "*"].map(str::to_owned),
        )
        .unwrap();
        params
            .distinguished_name
            .push(rcgen::DnType::OrganizationName, "Someone");
        params
            .distinguished_name
            .push(rcgen::DnType::CommonName, "bank.example.com");
        let key = rcgen::KeyPair::generate().unwrap();
        let made = params.self_signed(&key).unwrap();
        let found =
            parse_certificate(Some(made.pem().as_bytes()), Some(key.serialize_pem().as_bytes())).unwrap();
        assert_eq!(
            *found.names,
            [
                "*",
                "*.b.example.com",
                "*.org",
                "bank.example.com",
                "shop.example.com"
            ]
        );
        for (host, fits) in [
            ("shop.example.com", true),
            ("x.b.example.com", true),
            ("y.x.b.example.com", false),
            ("b.example.com", false),
            ("*.example.com", true),
            ("*.b.example.com", true),
            ("*.x.b.example.com", false),
            ("*.other.com", false),
            // As the conformance suite of Gateway API has it
            ("second-example.org", true),
            ("a.second-example.org", false),
        ] {
            assert_eq!(found.is_for(host), fits, "{host}");
        }
    }

    #[test]
    fn a_certificate_with_unreadable_names_is_refused() {
        let mut params = rcgen::CertificateParams::default();
        // A list whose entry is no name. rustls accepts the certificate.
        let names = rcgen::CustomExtension::from_oid_content(&[2, 5, 29, 17], vec![0x30, 0x02, 0x05, 0x00]);
        params.custom_extensions.push(names);
        let key = rcgen::KeyPair::generate().unwrap();
        let (chain, key) = (params.self_signed(&key).unwrap().pem(), key.serialize_pem());
        let parsed = parse_certificate(Some(chain.as_bytes()), Some(key.as_bytes()));
        assert_eq!(parsed, Err(UNREADABLE_NAMES.to_owned()));
    }

    #[test]
    fn a_bundle_has_the_chain_and_the_key_and_no_other_text() {
        let (chain, key) = self_signed("a.b");
        let (_, other_key) = self_signed("c.d");
        let saved = format!(
            "subject=env://SECRET\r\n{}{other_key}",
            chain.replace('\n', "\r\n")
        );
        let bundle = write_bundle(saved.as_bytes(), key.as_bytes()).unwrap();
        assert_eq!(bundle, format!("{chain}{key}"));
    }

    #[test]
    fn a_chain_is_bounded_in_bytes() {
        let (chain, key) = self_signed("a.b");
        let long = chain.repeat(MOST_BYTES / chain.len() + 1);
        let said = parse_certificate(Some(long.as_bytes()), Some(key.as_bytes())).unwrap_err();
        assert!(said.contains("65536 are the most"), "{said}");
        let whole = chain.repeat(MOST_BYTES / chain.len());
        assert!(parse_certificate(Some(whole.as_bytes()), Some(key.as_bytes())).is_ok());
    }
}
