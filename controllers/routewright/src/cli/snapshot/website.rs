//! Requests a URL from this machine, as a visitor would. Sends no credential and follows no redirect.

use std::{net::SocketAddr, time::Duration};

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
