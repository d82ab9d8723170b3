//! Sends calls to one Tyk: bounded retries, the write fence, and messages without secrets. The paths belong to `gateway`
//! and `dashboard`.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use reconcile_kit::backoff::{Jitter, doubled};
pub use reconcile_kit::http::MayWrite;
use reconcile_kit::http::{
    BodyError, Credential, LimitedBody, describe_error, join_url, one_line, redirect_target, retry_after,
};
use reconcile_kit::run::Leadership;
use reqwest::{
    Client, Url,
    header::{ACCEPT, CONTENT_TYPE, HOST, HeaderName},
};
use serde_json::Value;
use tokio::time::{Instant, timeout_at};
use tracing::Instrument as _;

pub use super::pools::{Limits, Pools, Wire};
use super::{
    Listed, TykError,
    TykErrorClass::{self, Busy, Denied, Failing, Fenced, NoConnection, Refused, Unreachable},
    call::{Call, HttpReply},
    list::{MAX_LIST_BYTES, Parse, parse_list},
    pools::ReloadLimits,
};
use crate::{
    metrics::{TRACE_TARGET, TykMeter, mark_span_failed},
    phrases::{CHECK_CREDENTIAL, TIMED_OUT},
    verdict::Mode,
};

/// The longest text of an answer that goes into a message, in characters.
const MAX_QUOTE: usize = 300;

/// The address and the credential of a Tyk. Has no `Debug`, which would show the credential.
pub struct Access {
    /// Base URL without trailing slash.
    pub url: String,
    /// Organisation id; may be empty.
    pub org: String,
    /// Sent with every request, never shown.
    pub credential: String,
    /// Certificates are not verified.
    pub insecure: bool,
}

/// One replica behind a URL. Requests go to its address, and keep the URL's host for `Host` and for TLS.
#[derive(Clone, Debug)]
pub struct Dial {
    /// Its name in messages.
    pub name: String,
    /// Where its control API listens.
    pub address: SocketAddr,
    /// No other replica is kept in sync now.
    pub is_alone: Arc<AtomicBool>,
}

/// The HTTP side of one connection.
pub(super) struct Http {
    client: Client,
    wire: Option<Wire>,
    base: Url,
    /// With the URL that leads to the replica.
    dial: Option<(Dial, Url)>,
    header: HeaderName,
    credential: Credential,
    limits: Limits,
    reload_limits: ReloadLimits,
    may_write: MayWrite,
    leadership: Option<Leadership>,
    meter: TykMeter,
    mode: Mode,
    jitter: Jitter,
    /// The number of attempts without an answer, by the id of their document. A cancelled attempt stays counted.
    unanswered: Mutex<BTreeMap<String, u32>>,
}

/// When an operation of several calls must be over.
pub(super) type Deadline = Instant;

impl Http {
    /// `header` is the header that carries the credential.
    pub(super) fn new(
        pools: &Pools,
        access: &Access,
        header: HeaderName,
        mode: Mode,
        may_write: MayWrite,
        meter: TykMeter,
    ) -> Result<Self, TykError> {
        let no = |why: &str| TykError::new(NoConnection, format!("Tyk at {}: {why}", access.url));
        let base = Url::parse(&access.url).map_err(|_| no("this is no URL"))?;
        let credential = access.credential.trim();
        if credential.is_empty() {
            return Err(no("the credential (auth, TYK_AUTH) is empty"));
        }
        let credential = Credential::new("", credential, "(credential)").ok_or_else(|| {
            no("the credential (auth, TYK_AUTH) holds characters that no HTTP header can carry")
        })?;
        Ok(Self {
            client: pools.client(&access.url, access.insecure)?,
            wire: pools.wire.clone(),
            base,
            dial: None,
            header,
            credential,
            limits: pools.limits,
            reload_limits: pools.reload_limits.clone(),
            may_write,
            leadership: pools.leadership.get().cloned(),
            meter,
            mode,
            jitter: Jitter::random(),
            unanswered: Mutex::default(),
        })
    }

