//! A gRPC server and client on tonic, whose messages are plain text. Asserts nothing about routes.

use std::{convert::Infallible, time::Duration};

use bytes::{Buf, BufMut};
use futures::{
    Stream, StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use hyper::{header::HeaderValue, server::conn::http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::{net::TcpListener, runtime::Runtime};
use tonic::{
    Request, Response, Status, Streaming,
    codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder},
    transport::{Certificate, Channel, ClientTlsConfig, Endpoint},
};
use tower::ServiceExt;

const PATIENCE: Duration = Duration::from_secs(30);

#[derive(Clone, Copy)]
struct TextCodec;

impl Codec for TextCodec {
    type Encode = String;
    type Decode = String;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for TextCodec {
    type Item = String;
    type Error = Status;

    fn encode(&mut self, item: String, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        to.put_slice(item.as_bytes());
        Ok(())
    }
}

impl Decoder for TextCodec {
    type Item = String;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<String>, Status> {
        Ok(String::from_utf8(from.copy_to_bytes(from.remaining()).to_vec()).ok())
    }
}

type Replies = BoxStream<'static, Result<String, Status>>;

/// `Watch` sends one message and stays open. `Join` answers once, after the last message. `Chat` returns each message. `Fail`
/// ends with an error after one message. Any other method answers with the server's name.
async fn serve(
    name: &'static str,
    method: String,
    call: Request<Streaming<String>>,
) -> Result<Response<Replies>, Status> {
    let (seen, _, messages) = call.into_parts();
    let own = stream::iter([Ok(name.to_owned())]);
    let mut response = Response::new(match method.as_str() {
        "Watch" => own.chain(stream::pending()).boxed(),
        "Join" => stream::once(messages.try_collect()).boxed(),
        "Chat" => messages.map_ok(move |text| format!("{name}:{text}")).boxed(),
        "Fail" => {
            let mut status = Status::not_found("no such order");
            status.metadata_mut().insert("x-order", "7".parse().unwrap());
            // After a pause, the error travels in trailers of its own.
            let late = async {
                tokio::time::sleep(Duration::from_millis(50)).await;
                Err(status)
            };
            own.chain(stream::once(late)).boxed()
        }
        _ => own.boxed(),
    });
    for (from, to) in [("content-type", "seen-type"), ("x-team", "seen-team")] {
        for value in seen.get_all(from) {
            response.metadata_mut().append(to, value.clone());
        }
    }
    Ok(response)
}

/// Starts a server without TLS. Returns its address.
pub(crate) fn start_server(runtime: &Runtime, name: &'static str) -> String {
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let answer = move |request: hyper::Request<hyper::body::Incoming>| async move {
        let method = request.uri().path().rsplit('/').next().unwrap().to_owned();
        let service = tower::service_fn(move |call| serve(name, method.clone(), call));
        Ok::<_, Infallible>(
            tonic::server::Grpc::new(TextCodec)
                .streaming(service, request)
                .await,
        )
    };
    runtime.spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let server = http2::Builder::new(TokioExecutor::new());
            tokio::spawn(server.serve_connection(TokioIo::new(socket), hyper::service::service_fn(answer)));
        }
    });
    address
}

/// One connection to the gateway.
pub(crate) struct Caller<'a> {
    runtime: &'a Runtime,
    channel: Channel,
    /// Sent with every call; a content type replaces tonic's.
    pub(crate) headers: Vec<(&'static str, &'static str)>,
}

impl<'a> Caller<'a> {
    /// Uses TLS if `authority`, the PEM of a CA, is given.
    pub(crate) fn connect(runtime: &'a Runtime, port: u16, host: &str, authority: Option<&str>) -> Self {
        let scheme = if authority.is_some() { "https" } else { "http" };
        let endpoint = Endpoint::from_shared(format!("{scheme}://127.0.0.1:{port}")).unwrap();
        let mut endpoint = endpoint
            .origin(format!("{scheme}://{host}").parse().unwrap())
            .timeout(PATIENCE);
        if let Some(pem) = authority {
            let tls = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(pem));
            endpoint = endpoint.tls_config(tls.domain_name(host)).unwrap();
        }
        let channel = runtime.block_on(endpoint.connect()).unwrap();
        Self {
            runtime,
            channel,
            headers: Vec::new(),
        }
    }

    pub(crate) fn open(
        &self,
        path: &str,
        messages: impl Stream<Item = String> + Send + 'static,
    ) -> Result<Response<Streaming<String>>, Status> {
        let headers = self.headers.clone();
        let channel =
            self.channel
                .clone()
                .map_request(move |mut request: hyper::Request<tonic::body::Body>| {
                    for (name, value) in &headers {
                        request
                            .headers_mut()
                            .insert(*name, HeaderValue::from_static(value));
                    }
                    request
                });
        let mut client = tonic::client::Grpc::new(channel);
        self.runtime.block_on(async {
            client.ready().await.unwrap();
            client
                .streaming(Request::new(messages), path.parse().unwrap(), TextCodec)
                .await
        })
    }

    /// Returns the next message, or `None` after the status OK.
    pub(crate) fn read(&self, replies: &mut Streaming<String>) -> Result<Option<String>, Status> {
        self.runtime
            .block_on(async { tokio::time::timeout(PATIENCE, replies.message()).await.unwrap() })
    }

    /// Makes a unary call. Returns the server's name, or else the status code.
    pub(crate) fn call(&self, path: &str) -> String {
        let exchange = || {
            let mut replies = self.open(path, stream::iter(["ping".to_owned()]))?.into_inner();
            let name = self.read(&mut replies)?;
            assert_eq!(self.read(&mut replies)?, None);
            Ok(name.unwrap())
        };
        exchange().unwrap_or_else(
            |status: Status| match status.message().contains("404 Not Found") {
                // gRPC assigns `Unimplemented` to it, but tonic first tries to decode the body of Tyk's answer.
                true => "404".to_owned(),
                false => format!("{:?}", status.code()),
            },
        )
    }
}
