//! Stories about Tyk's `max_conn_time`. A listener plays a Service: as with kube-proxy, a connection keeps the Pod that it got first.

use std::{
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use serde_json::json;
use tokio::runtime::Runtime;

use super::{
    filters::with_rules,
    grpc_peers::start_server,
    site::{Site, on_a_real_gateway, service},
    wire,
};

const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Default)]
struct Service {
    /// The number of the Pod that gets new connections.
    ready: AtomicUsize,
    opened: AtomicUsize,
    closed: AtomicUsize,
}

impl Service {
    /// Makes this the backend of a route. `serve` returns when its connection has ended.
    fn start(
        site: &mut Site,
        protocol: &str,
        serve: impl Fn(&Self, TcpStream) -> Option<()> + Clone + Send + 'static,
    ) -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut objects = service("red/a", &listener.local_addr().unwrap().to_string());
        objects[0]["spec"]["ports"][0]["appProtocol"] = json!(protocol);
        site.apply(objects.into_iter().chain([with_rules("[{}]")]));
        let this = Arc::new(Self::default());
        let shared = Arc::clone(&this);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let (this, serve) = (Arc::clone(&shared), serve.clone());
                thread::spawn(move || {
                    this.opened.fetch_add(1, Ordering::Relaxed);
                    serve(&this, stream);
                    this.closed.fetch_add(1, Ordering::Relaxed);
                });
            }
        });
        this
    }

    /// Answers with the Pod's number. `/events` streams the number of the ready Pod, and `/socket` returns every byte.
    fn answer(&self, mut stream: TcpStream) -> Option<()> {
        let pod = self.ready.load(Ordering::Relaxed);
        loop {
            let start = wire::read_request(&stream)?.start;
            if start.contains("/socket") {
                let head =
                    "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n";
                stream.write_all(head.as_bytes()).ok()?;
                return io::copy(&mut &stream, &mut &stream).ok().map(drop);
            } else if start.contains("/events") {
                write!(
                    stream,
                    "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n"
                )
                .ok()?;
                loop {
                    let event = format!("data: {}\n\n", self.ready.load(Ordering::Relaxed));
                    stream.write_all(event.as_bytes()).ok()?;
                    thread::sleep(Duration::from_millis(200));
                }
            }
            stream
                .write_all(format!("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n{pod}").as_bytes())
                .ok()?;
        }
    }
}

/// Sends a request, and returns the connection after the head of the answer.
fn open(gateway: SocketAddr, path: &str, headers: &str) -> BufReader<TcpStream> {
    let mut stream = TcpStream::connect(gateway).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    write!(stream, "GET {path} HTTP/1.1\r\nHost: h\r\n{headers}\r\n").unwrap();
    let mut reader = BufReader::new(stream);
    assert!(reader.by_ref().lines().any(|line| line.unwrap().is_empty()));
    reader
}

/// Sends requests without a pause until `is_done` holds for a body. None may fail.
fn send_until(gateway: SocketAddr, is_done: impl Fn(&str) -> bool) {
    let end = Instant::now() + PATIENCE;
    loop {
        let answer = wire::send(gateway, "POST", "/", &[], b"order");
        assert_eq!(answer.status, 200, "{}", answer.body);
        if is_done(&answer.body) {
            return;
        }
        assert!(Instant::now() < end, "the answer is still {:?}", answer.body);
    }
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn steady_traffic_moves_to_the_ready_pod_while_streams_stay_open() {
    on_a_real_gateway("all", |site| {
        // Given an event stream, a WebSocket and traffic to the first Pod
        let service = Service::start(site, "kubernetes.io/ws", Service::answer);
        let gateway = site.gateway.address();
        let events = open(gateway, "/events", "");
        let mut socket = open(
            gateway,
            "/socket",
            "Connection: Upgrade\r\nUpgrade: websocket\r\n",
        );
        send_until(gateway, |body| body == "0");
        for pod in [1, 2] {
            // When another Pod is the ready one, then requests reach it, and none fails on the way
            service.ready.store(pod, Ordering::Relaxed);
            let began = Instant::now();
            let closed = service.closed.load(Ordering::Relaxed);
            // One client reuses its connection, until Tyk closes that.
            send_until(gateway, |_| service.closed.load(Ordering::Relaxed) > closed);
            println!("Pod {pod} took over after {:?}", began.elapsed());
            let bodies = [(); 50].map(|()| wire::send(gateway, "GET", "/", &[], b"").body);
            assert!(bodies.iter().all(|body| *body == pod.to_string()), "{bodies:?}");
        }
        // And both streams still carry data
        service.ready.store(3, Ordering::Relaxed);
        assert!(events.lines().any(|line| line.unwrap() == "data: 3"));
        let mut frame = [0x89, 0x80, 1, 2, 3, 4];
        socket.get_mut().write_all(&frame).unwrap();
        socket.read_exact(&mut frame).unwrap();
    });
}

/// The reason for the exception of the setting. Once this fails, the exception can go.
#[test]
#[ignore = "needs a Tyk Gateway"]
fn tyk_never_closes_an_aged_connection_to_an_h2c_backend() {
    on_a_real_gateway("all", |site| {
        let runtime = Runtime::new().unwrap();
        let server = start_server(&runtime, "one");
        let service = Service::start(site, "kubernetes.io/h2c", move |_, client| {
            let server = TcpStream::connect(&server).ok()?;
            let (mut from, mut to) = (server.try_clone().ok()?, client.try_clone().ok()?);
            thread::spawn(move || io::copy(&mut from, &mut to));
            io::copy(&mut &client, &mut &server).ok().map(drop)
        });
        send_until(site.gateway.address(), |_| {
            service.opened.load(Ordering::Relaxed) >= 4
        });
        assert_eq!(service.closed.load(Ordering::Relaxed), 0);
    });
}
