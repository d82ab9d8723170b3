//! BackendTLSPolicy. Tyk trusts the same CAs for all APIs and verifies only the host of a URL, so most fields are problems.

use serde_json::Value;

use super::{
    DecodeError, Key, Meta, Problem, Scope,
    field::{Field, non_empty},
    gateway_tls::CertificateRef,
    text::parse_hostname,
};

/// A BackendTLSPolicy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackendTlsPolicy {
    /// Metadata.
    pub meta: Meta,
    /// The Services of spec.targetRefs, each with the name of a port if it has one.
    pub(crate) targets: Vec<(Key, Option<String>)>,
    /// spec.validation.hostname
    pub(crate) hostname: String,
    /// spec.validation.caCertificateRefs, which only the status needs.
    pub(crate) authorities: Vec<CertificateRef>,
    /// The controllers that have accepted this generation. Ours does so only once no API sends plain text.
    pub(crate) acceptors: Vec<String>,
    /// The fields that Tyk cannot enforce.
    pub(crate) problems: Vec<Problem>,
}

impl BackendTlsPolicy {
    /// Reads a BackendTLSPolicy. `spec.options` belongs to other implementations.
    pub fn decode(value: &Value) -> Result<Self, DecodeError> {
        let meta = Meta::decode(value, Scope::Namespaced)?;
        let ((targets, hostname), problems) = Field::root(value, "spec").collect(|spec| {
            spec.forbid_unknown(&["targetRefs", "validation", "options"]);
            let read = |at: Field<'_>| read_target(at, &meta.key.namespace);
            (
                spec.field("targetRefs").read_each(read),
                read_validation(spec.field("validation")),
            )
        });
        let spec = Field::root(value, "spec");
        let validation = spec.field("validation");
        Ok(Self {
            authorities: validation
                .field("caCertificateRefs")
                .read_each(CertificateRef::read),
            acceptors: super::reported::list_acceptors(value),
            meta,
            targets,
            hostname: hostname.unwrap_or_default(),
            problems,
        })
    }
}

fn read_target(at: Field<'_>, namespace: &str) -> Option<(Key, Option<String>)> {
    let text = |name| non_empty(at.field(name).decode());
    let name = at.require("name", text("name").unwrap_or_default())?;
    let is_service = text("group").is_none() && text("kind").as_deref() == Some("Service");
    is_service.then(|| (Key::new(namespace, name), text("sectionName")))
}

fn read_validation(at: Field<'_>) -> Option<String> {
    let (authorities, names) = (at.field("caCertificateRefs"), at.field("subjectAltNames"));
    let (roots, hostname) = (at.field("wellKnownCACertificates"), at.field("hostname"));
    at.forbid_unknown(&[
        "caCertificateRefs",
        "subjectAltNames",
        "wellKnownCACertificates",
        "hostname",
    ]);
    if authorities.items().len() > 0 {
        authorities.refuse(
            "Tyk cannot trust a CA for one backend alone; add the CA to the gateways' system CAs, and set \
             wellKnownCACertificates: System",
        );
    } else if roots.text() != Some("System") {
        roots.refuse("must be System");
    }
    if names.items().len() > 0 {
        names.refuse("Tyk verifies only the hostname; remove the field");
    }
    hostname.accept(parse_hostname(hostname.text().unwrap_or_default(), false))
}
