//! The part of an API's plan that exists only with extensions. Plain data: `model` decides it, `translate` writes it.
//!
//! The matches of a route on one host and path share a *leaf*, which chooses among their backends by itself. Where requests
//! can end in several leaves, a public *selector* reaches them through a *dispatcher*. "Ranked APIs" in docs/src/design.md has
//! the reasons.

use std::sync::Arc;

pub use super::gate::Preflights;
use super::{
    gate::{Gate, Gating, Limiter},
    target::Target,
};
use crate::objects::{
    pattern::MAX_GROWTH,
    route::{Cors, Method, PathRewrite, ValueMatch},
};

/// The longest path of a match in bytes. Every public listen path is padded beyond this length.
pub(crate) const MAX_PATH: usize = 256;
/// The most segments in the path of a match.
pub(crate) const MAX_SEGMENTS: usize = 32;
/// The longest regular expression that fits into the listen path of a selector.
pub(crate) const MAX_LISTEN_PATTERN: usize = 200;
/// The number of equal slices that weighted branches share.
pub(crate) const SLICES: u32 = 4_096;

/// Begins the listen path of a route's hop.
pub(crate) const HOP_PATH: &str = "/rw-";

/// Stands for every host that is the id of an API. A client that sends `GET tyk://<id>/path` to any open API gets the API with
/// that id, whatever its port and listen path. The id is then the request's host, so a guard for such hosts stops this.
pub(crate) const ID_HOSTS: &str = "gwapi-*";

pub(crate) fn is_hop_path(path: &str) -> bool {
    let digest = path.strip_prefix(HOP_PATH).unwrap_or_default();
    digest.len() > 16 && digest.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Counts the segments of a path; `/` has none.
pub(crate) fn count_segments(path: &str) -> usize {
    path.split('/').filter(|segment| !segment.is_empty()).count()
}

/// Whether a listen path can express the rank of a path.
pub(crate) fn is_rankable(path: &str) -> bool {
    path.len() <= MAX_PATH && count_segments(path) <= MAX_SEGMENTS
}

/// How an API is reached, and what it does with a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RankedApi {
    /// Replaces the path in the API's identity. Equals the path for a plain prefix, so that enabling extensions keeps its id.
    pub key: Box<str>,
    /// How requests reach the API.
    pub entrance: Entrance,
    /// The role of the API.
    pub role: Role,
}

/// How requests reach an API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entrance {
    /// From clients, by host and path.
    Public(PublicEntrance),
    /// From another API, by id.
    Internal,
    /// From the gateway itself, through this port and under this path.
    Hop(u16, Box<str>),
}

/// The position of a public API among the other APIs of its host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PublicEntrance {
    /// How the path is matched.
    pub path: PathKind,
    /// `None` for Tyk's main port.
    pub port: Option<TykPort>,
    /// The host matches in any case.
    pub is_any_case: bool,
}

/// How a path is matched. For equal paths, a later variant has precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum PathKind {
    /// Every path that no other API of the host takes.
    Rest,
    /// The path and everything below it.
    Prefix,
    /// The path alone.
    Exact,
}

/// A port that Tyk opens for a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TykPort {
    /// The port's number.
    pub number: u16,
    /// HTTPS, else HTTP.
    pub is_secure: bool,
    /// Only clients with a valid certificate may connect.
    pub verifies_clients: bool,
    /// Clients are asked for a certificate, and may connect with any or none.
    pub asks_clients: bool,
}

impl TykPort {
    /// Whether the handshake demands a client certificate, or asks for one.
    pub(crate) fn has_client_guard(self) -> bool {
        self.verifies_clients || self.asks_clients
    }
}

/// The way in which an API handles a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Role {
    /// Applies the filters of a rule, and proxies or answers.
    Leaf(Arc<Leaf>),
    /// Passes every request to a leaf that cannot carry a rank.
    Forwarder(Arc<Forwarder>),
    /// Passes every request to the leaf with this id, with the query in its path: a redirect can read only the path.
    /// Preflights go to their own API.
    QueryCarrier(String, Option<Preflights>),
    /// Changes the headers that Tyk reads before a leaf could change them.
    Gate(Arc<Gate>),
    /// Applies a LimitFilter, and passes the request to a leaf.
    Limiter(Arc<Limiter>),
    /// Picks the first branch that fits, and passes the request to its dispatcher.
    Selector(Arc<Selector>),
    /// Passes a request to the leaf that the selector picked. Answers 404 without one.
    Dispatcher(Arc<Selector>),
    /// Answers the preflights of a CORS filter. A request that only has a preflight's header goes to the leaf with this id, or
    /// gets 404.
    Preflight(Arc<Cors>, Option<String>),
    /// Answers 404, so that no route of a less specific listener serves the host.
    Guard,
    /// Takes no request. Makes its port demand a client certificate from one of these CAs, each as PEM, or only ask for one.
    ClientGuard(Arc<[String]>),
    /// Takes no request. Has its host as a literal domain on this port, so that a handshake tries no pattern of another host.
    ServerName(u16),
    /// Answers with the redirect that a leaf has described in a header.
    Redirector,
}

