//! Sends a client's handshake and request to an address, and judges the outcome. The walks choose the visits.

use std::net::Ipv6Addr;

use routewright_tyk::{installation::markers::LOGIN_SERVICE, model::intersect_hosts, objects::Key};
use serde_json::Value;

use super::{
    certificate::{Expectation, StoredCertificate, covers_host, list_names},
    chain::Chain,
    link::{Health, Link},
    request::build_url,
    traffic::NO_SELECTOR,
};
use crate::cli::{
    output::count_noun,
    snapshot::{Fields, Gap, Query, Snapshot, is_object_name},
};

const MAX_VISITS: usize = 16;
const MAX_SECRETS: usize = 8;

/// The kind of backend, which decides what an answer means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content {
    /// Any application.
    Application,
    /// The website of a bucket.
    Website,
}

impl Content {
    /// Returns the content behind a bucket's child. The login of a private site is an application, and may answer 403.
    pub(super) fn of_child(child: &Value) -> Self {
        if child.at("metadata.annotations").get(LOGIN_SERVICE).is_some() {
            Self::Application
        } else {
            Self::Website
        }
    }
}

/// One way of a client to an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Visit<'a> {
    pub(super) address: &'a str,
    pub(super) scheme: String,
    /// May be a wildcard, or empty for every host.
    pub(super) hostname: String,
    pub(super) port: i64,
    /// The path and the query of a GET. Without them, the visit is only a TLS handshake.
    pub(super) target: Option<String>,
    /// The Secrets of which one should hold the served certificate.
    pub(super) secrets: Vec<Key>,
    /// The port refuses a client without a certificate.
    pub(super) demands_certificate: bool,
}

/// A visit with the host that it asks for.
struct NamedVisit<'a> {
    visit: &'a Visit<'a>,
    stored: Vec<StoredCertificate<'a>>,
    host: String,
    /// No object names the host, so the gateway need not have a certificate for it.
    is_guessed: bool,
}

/// Makes the visits, unless a link so far is broken.
pub(super) fn add_visits(chain: &mut Chain<'_>, visits: &[Visit<'_>], content: Content) {
    // Some gateways reach a Service without a selector by its cluster IP, so an answer can refute that finding.
    if !chain.may_probe_despite(|link| link.message == NO_SELECTOR) {
        return;
    }
    let snapshot = chain.snapshot;
    let useful: Vec<_> = visits
        .iter()
        .filter(|visit| visit.target.is_some() || visit.scheme == "https")
        .collect();
    let named = useful.iter().take(MAX_VISITS);
    let named: Vec<_> = named.map(|visit| NamedVisit::new(snapshot, visit)).collect();
    if !snapshot.is_complete() {
        return;
    }
    for one in &named {
        one.add_outcome(chain, content);
    }
    if useful.len() > named.len() {
        let rest = count_noun(useful.len() - named.len(), "further request");
        let link = Link::unknown(rest, format!("the command sends at most {MAX_VISITS}"));
        chain.push(link.with_remedy("Ask about a URL."));
    }
}

/// Chooses a host that both a wildcard or empty hostname and a certificate cover.
fn choose_certified_host(hostname: &str, facts: &Value) -> Option<String> {
    let shared = list_names(facts).filter_map(|name| match hostname {
        "" => Some(name),
        _ => intersect_hosts(hostname, name),
    });
    shared.map(|name| name.replacen('*', "probe", 1)).find(|host| {
        is_object_name(host) && host.parse::<std::net::IpAddr>().is_err() && covers_host(facts, host)
    })
}

fn read_reason(gap: &Gap) -> Option<&'static str> {
    match gap {
        Gap::Refused { reason, .. } => Some(reason),
        _ => None,
    }
}

impl<'a> NamedVisit<'a> {
    fn new(snapshot: &'a Snapshot, visit: &'a Visit<'a>) -> Self {
        let read = |secret: &Key| StoredCertificate {
            secret: secret.clone(),
            facts: match visit.secrets.len() > MAX_SECRETS {
                true => Err(Gap::Failed(format!(
                    "the command reads at most {MAX_SECRETS} Secrets"
                ))),
                false => snapshot.ask(Query::StoredCertificate(secret.clone())),
            },
        };
        let stored: Vec<_> = visit.secrets.iter().map(read).collect();
        let known = match (visit.hostname.as_str(), stored.as_slice()) {
            (exact, _) if !exact.is_empty() && !exact.starts_with('*') => Some(exact.to_owned()),
            // Of several certificates, Tyk loads only those that a route needs.
            (open, [StoredCertificate { facts: Ok(facts), .. }]) => choose_certified_host(open, facts),
            _ => None,
        };
        let is_guessed = known.is_none();
        let host = known.unwrap_or_else(|| match visit.hostname.as_str() {
            "" => visit.address.to_owned(),
            wildcard => wildcard.replacen('*', "probe", 1),
        });
        Self {
            visit,
            stored,
            host,
            is_guessed,
        }
    }

