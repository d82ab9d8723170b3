//! Stories about GRPCRoutes, with a gRPC client and servers. The stand-in buffers requests, so streams need a Tyk Gateway.

use std::collections::BTreeMap;

use futures::{channel::mpsc, stream};
use routewright_tyk::objects::Kind;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::{
    attached::{create_key_for, with_key},
    grpc_peers::{Caller, start_server},
    pki::Authority,
    protection::{Issuer, build_filter, name_filter},
    site::{Cluster, Site, context, edge, on_a_real_gateway, on_each_gateway, route, service, spec, yaml},
};
use crate::tyk_gateway::allowed_port;

const EXTENSIONS: &str = "all,grpc-routes";

pub(crate) fn grpc_route(key: &str, age: usize, host: &str, rules: &str) -> Value {
    let mut rules = yaml(rules);
    for rule in rules.as_array_mut().unwrap() {
        for backend in rule["backendRefs"].as_array_mut().unwrap() {
            backend["port"] = json!(80);
        }
    }
    let mut route = route(key, age, json!({"hostnames": [host], "rules": rules}));
    route["kind"] = json!("GRPCRoute");
    route
}

/// Builds a Service with a cluster IP, and one slice for each Pod.
pub(crate) fn service_of_pods(key: &str, pods: &[&str]) -> Vec<Value> {
    let mut objects = vec![service(key, pods[0])[0].clone()];
    objects[0]["spec"]["clusterIP"] = json!("10.0.0.9");
    for (index, pod) in pods.iter().enumerate() {
        let [_, mut slice] = service(key, pod);
        slice["metadata"]["name"] = json!(format!("{}-{index}", key.split_once('/').unwrap().1));
        objects.push(slice);
    }
    objects
}

fn declare_http2() -> Value {
    json!({"gateway": {"rawHeaderNames": true, "http2": true, "hopPort": allowed_port()}})
}

