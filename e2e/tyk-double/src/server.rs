//! Listeners, connections, and the way of a request: faults, crash points, REST API or data plane.

use std::{
    future::pending,
    io,
    net::SocketAddr,
    pin::pin,
    sync::{Arc, atomic::Ordering},
};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::BodyExt as _;
use hyper::{
    body::Incoming,
    server::conn::{http1, http2},
    service::service_fn,
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    sync::{mpsc, watch},
};
use tokio_rustls::TlsAcceptor;

use crate::{
    dashboard, document,
    fake::{Double, Mode, Running},
    fault::{self, Wrong},
    gateway::{self, Done},
    handle::{Handle, Shared, locked},
    listener,
    pauses::Side,
    ports::{Port, Ports},
    proxy::{self, Origin},
    reply::{AnyBody, Reply, respond},
    tls,
    url::decoded,
    visit::Surroundings,
};

/// The connection is to be cut.
#[derive(Debug)]
pub(crate) struct Cut;

impl std::fmt::Display for Cut {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the connection is cut")
    }
}

impl std::error::Error for Cut {}

/// Which half of the stand-in a listener has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Halves {
    Both,
    DataOnly,
    ControlOnly,
    /// A port that APIs name: no REST API and no health checks.
    Port(u16),
}

/// A stand-in without listeners: it is asked by [`Handle::ask`] alone. Its host is the one of `settings.listen`.
pub(crate) fn start_unbound(settings: Double) -> Running {
    let (address, data) = (settings.listen, settings.data.unwrap_or(settings.listen));
    let shared = Arc::new(shared(settings, address, data, None, None));
    let mut tasks = Vec::new();
    if !shared.settings.tick.is_zero() {
        tasks.push(tokio::spawn(tick(Arc::clone(&shared))));
    }
    Running {
        handle: Handle { shared },
        tasks,
    }
}

fn shared(
    settings: Double,
    address: SocketAddr,
    data: SocketAddr,
    tls: Option<SocketAddr>,
    ports: Option<Ports>,
) -> Shared {
    Shared {
        listen: address.to_string(),
        state: crate::state::State::new(settings.switches).into(),
        settings,
        address,
        data,
        tls,
        ports,
        plane: Default::default(),
        served: Default::default(),
        faults: Default::default(),
        journal: Default::default(),
        writes_end: tokio::time::Instant::now().into(),
        pending: Default::default(),
        steps: Default::default(),
        counters: Default::default(),
        loads: watch::Sender::new(0),
        wanted: Default::default(),
        frozen: watch::Sender::new(false),
        deaf: Default::default(),
        over: watch::Sender::new(false),
    }
}

pub(crate) async fn start(settings: Double) -> io::Result<Running> {
    let listener = TcpListener::bind(settings.listen).await?;
    let address = listener.local_addr()?;
    let data = match settings.data {
        Some(address) => Some(TcpListener::bind(address).await?),
        None => None,
    };
    let data_address = match &data {
        Some(listener) => listener.local_addr()?,
        None => address,
    };
    let tls = match settings.tls {
        Some(address) => Some(TcpListener::bind(address).await?),
        None => None,
    };
    let tls_address = match &tls {
        Some(listener) => Some(listener.local_addr()?),
        None => None,
    };
    let (ports, opened) = Ports::new(data_address.ip());
    let shared = Arc::new(shared(settings, address, data_address, tls_address, Some(ports)));
    let mut tasks = vec![tokio::spawn(serve_ports(opened, Arc::clone(&shared)))];
    let halves = if data.is_some() {
        Halves::ControlOnly
    } else {
        Halves::Both
    };
    tasks.push(tokio::spawn(accept(listener, Arc::clone(&shared), halves)));
    if let Some(listener) = data {
        tasks.push(tokio::spawn(accept(
            listener,
            Arc::clone(&shared),
            Halves::DataOnly,
        )));
    }
    if let Some(listener) = tls {
        let acceptor = tls::acceptor(Arc::clone(&shared.served))?;
        tasks.push(tokio::spawn(accept_tls(listener, acceptor, Arc::clone(&shared))));
    }
    if !shared.settings.tick.is_zero() {
        tasks.push(tokio::spawn(tick(Arc::clone(&shared))));
    }
    Ok(Running {
        handle: Handle { shared },
        tasks,
    })
}

