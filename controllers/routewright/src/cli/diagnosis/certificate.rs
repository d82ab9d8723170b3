//! Judges a served certificate by its hostname, the time and the Secrets that should hold it. Does not judge its issuer.

use jiff::Timestamp;
use routewright_tyk::objects::Key;
use serde_json::Value;

use super::link::Link;
use crate::cli::snapshot::{Fields, Gap};

/// Bounds a message: a certificate can have hundreds of names.
const MAX_NAMES: usize = 5;

/// A Secret of a listener or an Ingress.
pub(super) struct StoredCertificate<'a> {
    pub(super) secret: Key,
    /// The reply to [`Query::StoredCertificate`](crate::cli::snapshot::Query::StoredCertificate).
    pub(super) facts: Result<&'a Value, Gap>,
}

/// The standard that a certificate must meet.
pub(super) struct Expectation<'a> {
    pub(super) host: &'a str,
    pub(super) now: Timestamp,
    pub(super) stored: &'a [StoredCertificate<'a>],
}

pub(super) fn list_names(facts: &Value) -> impl Iterator<Item = &str> {
    facts.items("names").iter().filter_map(Value::as_str)
}

/// Whether a client accepts a certificate for a host. Unlike in Gateway API, a wildcard covers only one label.
pub(super) fn covers_host(facts: &Value, host: &str) -> bool {
    let wildcard = host.split_once('.').map(|(_, parent)| format!("*.{parent}"));
    list_names(facts).any(|name| name == host || Some(name) == wildcard.as_deref())
}

fn read_time(facts: &Value, field: &str) -> Timestamp {
    // The year 9999, which means "no end", is partly beyond the range of a Timestamp.
    Timestamp::from_second(facts.at(field).as_i64().unwrap_or_default()).unwrap_or(Timestamp::MAX)
}

fn describe_facts(facts: &Value) -> String {
    let mut names: Vec<&str> = list_names(facts).take(MAX_NAMES + 1).collect();
    if let Some(last) = names.get_mut(MAX_NAMES) {
        *last = "more";
    }
    if names.is_empty() {
        names.push("no hostname");
    }
    format!(
        "for {}, valid until {}",
        names.join(", "),
        read_time(facts, "notAfter")
    )
}

impl Expectation<'_> {
    /// Returns the reason why every client refuses a certificate.
    fn find_fault(&self, subject: &str, facts: &Value) -> Option<Link> {
        let start = read_time(facts, "notBefore");
        let (reason, fault) = if !covers_host(facts, self.host) {
            ("CertificateForOtherHost", format!("does not cover {}", self.host))
        } else if self.now > read_time(facts, "notAfter") {
            ("CertificateExpired", "has expired".to_owned())
        } else if self.now < start {
            ("CertificateNotYetValid", format!("is not valid before {start}"))
        } else {
            return None;
        };
        let message = format!("the certificate {fault}: it is {}", describe_facts(facts));
        Some(Link::broken(subject, reason, message))
    }

    /// Returns a finding if no Secret has a usable certificate. Such a Secret explains a failed handshake.
    pub(super) fn judge_stored(&self) -> Option<Link> {
        let find_fault = |one: &StoredCertificate<'_>| {
            self.find_fault(&format!("Secret {}", one.secret), one.facts.as_ref().ok()?)
        };
        let faults: Vec<Link> = self.stored.iter().map(find_fault).collect::<Option<_>>()?;
        // The certificate for this host matters more than those for other hosts.
        let fault = faults
            .into_iter()
            .min_by_key(|link| link.reason == "CertificateForOtherHost")?;
        Some(fault.with_remedy(format!(
            "Put a valid certificate for {} into the Secret.",
            self.host
        )))
    }

    pub(super) fn judge_served(&self, subject: &str, served: &Value) -> Link {
        let description = describe_facts(served);
        let source = self.stored.iter().find(|one| one.facts == Ok(served));
        let unread = self
            .stored
            .iter()
            .find_map(|one| Some((&one.secret, one.facts.as_ref().err()?)));
        if source.is_none() && unread.is_none() && !self.stored.is_empty() {
            let secrets: Vec<String> = self.stored.iter().map(|one| one.secret.to_string()).collect();
            let message = format!(
                "the served certificate, {description}, is not that of Secret {}",
                secrets.join(" or ")
            );
            return Link::broken(subject, "CertificateMismatch", message).with_remedy(
                "If the Secret has just changed, ask again. Otherwise read the gateway's log, and look for a paused route or another listener that has a certificate for this name.",
            );
        }
        if let Some(fault) = self.find_fault(subject, served) {
            return fault.with_remedy(format!(
                "Check that the TLS Secret of the Ingress or listener exists, and has a valid certificate for {}. If it has, read the gateway's log.",
                self.host
            ));
        }
        match (source, unread) {
            (Some(one), _) => Link::ok(subject, format!("that of Secret {}, {description}", one.secret)),
            (None, Some((secret, gap))) => Link::unknown(
                subject,
                format!("whether it is that of Secret {secret}: {gap}. It is {description}"),
            ),
            (None, None) => Link::ok(subject, description),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_certificate_must_cover_the_host_and_the_present() {
        let facts = json!({"names": ["*.shop.test", "10.0.0.1"], "notBefore": 100, "notAfter": 200});
        for (host, second, reason) in [
            ("a.shop.test", 100, None),
            ("10.0.0.1", 200, None),
            ("shop.test", 150, Some("CertificateForOtherHost")),
            ("a.b.shop.test", 150, Some("CertificateForOtherHost")),
            ("a.shop.test", 99, Some("CertificateNotYetValid")),
            ("a.shop.test", 201, Some("CertificateExpired")),
        ] {
            let now = Timestamp::from_second(second).unwrap();
            let fault = Expectation {
                host,
                now,
                stored: &[],
            }
            .find_fault("", &facts);
            assert_eq!(
                fault.map(|link| link.reason).as_deref(),
                reason,
                "{host} at {second}"
            );
        }
    }
}
