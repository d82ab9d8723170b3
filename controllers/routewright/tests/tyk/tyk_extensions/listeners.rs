//! Stories about which listener and which route get a host.

use serde_json::{Value, json};

use super::site::{Cluster, edge, object, on_each_gateway, route, spec, yaml};
use routewright_tyk::objects::Key;

#[test]
fn a_route_that_names_the_listeners_host_beats_an_older_wildcard() {
    for extensions in ["", "all"] {
        on_each_gateway(extensions, |site| {
            site.apply([
                edge(yaml(
                    "[{name: http, port: 80, protocol: HTTP, hostname: shop.example.test}]",
                )),
                route("red/wide", 1, spec(&["*.example.test"], &[("a", "{}")])),
                route("blue/exact", 2, spec(&["shop.example.test"], &[("b", "{}")])),
            ]);
            site.expect(&[], &[("GET shop.example.test/", "b")]);
            assert!(
                site.cluster
                    .conditions("red/wide")
                    .contains("has a more specific hostname")
            );
            // A route without hostnames has its listener's, so its age counts.
            site.apply([route("red/wide", 1, spec(&[], &[("a", "{}")]))]);
            site.expect(&[], &[("GET shop.example.test/", "a")]);
        });
    }
}

#[test]
fn a_listener_that_waits_for_its_certificate_takes_no_host_offline() {
    let secure = |name: &str, hostname: &str| {
        let tls = json!({"certificateRefs": [{"name": name}]});
        json!({"name": name, "port": 443, "protocol": "HTTPS", "hostname": hostname, "tls": tls})
    };
    let issued = rcgen::generate_simple_self_signed(["*.example.test".to_owned()]).unwrap();
    let mut secret = object("v1", "Secret", "infra/wide", 0, Value::Null);
    let encode = |text: String| json!(k8s_openapi::ByteString(text.into_bytes()));
    secret["type"] = json!("kubernetes.io/tls");
    secret["data"] =
        json!({"tls.crt": encode(issued.cert.pem()), "tls.key": encode(issued.signing_key.serialize_pem())});
    let mut only_wide = spec(&["shop.example.test"], &[("a", "{path: {value: /other}}")]);
    only_wide["parentRefs"] = json!([{"namespace": "infra", "name": "edge", "sectionName": "wide"}]);
    let mut cluster = Cluster::new("all");
    cluster.set([
        secret,
        edge(json!([secure("wide", "*.example.test")])),
        route("red/both", 1, spec(&["shop.example.test"], &[("a", "{}")])),
        route("blue/one", 2, only_wide),
    ]);
    let before = cluster.verdict("red/both").apis.clone();
    assert_eq!((before.len(), cluster.verdict("blue/one").apis.len()), (1, 1));
    cluster.set([edge(json!([
        secure("wide", "*.example.test"),
        secure("pending", "shop.example.test")
    ]))]);
    // The route that attaches to both keeps its API, and the new listener keeps the other one away.
    assert_eq!(cluster.verdict("red/both").apis, before);
    assert_eq!(cluster.verdict("blue/one").apis, []);
}

#[test]
fn on_tyks_main_port_a_listener_set_cannot_take_a_host_by_another_port() {
    let mut gateway = edge(yaml(
        "[{name: login, port: 81, protocol: HTTP, hostname: login.test}]",
    ));
    gateway["spec"]["allowedListeners"] = yaml("{namespaces: {from: All}}");
    for (hostname, reason) in [("login.test", "HostnameConflict"), ("team.test", "Accepted")] {
        let listeners = json!([{"name": "http", "port": 80, "protocol": "HTTP", "hostname": hostname}]);
        let set = json!({"parentRef": {"namespace": "infra", "name": "edge"}, "listeners": listeners});
        let mut cluster = Cluster::new("listener-sets");
        cluster.set([
            gateway.clone(),
            object("gateway.networking.k8s.io/v1", "ListenerSet", "blue/team", 2, set),
        ]);
        let verdict = cluster.model.listener_set(&Key::new("blue", "team")).unwrap();
        assert_eq!(verdict.listeners[0].conditions[0].reason, reason);
    }
}
