//! The part of an API's plan that exists only with extensions. Plain data: `model` decides it, `translate` writes it.
//!
//! A match without conditions is one public *leaf*. A match with conditions is an internal leaf, which a public *selector*
//! reaches through a *dispatcher*. "Ranked APIs" in docs/src/design.md has the reasons.

use std::sync::Arc;

use crate::objects::{
    pattern::MAX_GROWTH,
    route::{Method, PathRewrite, ValueMatch},
};

/// The longest path of a match in bytes. Every public listen path is padded beyond this length.
pub(crate) const MAX_PATH: usize = 256;
/// The most segments in the path of a match.
pub(crate) const MAX_SEGMENTS: usize = 32;
/// The number of equal slices that weighted branches share.
pub(crate) const SLICES: u32 = 4_096;

/// Stands for every host that is the id of an API. A client that sends `GET tyk://<id>/path` to any open API gets the API with
/// that id, whatever its port and listen path. The id is then the request's host, so a guard for such hosts stops this.
pub(crate) const ID_HOSTS: &str = "gwapi-*";

/// Counts the segments of a path; `/` has none.
pub(crate) fn count_segments(path: &str) -> usize {
    path.split('/').filter(|segment| !segment.is_empty()).count()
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
}

/// The way in which an API handles a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Role {
    /// Applies the filters of a rule, and proxies or answers.
    Leaf(Arc<Leaf>),
    /// Passes every request to the internal API with this id.
    Forwarder(String),
    /// Like a forwarder, but moves the query into the path: a redirect can read only the path of a request.
    QueryCarrier(String),
    /// Picks the first branch that fits, and passes the request to the dispatcher with this id.
    Selector(String, Vec<Branch>),
    /// Passes a request to the leaf that the selector picked, one of these ids. Answers 404 without one.
    Dispatcher(Vec<String>),
    /// Answers 404, so that no route of a less specific listener serves the host.
    Guard,
}

impl Role {
    /// Returns the word for the role in the output of `routewright translate`.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Leaf(_) => "leaf",
            Self::Forwarder(_) | Self::QueryCarrier(_) => "forwarder",
            Self::Selector(..) => "selector",
            Self::Dispatcher(_) => "dispatcher",
            Self::Guard => "guard",
        }
    }
}

/// The settings of a leaf that a plan without extensions lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leaf {
    /// The backend gets the path as it was sent. Otherwise Tyk strips the plan's path, as it does without extensions.
    pub keeps_path: bool,
    /// The limit for a request to the backend, in milliseconds.
    pub timeout: Option<u32>,
    /// The only target speaks HTTP/2 without TLS.
    pub is_h2c: bool,
    /// The targets take turns.
    pub interleaves: bool,
    /// The target is a name for the Host header, and the request goes to this port of the gateway itself.
    pub hop_port: Option<u16>,
    /// Replaces the location of the plan's redirect.
    pub location: Option<Location>,
    /// Response headers that repeat a request header: (response header, request header).
    pub echoes: Vec<(&'static str, &'static str)>,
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
    /// The header `Origin` is one of these origins.
    Origin(Vec<String>),
    /// The header `Access-Control-Request-Method` is present.
    Preflight,
    /// A random one of 4 096 slices is below this number.
    SliceBelow(u32),
}

impl RequestCheck {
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
            Self::Origin(origins) => FRAME + origins.iter().map(|origin| escaped(origin)).sum::<usize>(),
            Self::Preflight | Self::SliceBelow(_) => FRAME,
        }
    }
}