impl Role {
    pub(crate) fn as_leaf(&self) -> Option<&Leaf> {
        match self {
            Self::Leaf(leaf) => Some(leaf),
            _ => None,
        }
    }

    /// Returns the word for the role in the output of `routewright translate`.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Leaf(leaf) if leaf.share == PathShare::Shortcut => "shortcut",
            Self::Leaf(leaf) if leaf.mirroring.as_ref().is_some_and(Mirroring::is_shared) => "mirror",
            Self::Leaf(_) => "leaf",
            Self::ServerName(_) => "server-name",
            Self::Redirector => "redirector",
            Self::Forwarder(_) | Self::QueryCarrier(..) => "forwarder",
            Self::Gate(_) => "gate",
            Self::Limiter(_) => "limiter",
            Self::Selector(_) => "selector",
            Self::Preflight(..) => "preflight",
            Self::Dispatcher(_) => "dispatcher",
            Self::Guard | Self::ClientGuard(_) => "guard",
        }
    }
}

/// The settings of a leaf that a plan without extensions lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leaf {
    /// The backend gets the path as it was sent. Otherwise Tyk strips the plan's path, as it does without extensions.
    pub keeps_path: bool,
    /// The part of its prefix that a public leaf takes from clients.
    pub share: PathShare,
    /// The limit for a request to the backend, in milliseconds.
    pub timeout: Option<u32>,
    /// How the targets are reached.
    pub transport: Transport,
    /// A Service behind the leaf says that it speaks WebSocket.
    pub has_websockets: bool,
    /// The requests are gRPC calls, and reach the targets with this content type.
    pub grpc: Option<CallType>,
    /// The targets take turns.
    pub interleaves: bool,
    /// The target is a name for the Host header, and the request goes to this port of the gateway itself.
    pub hop_port: Option<u16>,
    /// Replaces the location of the plan's redirect.
    pub location: Option<Location>,
    /// The value of `X-Forwarded-Proto`; `None` on Tyk's main port, which serves any listener.
    pub protocol: Option<&'static str>,
    /// The port demands client certificates, so a backend might trust a header that describes one.
    pub has_verified_clients: bool,
    /// The filter whose headers Tyk adds to every answer.
    pub cors: Option<Arc<Cors>>,
    /// The API that gets the preflights which reach this leaf directly.
    pub preflight: Option<Preflights>,
    /// The matches that share the leaf, by precedence. Empty if every request goes to the plan's targets.
    pub ways: Vec<Way>,
    /// A request that fits no way gets 404. Otherwise a selector keeps such requests away.
    pub rejects_misses: bool,
    /// The part that this hop plays in mirroring.
    pub mirroring: Option<Mirroring>,
    /// Clients reach the leaf only through a gate or a selector.
    pub gating: Option<Gating>,
    /// This hop begins sessions.
    pub sessions: Option<Arc<NewSessions>>,
}

/// Stripping cannot tell `/prefix` from `/prefix/`, and the rewrite that can is dear. So a leaf with that rewrite may leave the
/// paths with a slash to a *shortcut*, which is a copy without it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PathShare {
    /// The leaf has no shortcut.
    #[default]
    Whole,
    /// The paths that go on with a slash.
    Shortcut,
    /// The prefix alone. Behind a selector, this leaf still gets all paths.
    Remainder,
}

/// The protocol towards a backend.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Transport {
    /// HTTP/1.1 without TLS.
    #[default]
    Http,
    /// HTTP/2 without TLS.
    H2c,
    /// TLS, verified as an attached definition says.
    Tls,
    /// TLS under a BackendTLSPolicy, which no definition may loosen.
    EnforcedTls,
}

impl Transport {
    /// Whether the connection is encrypted.
    pub fn is_tls(self) -> bool {
        matches!(self, Self::Tls | Self::EnforcedTls)
    }
}

