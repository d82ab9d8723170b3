//! The two oracles: Gateway API's meaning of a route, and the verdict of a definition that Tyk loaded directly.
//!
//! Nothing here knows how a route becomes documents.

use std::{cmp::Reverse, collections::BTreeMap};

use percent_encoding::percent_decode_str;
use regex::Regex;
use serde_json::Value;

use super::{
    request::{Exchange, PING, Request, split_target},
    translation::{items, text},
    wire::{self, Answer},
};

/// Request headers that a proxy may set as it likes. `X-Forwarded-Proto` is fixed on a listener's own port.
const PROXY_HEADERS: [&str; 3] = ["content-length", "transfer-encoding", "x-forwarded-proto"];
/// Request headers that a proxy may add if the client sent none.
const DEFAULT_HEADERS: [&str; 2] = ["user-agent", "accept-encoding"];
/// Starts of the names that an answer may have: the backend's, and those that Tyk adds to every API.
const ANSWER_HEADERS: [&str; 9] = [
    "x-report",
    "set-cookie",
    "content-type",
    "content-length",
    "transfer-encoding",
    "connection",
    "upgrade",
    "date",
    "x-ratelimit-",
];
/// Starts of the names of response headers that belong to a definition's verdict.
const VERDICT_HEADERS: [&str; 4] = ["access-control-", "www-authenticate", CACHED, "x-mock"];
pub(super) const CACHED: &str = "x-tyk-cached-response";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    NoAnswer,
    /// The gateway answered with this status, in place of the backend or of another status.
    Status(u16),
    /// Another backend got the request, or a backend got a request that the route does not forward.
    Backend,
    /// A backend got a request that the definition stops.
    Bypass,
    /// The definition's own answer or its headers differ.
    Verdict,
    Method,
    Path,
    Query,
    Body,
    RequestHeader,
    ResponseHeader,
    ResponseBody,
    Location,
}

#[derive(Clone, Debug)]
pub(super) struct Difference {
    pub(super) kind: Kind,
    pub(super) wanted: String,
    pub(super) got: String,
}

impl Difference {
    fn new(kind: Kind, wanted: &str, got: &str) -> Self {
        let (wanted, got) = (wanted.to_owned(), got.to_owned());
        Self { kind, wanted, got }
    }

    /// Describes an answer from the wrong party or with the wrong status. `if_forwarded` is the kind if a backend gave it.
    fn of_answer(wanted: &str, answer: &Answer, if_forwarded: Kind) -> Self {
        let Some(report) = read_report(answer) else {
            let body = answer.body.split_whitespace().collect::<Vec<_>>().join(" ");
            return Self::new(
                Kind::Status(answer.status),
                wanted,
                &format!("{} {body:.80}", answer.status),
            );
        };
        let [backend, method, target] = ["backend", "method", "target"].map(|field| text(&report[field]));
        Self::new(
            if_forwarded,
            wanted,
            &format!("{method} {target} at backend {backend}"),
        )
    }
}

fn compare(kind: Kind, wanted: &str, got: &str) -> Option<Difference> {
    (wanted != got).then(|| Difference::new(kind, wanted, got))
}

fn compare_header(kind: Kind, name: &str, wanted: Option<&str>, got: Option<&str>) -> Option<Difference> {
    let show = |value: Option<&str>| value.map_or(format!("no {name}"), |value| format!("{name}: {value}"));
    (wanted != got).then(|| Difference::new(kind, &show(wanted), &show(got)))
}

fn read_report(answer: &Answer) -> Option<Value> {
    answer.header("x-report")?.parse().ok()
}

pub(super) fn is_forwarded(answer: &Answer) -> bool {
    answer.header("x-report").is_some()
}

pub(super) fn decode(encoded: &str) -> String {
    percent_decode_str(encoded).decode_utf8_lossy().into_owned()
}

/// Escapes the five marks that Tyk escapes in the path of every API, also of a hand-written one.
fn escape_marks(path: &str) -> String {
    let escape = |path: String, mark: char| path.replace(mark, &format!("%{:X}", u32::from(mark)));
    "!'()*".chars().fold(path.to_owned(), escape)
}

/// The rule that Gateway API selects for a request.
#[derive(Clone, Copy)]
pub(super) struct Selection<'a> {
    pub(super) route: usize,
    pub(super) index: usize,
    pub(super) rule: &'a Value,
    pub(super) matched: &'a Value,
}

