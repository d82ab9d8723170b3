//! HTTPS requests to a Gateway's address: single ones, and a steady stream whose failures are kept.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use routewright_e2e::base::net::Forward;
use routewright_e2e::base::wait;
use routewright_e2e::scenario::stage::SOON;
use routewright_e2e::{Cluster, Result};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

pub(crate) const HOST: &str = "shop.example.test";

/// A client that trusts one certificate. Each request opens a connection, so that the Service picks a Pod for each.
#[derive(Clone)]
pub(crate) struct Visitor {
    client: reqwest::Client,
    forward: Arc<Forward>,
}

impl Visitor {
    pub(crate) fn new(cluster: &Cluster, address: IpAddr, certificate: &str) -> Result<Self> {
        let forward = Forward::open(&cluster.own_node()?.netns()?, 0, SocketAddr::new(address, 443))?;
        let client = reqwest::Client::builder()
            .no_proxy()
            .tls_certs_only([reqwest::Certificate::from_pem(certificate.as_bytes()).unwrap()])
            .resolve(HOST, forward.local())
            .pool_max_idle_per_host(0)
            .timeout(Duration::from_secs(30))
            .build()
            .unwrap();
        let forward = Arc::new(forward);
        Ok(Self { client, forward })
    }

    /// Succeeds if the echo server answers.
    async fn visit(&self) -> Result<(), String> {
        let url = format!("https://{HOST}:{}/cart", self.forward.local().port());
        let request = self.client.get(url).header("Host", HOST);
        let answer = request.send().await.map_err(|e| format!("{e:?}"))?;
        let (status, text) = (
            answer.status(),
            answer.text().await.map_err(|e| format!("{e:?}"))?,
        );
        match status == 200 && text.contains("/cart") {
            true => Ok(()),
            false => Err(format!("{status} {text}")),
        }
    }

    pub(crate) async fn wait_until_served(&self) -> Result<()> {
        wait::eventually("an answer over HTTPS", SOON, || self.visit()).await
    }

    /// Sends up to 50 requests a second until [`Stream::stop`].
    pub(crate) fn start_stream(&self) -> Stream {
        let (visitor, stop) = (self.clone(), CancellationToken::new());
        let stopped = stop.clone();
        let task = tokio::spawn(async move {
            let (mut sent, mut failures) = (0, Vec::new());
            let mut pace = tokio::time::interval(Duration::from_millis(20));
            while !stopped.is_cancelled() {
                pace.tick().await;
                sent += 1;
                let began = jiff::Timestamp::now();
                let failure = visitor.visit().await.err();
                failures.extend(failure.map(|why| format!("{began} to {}: {why}", jiff::Timestamp::now())));
            }
            (sent, failures)
        });
        Stream { stop, task }
    }
}

pub(crate) struct Stream {
    stop: CancellationToken,
    task: JoinHandle<(usize, Vec<String>)>,
}

impl Stream {
    /// Returns the number of requests, and the failures.
    pub(crate) async fn stop(self) -> (usize, Vec<String>) {
        self.stop.cancel();
        self.task.await.unwrap()
    }
}
