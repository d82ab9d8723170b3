//! A backend and a client for a bidirectional stream over HTTP/2 without TLS, as gRPC uses it.

use std::{
    convert::Infallible,
    net::SocketAddr,
    pin::Pin,
    task::{Context, Poll},
};

use hyper::{
    Response,
    body::{Body, Bytes, Frame, Incoming},
    client, server,
    service::service_fn,
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::{
    net::{TcpListener, TcpStream},
    runtime::Runtime,
};

use super::{
    request::{PATIENCE, PING, Request},
    wire::Answer,
};

/// A body that sends one frame and then stays open.
struct OpenBody(Option<Bytes>);

impl Body for OpenBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let frame = self.0.take().map(Frame::data);
        frame.map_or(Poll::Pending, |frame| Poll::Ready(Some(Ok(frame))))
    }
}

/// Starts a backend that sends every frame of a request back at once. Returns its port.
pub(super) fn start_backend(runtime: &Runtime) -> u16 {
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let port = listener.local_addr().unwrap().port();
    runtime.spawn(async move {
        let echo = |request: hyper::Request<Incoming>| {
            let answer = Response::builder().header("content-type", "application/grpc");
            std::future::ready(answer.body(request.into_body()))
        };
        while let Ok((stream, _)) = listener.accept().await {
            let server = server::conn::http2::Builder::new(TokioExecutor::new());
            tokio::spawn(server.serve_connection(TokioIo::new(stream), service_fn(echo)));
        }
    });
    port
}

/// Sends one frame, and returns the first frame of the answer as its body.
pub(super) fn send(runtime: &Runtime, to: SocketAddr, host: &str, request: &Request) -> Option<Answer> {
    let exchange = async {
        let stream = TokioIo::new(TcpStream::connect(to).await.ok()?);
        let (mut sender, connection) = client::conn::http2::handshake(TokioExecutor::new(), stream)
            .await
            .ok()?;
        tokio::spawn(connection);
        let mut call = hyper::Request::post(format!("http://{host}{}", request.target));
        for (name, value) in &request.headers {
            call = call.header(*name, value);
        }
        let call = call.body(OpenBody(Some(PING.into()))).unwrap();
        let (head, mut body) = sender.send_request(call).await.ok()?.into_parts();
        let frame = std::future::poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await;
        let data = frame.and_then(|frame| frame.ok()?.into_data().ok());
        Some(Answer {
            status: head.status.as_u16(),
            headers: [].into(),
            body: String::from_utf8_lossy(&data.unwrap_or_default()).into_owned(),
        })
    };
    runtime.block_on(async { tokio::time::timeout(PATIENCE, exchange).await.ok()? })
}