impl<'a> Selection<'a> {
    /// Returns the settings of the rule's filter with this field, such as `urlRewrite`, or null.
    pub(super) fn find_filter(&self, field: &str) -> &'a Value {
        let mut filters = items(&self.rule["filters"]).map(|filter| &filter[field]);
        filters
            .find(|settings| !settings.is_null())
            .unwrap_or(&Value::Null)
    }

    /// Returns the matched prefix without its final slash.
    pub(super) fn prefix(&self) -> &'a str {
        text(&self.matched["path"]["value"]).trim_end_matches('/')
    }

    fn replace_path(&self, modifier: &Value, path: &str) -> String {
        match text(&modifier["type"]) {
            "ReplaceFullPath" => text(&modifier["replaceFullPath"]).to_owned(),
            "ReplacePrefixMatch" => {
                let start = text(&modifier["replacePrefixMatch"]).trim_end_matches('/');
                let new = format!("{start}{}", &path[self.prefix().len()..]);
                if new.is_empty() { "/".to_owned() } else { new }
            }
            _ => path.to_owned(),
        }
    }
}

/// Ranks a path that matches. Gateway API leaves a regular expression's rank open; the manual puts it just above its folder.
fn rank_path(matched: &Value, path: &str) -> Option<(bool, usize, bool)> {
    let value = text(&matched["value"]);
    match text(&matched["type"]) {
        "Exact" => (path == value).then_some((true, 0, false)),
        "RegularExpression" => {
            let (folder, _) = value.split('[').next()?.rsplit_once('/')?;
            let is_match = Regex::new(&format!("^(?s:{value})$")).unwrap().is_match(path);
            is_match.then_some((false, folder.len(), true))
        }
        _ => {
            let prefix = value.trim_end_matches('/');
            let rest = path.strip_prefix(prefix)?;
            (rest.is_empty() || rest.starts_with('/')).then_some((false, prefix.len(), false))
        }
    }
}

/// `routes`: those of the request's host, the oldest first.
pub(super) fn select<'a>(routes: &'a [Value], request: &Request, method: &str) -> Option<Selection<'a>> {
    let (path, query) = split_target(&request.target);
    let path = decode(path);
    let pairs = || {
        query
            .trim_start_matches('?')
            .split('&')
            .filter_map(|pair| pair.split_once('='))
    };
    let has_parameter = |one: &Value| {
        let first = pairs().find(|(name, _)| one["name"] == decode(name));
        first.is_some_and(|(_, value)| one["value"] == decode(value))
    };
    let has_header = |one: &Value| request.header(text(&one["name"])) == one["value"].as_str();
    let mut found = Vec::new();
    for (route, object) in routes.iter().enumerate() {
        let section = object["spec"]["parentRefs"][0]["sectionName"].as_str();
        if section.is_some() && section != request.listener {
            continue;
        }
        for (index, rule) in items(&object["spec"]["rules"]).enumerate() {
            for matched in items(&rule["matches"]).chain(rule["matches"].is_null().then_some(&Value::Null)) {
                let holds = matched["method"].as_str().is_none_or(|one| one == method)
                    && items(&matched["headers"]).all(has_header)
                    && items(&matched["queryParams"]).all(has_parameter);
                if holds && let Some(rank) = rank_path(&matched["path"], &path) {
                    let counts = ["headers", "queryParams"].map(|field| items(&matched[field]).count());
                    let rank = (
                        rank,
                        matched["method"].is_string(),
                        counts,
                        Reverse((route, index)),
                    );
                    found.push((
                        rank,
                        Selection {
                            route,
                            index,
                            rule,
                            matched,
                        },
                    ));
                }
            }
        }
    }
    found
        .into_iter()
        .max_by_key(|(rank, _)| *rank)
        .map(|(_, selection)| selection)
}

/// A request on its way to a verdict.
#[derive(Clone, Copy)]
pub(super) struct Case<'a> {
    pub(super) host: &'a str,
    pub(super) request: &'a Request,
    pub(super) selection: Option<Selection<'a>>,
    /// The answer of the selected route's definition, loaded into Tyk directly.
    pub(super) direct: Option<&'a Answer>,
}

