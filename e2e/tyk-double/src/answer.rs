//! Answers that the data plane gives without a backend. Which request gets one is not decided here.

use bytes::Bytes;
use http::{Response, StatusCode};

use crate::{
    call::Memory,
    compiled_api::{Override, Program},
    headers::Lines,
    jwt, limits,
};

/// Builds an error of the gateway, as the document wants it to look.
pub(crate) fn error(program: &Program, memory: &Memory, status: u16, message: &str) -> Response<Bytes> {
    let flag = match (status, message) {
        limits::SPENT_RATE => "RLT",
        limits::SPENT_QUOTA => "QEX",
        other => jwt::find_flag(other),
    };
    flagged_error(program, memory, status, message, flag)
}

/// The same for an error that has one of Tyk's flags, such as `UCF` for a refused connection.
pub(crate) fn flagged_error(
    program: &Program,
    memory: &Memory,
    status: u16,
    message: &str,
    flag: &str,
) -> Response<Bytes> {
    let fits = |one: &&Override| match one.flag.as_str() {
        "" => one.message.is_match(message),
        wanted => wanted == flag || (!one.message.as_str().is_empty() && one.message.is_match(message)),
    };
    let found = [status.to_string(), format!("{}xx", status / 100)]
        .iter()
        .find_map(|of| program.overrides.iter().filter(|one| one.of == *of).find(fits));
    let status = found.map_or(status, |found| found.status);
    let mut headers = with_pairs(
        memory.cors_headers.clone(),
        found.map_or(&[], |found| &found.headers),
    );
    if let Some(found) = found.filter(|found| !found.body.is_empty()) {
        return response(status, headers, &found.body);
    }
    headers.set("Content-Type", "application/json");
    // Tyk escapes for JavaScript, although JSON has no such escape.
    let message = message.replace('\'', "\\'");
    response(status, headers, &format!("{{\n    \"error\": \"{message}\"\n}}"))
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