/// The content type of a gRPC call at its backend. Tyk streams only `application/grpc`, without a suffix such as `+proto`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallType {
    /// Always `application/grpc`, which means Protocol Buffers.
    Fixed,
    /// The client's type, unless a definition is attached. Needs raw header names.
    Original,
}

/// The settings of a hop that gets a Pod's token in front of the path, and answers with the token as a cookie.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewSessions {
    /// The name of the cookie.
    pub cookie: String,
    /// The text behind its value.
    pub attributes: String,
    /// The token and the address of each Pod.
    pub pods: Vec<(String, Target)>,
}

/// A step on the way of a mirrored request. A script's own call waits for the answer, cannot send bytes and follows redirects, so
/// a copy takes several steps:
///
/// ```text
///  leaf ──▶ Source ──▶ Original ──▶ backend
///             └─▶ Detach ──▶ Relay ──▶ Decoder ──▶ Sink ──▶ mirror
/// ```
///
/// `Original` and `Sink` belong to the route, and the others to the Gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mirroring {
    /// Posts the copies, and passes the request on. The first segment of the path names the route's hops.
    Source {
        /// The URL of `Detach`.
        relay: String,
        /// The path of `Decoder`.
        decoder: String,
    },
    /// Proxies the request to the rule's backends. The source calls it in this protocol.
    Original(Transport),
    /// Calls the relay, and stops waiting for it.
    Detach,
    /// Sends a copy to the decoder on this port, and waits in place of the client.
    Relay(u16),
    /// Restores the body of a copy.
    Decoder,
    /// Proxies a copy to the mirror.
    Sink,
}

impl Mirroring {
    fn is_shared(&self) -> bool {
        !matches!(self, Self::Original(_) | Self::Sink)
    }
}

/// One match of a leaf.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Way {
    /// `None` for every method.
    pub method: Option<Method>,
    /// The request must pass all of them.
    pub checks: Vec<RequestCheck>,
    /// `None` for the targets of the plan.
    pub target: Option<Target>,
}

impl Leaf {
    /// Whether the leaf passes its requests to the Gateway's API for redirects.
    pub(crate) fn is_scripted_redirect(&self) -> bool {
        self.location
            .as_ref()
            .is_some_and(|location| location.is_scripted)
    }

    /// Whether the leaf tests conditions that need Tyk's context variables.
    pub fn needs_variables(&self) -> bool {
        let is_rewritten = self.rejects_misses || self.ways.iter().any(|way| way.target.is_some());
        is_rewritten
            && self
                .ways
                .iter()
                .flat_map(|way| &way.checks)
                .any(RequestCheck::needs_variables)
    }

    /// Lists the ways that a request with this method can take, and whether one of them takes every such request.
    pub fn list_ways(&self, method: Method) -> (Vec<&Way>, bool) {
        let mut found = Vec::new();
        for way in self
            .ways
            .iter()
            .filter(|way| way.method.is_none_or(|only| only == method))
        {
            found.push(way);
            if way.checks.is_empty() {
                return (found, true);
            }
        }
        (found, self.ways.is_empty())
    }
}

/// The settings of a forwarder.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Forwarder {
    /// The id of the leaf.
    pub leaf: String,
    /// The API that gets the preflights instead.
    pub preflight: Option<Preflights>,
    /// `info.versioning` of the attached definition, as JSON. Tyk reads the version of a request once, so the forwarder must
    /// read it as the leaf would.
    pub versioning: Option<Arc<str>>,
}

/// The decision list that a selector and its dispatcher share.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selector {
    /// The id of the dispatcher.
    pub dispatcher: String,
    /// The first branch that fits applies.
    pub branches: Vec<Branch>,
    /// The methods outside OpenAPI get no branch, because they would miss a protected one and take an open one.
    pub refuses_other_methods: bool,
    /// A pattern for the path without its first slash. Other requests never reach the selector.
    pub paths: Option<String>,
}

impl Selector {
    /// Lists the methods that need a rewrite at this path. The others all go to the default branch, which the dispatcher takes
    /// for a request as it came. Each rewrite costs Tyk a seventh of a plain API.
    pub(crate) fn list_rewritten(&self, path: &str) -> Vec<Method> {
        // The dispatcher takes a path that begins with `/rw-` for a rewritten one.
        let is_distinct = path != "/" && !path.starts_with("/rw-");
        let default = self
            .find_default()
            .filter(|branch| is_distinct && branch.scopes == Scopes::None);
        let mut methods = Method::ALL.to_vec();
        methods.retain(|method| {
            let first = self
                .branches
                .iter()
                .find(|branch| branch.method.is_none_or(|only| only == *method));
            default.is_none() || first != default
        });
        methods
    }

