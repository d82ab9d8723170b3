//! The requests that every shape of route gets. All are valid HTTP that ordinary clients send.

use super::request::{Exchange, FORM, Request};

/// The origin that CORS filters and definitions allow.
pub(super) const ORIGIN: &str = "https://page.test";

const LINES: [(&str, &[&str]); 8] = [
    (
        "ordinary",
        &[
            "GET /app",
            "GET /app/x",
            "GET /app/app/x",
            "GET /app/v1/x",
            "GET /other",
            "GET /application.json",
        ],
    ),
    (
        "trailing slash",
        &["GET /app/", "GET /app/?page=1", "GET /app/x/"],
    ),
    (
        "percent sign in the path",
        &["GET /app/50%25", "GET /app/50%25-off?a=1", "GET /app/a%2520b"],
    ),
    (
        "escape in the path",
        &[
            "GET /app/group%2Frepo/x",
            "GET /app/a%20b.pdf",
            "GET /app/caf%C3%A9",
            "GET /app/C%23/What%3F",
            "GET /app/a%0Ab",
        ],
    ),
    (
        "punctuation in the path",
        &["GET /app/a;b=1,2/c:d@e+f", "GET /app/Items('a')/*!"],
    ),
    (
        "query",
        &[
            "GET /app/x?b=2&a=1&b=1",
            "GET /app/x?flag&empty=&a",
            "GET /app/x?method=DELETE",
            "GET /app/x?v=2",
            "GET /app/x?z=1&v=2&a=%2F",
            "GET /app/x?v=22",
            "GET /app/x?next=%2Fhome%3Fa%3D1&rate=50%25&b=a%2520b+c%20d",
            "GET /app/x?q=caf%C3%A9&raw=café",
            "GET /app/x?$top=5&to=/a?b",
        ],
    ),
    (
        "token in the URL",
        &[
            "GET /app/x?a=$secret_env.of_the_test&b=1",
            "GET /app/$tyk_context.path/x",
        ],
    ),
    (
        "method",
        &[
            "HEAD /app/x",
            "POST /app/x",
            "PUT /app/x",
            "PATCH /app/x",
            "DELETE /app/x",
            "OPTIONS /app/x",
            "TRACE /app/x",
        ],
    ),
];

pub(super) fn list_requests() -> Vec<Request> {
    let lines = LINES
        .iter()
        .flat_map(|(topic, lines)| lines.iter().map(|line| Request::new(topic, line)));
    let groups = [list_webdav(), list_bodies(), list_headers(), list_streams()];
    lines.chain(groups.into_iter().flatten()).collect()
}

fn list_webdav() -> Vec<Request> {
    let new = |line| Request::new("method outside OpenAPI", line);
    vec![
        new("PROPFIND /app/x?b=2&a=1")
            .with_header("Depth", "1")
            .with_body("text/xml", "<propfind/>"),
        new("MKCOL /app/a%20b/"),
        new("REPORT /app/x").with_header("X-Canary", "1"),
        new("LOCK /app/x").with_header("X-Neighbour", "1"),
    ]
}

fn list_bodies() -> Vec<Request> {
    let post = || Request::new("body", "POST /app/x");
    let form = |line, media_type: &str| Request::new("form body", line).with_body(media_type, "b=2&a=%2F");
    let with_charset = format!("{FORM}; charset=UTF-8");
    let binary: Vec<u8> = (0..=255).cycle().take(5_000).collect();
    let multipart = "--x\r\nContent-Disposition: form-data; name=\"v\"\r\n\r\n2\r\n--x--\r\n";
    let named = |line, body| Request::new("form field named as a query match", line).with_body(FORM, body);
    vec![
        post().with_body("application/json", r#"{"b": "é",  "a": 1}"#),
        post().with_body("application/octet-stream", binary.clone()),
        post()
            .with_body("application/octet-stream", binary)
            .with_exchange(Exchange::Chunked),
        post().with_body("multipart/form-data; boundary=x", multipart),
        form("POST /app/x", FORM),
        form("POST /app/x", &with_charset),
        form("POST /app/x", FORM).with_exchange(Exchange::Chunked),
        form("POST /app/x", &with_charset).with_exchange(Exchange::Chunked),
        form("PUT /app/x", &with_charset).with_exchange(Exchange::Chunked),
        form("DELETE /app/x", FORM).with_exchange(Exchange::Chunked),
        form("DELETE /app/x", FORM),
        form("GET /app/x", FORM),
        named("POST /app/x", "v=2"),
        named("POST /app/x?v=2", "v=1"),
    ]
}

/// Builds a form of 11 MiB. Go parses at most 10 MiB of a form.
pub(super) fn build_large_form() -> Request {
    let body = format!("a={}", "0123456789a".repeat(1 << 20));
    Request::new("large form body", "POST /app/x")
        .with_body(FORM, body)
        .with_exchange(Exchange::Chunked)
}

pub(super) fn build_preflight(target: &str, origin: &str) -> Request {
    Request::new("CORS", &format!("OPTIONS {target}"))
        .with_header("Origin", origin)
        .with_header("Access-Control-Request-Method", "PUT")
}

fn list_headers() -> Vec<Request> {
    let get = || Request::new("headers", "GET /app/x");
    let canary = |line| Request::new("selected by a header", line).with_header("X-Canary", "1");
    vec![
        get()
            .with_header("X-Tag", "b")
            .with_header("x-other", "")
            .with_header("X-Tag", "a, c"),
        get()
            .with_header("Cookie", "b=2; a=1")
            .with_header("User-Agent", "test")
            .with_header("Accept-Encoding", "br"),
        get().with_header("X-Forwarded-For", "192.0.2.7"),
        // An offer that a server may ignore, and a header for one connection.
        get()
            .with_header("Connection", "keep-alive, Upgrade, X-Hop")
            .with_header("Upgrade", "TLS/1.2")
            .with_header("X-Hop", "1"),
        get().with_header("X-Track", "client").with_header("X-Drop", "1"),
        get().with_header("X-Note", "$secret_env.of_the_test"),
        get()
            .with_header("X-Canary", "11")
            .with_header("X-Neighbour", "11"),
        canary("GET /app/x?b=2&a=1&method=DELETE"),
        canary("GET /app/"),
        canary("GET /app/50%25/a%2Fb"),
        canary("POST /app/x").with_body(FORM, "b=2&a=1"),
        Request::new("selected by a header", "GET /app/x?b=2&a").with_header("X-Neighbour", "1"),
        Request::new("CORS", "PUT /app/x").with_header("Origin", ORIGIN),
        Request::new("CORS", "GET /app/x").with_header("Origin", "https://other.test"),
        Request::new("CORS", "OPTIONS /app/x").with_header("Origin", ORIGIN),
        build_preflight("/app/x", ORIGIN),
        build_preflight("/app/x", "https://other.test"),
    ]
}

fn list_streams() -> Vec<Request> {
    vec![
        Request::new("upgrade", "GET /app/x")
            .with_header("Connection", "Upgrade")
            .with_header("Upgrade", "websocket")
            .with_header("Sec-WebSocket-Version", "13")
            .with_header("Sec-WebSocket-Key", "MDEyMzQ1Njc4OWFiY2RlZg==")
            .with_exchange(Exchange::Upgrade),
        Request::new("event stream", "GET /app/x")
            .with_header("Accept", "text/event-stream")
            .with_exchange(Exchange::Events),
    ]
}

pub(super) fn build_duplex_call() -> Request {
    Request::new("bidirectional stream", "POST /app/x")
        .with_header("content-type", "application/grpc")
        .with_header("te", "trailers")
        .with_exchange(Exchange::Duplex)
}
