//! `spec.dataPlanes`, `spec.gateway`, static addresses and supported features: with each extension on and off.

use serde_json::{Value, json};

use super::fixtures::*;
use crate::{
    Settings,
    model::{Model, engine::facts::Abilities},
    objects::{Gateway, Kind, OperatorContext, core::IngressAddress},
};

/// Decodes the context infra/NAME, which leads to an open-source gateway at `url`.
fn context_at(name: &str, url: &str, mut spec: Value) -> OperatorContext {
    spec["env"] = json!({"mode": "ce", "url": url, "auth": "x"});
    spec["dataPlane"] = json!({"serviceRef": {"name": "tyk"}});
    OperatorContext::decode(&json!({"metadata": {"namespace": "infra", "name": name}, "spec": spec})).unwrap()
}

/// The objects of [`World::new`] with extensions, and `spec` in the class's context.
pub(super) fn world_with(extensions: &str, spec: Value) -> World {
    let settings = Settings {
        extensions: extensions.parse().unwrap(),
        ..Settings::default()
    };
    World(Model::new(settings))
        .with(class())
        .with(context_at("class", "http://tyk:9999", spec))
        .with(service("infra", "tyk", &[80, 443, 8080]))
        .with(gateway("infra", "edge", vec![http("web", 80)]))
        .with(service("shop", "web", &[80]))
}

fn planes(entries: Value) -> World {
    world_with("data-planes", json!({"dataPlanes": entries}))
}

fn plain(target: u16) -> Value {
    json!([{"port": 80, "protocol": "HTTP", "targetPort": target}])
}

fn tyk_port(world: &World, namespace: &str, name: &str) -> Option<u16> {
    world.0.answers.gateways[&key(namespace, name)].facts.listeners[0].tyk_port
}

fn abilities(world: &World) -> Abilities {
    world.0.answers.gateways[&key("infra", "edge")].facts.abilities
}

fn class_accepted(world: &World) -> (String, &str) {
    let conditions = &world.0.class("tyk").unwrap().conditions;
    (said(conditions, "Accepted"), message(conditions, "Accepted"))
}

fn notices(world: &World) -> Vec<&'static str> {
    world.edge().notices.iter().map(|notice| notice.reason).collect()
}

#[test]
fn the_first_entry_that_selects_a_gateway_gives_its_port() {
    let mut labelled = gateway("infra", "labelled", vec![http("web", 80)]);
    labelled.labels.insert("zone".into(), "inner".into());
    let mut world = planes(json!([
        {"gateways": ["infra/edge"], "ports": plain(9001)},
        {"selector": {"matchLabels": {"zone": "inner"}}, "ports": plain(9002)},
        {"namespaceSelector": {"matchLabels": {"team": "red"}}, "ports": plain(9003)},
        {"gateways": ["infra/edge", "shop/edge"], "selector": {"matchLabels": {"a": "b"}}, "ports": plain(9004)},
    ]))
    .with(labelled)
    .with(gateway("shop", "edge", vec![http("web", 80)]));
    assert_eq!(tyk_port(&world, "infra", "edge"), Some(9001));
    assert_eq!(tyk_port(&world, "infra", "labelled"), Some(9002));
    assert_eq!(tyk_port(&world, "shop", "edge"), None);
    world.put(namespace("shop", &[("team", "red")]));
    assert_eq!(tyk_port(&world, "shop", "edge"), Some(9003));
}

#[test]
fn the_service_of_an_entry_gives_the_address() {
    let mut world = planes(json!([{"serviceRef": {"name": "inner"}, "ports": plain(9001)}]));
    assert_eq!(
        said(&world.edge().conditions, "Programmed"),
        "False UnsupportedAddress"
    );
    assert_eq!(
        message(&world.edge().conditions, "Programmed"),
        "OperatorContext infra/class: spec.dataPlanes[0].serviceRef: Service infra/inner does not exist"
    );
    let mut inner = service("infra", "inner", &[80]);
    inner.cluster_ip = Some("10.0.0.7".into());
    world.put(inner);
    assert_eq!(world.edge().addresses, [("IPAddress", "10.0.0.7".to_owned())]);
}