/// Reloads at each tick if a client has requested a reload since the previous tick.
async fn tick(shared: Arc<Shared>) {
    let mut every = tokio::time::interval(shared.settings.tick);
    every.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        every.tick().await;
        if shared.wanted.swap(false, Ordering::SeqCst) {
            gateway::cost(&shared).await;
            shared.load();
        }
    }
}

async fn accept(listener: TcpListener, shared: Arc<Shared>, halves: Halves) {
    loop {
        let Ok((stream, peer)) = listener.accept().await else {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
            continue;
        };
        let _ = stream.set_nodelay(true);
        shared.counters.connections.fetch_add(1, Ordering::SeqCst);
        tokio::spawn(Connection::new(&shared, halves, peer).serve_plain(stream));
    }
}

async fn accept_tls(listener: TcpListener, acceptor: TlsAcceptor, shared: Arc<Shared>) {
    loop {
        let Ok((stream, peer)) = listener.accept().await else {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
            continue;
        };
        let connection = Connection::new(&shared, Halves::DataOnly, peer);
        tokio::spawn(connection.serve_tls(stream, acceptor.clone()));
    }
}

/// Serves each port that a load opens.
async fn serve_ports(mut opened: mpsc::UnboundedReceiver<Arc<Port>>, shared: Arc<Shared>) {
    while let Some(port) = opened.recv().await {
        tokio::spawn(accept_on_port(port, Arc::clone(&shared)));
    }
}

async fn accept_on_port(port: Arc<Port>, shared: Arc<Shared>) -> io::Result<()> {
    let acceptor = port.certificates.clone().map(tls::acceptor).transpose()?;
    while let Some(accepted) = port.accept().await {
        let Ok((stream, peer)) = accepted else {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
            continue;
        };
        let _ = stream.set_nodelay(true);
        let connection = Connection {
            closing: port.closed.subscribe(),
            ..Connection::new(&shared, Halves::Port(port.number), peer)
        };
        match &acceptor {
            Some(acceptor) => tokio::spawn(connection.serve_tls(stream, acceptor.clone())),
            None => tokio::spawn(connection.serve_plain(stream)),
        };
    }
    Ok(())
}

/// One connection of a client.
struct Connection {
    shared: Arc<Shared>,
    halves: Halves,
    peer: SocketAddr,
    /// True when its listener has closed: the request in flight is the last one.
    closing: watch::Receiver<bool>,
}

impl Connection {
    fn new(shared: &Arc<Shared>, halves: Halves, peer: SocketAddr) -> Self {
        Self {
            shared: Arc::clone(shared),
            halves,
            peer,
            closing: shared.over.subscribe(),
        }
    }

    /// Serves HTTP/1.1, or HTTP/2 if the client starts with its preface.
    async fn serve_plain(mut self, stream: TcpStream) {
        let mut start = [0; 4];
        tokio::select! {
            biased;
            _ = stream.peek(&mut start) => {}
            _ = self.closing.wait_for(|closing| *closing) => return,
        }
        self.serve(stream, start == *b"PRI ").await;
    }

    async fn serve_tls(self, stream: TcpStream, acceptor: TlsAcceptor) {
        if let Ok(stream) = acceptor.accept(stream).await {
            self.serve(stream, false).await;
        }
    }

