//! Connections to backends: one for each request, HTTP/1.1 or HTTP/2 without TLS. No request is changed here.

use std::{io::ErrorKind, net::SocketAddr};

use http::{Request, Response};
use hyper::{
    body::Incoming,
    client::conn::{http1, http2},
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;

use crate::reply::AnyBody;

/// Why a backend gave no answer.
pub(crate) enum Failed {
    Lookup,
    Timeout,
    Refused,
    Other,
}

async fn connect(authority: &str) -> Result<TokioIo<TcpStream>, Failed> {
    let (name, port) = authority
        .rsplit_once(':')
        .and_then(|(name, port)| Some((name, port.parse::<u16>().ok()?)))
        .unwrap_or((authority, 80));
    // Reserved for what must not resolve, wherever the test runs.
    if name.ends_with(".invalid") {
        return Err(Failed::Lookup);
    }
    // Reserved for loopback, although not every resolver knows that.
    let name = if name.ends_with(".localhost") {
        "127.0.0.1"
    } else {
        name
    };
    let found = tokio::net::lookup_host(format!("{name}:{port}")).await;
    let addresses: Vec<SocketAddr> = found.map_err(|_| Failed::Lookup)?.collect();
    let stream = TcpStream::connect(addresses.as_slice())
        .await
        .map_err(|error| match error.kind() {
            ErrorKind::ConnectionRefused => Failed::Refused,
            _ => Failed::Other,
        })?;
    let _ = stream.set_nodelay(true);
    Ok(TokioIo::new(stream))
}

/// Sends a request by HTTP/1.1. The request line has the URI in the form that the request gives.
pub(crate) async fn send_http1(
    authority: &str,
    request: Request<AnyBody>,
) -> Result<Response<Incoming>, Failed> {
    let (mut sender, connection) = http1::Builder::new()
        .title_case_headers(true)
        .handshake(connect(authority).await?)
        .await
        .map_err(|_| Failed::Other)?;
    tokio::spawn(connection.with_upgrades());
    sender.send_request(request).await.map_err(|_| Failed::Other)
}

/// Sends a request by HTTP/2 with prior knowledge. The URI must be absolute.
pub(crate) async fn send_http2(
    authority: &str,
    request: Request<AnyBody>,
) -> Result<Response<Incoming>, Failed> {
    let handshake = http2::handshake(TokioExecutor::new(), connect(authority).await?);
    let (mut sender, connection) = handshake.await.map_err(|_| Failed::Other)?;
    tokio::spawn(connection);
    sender.send_request(request).await.map_err(|_| Failed::Other)
}