    fn add_outcome(&self, chain: &mut Chain<'_>, content: Content) {
        let snapshot = chain.snapshot;
        let Visit {
            address,
            scheme,
            port,
            target,
            ..
        } = self.visit;
        let subject = format!("Certificate of {}:{port} at {address}", self.host);
        if self.is_guessed && target.is_none() {
            let gap = self.stored.iter().find_map(|one| one.facts.as_ref().err());
            let cause = gap.map(|gap| format!(", and {gap}")).unwrap_or_default();
            let link = Link::unknown(subject, format!("no single hostname is known{cause}"));
            return chain.push(link.with_remedy("Ask about a URL that clients use."));
        }
        let served = (scheme == "https").then(|| {
            snapshot.ask(Query::ServedCertificate {
                host: self.host.clone(),
                address: (*address).to_owned(),
                port: u16::try_from(*port).unwrap_or_default(),
            })
        });
        let url = target
            .as_ref()
            .map(|target| build_url(scheme, &self.host, *port, target));
        let answer = url.as_ref().map(|url| {
            let reply = snapshot.ask(Query::Website {
                url: url.clone(),
                address: (*address).to_owned(),
            });
            reply.map(|status| status.as_u64().unwrap_or_default())
        });
        if let Some(served) = &served {
            let links = self.judge_handshake(snapshot, &subject, served, answer.as_ref());
            chain.extend(links.into_iter().map(|link| self.excuse_guess(link)));
        }
        let Some((url, answer)) = url.zip(answer) else {
            return;
        };
        let subject = format!("GET {url} at {address}");
        let is_certificate_awaited = self.visit.demands_certificate && matches!(served, Some(Ok(_)));
        refute_missing_selector(chain, &answer);
        let link = match answer {
            Ok(status) => judge_status(&subject, status, content),
            // With TLS 1.3, the server's reset can overtake its alert.
            Err(gap)
                if is_certificate_awaited && matches!(read_reason(&gap), Some("TlsAlert" | "NoAnswer")) =>
            {
                let message =
                    format!("the port demands a client certificate, and this command has none: {gap}");
                Link::warning(subject, "ClientCertificateRequired", message)
                    .with_remedy("Repeat the request with --cert and --key.")
                    .into_impossible_request()
            }
            Err(gap) => self.excuse_guess(judge_failure(&subject, gap)),
        };
        let command = write_curl(&url, address).filter(|_| link.reason != "PageNotFound");
        chain.push(link.with_command(command));
    }

    fn judge_handshake(
        &self,
        snapshot: &Snapshot,
        subject: &str,
        served: &Result<&Value, Gap>,
        answer: Option<&Result<u64, Gap>>,
    ) -> Vec<Link> {
        let expectation = Expectation {
            host: &self.host,
            now: snapshot.read_time().unwrap_or_default(),
            stored: &self.stored,
        };
        let of_served = match (served, answer) {
            (Ok(facts), _) => Some(expectation.judge_served(subject, facts)),
            // The link of the request reports the same failure.
            (Err(gap), Some(Err(other))) if read_reason(gap) == read_reason(other) => None,
            // Only the request can use a proxy.
            (Err(gap @ Gap::Unanswered(_)), Some(Ok(_))) => Some(Link::unknown(subject, gap)),
            (Err(gap), _) => Some(judge_failure(subject, gap.clone())),
        };
        expectation.judge_stored().into_iter().chain(of_served).collect()
    }

    /// Reduces a finding to a warning if the guess of the host can have caused it.
    fn excuse_guess(&self, mut link: Link) -> Link {
        let depends_on_host = ["TlsAlert", "CertificateForOtherHost", "CertificateMismatch"];
        if !self.is_guessed || !depends_on_host.contains(&link.reason.as_str()) {
            return link;
        }
        link.state = Health::Warning;
        link.with_remedy(format!(
            "Ask about a URL that clients use: {} is only a guess.",
            self.host
        ))
    }
}

