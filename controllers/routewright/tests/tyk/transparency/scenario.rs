//! The shapes of routes and of their neighbours, and a scenario: the routes of one host.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::{Value, json};

use super::{
    corpus::ORIGIN,
    definitions::Definition,
    site::{object, route, yaml},
};

/// Names and rules, in the shorthand of [`parse_rules`]. The Service `c` belongs to the neighbour.
pub(super) const SHAPES: [(&str, &str); 28] = [
    ("plain", "[{matches: [{APP}], TO_A}]"),
    ("root", "[{TO_A}]"),
    ("two-prefixes", "[{matches: [{APP}], TO_A}, {TO_B}]"),
    (
        "exact",
        "[{matches: [{path: {type: Exact, value: /app/x}}, {path: {type: Exact, value: /app/}}], TO_A}]",
    ),
    ("regex", "[{matches: [{path: {type: RegularExpression, value: '/app/[^v].*'}}], TO_A}]"),
    (
        "prefix-rewrite",
        "[{matches: [{APP}], TO_A,
           filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /v2}}}]}]",
    ),
    (
        "prefix-strip",
        "[{matches: [{APP}], TO_A,
           filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}]}]",
    ),
    (
        "path-rewrite",
        "[{matches: [{APP}], TO_A,
           filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /new}}}]}]",
    ),
    ("host-rewrite", "[{matches: [{APP}], TO_A, filters: [NEW_HOST]}]"),
    (
        "redirect",
        "[{matches: [{APP}], filters: [{type: RequestRedirect, requestRedirect: {scheme: https, statusCode: 301}}]}]",
    ),
    (
        "redirect-prefix",
        "[{matches: [{APP}], filters: [{type: RequestRedirect, requestRedirect:
           {scheme: https, hostname: new.test, path: {type: ReplacePrefixMatch, replacePrefixMatch: /moved}}}]}]",
    ),
    (
        "redirect-fixed",
        "[{matches: [{APP}], filters: [{type: RequestRedirect, requestRedirect:
           {scheme: https, hostname: new.test, path: {type: ReplaceFullPath, replaceFullPath: /moved}}}]}]",
    ),
    ("header", "[{matches: [{APP, CANARY}], TO_B}, {matches: [{APP}], TO_A}]"),
    ("header-only", "[{matches: [{APP, CANARY}], TO_B}]"),
    ("header-to-root", "[{matches: [{APP, CANARY}], TO_B}, {TO_A}]"),
    ("query", "[{matches: [{APP, queryParams: [{name: v, value: '2'}]}], TO_B}, {matches: [{APP}], TO_A}]"),
    ("method", "[{matches: [{APP, method: POST}], TO_B}, {matches: [{APP}], TO_A}]"),
    (
        "method-only",
        "[{matches: [{APP, method: GET}, {APP, method: POST}, {APP, method: PUT}, {APP, method: DELETE}], TO_A}]",
    ),
    ("method-to-root", "[{matches: [{APP, method: POST}], TO_B}, {TO_A}]"),
    ("header-filter", "[{matches: [{APP}], TO_A, filters: [TRACK]}]"),
    ("cors", "[{matches: [{APP}], TO_A, filters: [ALLOW_PAGE]}]"),
    (
        "weights",
        "[{matches: [{APP}], backendRefs: [{name: a, port: 80, weight: 2}, {name: b, port: 80, weight: 1}]}]",
    ),
    ("split", "[{matches: [{APP}], backendRefs: [{name: a, port: 80}, {name: b, port: 80, filters: [TRACK]}]}]"),
    ("networks", "[{matches: [{APP}], TO_A, filters: [NETWORKS]}]"),
    ("rate", "[{matches: [{APP}], TO_A, filters: [RATE]}]"),
    ("per-address", "[{matches: [{APP}], TO_A, filters: [PER_ADDRESS]}]"),
    (
        "rate-prefix",
        "[{matches: [{APP}], TO_A,
           filters: [RATE, {type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /v2}}}]}]",
    ),
    ("websocket", "[{matches: [{APP}], backendRefs: [{name: a, port: 81}]}]"),
];

/// The LimitFilters of the namespace `red`. They admit every request of the test.
pub(super) const LIMIT_FILTERS: [(&str, &str); 3] = [
    ("networks", "{allow: [127.0.0.1]}"),
    ("rate", "{rate: {requests: 1000000, per: 1s, by: Route}}"),
    ("per-address", "{rate: {requests: 1000000, per: 1s, by: Address}}"),
];

