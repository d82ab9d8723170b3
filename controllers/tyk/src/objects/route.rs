//! The compact form of an HTTPRoute or GRPCRoute. The submodules decode it: an unsupported field is a [`Problem`] of its rule, and never
//! loses the route.

mod backend;
mod cors;
mod cover;
mod filters;
mod grpc;
mod login;
mod matches;
mod mirror;
mod needs;
mod rule;
mod session;
mod spec;

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, LazyLock},
};

use super::{GATEWAY_GROUP, Key, Meta, Problem};
use crate::installation::extension::Extensions;

pub use needs::Need;

/// An HTTPRoute, or a GRPCRoute as the HTTPRoute that takes the same calls. The key tells them apart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HttpRoute {
    /// Metadata.
    pub meta: Meta,
    /// spec.parentRefs in order.
    pub parents: Vec<ParentRef>,
    /// spec.hostnames, lower-cased, in order, without duplicates.
    pub hostnames: Vec<String>,
    /// spec.rules in order; one rule for `/` when the field is left out. Indices are those of the spec.
    pub rules: Vec<Rule>,
    /// Problems of the whole route (a hostname, a field of spec that is not known): nothing of it can be served.
    pub problems: Vec<Problem>,
    /// The route has the annotation [`crate::installation::markers::PAUSE`].
    pub is_paused: bool,
    /// The route has the annotation [`crate::installation::markers::REQUIRE_AUTHENTICATION`], or names a login.
    pub requires_authentication: bool,
    /// The route has the annotation [`crate::installation::markers::LOGIN_SERVICE`], or one like it.
    pub names_login: bool,
    /// The value of the annotation [`crate::installation::markers::SHARE_WITH`].
    pub(crate) shared_with: Option<Arc<str>>,
    /// metadata.finalizers of a route that is being deleted, empty for any other.
    pub(crate) held_by: Box<[String]>,
    /// The operator's own annotations of a route that is being deleted or that may have several APIs on a path, empty for
    /// any other: they list its APIs.
    pub(crate) marks: Box<[(String, String)]>,
}

/// One entry of spec.parentRefs, as the user wrote it, group and kind defaulted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ParentRef {
    /// group; `gateway.networking.k8s.io` when left out.
    pub group: Cow<'static, str>,
    /// kind; `Gateway` when left out.
    pub kind: Cow<'static, str>,
    /// namespace, if written (default: the route's).
    pub namespace: Option<String>,
    /// name
    pub name: String,
    /// sectionName, if written and not empty.
    pub section_name: Option<String>,
    /// port, if written.
    pub port: Option<u16>,
}

impl ParentRef {
    /// Returns the Gateway that this reference of `route` names, if it names one.
    pub fn gateway(&self, route: &Key) -> Option<Key> {
        self.named("Gateway", route)
    }

    /// Returns the ListenerSet that this reference of `route` names, if it names one.
    pub fn listener_set(&self, route: &Key) -> Option<Key> {
        self.named("ListenerSet", route)
    }

    fn named(&self, kind: &str, route: &Key) -> Option<Key> {
        let names_one = self.group == GATEWAY_GROUP && self.kind == kind;
        names_one.then(|| Key::new(self.namespace.as_ref().unwrap_or(&route.namespace), &self.name))
    }
}

/// One rule.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rule {
    /// Matches in order; PathPrefix `/` when left out. With problems, they take at least the requests of the written matches,
    /// as far as those are known.
    pub matches: Vec<Match>,
    /// Filters. Not complete when there are problems.
    pub filters: Arc<Filters>,
    /// Indices of the filters, for messages.
    pub filter_at: FilterIndices,
    /// Backend references, each at its index in the spec, also when the rule has problems: they are resolved (and reported
    /// in ResolvedRefs) whether or not the rule is served. One that does not decode is without a name, and a problem.
    pub backends: Vec<BackendRef>,
    /// The shorter of `timeouts.request` and `timeouts.backendRequest` in milliseconds; `None` without a limit.
    pub timeout: Option<u32>,
    /// sessionPersistence
    pub session: Option<Box<SessionCookie>>,
    /// The fields that need an extension.
    pub needs: Box<[Need]>,
    /// Why the rule cannot be served with any extensions.
    pub problems: Vec<Problem>,
    /// The rule or one of its backends has a filter that may decide who gets access.
    pub has_custom_filter: bool,
    /// Every backend and mirror is the login that the route names.
    pub leads_to_login: bool,
}

