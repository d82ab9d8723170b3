//! Follows a request through documents as a Tyk gateway does: port, domain, longest listen path, versions, allow list,
//! authentication, mock, triggers, upstream. Knows no routes, and does not compute the path that a backend sees.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{
    super::snapshot::{at, list, map, text},
    backends::{Shares, UNRESOLVED},
    claims::Held,
    documents::upstream,
    matches::{Patterns, Request},
};

/// The number of equal parts of the random request ids that are tried if a trigger reads the id.
pub(super) const SLICES: u32 = 16;
/// The longest chain is selector, dispatcher, leaf and second hop. A longer one is a circle.
const MOST_APIS: usize = 8;

/// A document, read once.
pub(super) struct Api<'a> {
    pub(super) held: &'a Held<'a>,
    pub(super) id: &'a str,
    /// `x-tyk-api-gateway`
    pub(super) settings: &'a Value,
    pub(super) is_internal: bool,
    pub(super) port: Option<i64>,
    /// The pattern of the domain.
    domain: Option<String>,
    /// The pattern of the listen path.
    listen: String,
    /// Tyk tries the greater one first.
    rank: (bool, usize),
}

/// Turns a text with at most one `{name:pattern}` into a regular expression for its start.
fn compile_template(template: &str) -> Option<String> {
    let (before, rest) = template.split_once('{')?;
    let (pattern, after) = rest.split_once(':')?.1.rsplit_once('}')?;
    Some(format!(
        "^{}(?:{pattern}){}",
        regex::escape(before),
        regex::escape(after)
    ))
}

impl<'a> Api<'a> {
    pub(super) fn read(held: &'a Held<'a>) -> Self {
        let settings = at(held.document, "/x-tyk-api-gateway");
        let domain = text(settings, "/server/customDomain/name")
            .map(|name| compile_template(name).unwrap_or_else(|| format!("^{}", regex::escape(name))) + "$");
        let literal = || format!("^{}(?:/|$)", regex::escape(held.path.trim_end_matches('/')));
        let variables = held
            .path
            .split('/')
            .filter(|piece| piece.starts_with('{') && piece.ends_with('}'));
        Self {
            held,
            id: text(settings, "/info/id").unwrap_or_default(),
            settings,
            is_internal: at(settings, "/info/state/internal") == true,
            port: at(settings, "/server/port").as_i64(),
            rank: (
                domain.is_some(),
                held.path.len() - variables.map(str::len).sum::<usize>(),
            ),
            domain,
            listen: compile_template(&held.path).unwrap_or_else(literal),
        }
    }

    /// Returns a value that is equal for the APIs between which Tyk chooses by chance.
    pub(super) fn position(&self) -> impl Ord + use<> {
        (self.port, self.domain.clone(), self.listen.clone(), self.rank)
    }

    pub(super) fn url(&self) -> &'a str {
        text(self.settings, "/upstream/url").unwrap_or_default()
    }

    /// Lists the names and ids of the versions. Tyk finds an id in any case.
    pub(super) fn list_versions(&self) -> BTreeMap<&'a str, String> {
        let all = list(self.settings, "/info/versioning/versions").iter();
        all.filter_map(|one| Some((text(one, "/name")?, text(one, "/id")?.to_lowercase())))
            .collect()
    }

    /// Whether this API sends its requests to `hop` through the gateway's own port.
    pub(super) fn hops_to(&self, hop: &Self) -> bool {
        let proxy = text(self.settings, "/upstream/proxy/url");
        proxy
            .zip(hop.port)
            .is_some_and(|(proxy, port)| proxy == format!("http://127.0.0.1:{port}"))
            && self.url().contains(&hop.held.path)
    }

    pub(super) fn has_authentication(&self) -> bool {
        at(self.settings, "/server/authentication/enabled") == true
    }
}

/// The end of a request.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Answer {
    /// Tyk answers by itself.
    Status(u64),
    /// Backends get the request, with the headers that were set (`name=value`).
    Backends(Shares, BTreeSet<String>),
}

/// The way of one request.
pub(super) struct Trace<'a> {
    /// The APIs that handled the request, in order.
    pub(super) apis: Vec<&'a Api<'a>>,
    pub(super) answer: Answer,
    pub(super) is_authenticated: bool,
    /// A document led to an API that Tyk lacks.
    pub(super) is_dangling: bool,
    reads_id: bool,
}

/// The documents that one gateway has loaded.
pub(super) struct Interpreter<'a> {
    pub(super) apis: &'a [&'a Api<'a>],
    pub(super) patterns: Patterns,
}