    /// Serves requests until the connection ends or the stand-in does. An error is the peer's matter or an injected fault.
    async fn serve(self, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static, is_http2: bool) {
        let Self {
            shared,
            halves,
            peer,
            mut closing,
        } = self;
        let mut over = shared.over.subscribe();
        let service = service_fn(move |request| one(Arc::clone(&shared), halves, peer, request));
        let io = TokioIo::new(stream);
        let served = async {
            if is_http2 {
                let _ = http2::Builder::new(TokioExecutor::new())
                    .serve_connection(io, service)
                    .await;
                return;
            }
            let mut connection = pin!(
                http1::Builder::new()
                    .serve_connection(io, service)
                    .with_upgrades()
            );
            tokio::select! {
                _ = connection.as_mut() => return,
                _ = closing.wait_for(|closing| *closing) => {}
            }
            connection.as_mut().graceful_shutdown();
            let _ = connection.await;
        };
        tokio::select! {
            biased;
            _ = over.wait_for(|over| *over) => {}
            () = served => {}
        }
    }
}

/// Segments of a path behind the first one, decoded.
fn segments(path: &str) -> Vec<String> {
    let mut segments: Vec<String> = path.split('/').skip(2).map(decoded).collect();
    // `/tyk/reload/` and `/tyk/reload` are one.
    if segments.last().is_some_and(String::is_empty) {
        segments.pop();
    }
    segments
}

async fn one(
    shared: Arc<Shared>,
    halves: Halves,
    peer: SocketAddr,
    request: Request<Incoming>,
) -> Result<Response<AnyBody>, Cut> {
    if let Halves::Port(port) = halves {
        return Ok(data_request(&shared, peer, Some(port), request).await);
    }
    let path = request.uri().path().to_owned();
    let first = path.split('/').nth(1).unwrap_or_default();
    let health = matches!(path.as_str(), "/hello" | "/ready");
    let control = match shared.settings.mode {
        Mode::Gateway => path.starts_with("/tyk/") || health,
        Mode::Dashboard => first == "api",
    };
    if halves != Halves::DataOnly && control {
        return control_request(shared, request).await;
    }
    if halves == Halves::DataOnly && health {
        return Ok(respond(gateway::health(path == "/ready")));
    }
    if halves == Halves::ControlOnly {
        return Ok(respond(Reply::text(404, "Not Found")));
    }
    Ok(data_request(&shared, peer, None, request).await)
}

async fn data_request(
    shared: &Shared,
    peer: SocketAddr,
    port: Option<u16>,
    request: Request<Incoming>,
) -> Response<AnyBody> {
    let around = Surroundings {
        plane: &shared.plane(),
        switches: shared.settings.switches,
        environment: &shared.settings.environment,
        shared,
    };
    let origin = Origin {
        peer: peer.ip(),
        port,
    };
    proxy::answer(&around, origin, request, shared.over.subscribe()).await
}

async fn control_request(shared: Arc<Shared>, request: Request<Incoming>) -> Result<Response<AnyBody>, Cut> {
    let (head, body) = request.into_parts();
    let body = body.collect().await.map_err(|_| Cut)?.to_bytes();
    control(shared, Request::from_parts(head, body))
        .await
        .map(respond)
}

/// Answers a request to the REST API whose body has come whole.
pub(crate) async fn control(shared: Arc<Shared>, request: Request<Bytes>) -> Result<Reply, Cut> {
    let (head, body) = request.into_parts();
    let path = head
        .uri
        .path_and_query()
        .map_or_else(String::new, |whole| whole.as_str().to_owned());
    // Health checks come by the clock, so they neither appear in the journal nor use up a fault.
    if path == "/hello" && shared.settings.behind.is_none() {
        let _ = shared.frozen.subscribe().wait_for(|frozen| !*frozen).await;
        return Ok(gateway::health(false));
    }
    let number = locked(&shared.journal).begin(head.method.as_str(), &path);
    let body = body.to_vec();
    locked(&shared.journal).sends(number, document::id_of(&body));
    let header = |name: &str| {
        head.headers
            .get(name)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default()
            .to_owned()
    };
    let asked = gateway::Request {
        method: head.method.to_string(),
        segments: segments(head.uri.path()),
        query: form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes())
            .into_owned()
            .collect(),
        content_type: header("content-type"),
        body,
        headers: head.headers.clone(),
    };
    let open = matches!(head.uri.path(), "/hello" | "/ready");
    let allowed = open
        || header(match shared.settings.mode {
            Mode::Gateway => "x-tyk-authorization",
            Mode::Dashboard => "authorization",
        }) == shared.settings.secret;
    // In a task of its own: a caller that goes away does not take back what it sent.
    let pending = Pending::begin(&shared);
    let working = worked(Arc::clone(&shared), asked, path, allowed, open);
    let task = tokio::spawn(async move {
        let _pending = pending;
        working.await
    });
    let reply = task.await.map_err(|_| Cut)??;
    locked(&shared.journal).end(number, reply.status);
    Ok(reply)
}

