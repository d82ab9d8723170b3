//! Rewrites of a prefix: the APIs that they take, and the paths that reach the backend, also behind a neighbour's selector.

use routewright_tyk::{objects::Kind, translate::translate};
use serde_json::{Value, json};

use super::{
    attached::create_key,
    protection::{KEYS, build_config_map, build_definition},
    site::{Site, on_each_gateway, route, spec, yaml},
};

/// What follows the prefix in a request.
const RESTS: [&str; 14] = [
    "",
    "/",
    "?q=1",
    "/?q=1",
    "/x",
    "/x/",
    "/x/y?a=%2F&b",
    "/_x",
    "/.well-known/x",
    "/a%2Fb",
    "/%61%2Fb",
    "/%40a%3Bb",
    "/app/app",
    "/%C3%A4",
];

fn rewrite(prefix: &str, replacement: &str) -> Value {
    let mut spec = spec(&["h"], &[("a", &format!("{{path: {{value: {prefix}}}}}"))]);
    let path = json!({"type": "ReplacePrefixMatch", "replacePrefixMatch": replacement});
    spec["rules"][0]["filters"] = json!([{"type": "URLRewrite", "urlRewrite": {"path": path}}]);
    route("red/shop", 1, spec)
}

fn list_roles(site: &Site) -> Vec<&'static str> {
    let plans = site.cluster.verdict("red/shop").apis.iter();
    let mut roles = Vec::from_iter(plans.map(|plan| plan.ranked.as_ref().unwrap().role.name()));
    roles.sort();
    roles
}

/// Asks for each rest below `/app`, by itself and behind the selector of another route's canary.
fn expect_paths(site: &mut Site, replacement: &str, headers: &[(&str, &str)]) {
    let canary = "{path: {value: /app}, headers: [{name: X-Canary, value: '1'}]}";
    for has_neighbour in [false, true] {
        site.apply(has_neighbour.then(|| route("blue/canary", 2, spec(&["h"], &[("b", canary)]))));
        for (method, rest) in ["GET", "POST"]
            .into_iter()
            .flat_map(|method| RESTS.map(|rest| (method, rest)))
        {
            let answer = site.ask(&format!("{method} h/app{rest}"), headers);
            let slash = if replacement.is_empty() && !rest.starts_with('/') {
                "/"
            } else {
                ""
            };
            assert_eq!(answer.name_backend(), "a", "{rest}, neighbour: {has_neighbour}");
            assert_eq!(
                answer.echo()["target"],
                format!("{replacement}{slash}{rest}"),
                "neighbour: {has_neighbour}"
            );
        }
        site.expect(&[], &[("GET h/apple", "c"), ("GET h/app/own", "c")]);
    }
    site.expect(&[("X-Canary", "1")], &[("GET h/app/x", "b"), ("GET h/app/", "b")]);
    site.cluster.delete(Kind::HttpRoute, "blue/canary");
}

fn add_other_paths(site: &mut Site) {
    let rules = [("c", "{path: {value: /}}"), ("c", "{path: {value: /app/own}}")];
    site.apply([route("red/other", 0, spec(&["h"], &rules))]);
}

#[test]
fn a_stripped_prefix_takes_one_api_and_another_prefix_keeps_its_slash() {
    on_each_gateway("all", |site| {
        add_other_paths(site);
        site.apply([rewrite("/app", "/")]);
        assert_eq!(list_roles(site), ["leaf"]);
        expect_paths(site, "", &[]);
        site.apply([rewrite("/app", "/v2")]);
        assert_eq!(list_roles(site), ["leaf", "shortcut"]);
        expect_paths(site, "/v2", &[]);
        // A prefix that clients may escape keeps its forwarder.
        site.apply([rewrite("/a@b", "/v2")]);
        assert_eq!(site.ask("GET h/a%40b/c%2Fd", &[]).echo()["target"], "/v2/c%2Fd");
    });
}

#[test]
fn a_key_stays_valid_through_each_rewrite_and_no_shortcut_passes_it() {
    on_each_gateway("all", |site| {
        add_other_paths(site);
        site.apply([rewrite("/app", "/v2")]);
        let mut document = yaml(KEYS);
        document["openapi"] = json!("3.0.3");
        site.apply([
            build_config_map("red/access", &document),
            build_definition("red/access", "HTTPRoute", "shop"),
        ]);
        let key = create_key(site);
        for (replacement, roles) in [("/v2", &["forwarder", "leaf"][..]), ("/", &["leaf"])] {
            site.apply([rewrite("/app", replacement)]);
            assert_eq!(list_roles(site), roles);
            for rest in RESTS {
                assert_eq!(site.ask(&format!("GET h/app{rest}"), &[]).status, 401, "{rest}");
            }
            expect_paths(
                site,
                replacement.trim_end_matches('/'),
                &[("Authorization", &key)],
            );
        }
    });
}

#[test]
fn a_plain_api_has_no_operation_for_a_reload_to_parse() {
    on_each_gateway("all", |site| {
        site.apply([rewrite("/", "/inner")]);
        let [plan] = &site.cluster.verdict("red/shop").apis[..] else {
            panic!("{:?}", list_roles(site));
        };
        assert_eq!(translate(plan).unwrap().document["paths"], json!({}));
        for method in ["GET", "DELETE", "PROPFIND"] {
            let answer = site.ask(&format!("{method} h/x/"), &[]);
            assert_eq!(answer.echo()["target"], "/inner/x/", "{method}");
        }
    });
}