impl<'a> Interpreter<'a> {
    /// Returns every way that a request may take. Of APIs with the same rank, Tyk may choose any.
    pub(super) fn send(&mut self, request: &Request) -> Vec<Trace<'a>> {
        let mut fitting = self.apis.to_vec();
        fitting.retain(|api| {
            !api.is_internal
                && api.port == request.port
                && api
                    .domain
                    .as_ref()
                    .is_none_or(|domain| self.patterns.is_match(domain, &request.host))
                && self.patterns.is_match(&api.listen, &request.path)
        });
        let Some(best) = fitting.iter().map(|api| api.rank).max() else {
            return vec![self.follow(None, request, 0)];
        };
        fitting.retain(|api| api.rank == best);
        fitting
            .into_iter()
            .map(|api| self.follow_slices(api, request))
            .collect()
    }

    /// Follows a request, and adds up the backends of all slices if its way depends on the request id.
    fn follow_slices(&mut self, api: &'a Api<'a>, request: &Request) -> Trace<'a> {
        let mut trace = self.follow(Some(api), request, 0);
        let (Answer::Backends(_, headers), true) = (&trace.answer, trace.reads_id) else {
            return trace;
        };
        let mut sum = Shares::new();
        for slice in 0..SLICES {
            let other = self.follow(Some(api), request, slice);
            trace.is_authenticated &= other.is_authenticated;
            let Answer::Backends(shares, _) = &other.answer else {
                return other;
            };
            for (backend, share) in shares {
                *sum.entry(backend.clone()).or_default() += share / f64::from(SLICES);
            }
        }
        trace.answer = Answer::Backends(sum, headers.clone());
        trace
    }

    fn find(&self, id: &str, trace: &mut Trace<'a>) -> Option<&'a Api<'a>> {
        let found = self.apis.iter().copied().find(|api| api.id == id);
        trace.is_dangling |= found.is_none();
        found
    }

    fn follow(&mut self, mut next: Option<&'a Api<'a>>, request: &Request, slice: u32) -> Trace<'a> {
        let mut trace = Trace {
            apis: Vec::new(),
            answer: Answer::Status(404),
            is_authenticated: false,
            is_dangling: false,
            reads_id: false,
        };
        let (mut version, mut headers) = ("", BTreeSet::new());
        while let Some(api) = next.take().filter(|_| trace.apis.len() < MOST_APIS) {
            trace.apis.push(api);
            next = api
                .list_versions()
                .get(version)
                .and_then(|id| self.find(id, &mut trace));
            if next.is_some() {
                continue;
            }
            let operations = map(api.settings, "/middleware/operations");
            let operation = operations
                .get(&request.traits.method.to_lowercase())
                .unwrap_or(&Value::Null);
            let is_allowed = |operation: &Value| operation["allow"]["enabled"] == true;
            if operations.values().any(is_allowed) && !is_allowed(operation) {
                break;
            }
            trace.is_authenticated |= api.has_authentication() && operation["ignoreAuthentication"].is_null();
            if let Some(status) = operation["mockResponse"]["code"].as_u64() {
                trace.answer = Answer::Status(status);
                break;
            }
            let target = self.rewrite(&operation["urlRewrite"], request, slice, &mut trace);
            version = target.trim_start_matches('/').trim_end_matches("$1");
            let set = list(api.settings, "/middleware/global/transformRequestHeaders/add").iter();
            headers.extend(set.filter_map(|one| {
                Some(format!(
                    "{}={}",
                    text(one, "/name")?.to_lowercase(),
                    text(one, "/value")?
                ))
            }));
            if let Some(id) = api.url().strip_prefix("tyk://") {
                next = self.find(id, &mut trace);
            } else if at(api.settings, "/upstream/proxy/enabled") == true {
                next = self.apis.iter().copied().find(|hop| api.hops_to(hop));
                trace.is_dangling |= next.is_none();
            } else {
                trace.answer = Answer::Backends(read_backends(api), std::mem::take(&mut headers));
            }
        }
        trace
    }

    /// Returns `rewriteTo` of the first trigger whose rules all hold, or else of the rewrite itself.
    fn rewrite(
        &mut self,
        rewrite: &'a Value,
        request: &Request,
        slice: u32,
        trace: &mut Trace<'a>,
    ) -> &'a str {
        let mut holds = |rule: &Value| {
            trace.reads_id |= rule["name"] == "request_id";
            let pattern = rule["pattern"].as_str().unwrap_or_default();
            read_variable(rule, request, slice).is_some_and(|value| self.patterns.is_match(pattern, &value))
        };
        let fired = list(rewrite, "/triggers")
            .iter()
            .find(|one| list(one, "/rules").iter().all(&mut holds));
        fired.unwrap_or(rewrite)["rewriteTo"].as_str().unwrap_or_default()
    }
}

/// Returns the part of a request that the rule of a trigger names.
fn read_variable(rule: &Value, request: &Request, slice: u32) -> Option<String> {
    let (name, traits) = (rule["name"].as_str()?, &request.traits);
    if rule["in"] == "query" {
        return traits.query.get(name).cloned();
    }
    if let Some(header) = name.strip_prefix("headers_") {
        // Tyk names the variable after the canonical form of the header.
        let is_canonical = |word: &str| {
            word.char_indices()
                .all(|(at, c)| !c.is_alphabetic() || c.is_uppercase() == (at == 0))
        };
        let value = traits.headers.get(&header.replace('_', "-").to_lowercase());
        return value.filter(|_| header.split('_').all(is_canonical)).cloned();
    }
    match name {
        "path" => Some(request.path.clone()),
        "request_id" => Some(format!("{slice:x}80")),
        _ => traits.query.get(name.strip_prefix("request_data_")?).cloned(),
    }
}

fn read_backends(api: &Api<'_>) -> Shares {
    let mut shares = Shares::new();
    for (url, share) in upstream(api.held.document) {
        let authority = url.split('/').nth(2).filter(|_| url != UNRESOLVED);
        *shares.entry(authority.map(str::to_owned)).or_default() += share;
    }
    shares
}
