//! A request of the transparency test, and a client that sends its exact bytes.

use std::{
    fmt,
    io::{BufRead as _, BufReader, Read, Write},
    time::Duration,
};

use super::wire::{self, Answer};

pub(super) const FORM: &str = "application/x-www-form-urlencoded";
/// A request without an answer for this long has failed.
pub(super) const PATIENCE: Duration = Duration::from_secs(15);
/// The bytes that an upgraded connection or a duplex stream must echo.
pub(super) const PING: &str = "ping";

/// The course of a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Exchange {
    Plain,
    Chunked,
    /// A WebSocket handshake, and then bytes in both directions.
    Upgrade,
    /// Server-sent events: the first one must arrive while the answer is still open.
    Events,
    /// HTTP/2 as gRPC uses it: the answer begins while the request is still open.
    Duplex,
}

#[derive(Clone)]
pub(super) struct Request {
    /// Groups the differences in the report.
    pub(super) topic: &'static str,
    pub(super) method: String,
    pub(super) target: String,
    pub(super) headers: Vec<(&'static str, String)>,
    pub(super) body: Vec<u8>,
    pub(super) exchange: Exchange,
    /// `http` or `https`: the name and the protocol of a listener with its own port. `None` is Tyk's main port.
    pub(super) listener: Option<&'static str>,
}

impl Request {
    /// `line`: such as `GET /orders?a=1`.
    pub(super) fn new(topic: &'static str, line: &str) -> Self {
        let (method, target) = line.split_once(' ').unwrap();
        Self {
            topic,
            method: method.to_owned(),
            target: target.to_owned(),
            headers: Vec::new(),
            body: Vec::new(),
            exchange: Exchange::Plain,
            listener: None,
        }
    }

    pub(super) fn with_header(mut self, name: &'static str, value: &str) -> Self {
        self.headers.push((name, value.to_owned()));
        self
    }

    pub(super) fn with_body(mut self, media_type: &str, body: impl Into<Vec<u8>>) -> Self {
        self.body = body.into();
        self.with_header("Content-Type", media_type)
    }

    pub(super) fn with_exchange(self, exchange: Exchange) -> Self {
        Self { exchange, ..self }
    }

    pub(super) fn with_listener(self, name: &'static str) -> Self {
        let listener = Some(name);
        Self { listener, ..self }
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        let found = self
            .headers
            .iter()
            .find(|(one, _)| one.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }

    pub(super) fn path(&self) -> &str {
        split_target(&self.target).0
    }

    pub(super) fn is_preflight(&self) -> bool {
        let names = ["origin", "access-control-request-method"];
        self.method == "OPTIONS" && names.iter().all(|name| self.header(name).is_some())
    }

    fn encode(&self, host: &str) -> Vec<u8> {
        let mut head = format!("{} {} HTTP/1.1\r\nHost: {host}\r\n", self.method, self.target);
        for (name, value) in &self.headers {
            head.push_str(&format!("{name}: {value}\r\n"));
        }
        if self.exchange == Exchange::Chunked {
            let mut bytes = format!("{head}Transfer-Encoding: chunked\r\n\r\n").into_bytes();
            for chunk in self.body.chunks(self.body.len() / 2 + 1).chain([&[][..]]) {
                bytes.extend_from_slice(format!("{:x}\r\n", chunk.len()).as_bytes());
                bytes.extend_from_slice(chunk);
                bytes.extend_from_slice(b"\r\n");
            }
            return bytes;
        }
        if !self.body.is_empty() {
            head.push_str(&format!("Content-Length: {}\r\n", self.body.len()));
        }
        [head.as_bytes(), b"\r\n", &self.body].concat()
    }

    /// Sends the request over HTTP/1.1. After an upgrade or in a stream, the answer's body is the first line that arrives.
    pub(super) fn send(&self, host: &str, mut connection: impl Read + Write) -> Option<Answer> {
        // A gateway may answer and close before it has read the whole body.
        let _ = connection.write_all(&self.encode(host));
        let mut reader = BufReader::new(connection);
        let stays_open = matches!(self.exchange, Exchange::Upgrade | Exchange::Events);
        let mut answer = wire::read_answer(&mut reader, stays_open || self.method == "HEAD")?;
        if answer.status == 101 {
            reader.get_mut().write_all(format!("{PING}\n").as_bytes()).ok()?;
        }
        if answer.status == 101 || answer.header("content-type") == Some("text/event-stream") {
            let chunk_sizes = usize::from(answer.header("transfer-encoding").is_some());
            let mut lines = reader.lines().map_while(Result::ok);
            answer.body = lines.nth(chunk_sizes).unwrap_or_default();
        }
        Some(answer)
    }
}

/// Splits a request target into the path, and the query with its `?`.
pub(super) fn split_target(target: &str) -> (&str, &str) {
    target.split_at(target.find('?').unwrap_or(target.len()))
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(listener) = self.listener {
            write!(f, "({listener}) ")?;
        }
        write!(f, "{} {}", self.method, self.target)?;
        for (name, value) in &self.headers {
            write!(f, " [{name}: {value:.56}]")?;
        }
        if !self.body.is_empty() {
            write!(f, " {} bytes", self.body.len())?;
        }
        if self.exchange == Exchange::Chunked {
            write!(f, ", chunked")?;
        }
        Ok(())
    }
}
