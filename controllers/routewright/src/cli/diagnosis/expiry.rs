//! Finds the certificates of listeners that end soon. The listener's conditions report one that has ended.

use jiff::{SignedDuration, Timestamp};
use routewright_tyk::objects::Key;
use serde_json::Value;

use super::link::Link;
use crate::cli::snapshot::{Fields, Query, Snapshot, is_object_name};

/// The reason of a certificate that ends soon.
pub const CERTIFICATE_ENDS: &str = "CertificateEnds";
/// The threshold of the chart's alert.
pub const NOTICE: SignedDuration = SignedDuration::from_hours(7 * 24);

/// A certificate that ends within [`NOTICE`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EndingCertificate {
    /// The end of its validity.
    pub end: Timestamp,
    secret: Key,
}

impl EndingCertificate {
    pub(super) fn to_link(&self) -> Link {
        let message = format!("the certificate ends at {}", self.end);
        Link::warning(format!("Secret {}", self.secret), CERTIFICATE_ENDS, message)
            .with_remedy("Renew the certificate. If cert-manager issues it, describe its Certificate.")
            .with_command(describe_secret(&self.secret))
    }
}

/// Returns the command that shows a Secret's issuer and none of its data; `None` if a name is not safe in a shell.
pub(super) fn describe_secret(secret: &Key) -> Option<String> {
    let (namespace, name) = (&secret.namespace, &secret.name);
    (is_object_name(namespace) && is_object_name(name))
        .then(|| format!("kubectl -n {namespace} describe secret {name}"))
}

/// Returns the certificate of a Gateway or ListenerSet that ends first. Skips a Secret that the user may not read.
pub fn find_ending_certificate(snapshot: &Snapshot, owner: &Value) -> Option<EndingCertificate> {
    let listeners = owner.items("spec.listeners").iter();
    let references = listeners.flat_map(|listener| listener.items("tls.certificateRefs"));
    let ending = references.filter_map(|reference| {
        let secret = reference.target(owner.text("metadata.namespace"));
        let facts = snapshot.ask(Query::StoredCertificate(secret.clone())).ok()?;
        let end = Timestamp::from_second(facts.at("notAfter").as_i64()?).ok()?;
        let left = end.duration_since(snapshot.read_time()?);
        (left.is_positive() && left < NOTICE).then_some(EndingCertificate { end, secret })
    });
    ending.min()
}
