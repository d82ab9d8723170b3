//! Clients of the shop's two hosts at one address, and streams that count their answers.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use reqwest::tls::TlsInfo;
use routewright_e2e::base::net::Forward;
use routewright_e2e::base::wait::{self, PATIENCE};
use routewright_e2e::{Cluster, Result};
use tokio::sync::watch;

/// The number of requests by their status, or by their error.
pub(super) type Answers = BTreeMap<Result<u16, String>, usize>;

/// A client for which both hosts resolve to one address. Each request opens a connection.
#[derive(Clone)]
pub(super) struct Entrance {
    client: reqwest::Client,
    plain: Arc<Forward>,
    secure: Arc<Forward>,
}

impl Entrance {
    pub(super) fn open(cluster: &Cluster, address: IpAddr, root: &Path) -> Result<Self> {
        let network = cluster.own_node()?.netns()?;
        let [plain, secure] =
            [80, 443].map(|port| Forward::open(&network, 0, SocketAddr::new(address, port)).map(Arc::new));
        let loopback = SocketAddr::from(([127, 0, 0, 1], 0));
        let client = reqwest::Client::builder()
            .no_proxy()
            .http1_only()
            .redirect(reqwest::redirect::Policy::none())
            .tls_certs_only([reqwest::Certificate::from_pem(&std::fs::read(root).unwrap()).unwrap()])
            .tls_info(true)
            .resolve("shop.example.com", loopback)
            .resolve("staff.example.com", loopback)
            .pool_max_idle_per_host(0)
            .timeout(Duration::from_secs(30));
        Ok(Self {
            client: client.build().unwrap(),
            plain: plain?,
            secure: secure?,
        })
    }

    async fn get(&self, url: &str) -> Result<reqwest::Response, String> {
        let mut url = reqwest::Url::parse(url).unwrap();
        let forward = if url.scheme() == "https" {
            &self.secure
        } else {
            &self.plain
        };
        url.set_port(Some(forward.local().port())).unwrap();
        let request = self
            .client
            .get(url.clone())
            .header("Host", url.host_str().unwrap());
        request
            .send()
            .await
            .map_err(|error| format!("{:?}", error.without_url()))
    }

    pub(super) async fn await_status(&self, urls: &[&str], wanted: u16) -> Result<()> {
        for url in urls {
            wait::eventually(&format!("{wanted} from {url}"), PATIENCE, || async {
                let status = self.get(url).await?.status();
                (status == wanted).then_some(()).ok_or(status.to_string())
            })
            .await?;
        }
        Ok(())
    }

    pub(super) async fn read_certificate(&self, url: &str) -> Result<Vec<u8>, String> {
        let answer = self.get(url).await?;
        let tls = answer.extensions().get::<TlsInfo>().unwrap();
        Ok(tls.peer_certificate().unwrap().to_vec())
    }
}

/// Requests the URLs in turn at the current entrance, until its sender is dropped.
pub(super) async fn visit(entrance: watch::Receiver<Entrance>, urls: Vec<&'static str>) -> Answers {
    let mut answers = Answers::new();
    let mut pace = tokio::time::interval(Duration::from_millis(100));
    for url in urls.iter().cycle() {
        pace.tick().await;
        if entrance.has_changed().is_err() {
            break;
        }
        let current = entrance.borrow().clone();
        let status = current.get(url).await.map(|answer| answer.status().as_u16());
        *answers.entry(status).or_default() += 1;
    }
    answers
}