    /// Sends all requests to one replica.
    pub(super) fn dial(&mut self, pools: &Pools, insecure: bool, dial: &Dial) -> Result<(), TykError> {
        let mut url = self.base.clone();
        let name = self.base.domain().filter(|_| url.scheme() == "https");
        // Neither call fails for a URL with a host.
        if name.is_none() {
            let _ = url.set_ip_host(dial.address.ip());
        }
        let _ = url.set_port(Some(dial.address.port()));
        self.client = pools.build_direct(&url, dial.address, insecure)?;
        self.dial = Some((dial.clone(), url));
        Ok(())
    }

    /// Whether other replicas get their own writes and reloads.
    pub(super) fn has_siblings(&self) -> bool {
        let dial = self.dial.as_ref();
        dial.is_some_and(|(dial, _)| !dial.is_alone.load(Ordering::Relaxed))
    }

    pub(super) fn describe_pod(&self) -> Option<String> {
        let (dial, _) = self.dial.as_ref()?;
        Some(format!("Pod {} at {}", dial.name, dial.address))
    }

    /// See [`super::TykClient::take_lost_request`].
    pub(super) fn take_lost_request(&self, id: &str) -> bool {
        self.unanswered.lock().remove(id).is_some()
    }

    fn count_unanswered(&self, call: &Call<'_>, step: i32) {
        let Some(id) = call.changes else {
            return;
        };
        let mut unanswered = self.unanswered.lock();
        let count = unanswered
            .remove(id)
            .unwrap_or_default()
            .saturating_add_signed(step);
        unanswered.extend((count > 0).then(|| (id.to_owned(), count)));
    }

    pub(super) fn deadline(&self) -> Deadline {
        Instant::now() + self.limits.operation
    }

    /// When a reload that begins now has to be over.
    pub(super) fn reload_deadline(&self) -> Deadline {
        Instant::now()
            + self
                .reload_limits
                .limit(self.base.as_str(), self.limits.operation)
    }

    /// Doubles the time limit of the next reload.
    pub(super) fn record_reload_timeout(&self) {
        let url = self.base.as_str();
        let limit = self.reload_limits.limit(url, self.limits.operation);
        self.reload_limits.record(url, limit.saturating_mul(2));
    }

    /// Gives the next reload three times this duration, because the load of the machine varies.
    pub(super) fn record_reload(&self, took: Duration) {
        self.reload_limits
            .record(self.base.as_str(), took.saturating_mul(3));
        self.meter.reloaded(took.as_secs_f64());
    }

    /// Like [`Self::call`], but any status other than 2xx is an error.
    pub(super) async fn require_success(
        &self,
        call: &Call<'_>,
        until: Deadline,
    ) -> Result<HttpReply, TykError> {
        let answer = self.call(call, until).await?;
        if answer.is_success() {
            return Ok(answer);
        }
        Err(self.classify(call, &answer))
    }

    /// Reads a list. `items` names its contents in an error.
    pub(super) async fn fetch_list(
        &self,
        mut call: Call<'_>,
        parse: Parse,
        items: &str,
        until: Deadline,
    ) -> Result<Vec<Listed>, TykError> {
        (call.long, call.parse) = (true, Some(parse));
        let answer = self.call(&call, until).await?;
        // The Dashboard's answer when its database fails.
        if answer.status == 400 && answer.contains("could not retrieve") {
            return Err(self.quote(Failing, &call, &answer, ""));
        }
        if !answer.is_success() {
            return Err(self.classify(&call, &answer));
        }
        let listed = answer.listed;
        listed.ok_or_else(|| self.error(Failing, &call, &format!("the answer is no list of {items}")))
    }

    /// Returns the Tyk OAS document in a reply, or the error of any other reply.
    pub(super) fn read_document(&self, call: &Call<'_>, answer: &HttpReply) -> Result<Value, TykError> {
        if !answer.is_success() {
            return Err(self.classify(call, answer));
        }
        match self.json(call, answer)? {
            document @ Value::Object(_) => Ok(document),
            _ => Err(self.quote(Failing, call, answer, "; this is no Tyk OAS document")),
        }
    }

