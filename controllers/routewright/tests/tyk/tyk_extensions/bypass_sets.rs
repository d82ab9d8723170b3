//! Seeded sets of open and protected rules. The status of a protected route is True exactly if no anonymous request for it reaches
//! a backend, except by a rule that is meant to be open. The oracle knows only the manifests and the answers.

use std::{collections::BTreeMap, ops::Range};

use regex::Regex;
use routewright_tyk::objects::Kind;
use serde_json::{Value, json};

use super::{
    bypasses::SHARE_WITH,
    differential::Dice,
    protection::{DEMAND, build_filter, name_filter},
    site::{Site, context, edge, on_each_gateway, route, yaml},
};
use crate::tyk_gateway::allowed_port;

/// Paths with their types.
const PATHS: [(&str, &str); 12] = [
    ("PathPrefix", "/"),
    ("PathPrefix", "/"),
    ("PathPrefix", "/api"),
    ("PathPrefix", "/api"),
    ("PathPrefix", "/api/v1"),
    ("PathPrefix", "/api/v1/admin"),
    ("Exact", "/api"),
    ("Exact", "/api/v1/admin/x"),
    ("RegularExpression", "(?i)/.*"),
    ("RegularExpression", "/api/v[0-9]+/admin/.*"),
    ("RegularExpression", "/api/.*x"),
    ("RegularExpression", "(?i)/api(/.*)?"),
];
/// A path for each way in which those can match together.
const REQUESTS: [&str; 12] = [
    "/y",
    "/API",
    "/api",
    "/api/y",
    "/api/x",
    "/api/v1",
    "/api/v1/x",
    "/api/v1/admin",
    "/api/v1/admin/y",
    "/api/v1/admin/x",
    "/api/v1/admin/xx",
    "/api/v2/admin/y",
];
const LISTENERS: [&str; 2] = ["one", "two"];
/// The sets that a gateway holds at once.
const BATCH: u64 = 10;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Access {
    Protected,
    Open,
    Anonymous,
}

#[derive(Debug)]
struct Rule {
    path: (&'static str, &'static str),
    method: Option<&'static str>,
    has_header: bool,
    access: Access,
    backend: &'static str,
}

#[derive(Debug)]
struct Route {
    key: String,
    host: String,
    listeners: Vec<usize>,
    has_demand: bool,
    is_shared: bool,
    rules: Vec<Rule>,
}

#[derive(Debug)]
struct Request {
    listener: usize,
    method: String,
    host: String,
    path: String,
    has_header: bool,
}

impl Rule {
    fn draw(dice: &mut Dice, access: Access) -> Self {
        Self {
            path: dice.pick(&PATHS),
            method: dice.pick(&[None, None, None, Some("GET"), Some("POST")]),
            has_header: dice.pick(&[true, false, false, false]),
            access,
            backend: match access {
                Access::Protected => "a",
                Access::Open => dice.pick(&["a", "b"]),
                Access::Anonymous => "c",
            },
        }
    }

    fn to_json(&self) -> Value {
        let mut matched = json!({"path": {"type": self.path.0, "value": self.path.1}});
        if let Some(method) = self.method {
            matched["method"] = json!(method);
        }
        if self.has_header {
            matched["headers"] = yaml("[{name: X-Canary, value: '1'}]");
        }
        let filters = match self.access {
            Access::Protected => name_filter("keys"),
            Access::Open => json!([]),
            Access::Anonymous => name_filter("public"),
        };
        json!({"matches": [matched], "filters": filters, "backendRefs": [{"name": self.backend, "port": 80}]})
    }

    fn matches(&self, request: &Request, patterns: &BTreeMap<&str, Regex>) -> bool {
        let has_path = match self.path {
            ("Exact", path) => request.path == path,
            ("PathPrefix", path) => is_below(&request.path, path),
            (_, pattern) => patterns[pattern].is_match(&request.path),
        };
        has_path
            && self.method.is_none_or(|method| method == request.method)
            && (request.has_header || !self.has_header)
    }
}

fn is_below(path: &str, prefix: &str) -> bool {
    format!("{path}/").starts_with(&format!("{}/", prefix.trim_end_matches('/')))
}