/// Expands the words in capitals, and parses the rules.
pub(super) fn parse_rules(text: &str) -> Value {
    let cors = format!("{{type: CORS, cors: {{allowOrigins: ['{ORIGIN}'], allowMethods: [GET, PUT]}}}}");
    let [networks, rate, per_address] = LIMIT_FILTERS.map(|(name, _)| {
        format!("{{type: ExtensionRef, extensionRef: {{group: routewright.dev, kind: LimitFilter, name: {name}}}}}")
    });
    let words = [
        ("NETWORKS", networks.as_str()),
        ("RATE", &rate),
        ("PER_ADDRESS", &per_address),
        ("APP", "path: {type: PathPrefix, value: /app}"),
        ("CANARY", "headers: [{name: X-Canary, value: '1'}]"),
        ("NEIGHBOUR", "headers: [{name: X-Neighbour, value: '1'}]"),
        ("TO_A", "backendRefs: [{name: a, port: 80}]"),
        ("TO_B", "backendRefs: [{name: b, port: 80}]"),
        ("TO_C", "backendRefs: [{name: c, port: 80}]"),
        (
            "NEW_HOST",
            "{type: URLRewrite, urlRewrite: {hostname: origin.test}}",
        ),
        ("ALLOW_PAGE", &cors),
        (
            "TRACK",
            "{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Track, value: next}], remove: [X-Drop]}}",
        ),
    ];
    let expand = |text: String, (word, long): &(&str, &str)| text.replace(word, long);
    yaml(&words.iter().fold(text.replace('\n', " "), expand))
}

/// Returns the prefix that the paths of a definition are below.
pub(super) fn find_prefix(shape: &str) -> &'static str {
    if shape == "root" { "" } else { "/app" }
}

/// The younger routes of another namespace on the same host. `alone` comes first, because the others are compared with it.
pub(super) const NEIGHBOURS: [&str; 5] = ["alone", "header", "method", "regex", "below"];

fn build_neighbour(name: &str, prefix: &str) -> Option<Value> {
    let path = if prefix.is_empty() { "/" } else { prefix };
    let matches = match name {
        "alone" => return None,
        "header" => format!("{{path: {{value: {path}}}, NEIGHBOUR}}"),
        "method" => format!("{{path: {{value: {path}}}, method: PATCH}}"),
        "regex" => "{path: {type: RegularExpression, value: '/app/v[0-9]+/.*'}}".to_owned(),
        "below" => {
            format!("{{path: {{value: /app/x}}, NEIGHBOUR}}, {{path: {{value: {prefix}/pets}}, NEIGHBOUR}}")
        }
        _ => panic!("{name} is no neighbour"),
    };
    Some(parse_rules(&format!("[{{matches: [{matches}], TO_C}}]")))
}

/// The routes of one host.
#[derive(Clone)]
pub(super) struct Scenario {
    /// `shape/definition/neighbour`.
    pub(super) name: String,
    /// The name of its objects, and the first label of its host.
    pub(super) label: String,
    /// The first route is under test. Older routes come first.
    pub(super) routes: Vec<Value>,
    /// Attached to the first route.
    pub(super) definition: Option<&'static Definition>,
}

impl Scenario {
    pub(super) fn new(
        shape: &str,
        rules: Value,
        definition: Option<&'static Definition>,
        neighbour: &str,
    ) -> Self {
        let name = format!(
            "{shape}/{}/{neighbour}",
            definition.map_or("none", |one| one.name)
        );
        let mut scenario = Self {
            label: name.replace('/', "--"),
            name,
            routes: Vec::new(),
            definition,
        };
        scenario.add_route("red", rules);
        if let Some(rules) = build_neighbour(neighbour, find_prefix(shape)) {
            scenario.add_route("blue", rules);
        }
        scenario
    }

    /// Adds a younger route on the same host, and returns its spec.
    pub(super) fn add_route(&mut self, namespace: &str, rules: Value) -> &mut Value {
        let age = self.routes.len();
        let key = format!("{namespace}/{}-{age}", self.label);
        self.routes.push(route(
            &key,
            age + 1,
            json!({"hostnames": [self.host()], "rules": rules}),
        ));
        &mut self.routes[age]["spec"]
    }

    pub(super) fn host(&self) -> String {
        format!("{}.site.test", self.label)
    }

    /// Whether `TRANSPARENCY_ONLY` is unset or matches the name.
    pub(super) fn is_wanted(&self) -> bool {
        static ONLY: LazyLock<Regex> =
            LazyLock::new(|| Regex::new(&std::env::var("TRANSPARENCY_ONLY").unwrap_or_default()).unwrap());
        ONLY.is_match(&self.name)
    }

    pub(super) fn list_objects(&self) -> Vec<Value> {
        let mut objects = self.routes.clone();
        if let Some(definition) = self.definition {
            let key = format!("red/{}", self.label);
            let mut map = object("v1", "ConfigMap", &key, 0, Value::Null);
            map["data"] = json!({"oas.json": definition.build_document(&self.label).to_string()});
            let name = &self.routes[0]["metadata"]["name"];
            let spec = json!({
                "tykOAS": {"configmapRef": {"name": self.label, "keyName": "oas.json"}},
                "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": name}],
            });
            objects.extend([
                map,
                object("tyk.tyk.io/v1alpha1", "TykOasApiDefinition", &key, 0, spec),
            ]);
        }
        objects
    }
}