impl Rule {
    /// Returns why the rule cannot be served with these extensions. The whole rule is dropped for any refusal.
    pub fn list_refusals(&self, enabled: Extensions) -> Vec<Problem> {
        needs::list_refusals(&self.needs, &self.problems, enabled)
    }

    /// Lists the backends of the rule and of its mirrors.
    pub(crate) fn list_receivers(&self) -> impl Iterator<Item = &BackendRef> {
        let mirrors = self.filters.mirrors.iter().map(|mirror| &mirror.backend);
        self.backends.iter().chain(mirrors)
    }

    /// Whether the rule may have leaves besides the one for its path.
    fn may_split(&self) -> bool {
        let is_narrow = |one: &Match| one.method.is_some() || one.refinement.is_some();
        self.matches.iter().any(is_narrow) || self.filters.cors.is_some() || self.backends.len() > 1
    }

    #[cfg(test)]
    pub(crate) fn filters_mut(&mut self) -> &mut Filters {
        Arc::make_mut(&mut self.filters)
    }
}

/// The cookie that keeps a client on one Pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SessionCookie {
    /// cookie.name or sessionName; `None` for a name that follows from the rule.
    pub name: Option<String>,
    /// cookie.path; `None` for `/`.
    pub path: Option<String>,
    /// The lifetime in seconds; `None` until the browser closes.
    pub max_age: Option<u32>,
}

/// Indices of filters in a rule's list, which is merged otherwise.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FilterIndices {
    /// RequestRedirect
    pub redirect: usize,
    /// URLRewrite
    pub rewrite: usize,
}

/// One match.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Match {
    /// Path prefix: starts with `/`, without trailing slashes unless it is `/`. An exact path is as written. For a regular
    /// expression, this is the literal folder that all its matches lie in.
    pub path: String,
    /// Method; `None` for every method that OpenAPI knows.
    pub method: Option<Method>,
    /// The parts of the match that need an extension.
    pub refinement: Option<Arc<Refinement>>,
}

impl Match {
    /// Ranks the matches of one path: a regular expression, a method, the number of headers, the number of query parameters.
    /// The greater one comes first.
    pub(crate) fn specificity(&self) -> (bool, bool, usize, usize) {
        let counts = |one: &Refinement| (one.regex.is_some(), one.headers.len(), one.query.len());
        let (is_regex, headers, query) = self.refinement.as_deref().map(counts).unwrap_or_default();
        (is_regex, self.method.is_some(), headers, query)
    }
}

/// The conditions of a match besides its path prefix and method.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Refinement {
    /// The path is of type `Exact`.
    pub is_exact: bool,
    /// A regular expression for the whole decoded path.
    pub regex: Option<String>,
    /// Headers, sorted by their canonical names.
    pub headers: Vec<ValueMatch>,
    /// Query parameters, sorted by name.
    pub query: Vec<ValueMatch>,
}

/// A condition on the first value of a header or query parameter.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ValueMatch {
    /// The name of the header or parameter.
    pub name: String,
    /// The value, or a regular expression for the whole value.
    pub value: String,
    /// Whether `value` is a regular expression.
    pub is_regex: bool,
}

/// The methods that an OpenAPI path item may hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[allow(missing_docs)]
pub enum Method {
    Delete,
    Get,
    Head,
    Options,
    Patch,
    Post,
    Put,
    Trace,
}

impl Method {
    /// All of them, in order of their names.
    pub const ALL: [Self; 8] = [
        Self::Delete,
        Self::Get,
        Self::Head,
        Self::Options,
        Self::Patch,
        Self::Post,
        Self::Put,
        Self::Trace,
    ];

    /// Lower case, as OpenAPI spells it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Delete => "delete",
            Self::Get => "get",
            Self::Head => "head",
            Self::Options => "options",
            Self::Patch => "patch",
            Self::Post => "post",
            Self::Put => "put",
            Self::Trace => "trace",
        }
    }
}