    /// Makes a call, and retries it where that may help.
    pub(super) async fn call(&self, call: &Call<'_>, until: Deadline) -> Result<HttpReply, TykError> {
        let span = tracing::debug_span!(
            target: TRACE_TARGET,
            "tyk",
            otel.name = call.verb,
            otel.kind = "client",
            http.request.method = call.method.as_str(),
            url.path = call.path,
            server.address = self.base.host_str().unwrap_or_default(),
            http.response.status_code = tracing::field::Empty,
            otel.status_code = tracing::field::Empty,
            error.class = tracing::field::Empty,
            error.message = tracing::field::Empty,
        );
        let outcome = self.retry(call, until).instrument(span.clone()).await;
        if let Err(error) = &outcome {
            mark_span_failed(&span, error.class.label(), &error.message);
        }
        outcome
    }

    async fn retry(&self, call: &Call<'_>, mut until: Deadline) -> Result<HttpReply, TykError> {
        let mut attempt = 0;
        loop {
            attempt += 1;
            if let Some(leadership) = self
                .leadership
                .as_ref()
                .filter(|one| call.writes && one.is_paused())
            {
                // The wait is not Tyk's, so it does not count against the deadline.
                let left = until.saturating_duration_since(Instant::now());
                Box::pin(leadership.await_renewal()).await;
                until = Instant::now() + left.max(self.limits.attempt);
            }
            if call.writes && !(self.may_write)() {
                return Err(self.error(Fenced, call, "not sent: this process does not hold the lease"));
            }
            let end = if call.long {
                until
            } else {
                until.min(Instant::now() + self.limits.attempt)
            };
            let (failure, asked) = match timeout_at(end, self.exchange(call)).await {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(failure)) => failure,
                Err(_) => {
                    self.meter.request(self.mode, call.verb, 0);
                    (self.error(Unreachable, call, TIMED_OUT), None)
                }
            };
            let again = failure.class == Busy || (call.repeat && failure.is_transient());
            let wait = asked.unwrap_or_else(|| {
                let wait = doubled(self.limits.wait, self.limits.operation, attempt - 1);
                self.jitter.around(wait, 0.5)
            });
            if !again || attempt >= self.limits.attempts || Instant::now() + wait >= until {
                return Err(failure);
            }
            tokio::time::sleep(wait).await;
        }
    }

    async fn send(&self, call: &Call<'_>) -> reqwest::Result<reqwest::Response> {
        let base = self.dial.as_ref().map_or(&self.base, |(_, url)| url);
        let path = call
            .key
            .map_or_else(|| call.path.clone(), |key| format!("{}/{key}", call.path));
        let mut request = self
            .client
            .request(call.method.clone(), join_url(base, &path, call.query))
            .header(ACCEPT, "application/json");
        if !call.is_anonymous {
            request = request.header(self.header.clone(), self.credential.header());
        }
        if self.dial.is_some() {
            request = request.header(HOST, self.base.authority());
        }
        if let Some((content_type, bytes)) = call.body {
            request = request.header(CONTENT_TYPE, content_type).body(bytes.to_vec());
        }
        match &self.wire {
            None => request.send().await,
            Some(wire) => wire(request.build()?).await,
        }
    }

    /// Makes one attempt. A failure comes with the wait that Tyk asked for.
    async fn exchange(&self, call: &Call<'_>) -> Result<HttpReply, (TykError, Option<Duration>)> {
        let lost = |error: &reqwest::Error| {
            self.meter.request(self.mode, call.verb, 0);
            let detail = one_line(
                &self.credential.scrub(&call.scrub(&describe_error(error))),
                MAX_QUOTE,
            );
            (self.error(Unreachable, call, &detail), None)
        };
        self.count_unanswered(call, 1);
        let response = self.send(call).await.map_err(|error| lost(&error))?;
        let status = response.status();
        // With these two, a proxy says that it has no answer either.
        if !matches!(status.as_u16(), 502 | 504) {
            self.count_unanswered(call, -1);
        }
        tracing::Span::current().record("http.response.status_code", i64::from(status.as_u16()));
        let asked = retry_after(&response);
        let target = redirect_target(&response).unwrap_or("nowhere");
        let to = describe_redirect(&self.credential.scrub(&call.scrub(target)));
        // Only a streamed list may be large.
        let parse = call.parse.filter(|_| status.is_success());
        let body = LimitedBody::new(response, parse.map_or(self.limits.body, |_| MAX_LIST_BYTES));
        let read = match parse {
            Some(parse) => parse_list(body, parse).await.map(|listed| (Vec::new(), listed)),
            None => body.read_all().await.map(|bytes| (bytes, None)),
        };
        if let Err(BodyError::Transport(error)) = &read {
            return Err(lost(error));
        }
        self.meter.request(self.mode, call.verb, status.as_u16());
        let (body, listed) = read.map_err(|error| (self.error(Refused, call, &error.to_string()), None))?;
        let answer = HttpReply {
            status: status.as_u16(),
            body,
            listed,
        };
        if status.is_redirection() {
            let detail = format!(
                "answers {} with a redirect to {to}; redirects are not followed, give the address itself as url",
                status.as_u16()
            );
            return Err((self.error(NoConnection, call, &detail), None));
        }
        if answer.status == 429 {
            return Err((self.quote(Busy, call, &answer, ""), asked));
        }
        if status.is_server_error() && !call.tolerated.is_some_and(|words| answer.contains(words)) {
            return Err((self.quote(Failing, call, &answer, ""), asked));
        }
        Ok(answer)
    }

    /// Builds an error that quotes the reply and adds a hint.
    pub(super) fn quote(
        &self,
        class: TykErrorClass,
        call: &Call<'_>,
        answer: &HttpReply,
        hint: &str,
    ) -> TykError {
        let text = call.scrub(&extract_message(&answer.body));
        // A reply may quote a document that embeds a key.
        let text = text.split("-----BEGIN").next().unwrap_or_default();
        let text = one_line(&self.credential.scrub(text), MAX_QUOTE);
        let gap = if text.is_empty() { "" } else { ": " };
        let detail = format!("answered {}{gap}{text}{hint}", answer.status);
        self.error(class, call, &detail)
    }

    /// Classifies a 4xx that the caller does not expect: Tyk refuses either the credential or the request.
    pub(super) fn classify(&self, call: &Call<'_>, answer: &HttpReply) -> TykError {
        let denied = answer.status == 401
            || (answer.status == 403
                && (!call.writes
                    || [
                        "administrative access",
                        // Not "authority": a certificate has one.
                        "authoris",
                        "authoriz",
                        "access denied",
                        "permission",
                        "access disallowed",
                    ]
                    .iter()
                    .any(|words| answer.contains(words))));
        if denied {
            return self.quote(
                Denied,
                call,
                answer,
                &format!("; {CHECK_CREDENTIAL} (auth, TYK_AUTH)"),
            );
        }
        if answer.status == 404 {
            let hint = "; this does not look like Tyk's API, check url (TYK_URL) and mode (TYK_MODE)";
            return self.quote(Failing, call, answer, hint);
        }
        self.quote(Refused, call, answer, "")
    }

    /// Parses the body as JSON. A body that is not JSON does not come from Tyk.
    pub(super) fn json(&self, call: &Call<'_>, answer: &HttpReply) -> Result<Value, TykError> {
        serde_json::from_slice(&answer.body).map_err(|_| {
            let hint = "; this is no JSON, so not Tyk's API: check url (TYK_URL) and mode (TYK_MODE)";
            self.quote(Failing, call, answer, hint)
        })
    }

    pub(super) fn error(&self, class: TykErrorClass, call: &Call<'_>, detail: &str) -> TykError {
        let url = self.base.as_str().trim_end_matches('/');
        let mut detail = self.credential.scrub(detail).to_string();
        if let Some(pod) = self.describe_pod() {
            detail = format!("{detail} ({pod})");
        }
        TykError::new(class, format!("{} {url}{}: {detail}", call.method, call.path))
    }
}

