//! The shapes of routes that come from an Ingress controller.

use routewright_tyk::{objects::Kind, translate::translate};
use serde_json::json;

use super::{
    filters::with_rules,
    site::{Cluster, object, on_each_gateway, route, service, spec},
};

#[test]
fn the_root_keeps_its_slash_behind_a_rewritten_prefix() {
    on_each_gateway("all", |site| {
        for (prefix, backends) in [
            ("/inner/", "[{name: a, port: 80}]"),
            ("/inner", "[{name: a, port: 80}, {name: b, port: 80}]"),
        ] {
            site.apply([with_rules(&format!(
                "[{{backendRefs: {backends}, filters: [{{type: URLRewrite, urlRewrite: {{path: {{type: ReplacePrefixMatch, replacePrefixMatch: {prefix}}}}}}}]}}]"
            ))]);
            for rest in ["/", "/?q=1", "/a", "/a/"] {
                let answer = site.ask(&format!("GET h{rest}"), &[]);
                assert_eq!(answer.echo()["target"], format!("/inner{rest}"), "{backends}");
            }
            assert!(!site.cluster.limits("red/r").contains(&"TrailingSlash"));
        }
    });
    let mut cluster = Cluster::new("");
    cluster.set([with_rules("[{filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /inner}}}]}]")]);
    assert!(cluster.limits("red/r").contains(&"TrailingSlash"));
}

#[test]
fn a_regular_expression_that_an_earlier_one_hides_is_reported() {
    on_each_gateway("all", |site| {
        for (first, second, is_hidden) in [
            ("(?i)/.*", "(?i)/api.*", true),
            ("/.*", "/api.*", true),
            ("^/(.*)$", "(?i)/api.*", true),
            ("(?i)/A.*", "/api.*", true),
            ("(?i)/api.*", "(?i)/.*", false),
            ("/A.*", "(?i)/api.*", false),
            ("/.*", "/api/.*", false),
            ("/a.b.*", "/api.*", false),
            ("/a[0-9].*", "/api.*", false),
        ] {
            let rules = [(first, "a"), (second, "b")].map(|(pattern, backend)| {
                json!({"matches": [{"path": {"type": "RegularExpression", "value": pattern}}], "backendRefs": [{"name": backend, "port": 80}]})
            });
            site.apply([with_rules(&json!(rules).to_string())]);
            let conditions = site.cluster.conditions("red/r");
            let is_reported = conditions.contains("spec.rules[1].matches[0].path: gets no request");
            let is_reached = ["GET h/api/x", "GET h/other"].iter().any(|line| {
                let answer = site.ask(line, &[]);
                answer.status == 200 && answer.echo()["backend"] == "b"
            });
            assert_eq!(
                (is_reported, is_reached),
                (is_hidden, !is_hidden),
                "{first} {second}: {conditions}"
            );
        }
    });
}

#[test]
fn a_regular_expression_that_another_route_hides_is_reported_while_that_lasts() {
    let by_regex = |value: &str| json!({"path": {"type": "RegularExpression", "value": value}});
    let with_method = json!({"path": by_regex("(?i)/.*")["path"], "method": "PUT"});
    on_each_gateway("all", |site| {
        let build = |key, age, host, backend, matched: &serde_json::Value| {
            route(key, age, spec(&[host], &[(backend, &matched.to_string())]))
        };
        site.apply([build("blue/api", 2, "a.h", "b", &by_regex("(?i)/api.*"))]);
        for (age, host, matched, is_hidden) in [
            (1, "a.h", by_regex("(?i)/.*"), true),
            (3, "a.h", by_regex("(?i)/.*"), false),
            (1, "a.h", by_regex("(?i)/a.*"), true),
            (1, "a.h", by_regex("(?i)/b.*"), false),
            (1, "a.h", with_method.clone(), false),
            (1, "*.h", by_regex("(?i)/.*"), false),
            (1, "a.h", json!({"path": {"value": "/"}}), false),
            (1, "a.h", by_regex("/.*"), true),
        ] {
            site.apply([build("red/all", age, host, "a", &matched)]);
            let conditions = site.cluster.conditions("blue/api");
            let wanted =
                "spec.rules[0].matches[0].path: host a.h: every request is served by HTTPRoute red/all";
            let is_reached = site.ask("GET a.h/api/x", &[]).name_backend() == "b";
            assert_eq!(
                (conditions.contains(wanted), is_reached),
                (is_hidden, !is_hidden),
                "{matched}: {conditions}"
            );
            assert!(!site.cluster.conditions("red/all").contains("PartiallyInvalid"));
        }
        // The remedy that the message names helps, and so does the end of the other route.
        assert!(site.cluster.conditions("blue/api").contains("use PathPrefix"));
        site.apply([build(
            "blue/api",
            2,
            "a.h",
            "b",
            &json!({"path": {"value": "/api"}}),
        )]);
        site.expect(&[], &[("GET a.h/api/x", "b"), ("GET a.h/x", "a")]);
        site.apply([build("blue/api", 2, "a.h", "b", &by_regex("(?i)/api.*"))]);
        site.cluster.delete(Kind::HttpRoute, "red/all");
        site.apply([]);
        assert_eq!(site.cluster.list_troubles(), [""; 0]);
    });
}

#[test]
fn the_usual_names_of_http_2_mean_h2c_and_the_route_says_that_websockets_fail() {
    for protocol in ["kubernetes.io/h2c", "h2c", "http2", "GRPC"] {
        let mut cluster = Cluster::new("all");
        let spec = json!({"clusterIP": "10.0.0.2", "ports": [{"port": 80, "appProtocol": protocol}]});
        cluster.set([object("v1", "Service", "red/a", 0, spec), with_rules("[{}]")]);
        let document = translate(&cluster.verdict("red/r").apis[0]).unwrap().document;
        assert_eq!(
            document["x-tyk-api-gateway"]["upstream"]["url"],
            "h2c://a.red.svc.cluster.local:80"
        );
        assert!(cluster.limits("red/r") == ["WebSockets"], "{protocol}");
    }
}

#[test]
fn the_refusals_of_a_host_header_and_of_an_external_name_name_what_works() {
    on_each_gateway("all", |site| {
        site.apply([with_rules("[{filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: Host, value: inner.test}]}}]}]")]);
        let conditions = site.cluster.conditions("red/r");
        assert!(
            conditions.contains("set hostname in a filter of type URLRewrite"),
            "{conditions}"
        );
        site.apply([with_rules(
            "[{filters: [{type: URLRewrite, urlRewrite: {hostname: inner.test}}]}]",
        )]);
        assert_eq!(site.ask("GET h/", &[]).echo()["headers"]["host"], "inner.test");
    });
    let mut cluster = Cluster::new("all");
    let external = json!({"type": "ExternalName", "externalName": "example.com", "ports": [{"port": 80}]});
    cluster.set([object("v1", "Service", "red/a", 0, external), with_rules("[{}]")]);
    let conditions = cluster.conditions("red/r");
    assert!(
        conditions.contains("use a Service without a selector, and an EndpointSlice"),
        "{conditions}"
    );
    cluster.set(service("red/a", "192.0.2.9:80"));
    assert_eq!(cluster.list_troubles(), [""; 0]);
}
