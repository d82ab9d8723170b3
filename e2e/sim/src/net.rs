//! The network between one process and the API server: latency, and everything that may go wrong with a request or a
//! watch, each process by itself. The in-process API server answers the requests; a [`Witness`] judges whether a write
//! is allowed. Knows no product.

use std::{
    collections::BTreeMap,
    future::Future,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Waker, ready},
    time::Duration,
};

use bytes::Bytes;
use fake_apiserver::{AnswerBody, ApiServer};
use http::{Method, Request, Response, StatusCode};
use http_body::{Body as HttpBody, Frame};
use http_body_util::{BodyExt as _, Full};
use kube::client::Body;
use serde_json::{Value, json};
use tokio::time::{Instant, Sleep};
use tower::{BoxError, Service};

use crate::{host::travel, random::Random, register::Register};

/// A client gives a request up after this time, as the operator's client does.
const PATIENCE: Duration = Duration::from_secs(15);

/// The parts of errors' texts that a real server changes with each try.
pub const VOLATILE: [&str; 2] = [NEAR_END, REQUEST_ID];
const NEAR_END: &str = "10.0.0.1:48211";
const REQUEST_ID: &str = "req-7f3a9c";

/// The method and the target of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Asked {
    /// `GET`, `POST`, `PUT`, `PATCH`, `DELETE`.
    pub method: Method,
    /// It opens a watch.
    pub watch: bool,
    /// API group; empty for core.
    pub group: String,
    /// Plural of the kind; empty for discovery.
    pub resource: String,
    /// Namespace; empty for cluster scope, or for all.
    pub namespace: String,
    /// Name; empty for lists and creations.
    pub name: String,
    /// `status`, or empty.
    pub subresource: String,
    /// Field manager.
    pub manager: String,
    /// The name that a field selector asks for; empty without one.
    pub selected: String,
}

impl Asked {
    /// Reads a request's line.
    pub fn of(method: &Method, uri: &http::Uri) -> Self {
        let segments: Vec<&str> = uri.path().split('/').filter(|s| !s.is_empty()).collect();
        let (group, rest): (&str, &[&str]) = match segments.as_slice() {
            ["api", _, rest @ ..] => ("", rest),
            ["apis", group, _, rest @ ..] => (group, rest),
            _ => ("", &[]),
        };
        let (namespace, resource, name, subresource) = match rest {
            ["namespaces", ns] => ("", "namespaces", *ns, ""),
            ["namespaces", ns, resource] => (*ns, *resource, "", ""),
            ["namespaces", ns, resource, name] => (*ns, *resource, *name, ""),
            ["namespaces", ns, resource, name, sub, ..] => (*ns, *resource, *name, *sub),
            [resource] => ("", *resource, "", ""),
            [resource, name] => ("", *resource, *name, ""),
            [resource, name, sub, ..] => ("", *resource, *name, *sub),
            [] => ("", "", "", ""),
        };
        let parameter = |name: &str| {
            uri.query()
                .unwrap_or_default()
                .split('&')
                .find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
                .unwrap_or_default()
                .to_owned()
        };
        Self {
            method: method.clone(),
            watch: matches!(parameter("watch").as_str(), "1" | "true"),
            group: group.to_owned(),
            resource: resource.to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            subresource: subresource.to_owned(),
            manager: parameter("fieldManager"),
            selected: parameter("fieldSelector")
                .strip_prefix("metadata.name%3D")
                .unwrap_or_default()
                .to_owned(),
        }
    }

    /// It wants to change something.
    pub fn writes(&self) -> bool {
        self.method != Method::GET && self.method != Method::HEAD
    }
}

/// Which requests a disturbance meets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Which {
    /// The sort of the requests.
    pub sort: Sort,
    /// Of this plural resource; `None`: of any.
    pub resource: Option<&'static str>,
}

/// The purpose of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sort {
    /// GET and LIST.
    Reads,
    /// Everything that changes something; the Lease only where it is named.
    Writes,
    /// Watches.
    Watches,
    /// The Lease.
    Lease,
    /// Everything.
    All,
}