#[test]
fn a_listener_without_a_mapping_never_falls_back_to_the_main_port() {
    let secure = https("tls", 80, "a.example.com", &[secret_ref(None, "cert")]);
    for listener in [http("tls", 8080), secure] {
        let world = planes(json!([{"ports": plain(9001)}]))
            .with(tls_secret("infra", "cert", "leaf"))
            .with(gateway("infra", "edge", vec![listener]))
            .with(route("r", &[]));
        let conditions = &world.listener("tls").conditions;
        assert_eq!(said(conditions, "Accepted"), "False PortUnavailable");
        assert!(message(conditions, "Accepted").ends_with("spec.dataPlanes[0].ports; it has: 80 (HTTP)"));
        assert_eq!(world.places("r"), Vec::<String>::new());
    }
}

#[test]
fn ports_that_would_harm_tyk_are_refused() {
    let secure = json!([{"port": 443, "protocol": "HTTPS", "targetPort": 9001}]);
    for (settings, target, words) in [
        (json!({}), 8080, "8080 is Tyk's main or control port"),
        (json!({}), 9696, "9696 is Tyk's main or control port"),
        (
            json!({"reservedPorts": [8443]}),
            8443,
            "8443 is Tyk's main or control port",
        ),
        (json!({}), 9999, "9999 is the port of Tyk's control API"),
        (json!({"hopPort": 9100}), 9100, "9100 is spec.gateway.hopPort"),
        (json!({}), 9001, "9001 serves HTTPS for spec.dataPlanes[0]"),
    ] {
        let entries = json!([{"gateways": ["infra/other"], "ports": secure}, {"ports": plain(target)}]);
        let world = world_with("data-planes", json!({"gateway": settings, "dataPlanes": entries}));
        let words = format!("OperatorContext infra/class: spec.dataPlanes[1].ports[0].targetPort: {words}");
        let conditions = &world.listener("web").conditions;
        assert_eq!(said(conditions, "Accepted"), "False PortUnavailable");
        assert!(
            message(conditions, "Accepted").starts_with(&words),
            "{conditions:?}"
        );
        assert_eq!(tyk_port(&world, "infra", "edge"), None);
        let (accepted, why) = class_accepted(&world);
        assert!(accepted == "True Accepted" && why.contains(&words), "{why}");
    }
}

#[test]
fn a_second_context_for_the_same_tyk_shares_its_ports() {
    let secure = json!([{"port": 443, "protocol": "HTTPS", "targetPort": 9001}]);
    let entries =
        json!([{"gateways": ["a/b"], "ports": secure}, {"contextName": "second", "ports": plain(9001)}]);
    let mut world = planes(entries).with(context_at("second", "http://tyk:9999/", json!({})));
    assert_eq!(tyk_port(&world, "infra", "edge"), None);
    world.put(context_at("second", "http://second", json!({})));
    assert_eq!(tyk_port(&world, "infra", "edge"), Some(9001));
}

#[test]
fn an_entry_with_a_context_leads_to_another_tyk() {
    let second = key("infra", "second");
    let mut world = planes(json!([{"gateways": ["infra/edge"], "contextName": "second"}]))
        .with(gateway("infra", "inner", vec![http("web", 80)]))
        .with(route("r", &[]));
    // A missing context stops the selected Gateway alone.
    assert_eq!(said(&world.edge().conditions, "Accepted"), "False Invalid");
    assert!(
        message(&world.edge().conditions, "Accepted")
            .ends_with("contextName: OperatorContext infra/second does not exist")
    );
    let inner = world.0.gateway(&key("infra", "inner")).unwrap();
    assert_eq!(said(&inner.conditions, "Programmed"), "True Programmed");
    assert!(world.0.is_context_in_use(&second));

    world.put(context_at(
        "second",
        "http://second",
        json!({"gateway": {"hopPort": 9100}}),
    ));
    assert_eq!(world.route("r").apis[0].connection.url, "http://second");
    assert_eq!(abilities(&world).hop_port, Some(9100));
    let urls: Vec<_> = world
        .0
        .connections()
        .map(|connection| connection.url.as_str())
        .collect();
    assert_eq!(urls, ["http://tyk:9999", "http://second"]);
    assert!(!world.0.is_context_in_use(&key("shop", "second")));

    world.gone(Kind::OperatorContext, "infra", "class");
    assert!(!world.0.is_context_in_use(&second));
}