impl Route {
    fn draw(dice: &mut Dice, seed: u64, number: usize) -> Self {
        let kinds = [
            Access::Protected,
            Access::Open,
            Access::Open,
            Access::Open,
            Access::Anonymous,
        ];
        let rules: Vec<Rule> = (0..dice.pick(&[1, 2]))
            .map(|at| {
                let access = if number + at == 0 {
                    Access::Protected
                } else {
                    dice.pick(&kinds)
                };
                Rule::draw(dice, access)
            })
            .collect();
        Self {
            key: format!("{}/s{seed}-{number}", dice.pick(&["red", "red", "blue"])),
            host: format!("{}.s{seed}.test", dice.pick(&["shop", "shop", "*"])),
            listeners: dice.pick(&[&[0, 1][..], &[0, 1], &[0], &[1]]).to_vec(),
            has_demand: dice.pick(&[true, false]) && rules.iter().all(|rule| rule.access != Access::Open),
            is_shared: seed.is_multiple_of(2),
            rules,
        }
    }

    fn to_json(&self, age: usize) -> Value {
        let parents = self.listeners.iter();
        let parents: Value = parents
            .map(|at| json!({"namespace": "infra", "name": "edge", "sectionName": LISTENERS[*at]}))
            .collect();
        let rules: Value = self.rules.iter().map(Rule::to_json).collect();
        let mut object = route(
            &self.key,
            age,
            json!({"parentRefs": parents, "hostnames": [self.host], "rules": rules}),
        );
        object["metadata"]["annotations"] = json!({DEMAND: self.has_demand.to_string(), SHARE_WITH: if self.is_shared { "red,blue" } else { "" }});
        object
    }

    fn has_host(&self, request: &Request) -> bool {
        self.host == request.host || self.host.starts_with('*')
    }

    fn is_stranger(&self, other: &Self) -> bool {
        !self.is_shared && self.namespace() != other.namespace()
    }

    fn namespace(&self) -> &str {
        self.key.split('/').next().unwrap()
    }
}

/// One set of routes in a gateway.
struct Set<'a> {
    site: &'a Site,
    ports: [u16; 2],
    patterns: &'a BTreeMap<&'a str, Regex>,
    seed: u64,
    routes: &'a [Route],
}

