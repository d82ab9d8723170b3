//! Random routes of two teams on overlapping hosts and paths. A reference matcher, which reads the manifests and shares no code
//! with the product, says which rule must serve each request.
//!
//! `TYK_DIFFERENTIAL_SETS` sets the number of sets: 20 by default, and 200 in the part `sim`. A Tyk Gateway needs a second for each.

use std::{cmp::Reverse, collections::BTreeMap};

use proptest::{
    prelude::RngExt as _,
    test_runner::{RngAlgorithm, TestRng},
};
use routewright_tyk::objects::Kind;
use serde_json::{Value, json};

use super::site::{BACKENDS, edge, on_each_gateway, route};

const REQUESTS: usize = 50;
const ROUTES: [&str; 6] = ["red/r0", "blue/r1", "red/r2", "blue/r3", "red/r4", "blue/r5"];
const HOSTS: [&str; 4] = ["a.shop.test", "b.shop.test", "*.shop.test", "*.test"];
const PATHS: [&str; 7] = ["/", "/a", "/a/", "/a/b", "/a/b/c", "/ab", "/b"];
/// Regular expressions with their literal folders.
const REGEXES: [(&str, &str); 3] = [("/a/[bc]", "/a"), ("/a/b/.*", "/a/b"), ("(/b|/ab).*", "/")];

#[derive(Debug)]
struct Request {
    method: &'static str,
    host: &'static str,
    path: &'static str,
    headers: Vec<(&'static str, &'static str)>,
    query: Vec<(&'static str, &'static str)>,
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Ranks a hostname for a request's host as (characters if exact, characters); `None` if it does not match.
fn rank_host(name: &Value, host: &str) -> Option<(usize, usize)> {
    match name.as_str() {
        None => Some((0, 0)),
        Some(name) if name == host => Some((name.len(), name.len())),
        Some(name) => host.ends_with(name.strip_prefix('*')?).then_some((0, name.len())),
    }
}

/// Ranks a match for a request; `None` if it does not match.
fn rank_match(matched: &Value, request: &Request) -> Option<(bool, usize, bool, bool, usize, usize)> {
    let (type_, value) = (
        matched["path"]["type"].as_str()?,
        matched["path"]["value"].as_str()?,
    );
    let (fits, prefix) = match type_ {
        "Exact" => (request.path == value, value),
        "PathPrefix" => (
            format!("{}/", request.path).starts_with(&format!("{}/", value.trim_end_matches('/'))),
            value,
        ),
        _ => {
            let folder = REGEXES.iter().find(|(regex, _)| *regex == value)?.1;
            (
                regex::Regex::new(&format!("^(?:{value})$"))
                    .unwrap()
                    .is_match(request.path),
                folder,
            )
        }
    };
    let has_all = |wanted: &[Value], sent: &[(&str, &str)]| {
        let first = |name: &Value| {
            sent.iter()
                .find(|(sent, _)| name == sent)
                .map(|(_, value)| *value)
        };
        wanted
            .iter()
            .all(|one| first(&one["name"]) == one["value"].as_str())
    };
    let (headers, query, method) = (
        list(&matched["headers"]),
        list(&matched["queryParams"]),
        matched["method"].as_str(),
    );
    let fits = fits
        && method.is_none_or(|method| method == request.method)
        && has_all(headers, &request.headers)
        && has_all(query, &request.query);
    let length = prefix.trim_end_matches('/').len();
    fits.then_some((
        type_ == "Exact",
        length,
        type_ == "RegularExpression",
        method.is_some(),
        headers.len(),
        query.len(),
    ))
}

/// Returns the rule that Gateway API picks for a request.
fn find_rule<'a>(
    listeners: &Value,
    routes: &'a BTreeMap<&str, Value>,
    request: &Request,
) -> Option<&'a Value> {
    let ranked = list(listeners)
        .iter()
        .filter_map(|one| Some((rank_host(&one["hostname"], request.host)?, one)));
    let (of_listener, listener) = ranked.max_by_key(|(rank, _)| *rank)?;
    let mut candidates = Vec::new();
    for (key, route) in routes {
        let spec = &route["spec"];
        let section = &spec["parentRefs"][0]["sectionName"];
        let names = Some(list(&spec["hostnames"]))
            .filter(|names| !names.is_empty())
            .unwrap_or(&[Value::Null]);
        let of_host = names
            .iter()
            .filter_map(|name| rank_host(name, request.host))
            .max();
        let Some(of_host) = of_host.filter(|_| section.is_null() || *section == listener["name"]) else {
            continue;
        };
        // Among equal matches, a hostname that the listener has narrowed comes last.
        let as_written = if names[0].is_null() {
            of_listener
        } else {
            of_host.min(of_listener)
        };
        let age = route["metadata"]["creationTimestamp"].as_str();
        for (index, rule) in list(&spec["rules"]).iter().enumerate() {
            let ranks = list(&rule["matches"])
                .iter()
                .filter_map(|one| rank_match(one, request));
            candidates.extend(ranks.map(|rank| {
                (
                    (
                        of_host.max(of_listener),
                        rank,
                        as_written,
                        Reverse((age, key, index)),
                    ),
                    rule,
                )
            }));
        }
    }
    candidates
        .into_iter()
        .max_by_key(|(rank, _)| *rank)
        .map(|(_, rule)| rule)
}

