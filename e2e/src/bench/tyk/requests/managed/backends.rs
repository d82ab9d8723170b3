//! The backends that speak HTTP/2 or TLS. They live until the process ends.

use std::convert::Infallible;
use std::io;

use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio_rustls::TlsAcceptor;

/// Starts a backend on loopback, and returns its port. Its header `X-Backend` has the version of HTTP that a request came in.
pub(super) fn start(runtime: &Runtime, tls: Option<TlsAcceptor>) -> io::Result<u16> {
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0"))?;
    let port = listener.local_addr()?.port();
    runtime.spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (tls, _) = (tls.clone(), stream.set_nodelay(true));
            tokio::spawn(async move {
                let Some(tls) = tls else {
                    return serve(stream).await;
                };
                if let Ok(stream) = tls.accept(stream).await {
                    serve(stream).await;
                }
            });
        }
    });
    Ok(port)
}

async fn serve(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
    let server = Builder::new(TokioExecutor::new());
    drop(
        server
            .serve_connection(TokioIo::new(stream), service_fn(answer))
            .await,
    );
}

async fn answer(request: Request<Incoming>) -> Result<Response<String>, Infallible> {
    let response = Response::builder().header("x-backend", format!("{:?}", request.version()));
    let response = response.header("grpc-status", "0").body(String::new());
    Ok(response.unwrap_or_default())
}