impl Set<'_> {
    fn send(&self, request: &Request) -> String {
        let line = format!("{} {}{}", request.method, request.host, request.path);
        let headers = &[("X-Canary", "1")][..usize::from(request.has_header)];
        self.site
            .ask_at(self.ports[request.listener], &line, headers)
            .name_backend()
    }

    fn list_requests(&self) -> Vec<Request> {
        let rules = || self.routes.iter().flat_map(|route| &route.rules);
        let methods = if rules().any(|rule| rule.method.is_some()) {
            3
        } else {
            1
        };
        let headers = 1 + usize::from(rules().any(|rule| rule.has_header));
        let mut requests = Vec::new();
        for (listener, host) in [(0, "shop"), (1, "shop"), (0, "any"), (1, "any")] {
            for path in REQUESTS {
                for variant in 0..methods * headers {
                    requests.push(Request {
                        listener,
                        method: ["GET", "POST", "PUT"][variant % methods].to_owned(),
                        host: format!("{host}.s{}.test", self.seed),
                        path: path.to_owned(),
                        has_header: variant >= methods,
                    });
                }
            }
        }
        requests
    }

    fn list_matching(&self, request: &Request, access: Access) -> Vec<(&Route, &Rule)> {
        let routes = self.routes.iter().filter(|route| route.has_host(request));
        let rules = routes.flat_map(|route| route.rules.iter().map(move |rule| (route, rule)));
        rules
            .filter(|(_, rule)| rule.access == access && rule.matches(request, self.patterns))
            .collect()
    }

    /// Whether an open rule may have a request of a protected one.
    fn is_meant(
        request: &Request,
        (own, protected): (&Route, &Rule),
        (other, open): (&Route, &Rule),
    ) -> bool {
        if own.is_stranger(other) {
            return !own.listeners.contains(&request.listener) && own.host != other.host;
        }
        let is_carved_out = own.host == other.host
            && protected.path.0 == "PathPrefix"
            && open.path.0 != "RegularExpression"
            && open.path.1 != protected.path.1
            && is_below(open.path.1, protected.path.1);
        let shares_service = own.namespace() == other.namespace() && open.backend == protected.backend;
        open.access == Access::Anonymous
            || is_carved_out
            || !(own.listeners.contains(&request.listener) || shares_service)
    }

    /// Lists the messages of the conditions of one type that have this status.
    fn list_messages(&self, route: &Route, type_: &str, status: bool) -> Vec<&str> {
        let conditions = self
            .site
            .cluster
            .verdict(&route.key)
            .parents
            .iter()
            .flat_map(|parent| &parent.conditions);
        let found = conditions.filter(|one| one.type_.ends_with(type_) && one.status == status.into());
        found.map(|one| one.message.as_str()).collect()
    }

    /// Checks each request that a protected rule matches. Returns how many there were.
    fn check_true_conditions(&self) -> usize {
        let mut sent = 0;
        for request in self.list_requests() {
            let mut protected = self.list_matching(&request, Access::Protected);
            // Only the demand of a route is a promise about the rules of its namespace.
            protected.retain(|(route, _)| {
                let mut types = ["Accepted", "Authentication"].into_iter();
                route.has_demand || types.all(|type_| self.list_messages(route, type_, false).is_empty())
            });
            if protected.is_empty() {
                continue;
            }
            sent += 1;
            let backend = self.send(&request);
            if !["a", "b", "c"].contains(&backend.as_str()) {
                continue;
            }
            let mut open = self.list_matching(&request, Access::Open);
            open.extend(self.list_matching(&request, Access::Anonymous));
            open.retain(|(route, rule)| {
                rule.backend == backend && route.listeners.contains(&request.listener)
            });
            for own in protected {
                let is_reported = !self.list_messages(own.0, "Authentication", false).is_empty();
                let is_right = open.iter().any(|other| {
                    Self::is_meant(&request, own, *other)
                        || (is_reported && other.0.namespace() != own.0.namespace())
                });
                assert!(
                    is_right,
                    "set {}: {request:?} reaches {backend} past {own:?}\n{:#?}",
                    self.seed, self.routes
                );
            }
        }
        sent
    }

    /// Sends each request that a message names. Returns how many there were.
    fn check_reports(&self, sentence: &Regex) -> usize {
        let mut reports = 0;
        for route in self.routes {
            let messages = self.list_messages(route, "Authentication", false).join("; ");
            assert!(!messages.contains("too complex"), "{messages}");
            for found in sentence.captures_iter(&messages) {
                let request = Request {
                    listener: usize::from(found.get(3).is_some()),
                    method: found[1].to_owned(),
                    host: found[2].to_owned(),
                    path: found[4].to_owned(),
                    has_header: found.get(5).is_some(),
                };
                let other = self.routes.iter().find(|other| other.key == found[8]).unwrap();
                let [protected, open] = [(route, 6), (other, 7)]
                    .map(|(route, at)| &route.rules[found[at].parse::<usize>().unwrap()]);
                let answer = self.send(&request);
                // A stranger also takes a request by refusing it.
                let is_refused = match answer.as_str() {
                    "401" => open.access == Access::Protected,
                    "500" => {
                        !(self.list_messages(other, "PartiallyInvalid", true).is_empty()
                            && self.list_messages(other, "Accepted", false).is_empty())
                    }
                    _ => false,
                };
                let is_right = (answer == open.backend || (route.is_stranger(other) && is_refused))
                    && open.matches(&request, self.patterns)
                    && found[0].contains("foreign") == route.is_stranger(other)
                    && route.has_host(&request)
                    && protected.matches(&request, self.patterns)
                    && !Self::is_meant(&request, (route, protected), (other, open));
                assert!(is_right, "set {}: {}\n{:#?}", self.seed, &found[0], self.routes);
                reports += 1;
            }
        }
        reports
    }

    /// Checks that only the namespace of a demand is closed, and only for its requests. Returns whether anything is closed.
    fn check_closures(&self) -> bool {
        let dropped = |route| self.list_messages(route, "PartiallyInvalid", true).join("; ");
        let closed: Vec<&Route> = self
            .routes
            .iter()
            .filter(|route| dropped(route).contains(DEMAND))
            .collect();
        for route in &closed {
            assert!(
                self.routes
                    .iter()
                    .any(|other| other.has_demand && other.namespace() == route.namespace())
            );
        }
        // Two rules of one route may close each other, and an expression is closed whole.
        let has_other_cause = self.routes.iter().any(|route| {
            dropped(route).contains("get an error")
                || !self.list_messages(route, "Accepted", false).is_empty()
        });
        let mut rules = closed.iter().flat_map(|route| &route.rules);
        if !closed.is_empty() && !has_other_cause && rules.all(|rule| rule.path.0 != "RegularExpression") {
            for request in self.list_requests() {
                let protected = self.list_matching(&request, Access::Protected);
                let is_spared = protected.iter().all(|(route, _)| !route.has_demand);
                let is_wider = closed.iter().any(|route| route.host.starts_with('*'))
                    && request.host.starts_with("shop");
                assert!(
                    !is_spared || is_wider || self.send(&request) != "500",
                    "set {}: {request:?} is closed\n{:#?}",
                    self.seed,
                    self.routes
                );
            }
        }
        !closed.is_empty()
    }
}

