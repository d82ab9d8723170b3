//! Answers of the REST APIs, and bodies of HTTP messages.

use std::{convert::Infallible, io};

use bytes::Bytes;
use http::{Response, header::CONTENT_TYPE};
use http_body_util::{BodyExt as _, Full, combinators::BoxBody};
use serde_json::{Value, json};

/// A body of either side.
pub(crate) type AnyBody = BoxBody<Bytes, io::Error>;

pub(crate) fn full(bytes: impl Into<Bytes>) -> AnyBody {
    Full::new(bytes.into())
        .map_err(|never: Infallible| match never {})
        .boxed()
}

pub(crate) fn respond(reply: Reply) -> Response<AnyBody> {
    whole(reply).map(full)
}

/// The answer as HTTP, its body in one piece.
pub(crate) fn whole(reply: Reply) -> Response<Bytes> {
    let (kind, text) = match reply.body {
        Body::Json(value) => ("application/json", format!("{value}\n")),
        Body::Raw(text) => ("application/json", text),
        Body::Text(text) => ("text/plain; charset=utf-8", text),
    };
    let built = Response::builder()
        .status(reply.status)
        .header(CONTENT_TYPE, kind)
        .body(Bytes::from(text));
    // Fails only for an invalid status code.
    built.unwrap_or_else(|_| Response::new(Bytes::new()))
}

/// Status and body.
#[derive(Clone, Debug)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    pub(crate) body: Body,
}

#[derive(Clone, Debug)]
pub(crate) enum Body {
    /// JSON and a line break, as Go's encoder writes it.
    Json(Value),
    /// Bytes of JSON that were put together already.
    Raw(String),
    /// Plain text.
    Text(String),
}

impl Reply {
    pub(crate) fn json(status: u16, value: Value) -> Self {
        Self {
            status,
            body: Body::Json(value),
        }
    }

    pub(crate) fn text(status: u16, text: impl Into<String>) -> Self {
        Self {
            status,
            body: Body::Text(text.into()),
        }
    }

    /// An error of the gateway.
    pub(crate) fn error(status: u16, message: impl Into<String>) -> Self {
        Self::json(status, json!({"status": "error", "message": message.into()}))
    }

    /// An error of the Dashboard.
    pub(crate) fn refusal(status: u16, message: impl Into<String>) -> Self {
        Self::json(
            status,
            json!({"Status": "Error", "Message": message.into(), "Meta": null}),
        )
    }
}
