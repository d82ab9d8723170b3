//! Reads the error answers of the API server. Its flow control answers 429 with plain text, and names the delay only in the
//! header `Retry-After`, which kube drops.

use std::task::{Context, Poll};

use bytes::Bytes;
use futures::{FutureExt as _, future::BoxFuture};
use http::{Response, header};
use http_body::Body;
use http_body_util::{BodyExt as _, Either, Full};
use kube::core::{Status, response::StatusDetails};
use tower::{BoxError, Layer, Service};

/// Returns the `Status` of an error answer, whatever its body, with the delay of `Retry-After`.
pub(crate) async fn read_refusal<B: Body<Error: Into<BoxError>>>(
    answer: Response<B>,
) -> Result<Status, BoxError> {
    let (code, delay) = (answer.status().as_u16(), find_delay(&answer));
    let body = answer.into_body().collect().await.map_err(Into::into)?.to_bytes();
    // Each field of a `Status` is optional, so the JSON of a proxy decodes too.
    let status = serde_json::from_slice::<Status>(&body).ok();
    let mut status = status
        .filter(|status| status.code != 0)
        .unwrap_or_else(|| Status::failure(&String::from_utf8_lossy(&body), "").with_code(code));
    if let Some(seconds) = delay {
        let details = status.details.get_or_insert_with(|| StatusDetails {
            name: String::new(),
            group: String::new(),
            kind: String::new(),
            uid: String::new(),
            causes: Vec::new(),
            retry_after_seconds: 0,
        });
        details.retry_after_seconds = seconds;
    }
    Ok(status)
}

/// The API server sends seconds, never a date.
fn find_delay<B>(answer: &Response<B>) -> Option<u32> {
    let text = answer.headers().get(header::RETRY_AFTER)?.to_str().ok()?;
    text.trim().parse().ok()
}

/// Copies `Retry-After` into the `Status` of an error answer, where [`classify`](crate::error::classify) finds it.
///
/// [`Operator`](crate::Operator) adds this layer to the clients that it builds. Add it to any other client with
/// `ClientBuilder::with_layer`.
#[derive(Clone, Copy, Debug, Default)]
pub struct RetryAfterLayer;

impl<S> Layer<S> for RetryAfterLayer {
    type Service = RetryAfterService<S>;

    fn layer(&self, inner: S) -> Self::Service {
        RetryAfterService(inner)
    }
}

/// The service of [`RetryAfterLayer`].
#[derive(Clone, Debug)]
pub struct RetryAfterService<S>(S);

impl<S, R, B> Service<R> for RetryAfterService<S>
where
    S: Service<R, Response = Response<B>, Error: Into<BoxError>, Future: Send + 'static>,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    type Response = Response<Either<B, Full<Bytes>>>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.0.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, request: R) -> Self::Future {
        let answer = self.0.call(request);
        async move {
            let answer = answer.await.map_err(Into::<BoxError>::into)?;
            if answer.status().is_success() || find_delay(&answer).is_none() {
                return Ok(answer.map(Either::Left));
            }
            let code = answer.status();
            let body = serde_json::to_vec(&read_refusal(answer).await?)?;
            let mut answer = Response::new(Either::Right(Full::from(body)));
            *answer.status_mut() = code;
            Ok(answer)
        }
        .boxed()
    }
}