impl Which {
    fn meets(&self, asked: &Asked) -> bool {
        let lease = asked.resource == "leases";
        (match self.sort {
            Sort::Reads => !asked.writes() && !asked.watch && !lease,
            Sort::Writes => asked.writes() && (!lease || self.resource.is_some()),
            Sort::Watches => asked.watch,
            Sort::Lease => lease,
            Sort::All => true,
        }) && self.resource.is_none_or(|resource| resource == asked.resource)
    }
}

/// The fate of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum How {
    /// Refused with this status; nothing is done.
    Refused(u16),
    /// Refused with 429 and a Retry-After of a day.
    Throttled,
    /// The connection breaks before the server sees the request.
    Broken,
    /// The server does it; the answer is lost.
    AnswerLost,
    /// It reaches the server late by this number of milliseconds.
    Late(u32),
    /// The server does it at once; the answer is late by this number of milliseconds.
    AnswerLate(u32),
}

impl How {
    /// Its column in the table of coverage.
    pub fn label(self) -> &'static str {
        match self {
            Self::Refused(409) => "409",
            Self::Refused(429) | Self::Throttled => "429",
            Self::Refused(403) => "403",
            Self::Refused(_) => "5xx",
            Self::Broken => "broken",
            Self::AnswerLost => "answer lost",
            Self::Late(_) => "late",
            Self::AnswerLate(_) => "answer late",
        }
    }
}

struct Disturbance {
    which: Which,
    how: How,
    times: u32,
    until: Instant,
}

#[derive(Default)]
struct Watches {
    /// By resource: until when nothing comes through.
    stuck: BTreeMap<String, Instant>,
    /// By resource: watches that began before this count are cut.
    cut: BTreeMap<String, u64>,
    begun: u64,
    /// The readers of the open watches, by the number of the watch.
    readers: BTreeMap<u64, Waker>,
}

impl Watches {
    /// Lets every open watch check whether it is cut or stuck.
    fn wake_readers(&self) {
        self.readers.values().for_each(Waker::wake_by_ref);
    }
}

struct State {
    random: Random,
    latency: (u64, u64),
    disturbances: Vec<Disturbance>,
    watches: Watches,
    dead: bool,
    kill: Option<Kill>,
    requests: u64,
    has_met_lease: bool,
    register: Option<Register>,
}

/// The process ends after a number of writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kill {
    /// Writes that still succeed.
    pub writes: u32,
    /// The server does the last one, and its answer is lost.
    pub lose_answer: bool,
    /// Renewals of the Lease and events count too.
    pub any: bool,
}

/// A write that the server has done.
#[derive(Debug)]
pub struct Write<'a> {
    /// The request.
    pub asked: &'a Asked,
    /// The body as it was sent.
    pub sent: &'a Value,
    /// The object before.
    pub before: Option<&'a Value>,
    /// The object after; `None` where it is gone.
    pub after: Option<&'a Value>,
}

