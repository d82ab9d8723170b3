//! A rule that needs an extension, or has bad input, is dropped with its field and the remedy, and gets no request.

use serde_json::json;

use super::site::{Cluster, context, on_each_gateway, route, spec, yaml};

/// Returns the conditions of a route with a good first rule and this second one.
fn judge(extensions: &str, gateway: &str, rule: &str) -> String {
    let mut cluster = Cluster::new(extensions);
    let rules = json!([{"matches": [{"path": {"value": "/good"}}]}, yaml(rule)]);
    cluster.set([
        context(json!({"gateway": yaml(gateway)})),
        route("red/r", 1, json!({"rules": rules})),
    ]);
    let conditions = cluster.conditions("red/r");
    assert!(conditions.starts_with("Accepted=Accepted"), "{conditions}");
    conditions
}

const ABLE: &str = "{rawHeaderNames: true, hopPort: 9000}";
const ADD: &str =
    "{filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {add: [{name: a, value: b}]}}]}";
const HOST: &str = "{filters: [{type: URLRewrite, urlRewrite: {hostname: a.test}}]}";

/// An extension, a field that needs it, and a rule with that field.
const NEEDS: [(&str, &str, &str); 10] = [
    (
        "exact-path",
        "matches[0].path.type",
        "{matches: [{path: {type: Exact, value: /a}}]}",
    ),
    (
        "regex-path",
        "matches[0].path.type",
        "{matches: [{path: {type: RegularExpression, value: /a+}}]}",
    ),
    (
        "header-match",
        "matches[0].headers",
        "{matches: [{headers: [{name: a, value: b}]}]}",
    ),
    (
        "query-match",
        "matches[0].queryParams",
        "{matches: [{queryParams: [{name: a, value: b}]}]}",
    ),
    ("header-add", "filters[0].responseHeaderModifier.add", ADD),
    ("host-rewrite", "filters[0].urlRewrite.hostname", HOST),
    (
        "redirect-path",
        "filters[0].requestRedirect.path",
        "{filters: [{type: RequestRedirect, requestRedirect: {hostname: a.test}}]}",
    ),
    ("timeouts", "timeouts", "{timeouts: {request: 1s}}"),
    (
        "cors",
        "filters[0].cors",
        "{filters: [{type: CORS, cors: {allowOrigins: ['*']}}]}",
    ),
    (
        "backend-filters",
        "backendRefs[0].filters",
        "{backendRefs: [{name: a, port: 80, filters: [{type: RequestHeaderModifier, requestHeaderModifier: {remove: [a]}}]}]}",
    ),
];

#[test]
fn a_field_is_served_with_its_extension_and_names_it_otherwise() {
    for (extension, field, rule) in NEEDS {
        for off in ["", "precedence"] {
            let conditions = judge(off, ABLE, rule);
            assert!(
                conditions.contains(&format!("Dropped Rule 1: spec.rules[1].{field}: ")),
                "{conditions}"
            );
            assert!(
                conditions.ends_with(&format!("(or enable the extension {extension})")),
                "{conditions}"
            );
        }
        let conditions = judge(extension, ABLE, rule);
        assert!(!conditions.contains("PartiallyInvalid"), "{conditions}");
    }
}

#[test]
fn without_its_extension_a_rule_gets_no_request() {
    on_each_gateway("", |site| {
        for (extension, _, rule) in NEEDS {
            let mut rule = yaml(rule);
            if rule["backendRefs"].is_null() && extension != "redirect-path" {
                rule["backendRefs"] = json!([{"name": "a", "port": 80}]);
            }
            let mut spec = spec(&["shop.test"], &[("b", "{path: {value: /good}}")]);
            spec["rules"].as_array_mut().unwrap().push(rule);
            site.apply([route("red/r", 1, spec)]);
            println!("{extension}");
            site.expect(
                &[("a", "b")],
                &[("GET shop.test/a?a=b", "404"), ("GET shop.test/good", "b")],
            );
        }
    });
}

