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

    /// Returns the path of the match that a public API serves; `None` for a selector that takes regular expressions alone.
    pub(super) fn find_folder(&self) -> Option<String> {
        let (literal, variable) = self.held.path.split_once('{').unwrap_or((&self.held.path, ""));
        match variable.split_once("(?s:.*%)|") {
            None => Some(literal.to_owned()),
            Some((_, rest)) if rest.starts_with("(?s:") => None,
            Some((_, rest)) => Some(format!("/{}", rest.split_once("(?:")?.0.replace('\\', ""))),
        }
    }

    fn is_hop_for(&self, url: &str) -> bool {
        !self.is_internal && self.held.path.starts_with("/rw-") && url.contains(&self.held.path)
    }

    /// Whether this API sends requests to `hop` through the gateway's own port.
    pub(super) fn hops_to(&self, hop: &Self) -> bool {
        let settings = ["/upstream", "/middleware/operations"].map(|part| at(self.settings, part));
        hop.is_hop_for(&hop.held.path)
            && settings.iter().any(|part| hop.is_hop_for(&part.to_string()))
            && settings.iter().any(|part| {
                hop.port
                    .is_some_and(|port| part.to_string().contains(&format!("127.0.0.1:{port}")))
            })
    }

    /// Returns the id of the API that versioning hands a request to, if any. Tyk reads the version once, and remembers it.
    fn find_version(
        &self,
        name: &mut Option<String>,
        segment: &str,
        request: &Request,
    ) -> Result<Option<String>, ()> {
        let settings = at(self.settings, "/info/versioning");
        let header = text(settings, "/key").and_then(|key| request.traits.headers.get(&key.to_lowercase()));
        let name = match text(settings, "/location") {
            None => return Ok(None),
            Some("url") => name.get_or_insert_with(|| segment.to_owned()),
            Some(_) => name.get_or_insert_with(|| header.cloned().unwrap_or_default()),
        };
        let (mut versions, default) = (
            self.list_versions(),
            text(settings, "/default").unwrap_or_default(),
        );
        let is_own = |name: &str| name == "self" || Some(name) == text(settings, "/name");
        let is_known = is_own(name) || versions.contains_key(name.as_str());
        let name = match name.is_empty() || (!is_known && settings["fallbackToDefault"] == true) {
            true => default,
            false => name,
        };
        match is_own(name) {
            true => Ok(None),
            false => versions.remove(name).map(Some).ok_or(()),
        }
    }

    /// Lists the request headers that the API sets for an operation, as `name=value`, besides the listener's protocol.
    fn list_headers(&self, operation: &Value) -> Vec<String> {
        let global = list(self.settings, "/middleware/global/transformRequestHeaders/add");
        let set = global
            .iter()
            .chain(list(operation, "/transformRequestHeaders/add"));
        set.filter_map(|one| {
            Some(format!(
                "{}={}",
                text(one, "/name")?.to_lowercase(),
                text(one, "/value")?
            ))
        })
        .filter(|header| !header.starts_with("x-forwarded-proto="))
        .collect()
    }

    fn find_operation(&self, request: &Request) -> &'a Value {
        &at(self.settings, "/middleware/operations")[request.traits.method.to_lowercase()]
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
        let (mut version, mut segment, mut headers) = (None, "", BTreeSet::new());
        while let Some(api) = next.take().filter(|_| trace.apis.len() < MOST_APIS) {
            trace.apis.push(api);
            match api.find_version(&mut version, segment, request) {
                Err(()) => break,
                Ok(Some(id)) => {
                    next = self.find(&id, &mut trace);
                    continue;
                }
                Ok(None) => {}
            }
            let (operations, operation) = (
                map(api.settings, "/middleware/operations"),
                api.find_operation(request),
            );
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
            headers.extend(api.list_headers(operation));
            if target.starts_with("tyk://self") {
                // The second run has a method that the allow list refuses.
                break;
            } else if let Some(id) = api.url().strip_prefix("tyk://") {
                segment = target
                    .trim_start_matches('/')
                    .split('$')
                    .next()
                    .unwrap_or_default();
                next = self.find(id, &mut trace);
            } else {
                let urls = match target.contains("://") {
                    true => BTreeMap::from([(target.trim_end_matches("$1").to_owned(), 1.0)]),
                    false => upstream(api.held.document),
                };
                self.send_upstream(urls, request, std::mem::take(&mut headers), &mut trace);
            }
        }
        trace
    }

    /// Ends a trace at the backends behind some URLs, each of which may be a hop.
    fn send_upstream(
        &self,
        urls: BTreeMap<String, f64>,
        request: &Request,
        mut headers: BTreeSet<String>,
        trace: &mut Trace<'a>,
    ) {
        let mut shares = Shares::new();
        for (url, share) in urls {
            let hop = self.apis.iter().copied().find(|hop| hop.is_hop_for(&url));
            if hop.is_none() && url.contains("/rw-") {
                trace.is_dangling = true;
                return;
            }
            trace.apis.extend(hop);
            headers.extend(
                hop.into_iter()
                    .flat_map(|hop| hop.list_headers(hop.find_operation(request))),
            );
            for (url, part) in
                hop.map_or_else(|| BTreeMap::from([(url, 1.0)]), |hop| upstream(hop.held.document))
            {
                let authority = url.split('/').nth(2).filter(|_| url != UNRESOLVED);
                *shares.entry(authority.map(str::to_owned)).or_default() += share * part;
            }
        }
        trace.answer = Answer::Backends(shares, headers);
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
    // The first two triggers capture the values of headers and parameters, and never fire.
    let captured = |index: u8| {
        name.strip_prefix(&format!("trigger-{index}-"))?
            .strip_suffix("-0")
    };
    match (name, captured(0), captured(1)) {
        ("path", ..) => Some(request.path.clone()),
        ("request_id", ..) => Some(format!("{slice:x}80")),
        (_, Some(header), _) => {
            // Tyk names the variable after the canonical form of the header.
            let is_canonical = |word: &str| {
                word.char_indices()
                    .all(|(at, c)| !c.is_alphabetic() || c.is_uppercase() == (at == 0))
            };
            let value = traits.headers.get(&header.to_lowercase());
            value.filter(|_| header.split('-').all(is_canonical)).cloned()
        }
        (_, _, parameter) => traits.query.get(parameter?).cloned(),
    }
}