/// Adds the Services `one`, `two` and `three`, and runs a story with a client for the host `rpc.test`.
fn play(site: &mut Site, story: impl Fn(&mut Site, &mut Caller<'_>, &Runtime)) {
    let runtime = Runtime::new().unwrap();
    site.cluster.set([context(declare_http2())]);
    for name in ["one", "two", "three"] {
        site.cluster.set(service_of_pods(
            &format!("red/{name}"),
            &[&start_server(&runtime, name)],
        ));
    }
    let mut caller = Caller::connect(&runtime, site.gateway.address().port(), "rpc.test", None);
    story(site, &mut caller, &runtime);
}

fn with_servers(story: impl Fn(&mut Site, &mut Caller<'_>, &Runtime)) {
    on_a_real_gateway(EXTENSIONS, |site| play(site, &story));
}

fn with_unary_servers(story: impl Fn(&mut Site, &mut Caller<'_>, &Runtime)) {
    on_each_gateway(EXTENSIONS, |site| play(site, &story));
}

fn count_answers(caller: &Caller<'_>, path: &str, calls: usize) -> Vec<(String, usize)> {
    let mut counts = BTreeMap::new();
    (0..calls).for_each(|_| *counts.entry(caller.call(path)).or_default() += 1);
    counts.into_iter().collect()
}

#[test]
fn calls_are_routed_by_service_method_and_header() {
    with_unary_servers(|site, caller, _| {
        let rules = "
- {matches: [{method: {service: shop.Orders}}], backendRefs: [{name: one}]}
- {matches: [{method: {service: shop.Orders, method: Get}}], backendRefs: [{name: two}]}
- {matches: [{method: {service: shop.Orders}, headers: [{name: x-beta, value: '1'}]}], backendRefs: [{name: three}]}
- {matches: [{method: {method: Ping}}], backendRefs: [{name: three}]}
- {matches: [{method: {type: RegularExpression, service: 'shop[.]v[0-9]+[.]Carts', method: 'Get.*'}}], backendRefs: [{name: two}]}";
        site.apply([grpc_route("red/r", 1, "rpc.test", rules)]);
        assert_eq!(site.cluster.list_troubles(), [""; 0]);
        for (path, plain, beta) in [
            ("/shop.Orders/List", "one", "three"),
            ("/shop.Orders/Get", "two", "two"),
            ("/shop.Orders/GetAll", "one", "three"),
            ("/shop.Orders/Ping", "one", "three"),
            ("/health.Check/Ping", "three", "three"),
            ("/shop.v2.Carts/GetAll", "two", "two"),
            ("/shop.v2.Carts/Put", "404", "404"),
            ("/shopXOrders/Get", "404", "404"),
            ("/shop.OrdersArchive/Get", "404", "404"),
        ] {
            let found = [vec![], vec![("x-beta", "1")]].map(|headers| {
                caller.headers = headers;
                caller.call(path)
            });
            assert_eq!(found, [plain, beta], "{path}");
        }
    });
}

/// Asserts that each kind of stream passes a message before the call ends, and that trailers arrive.
fn assert_streams(caller: &Caller<'_>, server: &str) {
    let once = || stream::iter(["x".to_owned()]);
    let mut watch = caller.open("/shop.Orders/Watch", once()).unwrap().into_inner();
    assert_eq!(caller.read(&mut watch).unwrap().unwrap(), server);
    let parts = stream::iter(["a", "b", "c"].map(str::to_owned));
    let mut joined = caller.open("/shop.Orders/Join", parts).unwrap().into_inner();
    assert_eq!(caller.read(&mut joined).unwrap().unwrap(), "abc");
    let (sender, messages) = mpsc::unbounded();
    sender.unbounded_send("1".to_owned()).unwrap();
    let mut chat = caller.open("/shop.Orders/Chat", messages).unwrap().into_inner();
    assert_eq!(caller.read(&mut chat).unwrap().unwrap(), format!("{server}:1"));
    let mut failing = caller.open("/shop.Orders/Fail", once()).unwrap().into_inner();
    assert_eq!(caller.read(&mut failing).unwrap().unwrap(), server);
    let status = caller.read(&mut failing).unwrap_err();
    assert_eq!(
        (status.code(), status.message()),
        (tonic::Code::NotFound, "no such order")
    );
    assert_eq!(status.metadata().get("x-order").unwrap(), "7");
}

#[test]
fn streams_trailers_and_content_types_pass_every_shape_of_rule() {
    let filter = "filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: x-team, value: red}]}}]";
    let shapes = [
        "[{backendRefs: [{name: one}]}]".to_owned(),
        "[{matches: [{headers: [{name: x-beta, value: '1'}]}], backendRefs: [{name: one}]}, {backendRefs: [{name: two}]}]".to_owned(),
        format!("[{{matches: [{{headers: [{{name: x-beta, value: '1'}}]}}], {filter}, backendRefs: [{{name: one}}]}}, {{backendRefs: [{{name: two}}]}}]"),
        format!("[{{backendRefs: [{{name: one, {filter}}}, {{name: one}}]}}]"),
        "[{matches: [{method: {type: RegularExpression, method: '[A-Z].*'}}], backendRefs: [{name: one}]}]".to_owned(),
    ];
    with_servers(|site, caller, _| {
        for rules in &shapes {
            site.apply([grpc_route("red/r", 1, "rpc.test", rules)]);
            assert_eq!(site.cluster.list_troubles(), [""; 0]);
            for type_ in [
                "application/grpc",
                "application/grpc+proto",
                "application/grpc+json",
            ] {
                println!("{type_} through {rules}");
                caller.headers = vec![("x-beta", "1"), ("content-type", type_)];
                assert_streams(caller, "one");
                let answer = caller.open("/shop.Orders/Get", stream::empty()).unwrap();
                assert_eq!(Vec::from_iter(answer.metadata().get_all("seen-type")), [type_]);
            }
        }
    });
}

#[test]
fn a_stream_outlasts_the_edit_and_the_deletion_of_its_route() {
    with_servers(|site, caller, _| {
        let to = |name: &str| {
            grpc_route(
                "red/r",
                1,
                "rpc.test",
                &format!("[{{backendRefs: [{{name: {name}}}]}}]"),
            )
        };
        site.apply([
            to("one"),
            grpc_route("red/other", 2, "other.test", "[{backendRefs: [{name: two}]}]"),
        ]);
        let (sender, messages) = mpsc::unbounded();
        sender.unbounded_send("before".to_owned()).unwrap();
        let mut chat = caller.open("/shop.Orders/Chat", messages).unwrap().into_inner();
        assert_eq!(caller.read(&mut chat).unwrap().unwrap(), "one:before");
        // when the route changes, then new calls follow it, and the stream stays with its server
        site.apply([to("two")]);
        assert_eq!(caller.call("/shop.Orders/Get"), "two");
        sender.unbounded_send("edited".to_owned()).unwrap();
        assert_eq!(caller.read(&mut chat).unwrap().unwrap(), "one:edited");
        site.cluster.delete(Kind::GrpcRoute, "red/r");
        site.apply([]);
        assert_eq!(caller.call("/shop.Orders/Get"), "404");
        sender.unbounded_send("deleted".to_owned()).unwrap();
        assert_eq!(caller.read(&mut chat).unwrap().unwrap(), "one:deleted");
        drop(sender);
        assert_eq!(caller.read(&mut chat).unwrap(), None);
    });
}

#[test]
fn the_calls_of_one_connection_spread_over_pods_and_weights() {
    with_unary_servers(|site, caller, runtime| {
        let pods = ["left", "right"].map(|name| start_server(runtime, name));
        site.cluster
            .set(service_of_pods("red/pair", &[&pods[0], &pods[1]]));
        let rules =
            "[{backendRefs: [{name: pair, weight: 4}, {name: one, weight: 1}, {name: two, weight: 0}]}]";
        site.apply([grpc_route("red/r", 1, "rpc.test", rules)]);
        let wanted = [("left", 20), ("one", 10), ("right", 20)].map(|(name, count)| (name.to_owned(), count));
        assert_eq!(count_answers(caller, "/shop.Orders/Get", 50), wanted);
    });
}

#[test]
fn a_backend_that_is_dead_empty_or_missing_is_unavailable() {
    with_unary_servers(|site, caller, _| {
        site.cluster.set(service_of_pods(
            "red/dead",
            &[&format!("127.0.0.1:{}", allowed_port())],
        ));
        site.cluster
            .set(service_of_pods("red/empty", &["127.0.0.1:1"]).into_iter().take(1));
        let rules = "
- {matches: [{method: {service: Dead}}], backendRefs: [{name: dead}]}
- {matches: [{method: {service: Empty}}], backendRefs: [{name: empty}]}
- {matches: [{method: {service: Missing}}], backendRefs: [{name: missing}]}
- {matches: [{method: {service: Nothing}}], backendRefs: []}
- {matches: [{method: {service: Behind}, headers: [{name: x-beta, value: '1'}]}], backendRefs: [{name: dead}]}
- {matches: [{method: {service: Half}}], backendRefs: [{name: missing}, {name: one}]}";
        site.apply([grpc_route("red/r", 1, "rpc.test", rules)]);
        caller.headers = vec![("x-beta", "1")];
        for name in ["Dead", "Empty", "Missing", "Nothing", "Behind"] {
            assert_eq!(caller.call(&format!("/{name}/Get")), "Unavailable", "{name}");
        }
        // The clients built on gRPC's C core ignore a status in the headers if a body follows.
        let answer = site.ask("POST rpc.test/Dead/Get", &[("content-type", "application/grpc")]);
        assert!(!site.is_real || answer.body.is_empty(), "{answer:?}");
        let wanted = [("Unavailable".to_owned(), 5), ("one".to_owned(), 5)];
        assert_eq!(count_answers(caller, "/Half/Get", 10), wanted);
    });
}

#[test]
fn header_filters_change_the_metadata_in_both_directions() {
    with_unary_servers(|site, caller, _| {
        let rules = "
- backendRefs: [{name: one}]
  filters:
  - {type: RequestHeaderModifier, requestHeaderModifier: {add: [{name: x-team, value: red}]}}
  - {type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: x-via, value: tyk}], remove: [seen-type]}}";
        site.apply([grpc_route("red/r", 1, "rpc.test", rules)]);
        caller.headers = vec![("x-team", "blue")];
        let (metadata, ..) = caller
            .open("/shop.Orders/Get", stream::empty())
            .unwrap()
            .into_parts();
        let mut teams: Vec<_> = metadata
            .get_all("seen-team")
            .iter()
            .map(|one| one.to_str().unwrap())
            .collect();
        teams.sort_unstable();
        assert_eq!(teams, ["blue", "red"]);
        assert_eq!(
            (
                metadata.get("x-via").unwrap().to_str().unwrap(),
                metadata.get("seen-type")
            ),
            ("tyk", None)
        );
    });
}

