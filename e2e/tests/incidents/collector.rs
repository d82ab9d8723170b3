//! The collector Rotel in the node's network, and a server that keeps what it passes on.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use axum::{
    Router,
    body::Bytes,
    extract::State,
    routing::{get, post},
};
use opentelemetry_proto::tonic::{collector::trace::v1::ExportTraceServiceRequest, trace::v1::Span};
use prost::Message as _;
use routewright_e2e::tools::prebuilt::Prebuilt;
use routewright_e2e::{Cluster, Result};

use super::relay::read_samples;

#[derive(Default)]
struct Received {
    spans: Mutex<Vec<Span>>,
    samples: Mutex<BTreeMap<String, u64>>,
}

pub(super) struct Collector {
    received: Arc<Received>,
    pub grpc_url: String,
    pub http_url: String,
    /// Where Prometheus scrapes Tyk's metrics.
    pub relay: SocketAddr,
}

impl Collector {
    pub(super) fn start(cluster: &'static Cluster) -> Result<Self> {
        let (node, received) = (cluster.own_node()?, Arc::new(Received::default()));
        let listener = node.netns()?.listen().unwrap();
        listener.set_nonblocking(true).unwrap();
        let relay = listener.local_addr().unwrap();
        let router = Router::new()
            .route("/v1/traces", post(keep_spans))
            .route("/v1/metrics", post(keep_samples))
            .route("/metrics", get(print_samples))
            .with_state(Arc::clone(&received));
        tokio::spawn(axum::serve(tokio::net::TcpListener::from_std(listener).unwrap(), router).into_future());
        let host = cluster.kubectl([
            "get",
            "nodes",
            "-o",
            "jsonpath={.items[0].status.addresses[0].address}",
        ])?;
        let program = Prebuilt::open()?.fetch_collector()?.display().to_string();
        let flags = format!(
            "start --otlp-grpc-endpoint {host}:4317 --otlp-http-endpoint {host}:4318 --exporter otlp \
             --otlp-exporter-endpoint http://{relay} --otlp-exporter-protocol http --otlp-exporter-compression gzip"
        );
        node.spawn(
            [program].into_iter().chain(flags.split(' ').map(str::to_owned)),
            &cluster.scratch().join("collector.log"),
        )?;
        Ok(Self {
            received,
            grpc_url: format!("http://{host}:4317"),
            http_url: format!("http://{host}:4318"),
            relay,
        })
    }

    pub(super) fn read_spans<T>(&self, read: impl FnOnce(&[Span]) -> T) -> T {
        read(&self.received.spans.lock().unwrap())
    }
}

fn unpack(body: &[u8]) -> Vec<u8> {
    let mut plain = Vec::new();
    flate2::read::GzDecoder::new(body)
        .read_to_end(&mut plain)
        .unwrap();
    plain
}

async fn keep_spans(State(received): State<Arc<Received>>, body: Bytes) {
    let senders = ExportTraceServiceRequest::decode(&*unpack(&body))
        .unwrap()
        .resource_spans;
    let scopes = senders.into_iter().flat_map(|sender| sender.scope_spans);
    received
        .spans
        .lock()
        .unwrap()
        .extend(scopes.flat_map(|scope| scope.spans));
}

async fn keep_samples(State(received): State<Arc<Received>>, body: Bytes) {
    received
        .samples
        .lock()
        .unwrap()
        .extend(read_samples(&unpack(&body)));
}

async fn print_samples(State(received): State<Arc<Received>>) -> String {
    let samples = received.samples.lock().unwrap();
    samples
        .iter()
        .map(|(series, value)| format!("{series} {value}\n"))
        .collect()
}