#[test]
fn without_the_extension_entries_change_no_status() {
    let spec = json!({"gateway": {"hopPort": "x"}, "dataPlanes": [{"contextName": "second", "ports": plain(9001)}, 7]});
    let (with, without) = (world_with("", spec), world_with("", json!({})));
    assert_eq!(with.0.class("tyk"), without.0.class("tyk"));
    assert_eq!(with.edge().conditions, without.edge().conditions);
    assert_eq!(with.edge().listeners, without.edge().listeners);
    assert_eq!(tyk_port(&with, "infra", "edge"), None);
    assert!(!with.0.is_context_in_use(&key("infra", "second")));
    assert_eq!(notices(&with), ["DataPlanesIgnored"]);
    assert!(
        with.edge().notices[0]
            .message
            .ends_with("enable the extension data-planes")
    );
}

#[test]
fn the_context_of_a_gateway_sets_neither_ports_nor_abilities() {
    let spec =
        json!({"gateway": {"rawHeaderNames": true, "hopPort": 9100}, "dataPlanes": [{"ports": plain(9001)}]});
    let mut edge = gateway("infra", "edge", vec![http("web", 80)]);
    edge.parameters = Some(context_ref(None, "own"));
    let world = world_with("all", json!({}))
        .with(context_at("own", "http://own", spec))
        .with(edge);
    assert_eq!(tyk_port(&world, "infra", "edge"), None);
    assert_eq!(abilities(&world), Abilities::default());
    assert_eq!(notices(&world), ["DataPlanesIgnored"]);
}

#[test]
fn malformed_entries_refuse_the_class_and_name_the_field() {
    for (entry, words) in [
        (json!({"gateway": ["infra/edge"]}), "[0].gateway: is unknown"),
        (json!({"gateways": []}), "[0].gateways: must have an entry"),
        (
            json!({"gateways": ["edge"]}),
            "[0].gateways[0]: must be namespace/name",
        ),
        (
            json!({"selector": {"labels": {}}}),
            "[0].selector.labels: is unknown",
        ),
        (
            json!({"ports": [{"port": 80, "protocol": "TCP", "targetPort": 1}]}),
            "[0].ports[0].protocol: must be HTTP or HTTPS",
        ),
        (
            json!({"ports": [{"port": 80, "protocol": "HTTP"}]}),
            "[0].ports[0].targetPort: must be a whole number from 1",
        ),
        (
            json!({"ports": [plain(1)[0], plain(2)[0]]}),
            "[0].ports[1].port: is listed twice",
        ),
        (json!(7), "[0]: must be an object"),
    ] {
        let world = planes(json!([entry]));
        let (accepted, why) = class_accepted(&world);
        assert_eq!(accepted, "False InvalidParameters", "{words}");
        assert!(why.contains(&format!("spec.dataPlanes{words}")), "{why}");
    }
}

#[test]
fn an_unsafe_hop_port_is_not_used() {
    let world = world_with(
        "all",
        json!({"gateway": {"hopPort": 8080, "rawHeaderNames": true}}),
    );
    assert_eq!(
        (abilities(&world).hop_port, abilities(&world).raw_header_names),
        (None, true)
    );
    assert!(
        class_accepted(&world)
            .1
            .contains("spec.gateway.hopPort: 8080 is Tyk's main")
    );
}

#[test]
fn gateways_share_hosts_only_on_one_port_of_tyk() {
    let with_host = |name| gateway("infra", name, vec![named(http("web", 80), "a.example.com")]);
    for (target, expected) in [(9001, vec!["SharedHost"]), (9002, vec![]), (8080, vec![])] {
        let entries = json!([{"gateways": ["infra/edge"], "ports": plain(target)}, {"gateways": ["infra/inner"], "ports": plain(9001)}]);
        let world = planes(entries)
            .with(with_host("edge"))
            .with(with_host("inner"))
            .with(with_host("main"));
        assert_eq!(notices(&world), expected, "{target}");
    }
}

fn requesting(addresses: &[(&str, &str)]) -> Gateway {
    let addresses = addresses
        .iter()
        .map(|(type_, value)| ((*type_).to_owned(), (*value).to_owned()));
    Gateway {
        addresses: addresses.collect(),
        ..gateway("infra", "edge", vec![http("web", 80)])
    }
}

