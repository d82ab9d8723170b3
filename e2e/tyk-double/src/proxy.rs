//! The data plane's I/O: reads a request, lets `chain` decide, and calls the backend. No middleware lives here.

use std::{io, net::IpAddr};

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, Version, header, request::Parts};
use http_body_util::BodyExt as _;
use hyper::{body::Incoming, upgrade::OnUpgrade};
use hyper_util::rt::TokioIo;
use tokio::sync::watch;

use crate::{
    answer,
    call::{Call, Memory},
    chain::{self, Forward, Outcome, PROXY_FAILED},
    cors,
    headers::Lines,
    reply::{AnyBody, Reply, full, respond},
    upstream::{self, Failed},
    url::{self, Url},
    visit::Surroundings,
};

/// Where a request comes from.
#[derive(Clone, Copy)]
pub(crate) struct Origin {
    pub(crate) peer: IpAddr,
    /// The port that APIs have opened; `None` for a listener of the gateway itself.
    pub(crate) port: Option<u16>,
}

/// Answers a request. An upgraded connection lives until `over` becomes true.
pub(crate) async fn answer(
    around: &Surroundings<'_>,
    origin: Origin,
    mut request: Request<Incoming>,
    over: watch::Receiver<bool>,
) -> Response<AnyBody> {
    let upgrade = hyper::upgrade::on(&mut request);
    let (head, body) = request.into_parts();
    let body = body.collect().await.ok();
    let Some(call) = body.and_then(|body| read_call(head, body.to_bytes(), origin.peer)) else {
        return respond(Reply::text(400, "400 Bad Request"));
    };
    if !around.switches.skip_cleaning
        && call.method != Method::CONNECT
        && let Some(clean) = url::cleaned(&call.url.path)
    {
        let query = call
            .url
            .query
            .map(|query| format!("?{query}"))
            .unwrap_or_default();
        let mut headers = Lines::default();
        headers.set("Location", &format!("{}{query}", url::encoded(&clean)));
        return answer::response(301, headers, "").map(full);
    }
    let Some(api) = around
        .plane
        .find(origin.port, &call.host, &call.url.path, around.switches)
    else {
        return respond(Reply::text(404, "Not Found"));
    };
    let is_head = call.method == Method::HEAD;
    let forward = match chain::route(around, api, call) {
        Outcome::Answer(response) => return response.map(full),
        Outcome::Forward(forward) => forward,
    };
    let mut response = match call_backend(&forward).await {
        Ok(response) => response,
        Err(failed) => {
            let (status, message, flag) = match failed {
                Failed::Lookup => (500, "Upstream host lookup failed", "DNS"),
                Failed::Timeout => (504, "Upstream service reached hard timeout.", "URT"),
                Failed::Refused => (500, PROXY_FAILED, "UCF"),
                Failed::Other => (500, PROXY_FAILED, "UPE"),
            };
            return answer::flagged_error(&forward.program, &forward.call.memory, status, message, flag)
                .map(full);
        }
    };
    if forward.upgrades && response.status() == StatusCode::SWITCHING_PROTOCOLS {
        tokio::spawn(tunnel(upgrade, hyper::upgrade::on(&mut response), over));
        return response.map(|_| full(Bytes::new()));
    }
    let mut headers = Lines::of(response.headers());
    chain::finish(
        around,
        &forward.call.memory,
        &forward.response_changes,
        &mut headers,
    );
    *response.headers_mut() = cors::merge(&forward.call.memory.cors_headers, headers).into_map();
    *response.version_mut() = Version::HTTP_11;
    response.map(|body| {
        if is_head {
            full(Bytes::new())
        } else {
            body.map_err(io::Error::other).boxed()
        }
    })
}

/// Returns `None` for a path with a broken escape, which Go refuses.
fn read_call(head: Parts, body: Bytes, peer: IpAddr) -> Option<Call> {
    let mut url = Url::parse(head.uri.path_and_query().map_or("", |target| target.as_str()))?;
    // An absolute request line and HTTP/2 carry the host, otherwise the header does.
    let host = match head.uri.authority() {
        Some(authority) => Some(authority.as_str()),
        None => head
            .headers
            .get(header::HOST)
            .and_then(|value| value.to_str().ok()),
    };
    let host = host.unwrap_or_default().to_owned();
    if let Some(scheme) = head.uri.scheme_str().filter(|_| head.version != Version::HTTP_2) {
        (url.scheme, url.authority) = (scheme.to_owned(), host.clone());
    }
    Some(Call {
        peer,
        method: head.method,
        host,
        url,
        headers: Lines::of(&head.headers),
        body,
        memory: Memory::default(),
    })
}

async fn call_backend(forward: &Forward) -> Result<Response<Incoming>, Failed> {
    match forward.timeout {
        Some(timeout) => tokio::time::timeout(timeout, send(forward))
            .await
            .map_err(|_| Failed::Timeout)?,
        None => send(forward).await,
    }
}

async fn send(forward: &Forward) -> Result<Response<Incoming>, Failed> {
    let Forward { program, call, .. } = forward;
    if !matches!(call.url.scheme.as_str(), "http" | "ws" | "h2c") {
        return Err(Failed::Other);
    }
    let http2 = program.uses_http2(&call.url.scheme);
    let mut target = call.url.clone().request_target();
    if http2 || program.proxy.is_some() {
        target = format!("http://{}{target}", call.host);
    }
    let mut request = Request::new(full(call.body.clone()));
    *request.method_mut() = call.method.clone();
    *request.uri_mut() = target.parse().map_err(|_| Failed::Other)?;
    *request.headers_mut() = call.headers.clone().into_map();
    if http2 {
        return upstream::send_http2(&call.url.authority, request).await;
    }
    let host = call.host.parse().map_err(|_| Failed::Other)?;
    request.headers_mut().insert(header::HOST, host);
    upstream::send_http1(program.proxy.as_ref().unwrap_or(&call.url.authority), request).await
}

async fn tunnel(client: OnUpgrade, backend: OnUpgrade, mut over: watch::Receiver<bool>) {
    let (Ok(client), Ok(backend)) = (client.await, backend.await) else {
        return;
    };
    let (mut client, mut backend) = (TokioIo::new(client), TokioIo::new(backend));
    tokio::select! {
        _ = tokio::io::copy_bidirectional(&mut client, &mut backend) => {}
        _ = over.wait_for(|over| *over) => {}
    }
}
