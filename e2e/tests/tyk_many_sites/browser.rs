//! A client for many hosts of one Gateway, and a listener with a wildcard certificate for them.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use reqwest::{Method, RequestBuilder, Response};
use routewright_e2e::Result;
use routewright_e2e::base::net::Forward;
use serde_json::{Value, json};

use crate::tyk_managed::Site;

pub(crate) const DOMAIN: &str = "sites.test";
pub(crate) const LISTENER: &str = "sites";
/// A query that a gateway would change by sorting or decoding it.
pub(crate) const QUERY: &str = "?b=%2F+x&a=1&a=";

pub(crate) fn build_listener() -> Value {
    json!({"name": LISTENER, "protocol": "HTTPS", "port": 443, "hostname": format!("*.{DOMAIN}"),
           "tls": {"certificateRefs": [{"name": LISTENER}]}})
}

/// Creates the Secret of that listener, and returns its certificate.
pub(crate) async fn issue_certificate(site: &Site) -> Result<String> {
    let made = rcgen::generate_simple_self_signed([format!("*.{DOMAIN}")]).unwrap();
    let data = json!({"tls.crt": made.cert.pem(), "tls.key": made.signing_key.serialize_pem()});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": LISTENER},
                        "type": "kubernetes.io/tls", "stringData": data});
    site.stage.apply(secret).await?;
    Ok(made.cert.pem())
}

/// Each request opens a connection, so that the Service picks a Pod for each.
pub(crate) struct Browser {
    client: reqwest::Client,
    plain: Forward,
    secure: Forward,
}

impl Browser {
    pub(crate) fn new(
        site: &Site,
        address: IpAddr,
        certificate: &str,
        hosts: impl IntoIterator<Item = String>,
    ) -> Result<Self> {
        let network = site.cluster.own_node()?.netns()?;
        let client = reqwest::Client::builder()
            .no_proxy()
            .tls_certs_only([reqwest::Certificate::from_pem(certificate.as_bytes()).unwrap()])
            .redirect(reqwest::redirect::Policy::none())
            .pool_max_idle_per_host(0)
            .timeout(Duration::from_secs(30));
        let loopback = SocketAddr::from(([127, 0, 0, 1], 0));
        let client = (hosts.into_iter()).fold(client, |client, host| client.resolve(&host, loopback));
        Ok(Self {
            client: client.build().unwrap(),
            plain: Forward::open(&network, 0, SocketAddr::new(address, 80))?,
            secure: Forward::open(&network, 0, SocketAddr::new(address, 443))?,
        })
    }

    pub(crate) fn build_plain(&self, method: Method, host: &str, path: &str) -> RequestBuilder {
        let url = format!("http://{}{path}", self.plain.local());
        self.client.request(method, url).header("Host", host)
    }

    /// `host` must be one of those that the browser was made for.
    pub(crate) fn build_secure(&self, method: Method, host: &str, path: &str) -> RequestBuilder {
        let url = format!("https://{host}:{}{path}", self.secure.local().port());
        self.client.request(method, url).header("Host", host)
    }

    /// Succeeds if a request by HTTP gets this status and target.
    pub(crate) async fn expect_redirect(
        &self,
        host: &str,
        path: &str,
        statuses: &[u16],
        target: &str,
    ) -> Result<(), String> {
        let answer = send(self.build_plain(Method::GET, host, path)).await?;
        let location = answer.headers().get("location");
        if statuses.contains(&answer.status().as_u16()) && location.is_some_and(|found| found == target) {
            return Ok(());
        }
        Err(format!("http://{host}{path}: {} {location:?}", answer.status()))
    }
}

pub(crate) async fn send(request: RequestBuilder) -> Result<Response, String> {
    request.send().await.map_err(|error| format!("{error:?}"))
}

/// Succeeds if the answer has this status, and `part` in its body.
pub(crate) async fn expect_answer(request: RequestBuilder, status: u16, part: &str) -> Result<(), String> {
    let answer = send(request).await?;
    let (url, found) = (answer.url().clone(), answer.status());
    let text = answer.text().await.map_err(|error| format!("{url}: {error:?}"))?;
    if found == status && text.contains(part) {
        return Ok(());
    }
    Err(format!("{url}: wanted {status}: {found} {text}"))
}