/// Drops the query of a redirect, because the query of a login page varies.
fn describe_redirect(location: &str) -> String {
    let end = location.find(['?', '#']).unwrap_or(location.len());
    one_line(location.get(..end).unwrap_or_default(), MAX_QUOTE)
}

/// Returns the message of an error document, or else the whole body.
fn extract_message(body: &[u8]) -> String {
    serde_json::from_slice::<Value>(body)
        .ok()
        .and_then(|value| {
            let message = value.get("message").or_else(|| value.get("Message"))?;
            Some(message.as_str()?.to_owned())
        })
        .unwrap_or_else(|| String::from_utf8_lossy(body).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::{TykClient, gateway::GatewayClient};

    #[test]
    fn what_tyk_says_is_one_short_line() {
        for (body, says) in [
            (r#"{"status":"error","message":"API not found"}"#, "API not found"),
            (
                r#"{"Status":"Error","Message":"same\n url","Meta":null}"#,
                "same url",
            ),
            ("<html>\n  bad   gateway</html>", "<html> bad gateway</html>"),
            ("", ""),
        ] {
            assert_eq!(one_line(&extract_message(body.as_bytes()), MAX_QUOTE), says);
        }
        assert_eq!(one_line(&"a".repeat(500), 10), format!("{}…", "a".repeat(9)));
    }

    #[test]
    fn where_a_redirect_leads_is_the_same_each_time_and_short() {
        for (location, says) in [
            (
                "https://login.example.com/oauth?state=4f6c#x",
                "https://login.example.com/oauth",
            ),
            ("/elsewhere/", "/elsewhere/"),
            ("?", ""),
        ] {
            assert_eq!(describe_redirect(location), says);
        }
        assert_eq!(describe_redirect(&"a".repeat(100_000)).chars().count(), MAX_QUOTE);
    }

    /// Lists the APIs of a gateway that always sends this reply, and returns the error's message.
    async fn list_with_reply(status: u16, location: &'static str, bytes: usize) -> String {
        let wire: Wire = std::sync::Arc::new(move |_| {
            let reply = ::http::Response::builder()
                .status(status)
                .header("location", location);
            Box::pin(std::future::ready(Ok(reply
                .body(vec![b'x'; bytes])
                .unwrap()
                .into())))
        });
        connect_through(wire).list().await.err().unwrap().message
    }

    fn connect_through(wire: Wire) -> GatewayClient {
        let limits = Limits {
            body: 1000,
            ..Limits::default()
        };
        let pools = Pools::new(None, limits).unwrap().through(wire);
        let access = Access {
            url: "http://127.0.0.1:9".into(),
            org: String::new(),
            credential: "top-secret?1".into(),
            insecure: false,
        };
        let client = GatewayClient::new(&pools, &access, std::sync::Arc::new(|| true), TykMeter::default());
        client.unwrap()
    }

    #[tokio::test]
    async fn the_health_check_reads_the_state_of_redis_and_sends_no_credential() {
        for (body, expected) in [
            (r#"{"details":{"redis":{"status":"pass"}}}"#, Some(true)),
            (r#"{"details":{"redis":{"status":"fail"}}}"#, Some(false)),
            ("the page of a backend", None),
        ] {
            let client = connect_through(std::sync::Arc::new(move |request| {
                assert!(request.headers().values().all(|value| value != "top-secret?1"));
                Box::pin(std::future::ready(Ok(::http::Response::new(body).into())))
            }));
            assert_eq!(client.reaches_redis().await, Ok(expected));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_error_reply_to_a_list_has_the_limit_of_any_other_reply() {
        assert!(list_with_reply(500, "", 1000).await.contains("xxx"));
        assert!(!list_with_reply(500, "", 1001).await.contains("xxx"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_shortened_redirect_shows_no_part_of_the_credential() {
        let message = list_with_reply(302, "/login/top-secret?1", 0).await;
        assert!(
            message.contains("/login/") && !message.contains("top-secret"),
            "{message}"
        );
    }
}
