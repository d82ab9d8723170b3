//! Requests to a Gateway's address: single ones, and a steady stream whose failures are kept.

use std::future::poll_fn;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Body as _;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use routewright_e2e::base::net::Forward;
use routewright_e2e::base::wait;
use routewright_e2e::scenario::stage::SOON;
use routewright_e2e::{Cluster, Result};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

pub(crate) const HOST: &str = "shop.example.test";
pub(crate) const CALL_HOST: &str = "rpc.example.test";
const PATIENCE: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug)]
pub(crate) enum Protocol {
    Http,
    Https,
    WebSocket,
    Grpc,
}

type Visit = Result<(), Box<dyn std::error::Error + Send + Sync>>;

/// A client that trusts the given certificates. Each request opens a connection, so that the Service picks a Pod for each.
#[derive(Clone)]
pub(crate) struct Visitor {
    client: reqwest::Client,
    plain: Arc<Forward>,
    secure: Arc<Forward>,
}

impl Visitor {
    /// `ports` are those of HTTP and HTTPS.
    pub(crate) fn new(cluster: &Cluster, address: IpAddr, ports: [u16; 2], trusted: &[&str]) -> Result<Self> {
        let network = cluster.own_node()?.netns()?;
        let [plain, secure] =
            ports.map(|port| Forward::open(&network, 0, SocketAddr::new(address, port)).map(Arc::new));
        let client = reqwest::Client::builder()
            .no_proxy()
            .tls_certs_only(
                trusted
                    .iter()
                    .map(|pem| reqwest::Certificate::from_pem(pem.as_bytes()).unwrap()),
            )
            .resolve(HOST, SocketAddr::from(([127, 0, 0, 1], 0)))
            .pool_max_idle_per_host(0)
            .build()
            .unwrap();
        Ok(Self {
            client,
            plain: plain?,
            secure: secure?,
        })
    }

    async fn fetch(&self, scheme: &str, forward: &Forward) -> Visit {
        let url = format!("{scheme}://{HOST}:{}/cart", forward.local().port());
        let answer = self.client.get(url).header("Host", HOST).send().await?;
        let status = answer.status();
        let text = answer.text().await?;
        match status == 200 && text.contains("/cart") {
            true => Ok(()),
            false => Err(format!("{status} {text}").into()),
        }
    }

    /// Sends an empty ping frame, which the backend returns as it is.
    async fn open_socket(&self) -> Visit {
        let request = self.client.get(format!("http://{}/socket", self.plain.local()));
        let request = request
            .header("Host", HOST)
            .header("Connection", "Upgrade")
            .header("Upgrade", "websocket");
        let mut socket = request.send().await?.error_for_status()?.upgrade().await?;
        let mut frame = [0x89, 0x80, 1, 2, 3, 4];
        socket.write_all(&frame).await?;
        Ok(socket.read_exact(&mut frame).await.map(drop)?)
    }

    async fn call(&self) -> Visit {
        let socket = TokioIo::new(TcpStream::connect(self.plain.local()).await?);
        let (mut sender, connection) = http2::handshake(TokioExecutor::new(), socket).await?;
        tokio::spawn(connection);
        let request = http::Request::post(format!("http://{CALL_HOST}/test.Echo/Ping"));
        let request = request
            .header("content-type", "application/grpc")
            .header("te", "trailers");
        let (head, mut body) = sender
            .send_request(request.body("\0".repeat(5))?)
            .await?
            .into_parts();
        while let Some(frame) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await {
            if frame?
                .trailers_ref()
                .is_some_and(|trailers| trailers.get("grpc-status").is_some_and(|code| code == "0"))
            {
                return Ok(());
            }
        }
        Err(format!("{head:?}").into())
    }

    /// Succeeds if the echo server answers.
    async fn visit(&self, protocol: Protocol) -> Result<(), String> {
        let visit = async {
            match protocol {
                Protocol::Http => self.fetch("http", &self.plain).await,
                Protocol::Https => self.fetch("https", &self.secure).await,
                Protocol::WebSocket => self.open_socket().await,
                Protocol::Grpc => self.call().await,
            }
        };
        let answer = tokio::time::timeout(PATIENCE, visit).await;
        answer
            .unwrap_or_else(|late| Err(late.into()))
            .map_err(|error| format!("{protocol:?}: {error:?}"))
    }

    pub(crate) async fn wait_until_served(&self, protocol: Protocol) -> Result<()> {
        wait::eventually("an answer", SOON, || self.visit(protocol)).await
    }

    /// Sends a request after each `pause` until [`Stream::stop`].
    pub(crate) fn start_stream(&self, protocol: Protocol, pause: Duration) -> Stream {
        let (visitor, stop) = (self.clone(), CancellationToken::new());
        let stopped = stop.clone();
        let task = tokio::spawn(async move {
            let (mut sent, mut failures) = (0, Vec::new());
            let mut pace = tokio::time::interval(pause);
            while !stopped.is_cancelled() {
                pace.tick().await;
                sent += 1;
                let began = jiff::Timestamp::now();
                let failure = visitor.visit(protocol).await.err();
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