/// Filters of a rule, merged: their order has no effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[allow(missing_docs)]
pub struct Filters {
    pub request_headers: HeaderEdit,
    pub response_headers: HeaderEdit,
    /// URLRewrite of the path
    pub rewrite: Option<PathRewrite>,
    /// URLRewrite of the hostname
    pub host: Option<Box<str>>,
    pub redirect: Option<Box<Redirect>>,
    pub cors: Option<Arc<Cors>>,
    pub mirrors: Vec<Mirror>,
    /// The name of the AuthenticationFilter, in the route's namespace.
    pub authentication: Option<Box<str>>,
    /// The name of the LimitFilter, in the same namespace.
    pub limit: Option<Box<str>>,
}

impl Filters {
    /// All rules without filters share one value.
    fn share(self) -> Arc<Self> {
        static EMPTY: LazyLock<Arc<Filters>> = LazyLock::new(Arc::default);
        match self == **EMPTY {
            true => Arc::clone(&EMPTY),
            false => Arc::new(self),
        }
    }
}

/// A RequestMirror filter.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Mirror {
    /// The index of the filter in its rule.
    pub index: usize,
    /// Gets the copies.
    pub backend: BackendRef,
    /// Numerator and denominator of the share of requests that are copied; at most 1.
    pub share: (u32, u32),
}

/// A CORS filter. Each list may hold `*`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Cors {
    /// allowOrigins, as browsers send them; a host may begin with `*`.
    pub origins: Vec<String>,
    /// allowMethods
    pub methods: Vec<String>,
    /// allowHeaders
    pub headers: Vec<String>,
    /// exposeHeaders
    pub exposed: Vec<String>,
    /// allowCredentials
    pub allows_credentials: bool,
    /// maxAge in seconds; 5 when left out.
    pub max_age: u32,
}

/// Changes to headers. Names have their canonical spelling (`X-Request-Id`). A name is not in both `set` and `remove`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct HeaderEdit {
    /// Name → value.
    pub set: BTreeMap<String, String>,
    /// Name → a further value, added after `set` and `remove`.
    pub add: BTreeMap<String, String>,
    /// Names.
    pub remove: BTreeSet<String>,
}

impl HeaderEdit {
    /// Whether it changes nothing.
    pub fn is_empty(&self) -> bool {
        self.set.is_empty() && self.add.is_empty() && self.remove.is_empty()
    }
}

/// A rewrite of the path.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PathRewrite {
    /// ReplacePrefixMatch: starts with `/`, without trailing slashes unless it is `/`.
    Prefix(String),
    /// ReplaceFullPath: starts with `/`.
    Full(String),
}

/// A RequestRedirect filter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Redirect {
    /// scheme, if written: `http` or `https`.
    pub scheme: Option<String>,
    /// hostname; `None` keeps the request's.
    pub hostname: Option<String>,
    /// port, if written.
    pub port: Option<u16>,
    /// path; `None` keeps the request's.
    pub path: Option<PathRewrite>,
    /// statusCode; 302 when left out.
    pub status: u16,
}

/// One backend reference, defaulted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct BackendRef {
    /// group; empty (core) when left out.
    pub group: String,
    /// kind; `Service` when left out.
    pub kind: String,
    /// namespace, if written (default: the route's).
    pub namespace: Option<String>,
    /// name, as written; it may be none that a Service can have. Empty in place of a reference that does not decode.
    pub name: String,
    /// port, if written.
    pub port: Option<u16>,
    /// weight; 1 when left out, at most 1 000 000.
    pub weight: u32,
    /// The header modifiers of this backend alone.
    pub filters: Option<Box<Filters>>,
}

impl BackendRef {
    /// Returns the object that this reference of `route` names.
    pub(crate) fn target(&self, route: &Key) -> Key {
        Key::new(self.namespace.as_ref().unwrap_or(&route.namespace), &self.name)
    }

    /// Returns whether the reference did not decode; its rule then has a problem.
    pub(crate) fn is_unreadable(&self) -> bool {
        self.name.is_empty()
    }
}

#[cfg(test)]
#[path = "route_tests.rs"]
mod tests;