impl Case<'_> {
    pub(super) fn list_differences(&self, answer: Option<&Answer>) -> Vec<Difference> {
        let Some(answer) = answer else {
            return vec![Difference::new(Kind::NoAnswer, "an answer", "none")];
        };
        let expect_own = |status: u16, kind| {
            let is_wrong = answer.status != status || is_forwarded(answer);
            is_wrong.then(|| Difference::of_answer(&status.to_string(), answer, kind))
        };
        let Some(selection) = self.selection else {
            return Vec::from_iter(expect_own(404, Kind::Backend));
        };
        let (redirect, cors) = (
            selection.find_filter("requestRedirect"),
            selection.find_filter("cors"),
        );
        if !redirect.is_null() {
            let status = redirect["statusCode"].as_u64().unwrap_or(302).try_into().unwrap();
            let wanted = self.build_location(&selection, redirect);
            let location = compare(
                Kind::Location,
                &wanted,
                answer.header("location").unwrap_or_default(),
            );
            return Vec::from_iter(expect_own(status, Kind::Backend).or(location));
        }
        if !cors.is_null() && self.request.is_preflight() {
            return Vec::from_iter(self.compare_cors(cors, answer));
        }
        if self.request.exchange == Exchange::Duplex {
            let is_wrong = answer.status != 200 || answer.body != PING;
            return Vec::from_iter(is_wrong.then(|| Difference::of_answer(PING, answer, Kind::Backend)));
        }
        if let Some(direct) = self.direct.filter(|direct| !is_forwarded(direct)) {
            let wrong = expect_own(direct.status, Kind::Bypass);
            return wrong.map_or_else(|| compare_verdicts(direct, answer), |wrong| vec![wrong]);
        }
        let mut found = self.compare_forwarded(&selection, answer);
        if is_forwarded(answer) {
            match self.direct {
                _ if !cors.is_null() => found.extend(self.compare_cors(cors, answer)),
                Some(direct) => found.extend(compare_verdicts(direct, answer)),
                None => {}
            }
        }
        found
    }

    fn build_location(&self, selection: &Selection<'_>, redirect: &Value) -> String {
        let (path, query) = split_target(&self.request.target);
        let host = redirect["hostname"].as_str().unwrap_or(self.host);
        let path = selection.replace_path(&redirect["path"], path);
        format!("{}://{host}{path}{query}", text(&redirect["scheme"]))
    }

    fn compare_cors(&self, cors: &Value, answer: &Answer) -> Option<Difference> {
        let is_allowed = |origin: &&str| items(&cors["allowOrigins"]).any(|one| one == origin);
        let origin = self.request.header("origin").filter(is_allowed);
        if let Some(method) = self
            .request
            .header("access-control-request-method")
            .filter(|_| origin.is_some())
        {
            let methods = answer.header("access-control-allow-methods").unwrap_or_default();
            if !matches!(answer.status, 200 | 204) || is_forwarded(answer) || !methods.contains(method) {
                return Some(Difference::of_answer(
                    "a preflight's answer",
                    answer,
                    Kind::Backend,
                ));
            }
        }
        let name = "access-control-allow-origin";
        compare_header(Kind::ResponseHeader, name, origin, answer.header(name))
    }

    fn compare_forwarded(&self, selection: &Selection<'_>, answer: &Answer) -> Vec<Difference> {
        let backends = || items(&selection.rule["backendRefs"]).filter(|one| one["weight"] != 0);
        let report = read_report(answer).unwrap_or_default();
        let Some(backend) = backends().find(|one| one["name"] == report["backend"]) else {
            let names: Vec<&str> = backends().map(|one| text(&one["name"])).collect();
            let wanted = format!("backend {}", names.join(" or "));
            return vec![Difference::of_answer(&wanted, answer, Kind::Backend)];
        };
        let (path, query) = split_target(&self.request.target);
        let path = selection.replace_path(&selection.find_filter("urlRewrite")["path"], path);
        let (got_path, got_query) = split_target(text(&report["target"]));
        let (status, body) = match self.request.exchange {
            Exchange::Upgrade => (101, PING),
            Exchange::Events => (200, wire::EVENT),
            _ if self.request.method == "HEAD" => (200, ""),
            _ => (200, answer.header("x-report").unwrap()),
        };
        let cookies = answer.header("set-cookie");
        let wanted_cookies = self.list_cookies(selection, cookies.unwrap_or_default());
        let found = [
            compare(Kind::Method, &self.request.method, text(&report["method"])),
            compare(Kind::Path, &path, got_path).filter(|_| got_path != escape_marks(&path)),
            compare(Kind::Query, query, got_query),
            compare(
                Kind::Body,
                &wire::digest(&self.request.body),
                text(&report["body"]),
            ),
            compare(
                Kind::Status(answer.status),
                &status.to_string(),
                &answer.status.to_string(),
            ),
            compare(Kind::ResponseBody, body, &answer.body),
            compare_header(Kind::ResponseHeader, "set-cookie", Some(&wanted_cookies), cookies),
        ];
        let mut found: Vec<Difference> = found.into_iter().flatten().collect();
        // A cached answer reports an earlier request.
        if answer.header(CACHED).is_none() {
            found.extend(self.compare_request_headers(selection, backend, &report["headers"]));
        }
        let has_cors = !selection.find_filter("cors").is_null();
        for (name, value) in &answer.headers {
            let is_expected = ANSWER_HEADERS.iter().any(|start| name.starts_with(start))
                || (has_cors && (name == "vary" || name.starts_with("access-control-")))
                || self.direct.is_some_and(|direct| direct.header(name).is_some());
            if !is_expected {
                found.extend(compare_header(Kind::ResponseHeader, name, None, Some(value)));
            }
        }
        found
    }

    /// Returns the backend's cookies, and the rule's if the request begins a session. Only that cookie's value comes from `got`.
    fn list_cookies(&self, selection: &Selection<'_>, got: &str) -> String {
        let start = format!("{}=", text(&selection.rule["sessionPersistence"]["sessionName"]));
        let has_session = self
            .request
            .headers
            .iter()
            .any(|(_, value)| value.contains(&start));
        if selection.rule["sessionPersistence"].is_null() || has_session {
            return "a=1|b=2".to_owned();
        }
        let own = got.split('|').find(|one| one.starts_with(&start));
        format!("a=1|b=2|{}", own.unwrap_or(&start))
    }

    fn compare_request_headers(
        &self,
        selection: &Selection<'_>,
        backend: &Value,
        got: &Value,
    ) -> Vec<Difference> {
        let mut wanted = BTreeMap::<String, String>::new();
        for (name, value) in &self.request.headers {
            let entry = wanted.entry(name.to_lowercase());
            entry
                .and_modify(|old| *old = format!("{old}|{value}"))
                .or_insert_with(|| value.clone());
        }
        // Headers for one connection end at the gateway, which passes on only the handshake of a WebSocket.
        if self.request.exchange != Exchange::Upgrade {
            for name in wanted.remove("connection").unwrap_or_default().split(',') {
                wanted.remove(&name.trim().to_lowercase());
            }
        }
        let host = selection.find_filter("urlRewrite")["hostname"].as_str();
        wanted.insert("host".to_owned(), host.unwrap_or(self.host).to_owned());
        if selection.find_filter("extensionRef")["kind"] == "LimitFilter" {
            wanted.remove("x-forwarded-for");
        }
        let entry = wanted.entry("x-forwarded-for".to_owned());
        entry
            .and_modify(|old| old.push_str(", "))
            .or_default()
            .push_str("127.0.0.1");
        for filter in items(&selection.rule["filters"]).chain(items(&backend["filters"])) {
            for set in items(&filter["requestHeaderModifier"]["set"]) {
                wanted.insert(text(&set["name"]).to_lowercase(), text(&set["value"]).to_owned());
            }
            for name in items(&filter["requestHeaderModifier"]["remove"]) {
                wanted.remove(&text(name).to_lowercase());
            }
        }
        let is_free = |name: &str| {
            PROXY_HEADERS.contains(&name)
                || (name == "connection" && got[name] == "close")
                || (DEFAULT_HEADERS.contains(&name) && !wanted.contains_key(name))
        };
        let added = got
            .as_object()
            .unwrap()
            .keys()
            .filter(|name| !wanted.contains_key(*name));
        let names = wanted.keys().chain(added).filter(|name| !is_free(name));
        let pairs = names.map(|name| (name.as_str(), wanted.get(name).map(String::as_str)));
        let protocol = self
            .request
            .listener
            .map(|name| ("x-forwarded-proto", Some(name)));
        let differs = |(name, wanted)| compare_header(Kind::RequestHeader, name, wanted, got[name].as_str());
        pairs.chain(protocol).filter_map(differs).collect()
    }
}

/// Compares two answers of one status.
fn compare_verdicts(direct: &Answer, answer: &Answer) -> Vec<Difference> {
    let added = answer.headers.keys().filter(|name| direct.header(name).is_none());
    let names = direct.headers.keys().chain(added);
    let names = names.filter(|name| VERDICT_HEADERS.iter().any(|start| name.starts_with(start)));
    // A realm is the API's name.
    let [wanted, got] =
        [direct, answer].map(|one| move |name: &str| one.header(name)?.split(" realm=").next());
    let differs = |name: &String| compare_header(Kind::Verdict, name, wanted(name), got(name));
    let mut found: Vec<Difference> = names.filter_map(differs).collect();
    if direct.header("x-mock").is_some() {
        found.extend(compare(Kind::Verdict, &direct.body, &answer.body));
    }
    found
}
