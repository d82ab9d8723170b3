//! Validates hostnames and root domains. Knows no Kubernetes object.

use std::net::IpAddr;

use reconcile_kit::dns::is_dns_label;

const MAX_HOSTNAME: usize = 253;

/// The defect of an invalid hostname.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum HostnameProblem {
    #[error("is empty")]
    Empty,
    /// More than 253 characters.
    #[error("is longer than 253 characters")]
    TooLong,
    #[error("has a wildcard; list each hostname")]
    Wildcard,
    #[error("is an IP address; use a DNS name")]
    IpAddress,
    #[error("has upper-case letters; write it in lower case")]
    UpperCase,
    #[error("ends with a dot; leave it out")]
    TrailingDot,
    /// Some label is empty, longer than 63 characters, starts or ends with a dash, or has other characters.
    #[error("is not a DNS name: labels have 1 to 63 of a-z, 0-9 and -, and no - at either end")]
    InvalidLabel,
}

/// Checks that this is a lower-case DNS name that both Ingress and HTTPRoute take.
pub(crate) fn check_hostname(host: &str) -> Result<(), HostnameProblem> {
    if host.is_empty() {
        Err(HostnameProblem::Empty)
    } else if host.len() > MAX_HOSTNAME {
        Err(HostnameProblem::TooLong)
    } else if host.contains('*') {
        Err(HostnameProblem::Wildcard)
    } else if host.parse::<IpAddr>().is_ok() {
        Err(HostnameProblem::IpAddress)
    } else if host.bytes().any(|b| b.is_ascii_uppercase()) {
        Err(HostnameProblem::UpperCase)
    } else if host.ends_with('.') {
        Err(HostnameProblem::TrailingDot)
    } else if !host.split('.').all(is_dns_label) {
        Err(HostnameProblem::InvalidLabel)
    } else {
        Ok(())
    }
}

/// A root domain under which Garage can be reached: without leading dots, a valid lower-case DNS name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RootDomain(String);

impl RootDomain {
    /// Reads `webApi.rootDomain`. Leading dots mean nothing to Garage and are dropped.
    ///
    /// Refuses what no canonical host can be made from: empty, `.`, upper case (Garage would never match it), a trailing
    /// dot, invalid labels.
    pub(crate) fn parse(text: &str) -> Result<Self, HostnameProblem> {
        let bare = text.trim_start_matches('.');
        check_hostname(bare)?;
        Ok(Self(bare.to_owned()))
    }

    /// The domain without leading dots.
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// The host under which Garage always serves this alias.
    ///
    /// An alias may hold what no DNS name may (`a..b`), and both together may be too long.
    pub(crate) fn canonical_host(&self, alias: &str) -> Result<String, HostnameProblem> {
        let host = format!("{alias}.{}", self.0);
        check_hostname(&host)?;
        Ok(host)
    }
}
