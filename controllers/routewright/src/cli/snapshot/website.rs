//! Requests a URL from this machine, as a visitor would. Sends no credential and follows no redirect.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use reconcile_kit::http::build_client;
use reqwest::Url;
use serde_json::Value;

use super::{store::Gap, transport::describe_root_cause};

/// Short, because an address inside the cluster often drops a laptop's packets.
const CONNECT_LIMIT: Duration = Duration::from_millis(1_500);
const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// Returns the status code of a GET for `url`, sent to `address` whatever DNS says about the URL's host.
pub(super) async fn probe_website(url: &str, address: &str) -> Result<Value, Gap> {
    let url = Url::parse(url).map_err(|error| Gap::Failed(error.to_string()))?;
    if leaves_address(&url, address) {
        return Err(Gap::Failed(format!(
            "the hostname stands for an IP address other than {address}"
        )));
    }
    let port = url.port_or_known_default().unwrap_or(80);
    let addresses: Vec<SocketAddr> =
        match tokio::time::timeout(CONNECT_LIMIT, tokio::net::lookup_host((address, port))).await {
            Ok(Ok(found)) => found.collect(),
            _ => return Err(Gap::Failed(format!("the name {address} does not resolve"))),
        };
    let host = url.host_str().unwrap_or_default();
    let client = build_client(&[], |builder| {
        builder
            .resolve_to_addrs(host, &addresses)
            .connect_timeout(CONNECT_LIMIT)
            .timeout(ANSWER_LIMIT)
            .user_agent(concat!("routewright/", env!("CARGO_PKG_VERSION")))
    });
    match client.map_err(to_gap)?.get(url.clone()).send().await {
        Ok(response) => Ok(response.status().as_u16().into()),
        Err(error) => Err(to_gap(error)),
    }
}

/// Whether a request would bypass `address`. A hostname such as `127.1` parses as an IP address, which is never resolved.
fn leaves_address(url: &Url, address: &str) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let is_same =
        matches!((host.parse::<IpAddr>(), address.parse::<IpAddr>()), (Ok(one), Ok(other)) if one == other);
    url.domain().is_none() && !is_same
}

fn to_gap(error: reqwest::Error) -> Gap {
    match describe_root_cause(&error) {
        _ if error.is_timeout() => Gap::Failed("no answer in time".to_owned()),
        message if message.contains("certificate") => Gap::Refused {
            reason: "CertificateNotTrusted",
            message,
        },
        message => Gap::Failed(message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