#[test]
fn static_addresses_must_be_addresses_of_the_service() {
    let mut balancer = service("infra", "tyk", &[80]);
    balancer.type_ = "LoadBalancer".into();
    balancer.ingress = ["192.0.2.1", "fd00::1"]
        .map(|ip| IngressAddress::Ip(ip.into()))
        .into();
    let (ip, fine) = ("IPAddress", ["True Accepted", "True Programmed"]);
    for (requested, expected, listed) in [
        (vec![], fine, 2),
        (vec![(ip, "")], fine, 2),
        (vec![(ip, "fd00:0::1")], fine, 1),
        (
            vec![(ip, "192.0.2.1"), (ip, "192.0.2.9")],
            ["True Accepted", "False AddressNotUsable"],
            0,
        ),
        (
            vec![("Hostname", "")],
            ["True Accepted", "False AddressNotAssigned"],
            0,
        ),
        (
            vec![("example.org/pool", "a")],
            ["False UnsupportedAddress", "False Invalid"],
            0,
        ),
    ] {
        let world = |extensions| {
            world_with(extensions, json!({}))
                .with(balancer.clone())
                .with(requesting(&requested))
        };
        let summary =
            |world: &World| ["Accepted", "Programmed"].map(|type_| said(&world.edge().conditions, type_));
        let (on, off) = (world("static-addresses"), world("cors"));
        assert_eq!(summary(&on), expected, "{requested:?}");
        assert_eq!(on.edge().addresses.len(), listed, "{requested:?}");
        assert_eq!(
            (summary(&off), off.edge().addresses.len()),
            (fine.map(str::to_owned), 2)
        );
    }
}

#[test]
fn supported_features_follow_extensions_and_abilities() {
    let features = |extensions, settings: Value| {
        let world = world_with(extensions, json!({"gateway": settings}));
        world.0.class("tyk").unwrap().supported_features.clone()
    };
    let able = json!({"rawHeaderNames": true, "websockets": true, "hopPort": 9100});
    let (base, all) = (features("", able.clone()), features("all", able));
    assert_eq!(
        base,
        [
            "Gateway",
            "HTTPRoute",
            "HTTPRouteNamedRouteRule",
            "ReferenceGrant"
        ]
    );
    assert!(all.is_sorted() && all.len() >= 3 + 24, "{all:?}");
    for gateway in ["stand-in", "tyk-gateway"] {
        let folder = format!("{}/../../docs/conformance/{gateway}", env!("CARGO_MANIFEST_DIR"));
        let files = std::fs::read_dir(folder)
            .unwrap()
            .map(|file| file.unwrap().path());
        let newest = files
            .filter(|path| path.to_string_lossy().ends_with("-extensions-report.yaml"))
            .max();
        let report = std::fs::read_to_string(newest.unwrap()).unwrap();
        let lines = report
            .lines()
            .map(str::trim)
            .skip_while(|line| *line != "supportedFeatures:");
        let mut reported: Vec<_> = lines.skip(1).map_while(|line| line.strip_prefix("- ")).collect();
        reported.extend(["Gateway", "HTTPRoute", "ReferenceGrant"]);
        reported.sort_unstable();
        assert_eq!(all, reported, "{gateway}");
    }
    let added = |more: &[&'static str], less: Vec<&str>| -> Vec<&str> {
        more.iter().copied().filter(|name| !less.contains(name)).collect()
    };
    assert_eq!(
        added(&features("timeouts", json!({})), base),
        ["HTTPRouteBackendTimeout", "HTTPRouteRequestTimeout"]
    );
    assert_eq!(
        added(&all, features("all", json!({"rawHeaderNames": true}))),
        ["HTTPRouteBackendProtocolWebSocket", "HTTPRouteHostRewrite"]
    );
    let scripted = json!({"rawHeaderNames": true, "websockets": true, "hopPort": 9100, "javascript": true});
    assert_eq!(
        added(&features("all", scripted), all),
        [
            "HTTPRouteRequestMirror",
            "HTTPRouteRequestMultipleMirrors",
            "HTTPRouteRequestPercentageMirror"
        ]
    );
    assert!(!features("all", json!({})).contains(&"HTTPRouteResponseHeaderModification"));
}
