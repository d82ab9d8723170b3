//! Stories with requests for the extensions that the platform's objects use: ListenerSets, addresses and backend protocols.

use std::{convert::Infallible, net::TcpListener};

use hyper::{Response, server::conn::http2, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::{Value, json};

use super::site::{Cluster, Site, edge, object, on_each_gateway, route, service, spec, yaml};

/// Builds the Gateway `infra/edge` with one more field in its spec.
fn edge_with(field: &str, value: &str) -> Value {
    let mut gateway = edge(yaml("[{name: http, port: 80, protocol: HTTP}]"));
    gateway["spec"][field] = yaml(value);
    gateway
}

#[test]
fn a_listener_set_gets_its_host_only_with_the_extension_and_the_gateways_consent() {
    for (extensions, team) in [("listener-sets", ["b", "404"]), ("precedence", ["a", "a"])] {
        on_each_gateway(extensions, |site| {
            let expect = |site: &Site, [own, other]: [&str; 2]| {
                let cases = [
                    ("GET team.test/x", own),
                    ("GET team.test/", other),
                    ("GET shop.test/x", "a"),
                ];
                site.expect(&[], &cases);
            };
            // given a route for every host, and a team's ListenerSet with a route for one path
            let set = yaml(
                "{parentRef: {namespace: infra, name: edge}, \
                 listeners: [{name: http, port: 80, protocol: HTTP, hostname: team.test}]}",
            );
            let mut on_set = spec(&[], &[("b", "{path: {value: /x}}")]);
            on_set["parentRefs"] = json!([{"kind": "ListenerSet", "name": "team"}]);
            site.apply([
                route("red/all", 1, spec(&[], &[("a", "{}")])),
                object("gateway.networking.k8s.io/v1", "ListenerSet", "blue/team", 2, set),
                route("blue/team", 3, on_set),
            ]);
            expect(site, ["a", "a"]);
            // when the Gateway admits the set, then the whole host belongs to the set
            site.apply([edge_with("allowedListeners", "{namespaces: {from: All}}")]);
            expect(site, team);
            // when the Gateway withdraws its consent, then the host returns
            site.apply([edge_with("allowedListeners", "{namespaces: {from: Same}}")]);
            expect(site, ["a", "a"]);
        });
    }
}

#[test]
fn only_an_unsupported_address_type_stops_the_routes_and_only_with_the_extension() {
    for (extensions, unsupported) in [("static-addresses", "404"), ("precedence", "a")] {
        on_each_gateway(extensions, |site| {
            site.cluster
                .set([route("red/r", 1, spec(&["shop.test"], &[("a", "{}")]))]);
            for (addresses, answer) in [
                ("[{value: 10.0.0.1}]", "a"),
                ("[{value: 192.0.2.1}]", "a"),
                ("[{type: example.com/pool, value: blue}]", unsupported),
            ] {
                site.apply([edge_with("addresses", addresses)]);
                site.expect(&[], &[("GET shop.test/", answer)]);
            }
        });
    }
}

/// Starts a backend that speaks only HTTP/2 and answers 202. Returns its port.
fn start_h2c_backend(runtime: &tokio::runtime::Runtime) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    listener.set_nonblocking(true).unwrap();
    runtime.spawn(async {
        let listener = tokio::net::TcpListener::from_std(listener).unwrap();
        let answer =
            async |_| Ok::<_, Infallible>(Response::builder().status(202).body(String::new()).unwrap());
        while let Ok((stream, _)) = listener.accept().await {
            let server = http2::Builder::new(TokioExecutor::new());
            tokio::spawn(server.serve_connection(TokioIo::new(stream), service_fn(answer)));
        }
    });
    port
}

#[test]
fn the_case_of_an_app_protocol_does_not_matter() {
    let mut cluster = Cluster::new("");
    let service = yaml("{clusterIP: 10.0.0.2, ports: [{port: 80, appProtocol: HTTP}]}");
    cluster.set([
        object("v1", "Service", "red/a", 0, service),
        route("red/r", 1, spec(&[], &[("a", "{}")])),
    ]);
    assert_eq!(cluster.list_troubles(), [""; 0]);
}

#[test]
fn the_pods_of_a_headless_h2c_service_share_its_requests() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let port = start_h2c_backend(&runtime);
    on_each_gateway("backend-protocols", |site| {
        let [mut headless, slice] = service("red/h2", &format!("127.0.0.1:{port}"));
        headless["spec"]["ports"][0]["appProtocol"] = json!("kubernetes.io/h2c");
        let mut second = slice.clone();
        second["metadata"]["name"] = json!("second");
        second["ports"][0]["port"] = json!(start_h2c_backend(&runtime));
        site.apply([
            headless,
            slice,
            second,
            route("red/r", 1, spec(&["shop.test"], &[("h2", "{}")])),
        ]);
        assert_eq!(site.cluster.verdict("red/r").apis[0].targets.len(), 2);
        site.expect(&[], &[("GET shop.test/", "202"); 2]);
    });
}

#[test]
fn an_h2c_backend_gets_requests_only_with_the_extension() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let port = start_h2c_backend(&runtime);
    for (extensions, answer) in [("backend-protocols", "202"), ("precedence", "500")] {
        on_each_gateway(extensions, |site| {
            site.local_name = Some("h2.red.svc.cluster.local");
            let ports = json!([{"port": port, "appProtocol": "kubernetes.io/h2c"}]);
            let rules = json!([{"backendRefs": [{"name": "h2", "port": port}]}]);
            site.apply([
                object(
                    "v1",
                    "Service",
                    "red/h2",
                    0,
                    json!({"clusterIP": "10.0.0.2", "ports": ports}),
                ),
                route("red/r", 1, json!({"hostnames": ["shop.test"], "rules": rules})),
            ]);
            site.expect(&[], &[("GET shop.test/", answer)]);
        });
    }
}
