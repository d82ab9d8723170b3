//! Notices dead connections to the API server: by a time limit for a request, and by TCP keep-alive for a watch.

use std::{io, time::Duration};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt as _, StreamBody};
use hyper_util::{
    client::legacy::{Client as HttpClient, connect::HttpConnector},
    rt::TokioExecutor,
};
use kube::{
    Config,
    client::{Body, ClientBuilder, ConfigExt as _, DynBody},
};
use tokio::time::timeout;
use tower::{BoxError, ServiceBuilder, ServiceExt as _, util::BoxService};

/// A server that does not go on answering for this long is given up: without it a dead connection holds a request for the
/// whole time of its reconcile. Not for watches, which are quiet by nature.
pub(super) const READ_LIMIT: Duration = Duration::from_secs(30);
/// The kernel probes a connection that has been quiet for this long.
const PROBE_AFTER: Duration = Duration::from_secs(30);
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// After this many unanswered probes the connection is dead.
const PROBES: u32 = 3;

/// The service at the bottom of a kube client.
type Transport = BoxService<Request<Body>, Response<Box<DynBody>>, BoxError>;

/// Limits the wait for the head of each answer, and for each part of its body. kube's `read_timeout` runs per connection,
/// so it also counts the time in the pool.
pub(super) fn limit_reads(inner: Transport) -> Transport {
    let limited = inner.map_future(|answer| async {
        let answer: Result<Response<Box<DynBody>>, BoxError> =
            timeout(READ_LIMIT, answer).await.map_err(|_| silence())?;
        Ok(answer?.map(limit_body))
    });
    BoxService::new(limited)
}

fn limit_body(body: Box<DynBody>) -> Box<DynBody> {
    let frames = futures::stream::try_unfold(body, |mut body| async {
        let frame = timeout(READ_LIMIT, body.frame()).await.map_err(|_| silence())?;
        let frame: Option<http_body::Frame<Bytes>> = frame.transpose()?;
        Ok::<_, BoxError>(frame.map(|frame| (frame, body)))
    });
    Box::new(StreamBody::new(Box::pin(frames)))
}

fn silence() -> BoxError {
    let text = format!("no answer for {} s", READ_LIMIT.as_secs());
    io::Error::new(io::ErrorKind::TimedOut, text).into()
}

/// Starts a client whose connections use TCP keep-alive, which kube's builder cannot enable. Bookmarks do not suffice: the
/// first one comes after a minute, and a quiet kind gets none. Probes would end at a proxy, so a proxy gets kube's client.
pub(super) fn build_probing(config: Config) -> Result<ClientBuilder<Transport>, kube::Error> {
    if config.proxy_url.is_some() {
        return ClientBuilder::try_from(config);
    }
    let mut connector = HttpConnector::new();
    connector.enforce_http(false);
    connector.set_connect_timeout(config.connect_timeout);
    connector.set_keepalive(Some(PROBE_AFTER));
    connector.set_keepalive_interval(Some(PROBE_INTERVAL));
    connector.set_keepalive_retries(Some(PROBES));
    let connector = config.rustls_https_connector_with_connector(connector)?;
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(HttpClient::builder(TokioExecutor::new()).build::<_, Body>(connector))
        .map_response(|answer| answer.map(|body| Box::new(body.map_err(BoxError::from)) as Box<DynBody>));
    Ok(ClientBuilder::new(
        BoxService::new(service),
        config.default_namespace,
    ))
}
