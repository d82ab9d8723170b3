//! The certificate store: which bundles Tyk takes, under which id, and what it says about them.

use std::collections::BTreeMap;

use jiff::Timestamp;
use rustls::{
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    sign::CertifiedKey,
};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use x509_parser::{extensions::GeneralName, x509::X509Name};

/// A certificate of the store, without its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// Id in the store: organisation and SHA-256 of the leaf.
    pub id: String,
    /// Organisation of the upload.
    pub org: String,
    /// Its private key was uploaded too.
    pub has_private: bool,
    /// Names that the leaf is for: those of the extension for alternative names, else the common name.
    pub names: Vec<String>,
    /// Common name of the subject.
    pub subject: String,
    /// Common name of the issuer.
    pub issuer: String,
    /// Validity.
    pub not_before: Timestamp,
    /// Validity.
    pub not_after: Timestamp,
}

/// The contents of a bundle, with the key.
#[derive(Clone)]
pub(crate) struct Entry {
    pub(crate) stored: Stored,
    /// The certificate and key in the form that TLS needs.
    pub(crate) served: Option<std::sync::Arc<CertifiedKey>>,
}

/// Why a bundle is not taken; messages as the gateway gives them.
pub(crate) fn read(pem: &[u8], org: &str) -> Result<Entry, String> {
    const NO_PEM: &str = "Failed to decode certificate. It should be PEM encoded.";
    let chain: Vec<CertificateDer<'static>> = CertificateDer::pem_slice_iter(pem)
        .filter_map(Result::ok)
        .collect();
    let leaf = chain.first().ok_or(NO_PEM)?.clone();
    let now = Timestamp::now();
    let mut facts = None;
    for certificate in &chain {
        let found = Facts::of(certificate).ok_or("x509: malformed certificate")?;
        if found.not_after < now {
            return Err("certificate is expired".to_owned());
        }
        facts.get_or_insert(found);
    }
    let facts = facts.ok_or(NO_PEM)?;
    let mut keys = PrivateKeyDer::pem_slice_iter(pem).filter_map(Result::ok);
    let key = keys.next();
    if keys.next().is_some() {
        return Err("Found multiple private keys".to_owned());
    }
    let served = match key {
        None => None,
        Some(key) => {
            let signing = default_provider()
                .key_provider
                .load_private_key(key)
                .map_err(|_| "tls: failed to parse private key")?;
            let certified = CertifiedKey::new(chain, signing);
            certified
                .keys_match()
                .map_err(|_| "tls: private key does not match public key")?;
            Some(std::sync::Arc::new(certified))
        }
    };
    let stored = Stored {
        id: format!("{org}{}", hex::encode(Sha256::digest(&leaf))),
        org: org.to_owned(),
        has_private: served.is_some(),
        names: facts.names,
        subject: facts.subject,
        issuer: facts.issuer,
        not_before: facts.not_before,
        not_after: facts.not_after,
    };
    Ok(Entry { stored, served })
}

impl Stored {
    /// As the detailed list shows it.
    pub(crate) fn basics(&self) -> Value {
        json!({
            "id": self.id,
            "issuer_cn": self.issuer,
            "subject_cn": self.subject,
            "dns_names": self.names,
            "has_private": self.has_private,
            "not_before": self.not_before.to_string(),
            "not_after": self.not_after.to_string(),
            "is_ca": false,
        })
    }

    /// As a single one is shown.
    pub(crate) fn details(&self) -> Value {
        let fingerprint = self.id.strip_prefix(self.org.as_str()).unwrap_or(&self.id);
        json!({
            "id": self.id,
            "fingerprint": fingerprint,
            "has_private": self.has_private,
            "issuer": {"CommonName": self.issuer},
            "subject": {"CommonName": self.subject},
            "not_before": self.not_before.to_string(),
            "not_after": self.not_after.to_string(),
            "dns_names": self.names,
            "is_ca": false,
        })
    }
}