/// Returns the command that repeats a request; `None` if a shell would misread it.
fn write_curl(url: &str, address: &str) -> Option<String> {
    let target = match address.parse::<Ipv6Addr>() {
        Ok(ip) => format!("'::[{ip}]:'"),
        Err(_) => is_object_name(address).then(|| format!("::{address}:"))?,
    };
    (!url.contains('\'')).then(|| format!("curl -i --connect-to {target} '{url}'"))
}

fn refute_missing_selector(chain: &mut Chain<'_>, answer: &Result<u64, Gap>) {
    let outcome = match answer {
        Ok(200..300) => "but the request is answered",
        Ok(404) => "so the 404 may come from the gateway",
        Err(gap) if read_reason(gap) == Some("CertificateNotTrusted") => {
            "and no request could show whether that matters"
        }
        _ => return,
    };
    for link in chain.links.iter_mut().filter(|link| link.message == NO_SELECTOR) {
        *link = Link::warning(&link.subject, &link.reason, format!("{NO_SELECTOR}, {outcome}"));
    }
}

fn judge_status(subject: &str, status: u64, content: Content) -> Link {
    let message = format!("the answer is {status}");
    match (status, content) {
        (404, Content::Website) => Link::warning(subject, "PageNotFound", message).with_remedy(
            "Upload the index document, usually index.html. If it exists, compare spec.webApi.rootDomain with root_domain in Garage's configuration.",
        ),
        (404, Content::Application) => Link::warning(subject, "PageNotFound", message).with_remedy(
            "Check that the backend serves this path. If it does, check that the gateway has loaded the route.",
        ),
        (403, Content::Website) => Link::broken(subject, "AccessDenied", format!("{message}, and a website needs no credentials"))
            .with_remedy(
                "Point spec.websiteExposure.backendRef at Garage's web port, usually 3902, and not at the S3 port. If it is right, check whether the gateway admits this machine.",
            )
            .into_failed_request(),
        (401 | 403, _) => Link::ok(subject, format!("{status}, for a request without credentials")),
        (400..500, _) => Link::warning(subject, "RequestRejected", message)
            .with_remedy("Repeat the request with the method, headers and credentials that your clients send."),
        (500.., _) => Link::broken(subject, "ServerError", message)
            .with_remedy("Check the targetPort of the Service, and read the logs of the backend and of the gateway.")
            .into_failed_request(),
        _ => Link::ok(subject, status),
    }
}

/// Judges a handshake or request that got no HTTP status. Only an answer of the address proves that a link is broken.
fn judge_failure(subject: &str, gap: Gap) -> Link {
    match gap {
        Gap::Refused { reason: reason @ "CertificateNotTrusted", message } => Link::warning(subject, reason, message)
            .with_remedy("Use a certificate for this hostname that clients trust. For a private CA, let this machine trust that CA.")
            .into_impossible_request(),
        Gap::Refused { reason, message } => Link::broken(subject, reason, message).with_remedy(match reason {
            "TlsAlert" => "Read the gateway's log. The gateway has no certificate for this hostname, or demands one from the client. Tyk needs Redis for the certificates in its store.",
            "ConnectionRefused" => "Check that the gateway runs and listens on this port, and that no firewall rejects this machine.",
            _ => "Read the logs of the gateway and of the backend, and check that the port speaks this protocol.",
        }).into_failed_request(),
        Gap::Unanswered(why) => Link::unknown(subject, format!("this machine cannot connect: {why}"))
            .with_remedy("Send the request from a machine that reaches the address, or add --no-probe.")
            .into_impossible_request(),
        unsent => Link::unknown(subject, unsent),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_open_hostname_gets_a_host_that_the_certificate_covers() {
        let facts = json!({"names": ["10.0.0.1", "it's.test", "*.test", "a.shop.test"]});
        for (hostname, host) in [
            ("", Some("probe.test")),
            ("*.shop.test", Some("a.shop.test")),
            ("*.other.test", None),
        ] {
            assert_eq!(
                choose_certified_host(hostname, &facts).as_deref(),
                host,
                "{hostname}"
            );
        }
    }

    #[test]
    fn an_address_that_this_machine_cannot_reach_fails_the_request_and_breaks_no_link() {
        let unreached = judge_failure("GET", Gap::Unanswered("no answer in time".to_owned()));
        assert_eq!(
            (unreached.state, unreached.is_failed_request),
            (Health::Unknown, true)
        );
        let unsent = judge_failure("GET", Gap::Failed("another IP address".to_owned()));
        assert_eq!((unsent.state, unsent.is_failed_request), (Health::Unknown, false));
    }
}