#[test]
fn an_attached_definition_guards_the_grpc_route_and_not_its_namesake() {
    with_servers(|site, caller, _| {
        let [map, mut definition] = with_key();
        definition["spec"]["targetRefs"][0]["kind"] = json!("GRPCRoute");
        site.apply([
            map,
            definition,
            grpc_route("red/shop", 1, "rpc.test", "[{backendRefs: [{name: one}]}]"),
            route("red/shop", 2, spec(&["shop.test"], &[("a", "{}")])),
        ]);
        site.expect(&[], &[("GET shop.test/", "a")]);
        assert_eq!(caller.call("/shop.Orders/Get"), "Unauthenticated");
        let key = create_key_for(site, "grpc:red/shop").leak();
        caller.headers = vec![("authorization", key), ("content-type", "application/grpc+proto")];
        assert_streams(caller, "one");
    });
}

#[test]
fn a_jwt_filter_refuses_a_call_with_the_status_of_grpc() {
    let issuer = Issuer::new();
    with_unary_servers(|site, caller, _| {
        let mut route = grpc_route("red/shop", 1, "rpc.test", "[{backendRefs: [{name: one}]}]");
        route["spec"]["rules"][0]["filters"] = name_filter("login");
        let spec = issuer.build_spec("{requiredClaims: [{name: email}]}");
        site.apply([build_filter("red/login", spec), route]);
        assert_eq!(caller.call("/shop.Orders/Get"), "Unauthenticated");
        for (token, wanted) in [
            ("nonsense".to_owned(), "Unauthenticated"),
            (issuer.sign("{}"), "PermissionDenied"),
        ] {
            caller.headers = vec![("authorization", token.leak())];
            assert_eq!(caller.call("/shop.Orders/Get"), wanted);
        }
    });
}

