//! Requests a URL from this machine, as a visitor would. Sends no credential and follows no redirect.

use std::{
    error::Error,
    io,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use reconcile_kit::http::build_client;
use reqwest::Url;
use serde_json::Value;

use super::{store::Gap, transport::describe_root_cause};

/// Short, because an address inside the cluster often drops a laptop's packets.
pub(super) const CONNECT_LIMIT: Duration = Duration::from_millis(1_500);
pub(super) const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// How far an attempt came before it failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// The address may be out of this machine's reach.
    Connecting,
    /// The address has accepted the connection.
    Connected,
}

/// Returns the status code of a GET for `url`, sent to `address` whatever DNS says about the URL's host.
pub(super) async fn probe_website(url: &str, address: &str) -> Result<Value, Gap> {
    let url = Url::parse(url).map_err(|error| Gap::Failed(error.to_string()))?;
    if leaves_address(&url, address) {
        return Err(Gap::Failed(format!(
            "the hostname stands for an IP address other than {address}"
        )));
    }
    let addresses = resolve_address(address, url.port_or_known_default().unwrap_or(80)).await?;
    let host = url.host_str().unwrap_or_default();
    let client = build_client(&[], |builder| {
        builder
            .resolve_to_addrs(host, &addresses)
            .connect_timeout(CONNECT_LIMIT)
            .timeout(ANSWER_LIMIT)
            .user_agent(concat!("routewright/", env!("CARGO_PKG_VERSION")))
    });
    let client = client.map_err(|error| Gap::Failed(describe_root_cause(&error)))?;
    let response = client.get(url.clone()).send().await.map_err(|error| {
        let phase = if error.is_connect() {
            Phase::Connecting
        } else {
            Phase::Connected
        };
        match error.is_timeout() {
            true => report_timeout(phase),
            false => classify_failure(&error, phase),
        }
    })?;
    Ok(response.status().as_u16().into())
}

pub(super) async fn resolve_address(address: &str, port: u16) -> Result<Vec<SocketAddr>, Gap> {
    match tokio::time::timeout(CONNECT_LIMIT, tokio::net::lookup_host((address, port))).await {
        Ok(Ok(found)) => Ok(found.collect()),
        _ => Err(Gap::Unanswered(format!("the name {address} does not resolve"))),
    }
}

/// Whether a request would bypass `address`. A hostname such as `127.1` parses as an IP address, which is never resolved.
fn leaves_address(url: &Url, address: &str) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let is_same =
        matches!((host.parse::<IpAddr>(), address.parse::<IpAddr>()), (Ok(one), Ok(other)) if one == other);
    url.domain().is_none() && !is_same
}

pub(super) fn report_timeout(phase: Phase) -> Gap {
    match phase {
        Phase::Connecting => Gap::Unanswered("no answer in time".to_owned()),
        Phase::Connected => Gap::Refused {
            reason: "NoAnswer",
            message: format!(
                "the address accepts the connection, and does not answer within {} s",
                ANSWER_LIMIT.as_secs()
            ),
        },
    }
}

/// Finds the first cause of a type. The `source` of an I/O error skips the error that it wraps.
fn find_cause<'a, T: Error + 'static>(error: &'a (dyn Error + 'static)) -> Option<&'a T> {
    if let Some(found) = error.downcast_ref() {
        return Some(found);
    }
    match error.downcast_ref::<io::Error>() {
        Some(wrapper) => find_cause(wrapper.get_ref()?),
        None => find_cause(error.source()?),
    }
}

/// Tells an answer of the address, such as a TLS alert or a reset, from a network that does not lead there.
pub(super) fn classify_failure(error: &(dyn Error + 'static), phase: Phase) -> Gap {
    use io::ErrorKind::{ConnectionRefused, ConnectionReset, UnexpectedEof};
    let message = describe_root_cause(error);
    let kind = find_cause::<io::Error>(error).map(io::Error::kind);
    let reason = match (find_cause::<rustls::Error>(error), kind) {
        (Some(rustls::Error::AlertReceived(_)), _) => "TlsAlert",
        (Some(rustls::Error::InvalidCertificate(_)), _) => "CertificateNotTrusted",
        (None, Some(ConnectionRefused)) => "ConnectionRefused",
        (Some(_), _) | (None, Some(ConnectionReset | UnexpectedEof)) => "NoAnswer",
        _ if phase == Phase::Connected => "NoAnswer",
        _ => return Gap::Unanswered(message),
    };
    Gap::Refused { reason, message }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_network_that_does_not_lead_to_the_address_leaves_a_probe_unanswered() {
        for kind in [io::ErrorKind::NetworkUnreachable, io::ErrorKind::HostUnreachable] {
            let gap = classify_failure(&io::Error::from(kind), Phase::Connecting);
            assert!(matches!(gap, Gap::Unanswered(_)), "{gap:?}");
        }
        assert!(matches!(report_timeout(Phase::Connecting), Gap::Unanswered(_)));
        assert!(matches!(
            report_timeout(Phase::Connected),
            Gap::Refused {
                reason: "NoAnswer",
                ..
            }
        ));
    }

    #[test]
    fn a_hostname_cannot_send_the_request_to_another_address() {
        for (url, address, leaves) in [
            ("http://127.1/", "10.0.0.1", true),
            ("http://2130706433/", "lb.test", true),
            ("http://10.0.0.1:8080/", "10.0.0.1", false),
            ("http://[fd00::1]/", "fd00:0::1", false),
            ("http://shop.test/", "10.0.0.1", false),
        ] {
            assert_eq!(
                leaves_address(&Url::parse(url).unwrap(), address),
                leaves,
                "{url}"
            );
        }
    }
}