fn open_two_ports(site: &mut Site) -> [u16; 2] {
    let ports = [allowed_port(), allowed_port()];
    let mapping = json!([
        {"port": 80, "protocol": "HTTP", "targetPort": ports[0]}, {"port": 81, "protocol": "HTTP", "targetPort": ports[1]}]);
    site.cluster.set([
        context(json!({"dataPlanes": [{"ports": mapping}]})),
        edge(yaml(
            "[{name: one, port: 80, protocol: HTTP}, {name: two, port: 81, protocol: HTTP}]",
        )),
    ]);
    for namespace in ["red", "blue"] {
        site.cluster.set([
            build_filter(&format!("{namespace}/keys"), yaml("{apiKey: {}}")),
            build_filter(&format!("{namespace}/public"), yaml("{anonymous: {}}")),
        ]);
    }
    // A port opens with its first API.
    site.apply([route(
        "red/keeps-ports",
        0,
        yaml("{hostnames: [other.test], rules: [{}]}"),
    )]);
    ports
}

fn play(site: &mut Site, seeds: Range<u64>) {
    let ports = open_two_ports(site);
    let patterns =
        BTreeMap::from(PATHS.map(|(_, path)| (path, Regex::new(&format!("^(?:{path})$")).unwrap())));
    let sentence = r"([A-Z]+) http://([^/:]+)(:81)?(\S+)( with \S+ \S+)? matches rule (\d), but the (?:open|foreign) rule (\d) of HTTPRoute (\S+)";
    let sentence = Regex::new(sentence).unwrap();
    let (mut requests, mut reported, mut closed) = (0, 0, 0);
    for first in seeds.clone().step_by(BATCH as usize) {
        let sets = (first..seeds.end.min(first + BATCH)).map(|seed| {
            let mut dice = Dice::new(seed);
            let routes = (0..dice.pick(&[2, 3, 4])).map(|number| Route::draw(&mut dice, seed, number));
            (seed, routes.collect::<Vec<_>>())
        });
        let sets: Vec<_> = sets.collect();
        let routes = || {
            sets.iter()
                .flat_map(|(seed, routes)| routes.iter().map(move |route| (*seed, route)))
        };
        site.apply(
            routes()
                .enumerate()
                .map(|(at, (seed, route))| route.to_json((at * 7 + seed as usize) % 5)),
        );
        for (seed, routes) in &sets {
            let set = Set {
                site,
                ports,
                patterns: &patterns,
                seed: *seed,
                routes,
            };
            requests += set.check_true_conditions();
            reported += u64::from(set.check_reports(&sentence) > 0);
            closed += u64::from(set.check_closures());
        }
        routes().for_each(|(_, route)| site.cluster.delete(Kind::HttpRoute, &route.key));
    }
    let count = seeds.end - seeds.start;
    println!("{count} sets, {requests} protected requests; {reported} sets reported, {closed} closed");
    assert!(reported > count / 10 && closed > 0 && reported + closed < count);
}

/// `BYPASS_SETS` is the number of sets, and `BYPASS_FROM` the first seed. A Tyk Gateway plays 200 sets.
#[test]
fn a_protected_route_is_enforced_exactly_if_no_open_rule_gets_its_requests() {
    let [first, sets] = [("BYPASS_FROM", 0), ("BYPASS_SETS", 40)]
        .map(|(name, default)| std::env::var(name).map_or(default, |number| number.parse().unwrap()));
    on_each_gateway("all", |site| {
        play(site, first..first + if site.is_real { 200 } else { sets })
    });
}