/// A request that is being answered, as long as it lives.
struct Pending(Arc<Shared>);

impl Pending {
    fn begin(shared: &Arc<Shared>) -> Self {
        shared.pending.fetch_add(1, Ordering::SeqCst);
        Self(Arc::clone(shared))
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        self.0.pending.fetch_sub(1, Ordering::SeqCst);
    }
}

/// A request to the REST API with all that may go wrong.
async fn worked(
    shared: Arc<Shared>,
    request: gateway::Request,
    path: String,
    allowed: bool,
    open: bool,
) -> Result<Reply, Cut> {
    let mut frozen = shared.frozen.subscribe();
    let _ = frozen.wait_for(|frozen| !*frozen).await;
    if !shared.settings.latency.is_zero() {
        tokio::time::sleep(shared.settings.latency).await;
    }
    let wrong = fault::take(&mut locked(&shared.faults), &request.method, &path, &request.body);
    let error = |status: u16, message: String| match shared.settings.mode {
        Mode::Gateway => Reply::error(status, message),
        Mode::Dashboard => Reply::refusal(status, message),
    };
    match &wrong {
        Some(Wrong::Status(status, message)) => return Ok(error(*status, message.clone())),
        Some(Wrong::Hang) => pending().await,
        Some(Wrong::DropBefore) => return Err(Cut),
        Some(Wrong::Garbage) => {
            return Ok(Reply::text(
                200,
                "<html><body>Welcome to the portal</body></html>",
            ));
        }
        Some(Wrong::Slow(delay)) => tokio::time::sleep(*delay).await,
        None | Some(Wrong::DropAfter | Wrong::StatusAfter(..)) => {}
    }
    let behind = shared.settings.behind;
    if open && behind.is_none() {
        return Ok(gateway::health(path == "/ready"));
    }
    if !allowed && behind.is_none() {
        return Ok(match shared.settings.mode {
            Mode::Gateway => gateway::denied(),
            Mode::Dashboard => dashboard::denied(),
        });
    }
    let changes = match shared.settings.mode {
        Mode::Gateway => gateway::changes(&request),
        Mode::Dashboard => dashboard::changes(&request),
    };
    let step = changes.then(|| shared.steps.begin());
    if let Some(step) = step
        && !shared.steps.pass(step, Side::Before).await
    {
        return Err(Cut);
    }
    let writes = matches!(request.method.as_str(), "POST" | "PUT")
        && request.segments.first().is_some_and(|first| first == "apis");
    if writes && !shared.settings.write_cost.is_zero() {
        tokio::time::sleep_until(shared.book_write()).await;
    }
    let reply = match (behind, shared.settings.mode) {
        (Some(tyk), _) => listener::answer(&shared, tyk, &request, &path).await?,
        (None, Mode::Dashboard) => dashboard::answer(&shared, &request),
        (None, Mode::Gateway) => match gateway::answer(&shared, &request) {
            Done::Answer(reply) => reply,
            Done::Reload => {
                gateway::reload(&shared, true).await;
                gateway::ok()
            }
            Done::ReloadLater => {
                gateway::reload(&shared, false).await;
                gateway::ok()
            }
        },
    };
    if let Some(step) = step
        && !shared.steps.pass(step, Side::After).await
    {
        return Err(Cut);
    }
    match wrong {
        Some(Wrong::DropAfter) => Err(Cut),
        Some(Wrong::StatusAfter(status, message)) => Ok(error(status, message)),
        _ => Ok(reply),
    }
}