/// Certificates by id.
#[derive(Default)]
pub(crate) struct Store {
    pub(crate) entries: BTreeMap<String, Entry>,
}

impl Store {
    /// Takes a bundle; the id, or the id of the one that has it already.
    pub(crate) fn add(&mut self, entry: Entry) -> Result<String, String> {
        let id = entry.stored.id.clone();
        if self.entries.contains_key(&id) {
            return Err(id);
        }
        self.entries.insert(id.clone(), entry);
        Ok(id)
    }

    /// Certificates of an organisation; all if it is empty.
    pub(crate) fn of<'a>(&'a self, org: &'a str) -> impl Iterator<Item = &'a Stored> {
        self.entries
            .values()
            .map(|entry| &entry.stored)
            .filter(move |stored| org.is_empty() || stored.org == org)
    }
}

/// The fields that are read from a certificate's DER.
struct Facts {
    names: Vec<String>,
    subject: String,
    issuer: String,
    not_before: Timestamp,
    not_after: Timestamp,
}

impl Facts {
    fn of(der: &[u8]) -> Option<Self> {
        let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
        let alternatives = certificate.subject_alternative_name().ok()?;
        let names = alternatives.iter().flat_map(|found| &found.value.general_names);
        let dns_name = |name: &GeneralName<'_>| match name {
            GeneralName::DNSName(name) => Some((*name).to_owned()),
            _ => None,
        };
        let validity = certificate.validity();
        Some(Self {
            names: names.filter_map(dns_name).collect(),
            subject: read_common_name(certificate.subject()),
            issuer: read_common_name(certificate.issuer()),
            not_before: Timestamp::from_second(validity.not_before.timestamp()).ok()?,
            // RFC 5280 writes "no expiry" as the last second of 9999, which a Timestamp cannot hold.
            not_after: Timestamp::from_second(validity.not_after.timestamp()).unwrap_or(Timestamp::MAX),
        })
    }
}

fn read_common_name(name: &X509Name<'_>) -> String {
    let first = name.iter_common_name().next();
    String::from_utf8_lossy(first.map_or(&[], |attribute| attribute.as_slice())).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bundle_is_known_by_its_leaf() {
        let made = rcgen::generate_simple_self_signed(["a.example.com".to_owned()]).unwrap();
        let pem = format!("{}{}", made.signing_key.serialize_pem(), made.cert.pem());
        let entry = read(pem.as_bytes(), "org1").unwrap();
        assert_eq!(
            entry.stored.id,
            format!("org1{}", hex::encode(Sha256::digest(made.cert.der())))
        );
        assert!(entry.stored.has_private);
        assert_eq!(entry.stored.names, ["a.example.com"]);
        assert!(entry.stored.not_after > Timestamp::now());
        let bare = read(made.cert.pem().as_bytes(), "org1").unwrap();
        assert!(!bare.stored.has_private);
        assert_eq!(bare.stored.id, entry.stored.id);
    }

    #[test]
    fn what_is_no_pair_is_told() {
        let one = rcgen::generate_simple_self_signed(["a.example.com".to_owned()]).unwrap();
        let two = rcgen::generate_simple_self_signed(["b.example.com".to_owned()]).unwrap();
        let mut past = rcgen::CertificateParams::new(["a.example.com".to_owned()]).unwrap();
        past.not_after = rcgen::date_time_ymd(2001, 1, 1);
        let past = past.self_signed(&one.signing_key).unwrap();
        for (pem, says) in [
            (
                "hello".to_owned(),
                "Failed to decode certificate. It should be PEM encoded.",
            ),
            (past.pem(), "certificate is expired"),
            (
                format!("{}{}", one.cert.pem(), two.signing_key.serialize_pem()),
                "tls: private key does not match public key",
            ),
        ] {
            assert_eq!(read(pem.as_bytes(), "").err().as_deref(), Some(says));
        }
    }
}