/// Hears of each request that a process sent, and of each write in the moment that it took effect.
pub trait Witness: Send + Sync {
    /// The process begins a request, right behind its write guard.
    fn begins(&self, asked: &Asked);
    /// The process sends this.
    fn asked(&self, asked: &Asked, sent: &Value);
    /// The server has done this.
    fn wrote(&self, write: &Write<'_>);
    /// The server refused it.
    fn refused(&self, asked: &Asked, status: u16, message: &str);
    /// It met this fault on its way.
    fn disturbed(&self, asked: &Asked, fault: &'static str);
    /// Whether the cluster's rules of access let it pass.
    fn is_allowed(&self, asked: &Asked) -> bool;
}

/// The fields that a mutating webhook merges into the applied objects of a resource. Clones share them.
#[derive(Clone, Default)]
pub struct Hooks(Arc<Mutex<BTreeMap<&'static str, Value>>>);

impl Hooks {
    /// From now on adds this, or nothing, to every object of the resource.
    pub fn set(&self, resource: &'static str, added: Option<Value>) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match added {
            Some(added) => all.insert(resource, added),
            None => all.remove(resource),
        };
    }

    fn of(&self, asked: &Asked) -> Option<Value> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let applied = asked.method == Method::PATCH && asked.subresource.is_empty();
        all.get(asked.resource.as_str()).filter(|_| applied).cloned()
    }
}

/// Puts the members of an object into another one.
fn merge(into: &mut Value, from: &Value) {
    match (into, from) {
        (Value::Object(into), Value::Object(from)) => {
            for (key, value) in from {
                merge(into.entry(key).or_insert(Value::Null), value);
            }
        }
        (into, from) => *into = from.clone(),
    }
}

/// The network of one process. Clones are the same one.
#[derive(Clone)]
pub struct Net {
    hooks: Hooks,
    server: ApiServer,
    user: Arc<str>,
    state: Arc<Mutex<State>>,
    witness: Arc<dyn Witness>,
}

impl Net {
    /// A quiet network. `latency` in milliseconds, one way.
    pub fn new(
        server: ApiServer,
        user: &str,
        seed: u64,
        latency: (u64, u64),
        witness: Arc<dyn Witness>,
        hooks: Hooks,
    ) -> Self {
        Self {
            hooks,
            server,
            user: Arc::from(user),
            state: Arc::new(Mutex::new(State {
                random: Random::seeded(seed),
                latency,
                disturbances: Vec::new(),
                watches: Watches::default(),
                dead: false,
                kill: None,
                requests: 0,
                has_met_lease: false,
                register: None,
            })),
            witness,
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Disturbs the next `times` of these requests, none after `until`.
    pub fn disturb(&self, which: Which, how: How, times: u32, until: Instant) {
        self.lock().disturbances.push(Disturbance {
            which,
            how,
            times,
            until,
        });
    }

    /// Nothing comes through the watches of this resource before `until`; then all of it.
    pub fn stick(&self, resource: &str, until: Instant) {
        self.lock().watches.stuck.insert(resource.to_owned(), until);
    }

    /// Breaks the open watches of this resource: what has not come through is lost.
    pub fn cut(&self, resource: &str) {
        let mut state = self.lock();
        let begun = state.watches.begun;
        state.watches.cut.insert(resource.to_owned(), begun);
        state.watches.wake_readers();
    }

    /// Ends the process after some writes.
    pub fn kill(&self, kill: Kill) {
        let mut state = self.lock();
        if kill.writes == 0 {
            state.dead = true;
        } else {
            state.kill = Some(kill);
        }
    }

    /// Whether the process met its end.
    pub fn is_dead(&self) -> bool {
        self.lock().dead
    }

    /// Ends every disturbance.
    pub fn calm(&self) {
        let mut state = self.lock();
        state.disturbances.clear();
        state.watches.stuck.clear();
        state.watches.wake_readers();
        state.kill = None;
    }

    /// Sends the requests for the Lease to `register` from now on.
    pub fn divert_lease(&self, register: Register) {
        self.lock().register = Some(register);
    }

    /// Requests so far.
    pub fn requests(&self) -> u64 {
        self.lock().requests
    }

    /// Whether the server has given the process a Lease.
    pub fn has_met_lease(&self) -> bool {
        self.lock().has_met_lease
    }

    fn disturbance(&self, asked: &Asked) -> Option<How> {
        let mut state = self.lock();
        let now = Instant::now();
        state.disturbances.retain(|d| d.until > now && d.times > 0);
        let found = state.disturbances.iter_mut().find(|d| d.which.meets(asked))?;
        found.times -= 1;
        Some(found.how)
    }

    fn latency(&self) -> Duration {
        let mut state = self.lock();
        let (from, to) = state.latency;
        Duration::from_micros(1_000 * from + state.random.below(1_000 * (to - from).max(1)))
    }

    fn target(asked: &Asked, sent: &Value) -> (String, String) {
        let name = if asked.name.is_empty() {
            sent["metadata"]["name"].as_str().unwrap_or_default().to_owned()
        } else {
            asked.name.clone()
        };
        (asked.namespace.clone(), name)
    }

    async fn exchange(self, asked: Asked, request: Request<Body>) -> Result<Response<AnswerBody>, BoxError> {
        if self.is_dead() {
            return std::future::pending().await;
        }
        let (head, body) = request.into_parts();
        let bytes = body
            .collect()
            .await
            .map_err(Box::<dyn std::error::Error + Send + Sync>::from)?;
        let bytes = bytes.to_bytes();
        let sent: Value = serde_json::from_slice(&bytes).unwrap_or_default();
        self.witness.asked(&asked, &sent);
        if !travel(self.latency()).await {
            return Err(reset());
        }
        let how = self.disturbance(&asked);
        if let Some(how) = how {
            self.witness.disturbed(&asked, how.label());
        }
        match how {
            Some(How::Refused(status)) => return Ok(refusal(status, &asked)),
            Some(How::Throttled) => return Ok(throttling(86_400)),
            Some(How::Broken) => return Err(reset()),
            Some(How::Late(millis)) if !travel(Duration::from_millis(u64::from(millis))).await => {
                return Err(reset());
            }
            _ => {}
        }
        if self.is_dead() {
            return std::future::pending().await;
        }
        if !self.witness.is_allowed(&asked) {
            self.witness.refused(&asked, 403, "");
            return Ok(refusal(403, &asked));
        }
        let target = asked.writes().then(|| Self::target(&asked, &sent));
        let look = || {
            let (namespace, name) = target.as_ref()?;
            self.server.find(&asked.group, &asked.resource, namespace, name)
        };
        let before = look();
        // Hooks apply only to a body that is an object, not to a list of JSON patch operations.
        let bytes = match self.hooks.of(&asked).filter(|_| sent.is_object()) {
            Some(added) => {
                let mut sent = sent.clone();
                merge(&mut sent, &added);
                Bytes::from(sent.to_string())
            }
            None => bytes,
        };
        let request = Request::from_parts(head, Body::from(bytes));
        // Answers in one poll: nothing comes between the two looks.
        let mut answer = self.server.service_as(&self.user).call(request).await?;
        let mut lost = how == Some(How::AnswerLost);
        if asked.writes() {
            if answer.status().is_success() {
                self.witness.wrote(&Write {
                    asked: &asked,
                    sent: &sent,
                    before: before.as_ref(),
                    after: look().as_ref(),
                });
                lost |= self.count(&asked);
                if self.is_dead() {
                    self.witness.disturbed(&asked, "killed");
                }
            } else {
                let (head, body) = answer.into_parts();
                let bytes = body.collect().await?.to_bytes();
                let said: Value = serde_json::from_slice(&bytes).unwrap_or_default();
                let message = said["message"].as_str().unwrap_or_default();
                self.witness.refused(&asked, head.status.as_u16(), message);
                answer = http::Response::from_parts(
                    head,
                    Full::from(bytes).map_err(|never| match never {}).boxed_unsync(),
                );
            }
        } else if answer.status() == StatusCode::FORBIDDEN {
            self.witness.refused(&asked, 403, "");
        }
        if self.is_dead() {
            return std::future::pending().await;
        }
        if lost {
            return Err(reset());
        }
        if let Some(How::AnswerLate(millis)) = how {
            tokio::time::sleep(Duration::from_millis(u64::from(millis))).await;
        }
        tokio::time::sleep(self.latency()).await;
        self.lock().has_met_lease |= asked.resource == "leases" && answer.status().is_success();
        if !asked.watch {
            return Ok(answer);
        }
        let begun = {
            let mut state = self.lock();
            state.watches.begun += 1;
            state.watches.begun
        };
        let net = self.clone();
        Ok(answer.map(|inner| {
            Gate {
                inner,
                net,
                resource: asked.resource,
                begun,
                waiting: None,
            }
            .boxed_unsync()
        }))
    }

    /// Counts a write towards the end of the process; true if its answer is lost with it.
    fn count(&self, asked: &Asked) -> bool {
        let aside = matches!(asked.resource.as_str(), "leases" | "events");
        self.fall(aside)
    }

    /// Counts a change outside of the cluster in the same way; true if the process ends with it.
    pub fn changed_outside(&self) -> bool {
        self.fall(false);
        self.is_dead()
    }

    /// `aside`: a write that only counts where every one does.
    fn fall(&self, aside: bool) -> bool {
        let mut state = self.lock();
        let Some(kill) = &mut state.kill else {
            return false;
        };
        if !kill.any && aside {
            return false;
        }
        kill.writes -= 1;
        if kill.writes > 0 {
            return false;
        }
        let lose = kill.lose_answer;
        state.kill = None;
        state.dead = true;
        lose
    }
}

fn reset() -> BoxError {
    Box::new(std::io::Error::new(
        std::io::ErrorKind::ConnectionReset,
        "connection reset by the simulated network",
    ))
}

fn refusal(status: u16, asked: &Asked) -> Response<AnswerBody> {
    let (reason, message) = match status {
        403 => (
            "Forbidden",
            format!(
                "{} is forbidden: simulated, request id {REQUEST_ID}",
                asked.resource
            ),
        ),
        409 => (
            "Conflict",
            format!(
                "Operation cannot be fulfilled on {} {:?}: the object has been modified",
                asked.resource, asked.name
            ),
        ),
        429 => return throttling(1),
        503 => (
            "ServiceUnavailable",
            "the server is unavailable, simulated".to_owned(),
        ),
        _ => (
            "InternalError",
            format!(
                "failed calling a webhook, simulated: read tcp {NEAR_END}->10.0.0.2:443: connection reset"
            ),
        ),
    };
    let body = json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": status, "reason": reason,
                      "message": message});
    respond(status, body.to_string().into())
}

/// The answer of flow control: text, and the delay only in the header.
fn throttling(seconds: u32) -> Response<AnswerBody> {
    let mut response = respond(429, "Too many requests, please try again later.\n".into());
    let text = http::HeaderValue::from_static("text/plain; charset=utf-8");
    response.headers_mut().insert(http::header::CONTENT_TYPE, text);
    response
        .headers_mut()
        .insert(http::header::RETRY_AFTER, seconds.into());
    response
}

fn respond(status: u16, body: Bytes) -> Response<AnswerBody> {
    let mut response = Response::new(Full::new(body).map_err(|never| match never {}).boxed_unsync());
    *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let json = http::HeaderValue::from_static("application/json");
    response.headers_mut().insert(http::header::CONTENT_TYPE, json);
    response
}

impl Service<Request<Body>> for Net {
    type Response = Response<AnswerBody>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Response<AnswerBody>, BoxError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        self.lock().requests += 1;
        if request.uri().path().contains("/leases/")
            && let Some(register) = self.lock().register.clone()
        {
            return Box::pin(async move {
                let sent = request.into_body().collect().await?.to_bytes();
                let (status, body) = register.answer(&sent);
                Ok(respond(status, body))
            });
        }
        let asked = Asked::of(request.method(), request.uri());
        self.witness.begins(&asked);
        let watch = asked.watch;
        let exchange = self.clone().exchange(asked, request);
        Box::pin(async move {
            if watch {
                return exchange.await;
            }
            match tokio::time::timeout(PATIENCE, exchange).await {
                Ok(answer) => answer,
                Err(_) => Err(Box::from("no answer in time, simulated")),
            }
        })
    }
}

/// The body of a watch, as far as the network lets it through.
struct Gate {
    inner: AnswerBody,
    net: Net,
    resource: String,
    begun: u64,
    waiting: Option<Pin<Box<Sleep>>>,
}

impl Drop for Gate {
    fn drop(&mut self) {
        // Dropped outside of the lock: the last waker of a task frees the task.
        let _reader = self.net.lock().watches.readers.remove(&self.begun);
    }
}

impl HttpBody for Gate {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let this = &mut *self;
        let mut state = this.net.lock();
        if state.dead {
            return Poll::Pending;
        }
        let watches = &mut state.watches;
        if watches
            .cut
            .get(&this.resource)
            .is_some_and(|upto| this.begun <= *upto)
        {
            return Poll::Ready(Some(Err(reset())));
        }
        watches.readers.insert(this.begun, cx.waker().clone());
        let stuck = watches.stuck.get(&this.resource).copied();
        drop(state);
        if let Some(until) = stuck.filter(|until| *until > Instant::now()) {
            let waiting = this.waiting.insert(Box::pin(tokio::time::sleep_until(until)));
            ready!(waiting.as_mut().poll(cx));
        }
        Pin::new(&mut this.inner).poll_frame(cx)
    }
}