    /// Returns the branch for methods outside OpenAPI, for which Tyk tests no condition. They must not step around a rule
    /// for some paths, which may have stronger authentication.
    pub fn find_default(&self) -> Option<&Branch> {
        let is_about_path = |check: &RequestCheck| {
            matches!(
                check,
                RequestCheck::Path(..) | RequestCheck::PathRegex(_) | RequestCheck::Hosts(_)
            )
        };
        let mut branches = self.branches.iter().filter(|branch| branch.method.is_none());
        branches
            .find(|branch| branch.checks.is_empty() || branch.checks.iter().any(is_about_path))
            .filter(|branch| branch.checks.is_empty() && !self.refuses_other_methods)
    }
}

/// The target of a redirect that depends on the request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    /// `None` makes the location relative, so that the client keeps scheme, host and port.
    pub scheme: Option<&'static str>,
    /// `None` keeps the request's host.
    pub host: Option<String>,
    /// `None` for the scheme's default.
    pub port: Option<u16>,
    /// `None` keeps the request's path.
    pub path: Option<PathRewrite>,
    /// The Gateway's shared script builds the location, so that path and query stay as they were sent.
    pub is_scripted: bool,
}

/// One entry of a selector's decision list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Branch {
    /// `None` for every method.
    pub method: Option<Method>,
    /// The request must pass all of them.
    pub checks: Vec<RequestCheck>,
    /// The id of the API that serves the request.
    pub target: Arc<str>,
    /// Whether that API checks the scopes of operations.
    pub scopes: Scopes,
}

/// Whether a definition checks the scopes of operations. Behind a selector, Tyk looks for the operation under the decoded
/// path with two segments in front, and lets a request pass if it finds none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scopes {
    /// No operation has scopes.
    #[default]
    None,
    /// A selector must refuse the paths that decoding changes: those with `%2F` or `%25`.
    Checked,
    /// A selector must refuse every request, because parameters of the definition's paths would take the two segments.
    Ambiguous,
}

impl Branch {
    /// Whether the branch takes every request.
    pub fn is_unconditional(&self) -> bool {
        self.method.is_none() && self.checks.is_empty()
    }
}

/// A condition on a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestCheck {
    /// The path is this path, or lies below it unless the kind is exact.
    Path(PathKind, String),
    /// The whole path matches this regular expression.
    PathRegex(String),
    /// The first value of a header.
    Header(ValueMatch),
    /// The first value of a query parameter.
    Query(ValueMatch),
    /// The request is for one of these hostnames, which may be wildcards.
    Hosts(Vec<String>),
    /// The header `Origin` is one of these origins.
    Origin(Vec<String>),
    /// The header `Access-Control-Request-Method` names this method, or any method.
    Preflight(Option<Method>),
    /// A random one of 4 096 slices is below this number.
    SliceBelow(u32),
}

impl RequestCheck {
    /// Whether the check needs Tyk's context variables. Tyk parses a form body for them, and does not always restore it.
    pub fn needs_variables(&self) -> bool {
        match self {
            Self::Path(..) | Self::PathRegex(_) | Self::Hosts(_) | Self::SliceBelow(_) => true,
            Self::Header(one) => one.name == "Host",
            Self::Query(_) | Self::Origin(_) | Self::Preflight(_) => false,
        }
    }

    /// Estimates the bytes of the check for one method of a selector. A regular expression also counts what it may expand to.
    pub(crate) fn estimate_bytes(&self) -> usize {
        const FRAME: usize = 80;
        let escaped =
            |text: &str| text.len() + 2 * text.bytes().filter(|byte| !byte.is_ascii_alphanumeric()).count();
        let value = |one: &ValueMatch| {
            FRAME + one.name.len() + escaped(&one.value) + if one.is_regex { MAX_GROWTH } else { 0 }
        };
        match self {
            Self::Path(_, path) => FRAME + escaped(path),
            Self::PathRegex(regex) => FRAME + escaped(regex) + MAX_GROWTH,
            Self::Header(one) => value(one),
            Self::Query(one) => 2 * value(one),
            Self::Origin(names) | Self::Hosts(names) => {
                FRAME + names.iter().map(|name| escaped(name)).sum::<usize>()
            }
            Self::Preflight(_) | Self::SliceBelow(_) => FRAME,
        }
    }
}
