//! Answers that the data plane gives without a backend. Which request gets one is not decided here.

use bytes::Bytes;
use http::{Response, StatusCode};

use crate::{call::Memory, compiled_api::Program, headers::Lines};

/// Builds an error of the gateway, as the document wants it to look.
pub(crate) fn error(program: &Program, memory: &Memory, status: u16, message: &str) -> Response<Bytes> {
    let mut headers = memory.cors_headers.clone();
    let mut overrides = program.overrides.iter();
    match overrides.find(|one| one.of == status && one.message.is_match(message)) {
        Some(found) => response(found.status, with_pairs(headers, &found.headers), &found.body),
        None => {
            headers.set("Content-Type", "application/json");
            // Tyk escapes for JavaScript, although JSON has no such escape.
            let message = message.replace('\'', "\\'");
            response(status, headers, &format!("{{\n    \"error\": \"{message}\"\n}}"))
        }
    }
}

pub(crate) fn response(status: u16, headers: Lines, body: &str) -> Response<Bytes> {
    let mut response = Response::new(Bytes::from(body.to_owned()));
    *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    *response.headers_mut() = headers.into_map();
    response
}

pub(crate) fn with_pairs(mut lines: Lines, pairs: &[(String, String)]) -> Lines {
    for (name, value) in pairs {
        lines.set(name, value);
    }
    lines
}