#[test]
fn an_https_listener_carries_streams() {
    with_servers(|site, _, runtime| {
        let (authority, port) = (Authority::new("servers"), allowed_port());
        let mut settings = declare_http2();
        settings["dataPlanes"] = json!([{"ports": [{"port": 443, "protocol": "HTTPS", "targetPort": port}]}]);
        site.apply([
            context(settings),
            site.upload(authority.issue_server(&["rpc.test"]).to_secret("infra/cert")),
            edge(yaml(
                "[{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}]",
            )),
            grpc_route("red/r", 1, "rpc.test", "[{backendRefs: [{name: one}]}]"),
        ]);
        assert_streams(
            &Caller::connect(runtime, port, "rpc.test", Some(&authority.pem())),
            "one",
        );
    });
}

#[test]
fn of_two_kinds_of_route_with_one_host_only_the_older_is_accepted() {
    let mut cluster = Cluster::new(EXTENSIONS);
    cluster.set([context(declare_http2())]);
    cluster.set(service("red/a", "127.0.0.1:1"));
    let grpc = |age, host| grpc_route("red/r", age, host, "[{backendRefs: [{name: a}]}]");
    let is_served =
        |cluster: &Cluster| ["red/r", "grpc:red/r"].map(|key| !cluster.verdict(key).apis.is_empty());
    cluster.set([route("red/r", 2, spec(&["shop.test"], &[("a", "{}")]))]);
    for (age, host, wanted) in [
        (3, "shop.test", [true, false]),
        (1, "shop.test", [false, true]),
        (3, "*.test", [true, false]),
        (3, "rpc.test", [true, true]),
        (1, "*.test", [false, true]),
    ] {
        cluster.set([grpc(age, host)]);
        assert_eq!(is_served(&cluster), wanted, "{age} {host}");
        cluster.assert_equal_to_scratch();
    }
    let conditions = cluster.conditions("red/r");
    assert!(
        conditions.starts_with("Accepted=HostnameConflict") && conditions.contains("GRPCRoute red/r"),
        "{conditions}"
    );
    cluster.delete(Kind::GrpcRoute, "red/r");
    assert_eq!(cluster.list_troubles(), [""; 0]);
}

#[test]
fn without_the_extension_a_grpc_route_takes_no_host() {
    let mut cluster = Cluster::new("all");
    cluster.set(service("red/a", "127.0.0.1:1"));
    cluster.set([
        grpc_route("red/g", 1, "shop.test", "[{backendRefs: [{name: a}]}]"),
        route("red/r", 2, spec(&["shop.test"], &[("a", "{}")])),
    ]);
    assert_eq!(
        (cluster.model.routes().count(), cluster.list_troubles()),
        (1, vec![])
    );
}