#[test]
fn a_missing_gateway_setting_is_named() {
    for (rule, extension, setting) in [
        (ADD, "header-add", "spec.gateway.rawHeaderNames"),
        (HOST, "host-rewrite", "spec.gateway.hopPort"),
    ] {
        let conditions = judge("all", "{}", rule);
        assert!(
            conditions.contains(extension) && conditions.contains(setting),
            "{conditions}"
        );
    }
}

#[test]
fn bad_input_drops_its_rule_and_names_the_field() {
    let deep = format!("{{matches: [{{path: {{value: {}}}}}]}}", "/a".repeat(33));
    let long = |n| format!("{{name: h{n}, value: {}}}", "v".repeat(4_000));
    let heavy = format!(
        "{{matches: [{{headers: [{}]}}]}}",
        [0, 1, 2, 3, 4].map(long).join(",")
    );
    for (rule, message) in [
        (
            "{matches: [{path: {type: RegularExpression, value: '/a('}}]}",
            "matches[0].path.value: is not a regular expression",
        ),
        (
            "{matches: [{path: {type: Exact, value: '/a%20'}}]}",
            "matches[0].path.value: must not hold %",
        ),
        (
            &deep,
            "matches[0].path.value: must have at most 256 bytes and 32 segments",
        ),
        (&heavy, "matches[0]: its conditions exceed 16 KiB"),
        (
            "{matches: [{headers: [{name: a, value: 'env://HOME'}]}]}",
            "matches[0].headers[0].value: must not hold",
        ),
        (
            "{matches: [{headers: [{name: a, value: b, type: Glob}]}]}",
            "matches[0].headers[0].type: Glob is not supported",
        ),
        (
            "{timeouts: {request: 1d}}",
            "timeouts.request: must be a duration",
        ),
        ("{timeouts: {idle: 1s}}", "timeouts.idle: is not supported"),
        (
            "{filters: [{type: RequestHeaderModifier, requestHeaderModifier: {add: [{name: content-length, value: '0'}]}}]}",
            "filters[0].requestHeaderModifier.add[0].name: Content-Length cannot have a second value",
        ),
        (
            "{filters: [{type: CORS, cors: {allowOrigins: ['https://a.test/']}}]}",
            "filters[0].cors.allowOrigins[0]: must be * or an origin",
        ),
        (
            "{filters: [{type: CORS, cors: {exposeHeaders: [$tyk_context.path]}}]}",
            "filters[0].cors.exposeHeaders[0]: must not hold",
        ),
        (
            "{matches: [{headers: [{name: origin, value: a}]}], filters: [{type: CORS, cors: {allowOrigins: ['*']}}]}",
            "matches: must not match Origin",
        ),
        (
            "{matches: [{path: {type: Exact, value: /a}}], filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /b}}}]}",
            "matches: must hold a path of type PathPrefix",
        ),
        (
            "{backendRefs: [{name: a, port: 80, filters: [{type: URLRewrite, urlRewrite: {hostname: a.test}}]}]}",
            "backendRefs[0].filters[0]: only header modifiers are supported",
        ),
    ] {
        let conditions = judge("all", ABLE, rule);
        assert!(
            conditions.contains(&format!("Dropped Rule 1: spec.rules[1].{message}")),
            "{message}\n{conditions}"
        );
    }
}

#[test]
fn a_timeout_above_that_of_the_gateway_is_reported() {
    for (timeouts, limits) in [
        ("{request: 1h}", &[][..]),
        ("{request: 1h1ms}", &["LongTimeout"]),
        ("{backendRequest: 2h}", &["LongTimeout"]),
        ("{request: 2h, backendRequest: 5m}", &[]),
    ] {
        let mut cluster = Cluster::new("timeouts");
        cluster.set([route(
            "red/r",
            1,
            json!({"rules": [{"timeouts": yaml(timeouts)}]}),
        )]);
        assert_eq!(cluster.limits("red/r"), limits, "{timeouts}");
    }
}
