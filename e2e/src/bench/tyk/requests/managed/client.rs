//! A client that compares each answer with the expected one. Unlike `wrk`, it speaks HTTP/2 and shows a certificate.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;

use hyper::body::{Body as _, Incoming};
use hyper::client::conn::{http1, http2};
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde::Deserialize;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;

pub(super) type Fault = Box<dyn std::error::Error + Send + Sync>;

const CONNECTIONS: usize = 8;
const PATIENCE: Duration = Duration::from_secs(30);

/// A request, and the answer that it must get.
#[derive(Debug, Clone, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Probe {
    pub(super) host: String,
    pub(super) path: String,
    method: String,
    headers: BTreeMap<String, String>,
    #[serde(skip)]
    pub(super) is_secure: bool,
    is_http2: bool,
    status: u16,
    answer_headers: BTreeMap<String, String>,
}

impl Default for Probe {
    fn default() -> Self {
        Self {
            host: String::new(),
            path: "/app/x".to_owned(),
            method: "GET".to_owned(),
            headers: BTreeMap::new(),
            is_secure: false,
            is_http2: false,
            status: 200,
            answer_headers: [("x-backend".to_owned(), "0".to_owned())].into(),
        }
    }
}

impl Probe {
    fn to_request(&self) -> Result<Request<String>, Fault> {
        let mut request = Request::builder().method(self.method.as_str());
        request = if self.is_http2 {
            request.uri(format!("http://{}{}", self.host, self.path))
        } else {
            request.uri(&self.path).header("Host", &self.host)
        };
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        Ok(request.body(String::new())?)
    }

    async fn check(&self, response: Response<Incoming>) -> Result<(), Fault> {
        let (head, mut body) = response.into_parts();
        while let Some(frame) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await {
            frame?;
        }
        let mut wanted = self.answer_headers.iter();
        if head.status == self.status
            && wanted.all(|(name, value)| head.headers.get(name).is_some_and(|found| found == value))
        {
            return Ok(());
        }
        Err(format!("{} {:?}", head.status, head.headers).into())
    }
}

enum Connection {
    Http1(http1::SendRequest<String>),
    Http2(http2::SendRequest<String>),
}

impl Connection {
    async fn open(
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        is_http2: bool,
    ) -> Result<Self, Fault> {
        if is_http2 {
            let (sender, driver) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
            tokio::spawn(driver);
            return Ok(Self::Http2(sender));
        }
        let (sender, driver) = http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(driver);
        Ok(Self::Http1(sender))
    }

    async fn send(&mut self, request: Request<String>) -> hyper::Result<Response<Incoming>> {
        match self {
            Self::Http1(sender) => {
                sender.ready().await?;
                sender.send_request(request).await
            }
            Self::Http2(sender) => {
                sender.ready().await?;
                sender.send_request(request).await
            }
        }
    }
}

/// The outcome of a series of requests.
#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) requests: usize,
    pub(super) failures: Vec<String>,
}

/// The client of one proxy.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) http: SocketAddr,
    pub(super) https: SocketAddr,
    pub(super) connector: TlsConnector,
}

async fn connect(address: SocketAddr) -> Result<TcpStream, Fault> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

impl Client {
    pub(super) async fn shake_hands(&self, host: &str) -> Result<TlsStream<TcpStream>, Fault> {
        let name = ServerName::try_from(host.to_owned())?;
        Ok(self.connector.connect(name, connect(self.https).await?).await?)
    }

    /// Returns the connection, for the next request.
    async fn ask(&self, idle: Option<Connection>, probe: &Probe) -> Result<Connection, Fault> {
        let mut connection = match idle {
            Some(connection) => connection,
            None if probe.is_secure => {
                Connection::open(self.shake_hands(&probe.host).await?, probe.is_http2).await?
            }
            None => Connection::open(connect(self.http).await?, probe.is_http2).await?,
        };
        probe.check(connection.send(probe.to_request()?).await?).await?;
        Ok(connection)
    }

    /// Sends the probes in turn, for as long as `goes_on` holds for the number of requests so far. All probes must be for one
    /// listener, because they share connections.
    pub(super) async fn send_while(&self, probes: &[Probe], goes_on: impl Fn(usize) -> bool) -> Tally {
        let (requests, failures) = (Cell::new(0), RefCell::new(Vec::new()));
        let work = async |_| {
            let mut idle = None;
            while goes_on(requests.get()) {
                // A prime step spreads even a short run over the whole list of APIs.
                let Some(probe) = probes.get(requests.get() * 7919 % probes.len().max(1)) else {
                    return;
                };
                requests.set(requests.get() + 1);
                let answer = tokio::time::timeout(PATIENCE, self.ask(idle.take(), probe)).await;
                match answer.unwrap_or_else(|late| Err(late.into())) {
                    Ok(connection) => idle = Some(connection),
                    Err(fault) => {
                        let failure = format!("{}{}: {fault}", probe.host, probe.path);
                        failures.borrow_mut().push(failure);
                    }
                }
            }
        };
        futures::future::join_all((0..CONNECTIONS).map(work)).await;
        Tally {
            requests: requests.get(),
            failures: failures.take(),
        }
    }
}