pub(super) struct Dice(TestRng);

impl Dice {
    pub(super) fn new(seed: u64) -> Self {
        Self(TestRng::from_seed(
            RngAlgorithm::ChaCha,
            &seed.to_le_bytes().repeat(4),
        ))
    }

    pub(super) fn pick<T: Copy>(&mut self, options: &[T]) -> T {
        options[self.0.random_range(0..options.len())]
    }

    fn pick_pairs(&mut self, names: [&'static str; 2], percent: u32) -> Vec<(&'static str, &'static str)> {
        let pair = |name| {
            self.0
                .random_ratio(percent, 100)
                .then(|| (name, self.pick(&["1", "2"])))
        };
        names.into_iter().filter_map(pair).collect()
    }

    fn build_match(&mut self) -> Value {
        let type_ = self.pick(&[
            "PathPrefix",
            "PathPrefix",
            "PathPrefix",
            "PathPrefix",
            "Exact",
            "RegularExpression",
        ]);
        let value = if type_ == "RegularExpression" {
            self.pick(&REGEXES).0
        } else {
            self.pick(&PATHS)
        };
        let mut pairs = |names, percent| -> Vec<Value> {
            let pairs = self.pick_pairs(names, percent).into_iter();
            pairs
                .map(|(name, value)| json!({"name": name, "value": value}))
                .collect()
        };
        let (headers, query) = (pairs(["X-A", "X-B"], 25), pairs(["p", "q-r"], 15));
        let method = self.pick(&[None, None, None, Some("GET"), Some("POST")]);
        json!({"path": {"type": type_, "value": value}, "method": method, "headers": headers, "queryParams": query})
    }

    fn build_route(&mut self, key: &str, set: usize) -> Value {
        let rule = |index| {
            let matches: Vec<Value> = (0..self.pick(&[1, 1, 2])).map(|_| self.build_match()).collect();
            let mark =
                json!({"set": [{"name": "X-Rule", "value": format!("{key} of set {set}, rule {index}")}]});
            json!({
                "matches": matches, "backendRefs": [{"name": self.pick(&BACKENDS), "port": 80}],
                "filters": [{"type": "RequestHeaderModifier", "requestHeaderModifier": mark}],
            })
        };
        let rules: Vec<Value> = (0..2).map(rule).collect();
        let hosts: Vec<&str> = (0..self.pick(&[0, 1, 1, 2])).map(|_| self.pick(&HOSTS)).collect();
        let section = self.pick(&[None, None, Some("any"), Some("named")]);
        let parent = json!({"namespace": "infra", "name": "edge", "sectionName": section});
        route(
            key,
            self.pick(&[1, 2, 3]),
            json!({"parentRefs": [parent], "hostnames": hosts, "rules": rules}),
        )
    }

    fn build_request(&mut self) -> Request {
        let mut query = self.pick_pairs(["p", "q-r"], 60);
        query.extend(self.pick_pairs(["p", "other"], 15));
        Request {
            method: self.pick(&["GET", "POST", "DELETE"]),
            host: self.pick(&[
                "a.shop.test",
                "a.shop.test",
                "b.shop.test",
                "x.a.shop.test",
                "shop.test",
                "elsewhere",
            ]),
            path: self.pick(&[
                "/", "/a", "/a/", "/a/b", "/a/b/", "/a/b/c", "/a/b/c/d", "/a/c", "/ab", "/abc", "/b", "/b/x",
                "/c",
            ]),
            headers: self.pick_pairs(["X-A", "X-B"], 70),
            query,
        }
    }
}

#[test]
fn every_request_reaches_the_rule_that_the_reference_matcher_names() {
    on_each_gateway("all", |site| {
        let given = std::env::var("TYK_DIFFERENTIAL_SETS")
            .ok()
            .map(|sets| sets.parse().unwrap());
        let sets: usize = given.unwrap_or(20);
        let mut dice = Dice::new(u64::from_le_bytes([7; 8]));
        let (mut routes, mut listeners, mut served) = (BTreeMap::new(), Value::Null, 0);
        for set in 0..sets {
            // Each set changes some routes of the one before, so that the others' documents must follow.
            if set % 5 == 0 {
                listeners = json!([
                    {"name": "any", "port": 80, "protocol": "HTTP"},
                    {"name": "named", "port": 80, "protocol": "HTTP", "hostname": dice.pick(&["unused.example", "a.shop.test", "*.shop.test"])},
                ]);
                site.cluster.set([edge(listeners.clone())]);
            }
            for key in ROUTES {
                match dice.pick(&["keep", "keep", "write", "write", "write", "delete"]) {
                    "write" => {
                        routes.insert(key, dice.build_route(key, set));
                        site.cluster.set([routes[key].clone()]);
                    }
                    "delete" => {
                        routes.remove(key);
                        site.cluster.delete(Kind::HttpRoute, key);
                    }
                    _ => {}
                }
                site.cluster.assert_equal_to_scratch();
            }
            site.apply([]);
            for request in (0..REQUESTS).map(|_| dice.build_request()) {
                let query: Vec<String> = request
                    .query
                    .iter()
                    .map(|(name, value)| format!("{name}={value}"))
                    .collect();
                let target = format!("{}?{}", request.path, query.join("&"));
                let target = target.trim_end_matches('?');
                let answer = site.ask(
                    &format!("{} {}{target}", request.method, request.host),
                    &request.headers,
                );
                let story = || {
                    format!(
                        "set {set}: {request:?}\n{answer:?}\n{listeners}\n{}",
                        json!(routes)
                    )
                };
                let Some(rule) = find_rule(&listeners, &routes, &request) else {
                    assert_eq!(answer.status, 404, "{}", story());
                    continue;
                };
                let mark = &rule["filters"][0]["requestHeaderModifier"]["set"][0]["value"];
                assert_eq!(
                    answer.name_backend(),
                    rule["backendRefs"][0]["name"],
                    "{mark} of {}",
                    story()
                );
                let echo = answer.echo();
                let arrived = (&echo["headers"]["x-rule"], &echo["target"], &echo["method"]);
                assert_eq!(
                    arrived,
                    (mark, &json!(target), &json!(request.method)),
                    "{}",
                    story()
                );
                served += 1;
            }
        }
        println!(
            "{sets} sets, {} requests, {served} served, the others 404",
            sets * REQUESTS
        );
        assert!(served * 4 > sets * REQUESTS, "too few requests match a rule");
    });
}
