//! The shapes of routes that come from an Ingress controller.

use routewright_tyk::translate::translate;
use serde_json::json;

use super::{
    filters::with_rules,
    site::{Cluster, object, on_each_gateway},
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
