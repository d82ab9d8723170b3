//! ListenerSets: attachment, precedence, certificates, and the routes that name them.

use serde_json::{Value, json};

use super::{data_plane::world_with, fixtures::*};
use crate::{
    objects::{
        Gateway, HttpRoute, Kind, ListenerSet,
        gateway::{AllowedNamespaces, Listener},
        route::ParentRef,
    },
    verdict::ListenerSetVerdict,
};

/// Decodes infra/edge with a listener for own.example.com.
fn edge_allowing(namespaces: Value) -> Gateway {
    let listener = json!({"name": "web", "protocol": "HTTP", "port": 80, "hostname": "own.example.com",
        "allowedRoutes": {"namespaces": {"from": "All"}}});
    let spec = json!({"gatewayClassName": "tyk", "listeners": [listener], "allowedListeners": {"namespaces": namespaces}});
    Gateway::decode(&json!({"metadata": {"namespace": "infra", "name": "edge"}, "spec": spec})).unwrap()
}

fn open_world() -> World {
    world_with("listener-sets", json!({})).with(edge_allowing(json!({"from": "All"})))
}

fn for_host(host: &str) -> Vec<Listener> {
    vec![named(http("web", 80), host)]
}

fn set<'a>(world: &'a World, name: &str) -> &'a ListenerSetVerdict {
    world.0.listener_set(&key("shop", name)).unwrap()
}

fn summary(world: &World, name: &str) -> [String; 2] {
    ["Accepted", "Programmed"].map(|type_| said(&set(world, name).conditions, type_))
}

fn route_via(parent: ParentRef) -> HttpRoute {
    HttpRoute {
        parents: vec![parent],
        ..route("r", &[])
    }
}

const SERVING: [&str; 2] = ["True Accepted", "True Programmed"];

#[test]
fn allowed_listeners_decides_which_sets_attach() {
    let selector = |team: &str| json!({"from": "Selector", "selector": {"matchLabels": {"team": team}}});
    for (namespaces, refusal) in [
        (json!({"from": "All"}), None),
        (selector("red"), None),
        (selector("blue"), Some("does not admit namespace shop")),
        (json!({"from": "Same"}), Some("does not admit namespace shop")),
        (json!({"from": "None"}), Some("does not admit namespace shop")),
        (Value::Null, Some("does not admit namespace shop")),
        (
            json!({"from": "Selector"}),
            Some("spec.allowedListeners.namespaces.selector: must be set"),
        ),
        (
            json!({"from": "Some"}),
            Some("spec.allowedListeners.namespaces.from: Some is not supported"),
        ),
    ] {
        let world = open_world()
            .with(edge_allowing(namespaces.clone()))
            .with(namespace("shop", &[("team", "red")]))
            .with(listener_set("shop", "a", 1, for_host("a.example.com")))
            .with(route_via(set_parent("shop", "a")));
        assert_eq!(said(&world.edge().conditions, "Accepted"), "True Accepted");
        assert_eq!(world.edge().count_attached_sets(), usize::from(refusal.is_none()));
        let Some(words) = refusal else {
            assert_eq!(summary(&world, "a"), SERVING, "{namespaces}");
            assert_eq!(world.places("r"), ["a.example.com /"]);
            continue;
        };
        assert_eq!(summary(&world, "a"), ["False NotAllowed"; 2], "{namespaces}");
        assert!(
            message(&set(&world, "a").conditions, "Accepted").contains(words),
            "{words}"
        );
        assert_eq!(
            said(&world.parent("r").conditions, "Accepted"),
            "False NoMatchingParent"
        );
        assert!(world.places("r").is_empty());
    }
}

#[test]
fn a_route_attaches_only_to_the_listeners_of_the_parent_that_it_names() {
    let mut world = open_world()
        .with(listener_set("shop", "a", 1, for_host("a.example.com")))
        .with(listener_set("shop", "b", 2, for_host("b.example.com")));
    for (parent, place, counts) in [
        (parent("infra", "edge"), "own.example.com /", [1, 0, 0]),
        (
            section(set_parent("shop", "a"), "web"),
            "a.example.com /",
            [0, 1, 0],
        ),
        (set_parent("shop", "b"), "b.example.com /", [0, 0, 1]),
    ] {
        world.put(route_via(parent));
        assert_eq!(world.places("r"), [place]);
        let listeners = [
            world.listener("web"),
            &set(&world, "a").listeners[0],
            &set(&world, "b").listeners[0],
        ];
        assert_eq!(listeners.map(|listener| listener.attached_routes), counts);
    }
    // The count follows its listener when an earlier set is deleted.
    world.gone(Kind::ListenerSet, "shop", "a");
    assert_eq!(set(&world, "b").listeners[0].attached_routes, 1);
    world.gone(Kind::ListenerSet, "shop", "b");
    assert_eq!(world.0.route(&key("shop", "r")), None);
}

#[test]
fn same_means_the_namespace_of_the_set() {
    let mut listeners = for_host("a.example.com");
    listeners[0].namespaces = AllowedNamespaces::Same;
    for (namespace, expected) in [
        ("shop", "True Accepted"),
        ("infra", "False NotAllowedByListeners"),
    ] {
        let world = open_world()
            .with(listener_set(namespace, "a", 1, listeners.clone()))
            .with(route_via(set_parent(namespace, "a")));
        assert_eq!(said(&world.parent("r").conditions, "Accepted"), expected);
    }
}

#[test]
fn the_gateway_and_then_the_oldest_set_win_a_conflict() {
    let tcp = Listener {
        protocol: "TCP".into(),
        ..http("web", 80)
    };
    let mut world = open_world()
        .with(listener_set("shop", "as-gateway", 1, for_host("own.example.com")))
        .with(listener_set("shop", "tcp", 1, vec![tcp]))
        .with(listener_set("shop", "z-older", 2, for_host("a.example.com")))
        .with(listener_set("shop", "a-younger", 3, for_host("a.example.com")))
        .with(route_via(set_parent("shop", "a-younger")));
    for (name, reason) in [
        ("as-gateway", "HostnameConflict"),
        ("tcp", "ProtocolConflict"),
        ("a-younger", "HostnameConflict"),
    ] {
        assert_eq!(summary(&world, name), ["False ListenersNotValid"; 2]);
        let conditions = &set(&world, name).listeners[0].conditions;
        assert_eq!(said(conditions, "Accepted"), format!("False {reason}"));
        assert_eq!(said(conditions, "Conflicted"), format!("True {reason}"));
        assert!(!message(conditions, "Accepted").contains("z-older"));
    }
    assert_eq!(
        said(&world.listener("web").conditions, "Programmed"),
        "True Programmed"
    );
    assert_eq!(summary(&world, "z-older"), SERVING);
    assert_eq!(
        (world.edge().count_attached_sets(), world.places("r").len()),
        (1, 0)
    );

    let changes = world.gone(Kind::ListenerSet, "shop", "z-older");
    assert_eq!(
        changes.listener_sets,
        [key("shop", "a-younger"), key("shop", "z-older")].into()
    );
    assert_eq!(world.places("r"), ["a.example.com /"]);
}

/// Builds a world whose Gateway has one listener for any host, and admits every ListenerSet.
fn wide_world(context: Value) -> World {
    let mut gateway = edge_allowing(json!({"from": "All"}));
    gateway.listeners[0].hostname = None;
    world_with("all", context).with(gateway)
}

#[test]
fn only_an_accepted_listener_of_a_set_takes_a_host_from_the_gateway() {
    let with_protocol = |protocol: &str| Listener {
        protocol: protocol.into(),
        ..named(http("web", 80), "a.example.com")
    };
    let twin = named(http("twin", 80), "a.example.com");
    for (listeners, places) in [
        (vec![with_protocol("HTTP")], 0),
        (vec![with_protocol("HTTPS")], 1),
        (vec![with_protocol("TLS")], 1),
        (vec![with_protocol("HTTP"), twin], 1),
    ] {
        let world = wide_world(json!({}))
            .with(route("r", &["a.example.com"]))
            .with(listener_set("shop", "a", 1, listeners.clone()));
        assert_eq!(world.places("r").len(), places, "{listeners:?}");
    }
}

#[test]
fn a_refused_listener_of_a_set_changes_no_other_verdict() {
    let redirect = json!({"filters": [{"type": "RequestRedirect", "requestRedirect": {"scheme": "https"}}]});
    let hello =
        json!({"matches": [{"path": {"value": "/hello"}}], "backendRefs": [{"name": "web", "port": 80}]});
    let spec = json!({"parentRefs": [{"namespace": "infra", "name": "edge"}], "rules": [redirect, hello]});
    let route =
        HttpRoute::decode(&json!({"metadata": {"namespace": "shop", "name": "r"}, "spec": spec})).unwrap();
    let ports = json!([{"port": 80, "protocol": "HTTP", "targetPort": 9001}]);
    for context in [json!({}), json!({"dataPlanes": [{"ports": ports}]})] {
        // given a redirect to a port 443 that another proxy serves, and a neighbour on the same Tyk
        let mut world = wide_world(context)
            .with(service("infra", "tyk", &[80]))
            .with(gateway("infra", "other", vec![http("web", 80)]))
            .with(route.clone());
        let verdicts = |world: &World| (world.route("r").clone(), world.edge().notices.clone());
        let before = verdicts(&world);
        // when a team asks for that port
        let listener = https("tls", 443, "a.example.com", &[]);
        world.put(listener_set("shop", "a", 1, vec![listener]));
        let conditions = &set(&world, "a").listeners[0].conditions;
        assert_eq!(said(conditions, "Accepted"), "False PortUnavailable");
        assert_eq!(verdicts(&world), before);
    }
}

#[test]
fn the_listeners_of_a_young_set_displace_no_guard_of_an_older_listener() {
    // given hosts of the Gateway and of an old set on one port, and a tenant's route for any host on two ports
    let mut gateway = edge_allowing(json!({"from": "All"}));
    gateway.listeners[0].port = 8080;
    let mut world = world_with("all", json!({})).with(gateway);
    world.put(listener_set(
        "shop",
        "old",
        1,
        vec![named(http("web", 8080), "old.example.com")],
    ));
    world.put(listener_set(
        "shop",
        "wide",
        2,
        vec![http("first", 80), http("second", 8080)],
    ));
    world.put(route_via(set_parent("shop", "wide")));
    // when the tenant fills the first port with listeners
    for number in 0..9 {
        let listener = |n| named(http(&format!("l{n}"), 80), &format!("h{n}.s{number}.evil.test"));
        let listeners = (0..64).map(listener).collect();
        world.put(listener_set("shop", &format!("s{number}"), 3 + number, listeners));
    }
    // then the route is still kept away from the older hosts
    let apis = &world.route("r").apis;
    let is_guarded = |host: &str| apis.iter().any(|api| api.host.as_deref() == Some(host));
    let hosts = [
        "own.example.com",
        "old.example.com",
        "h0.s0.evil.test",
        "h63.s8.evil.test",
    ];
    assert_eq!(hosts.map(is_guarded), [true, true, true, false]);
}

#[test]
fn a_set_needs_a_grant_of_its_own_for_a_certificate() {
    let secure = || {
        vec![https(
            "tls",
            443,
            "a.example.com",
            &[secret_ref(Some("infra"), "cert")],
        )]
    };
    let mut world = open_world()
        .with(tls_secret("infra", "cert", "leaf"))
        .with(grant("infra", "Gateway", "shop", "Secret", None))
        .with(listener_set("shop", "a", 1, secure()))
        .with(listener_set("infra", "younger", 2, secure()));
    let conditions = &set(&world, "a").listeners[0].conditions;
    assert_eq!(said(conditions, "ResolvedRefs"), "False RefNotPermitted");
    assert!(message(conditions, "ResolvedRefs").contains("allows ListenerSets of namespace shop"));
    // The older set keeps its hostname while its certificate is missing.
    assert_eq!(world.edge().count_attached_sets(), 0);
    world.put(grant("infra", "ListenerSet", "shop", "Secret", None));
    assert_eq!(summary(&world, "a"), SERVING);
}

#[test]
fn a_set_follows_the_state_of_its_gateway() {
    let mut world = open_world()
        .with(listener_set("shop", "a", 1, for_host("a.example.com")))
        .with(route_via(set_parent("shop", "a")));
    let mut edge = edge_allowing(json!({"from": "All"}));
    edge.listeners = vec![https(
        "web",
        443,
        "own.example.com",
        &[secret_ref(None, "absent")],
    )];
    world.put(edge);
    assert_eq!(
        said(&world.edge().conditions, "Accepted"),
        "True ListenersNotValid"
    );
    assert_eq!(
        (summary(&world, "a"), world.places("r").len()),
        (SERVING.map(str::to_owned), 1)
    );
    world.gone(Kind::Service, "infra", "tyk");
    assert_eq!(
        summary(&world, "a"),
        ["True Accepted", "False ParentNotProgrammed"]
    );
    world.gone(Kind::OperatorContext, "infra", "class");
    assert_eq!(
        summary(&world, "a"),
        ["False ParentNotAccepted", "False ParentNotProgrammed"]
    );
    assert!(world.places("r").is_empty());
}

#[test]
fn a_set_names_its_gateway_with_defaults() {
    let gateway_of = |parent: Value| {
        let set = json!({"metadata": {"namespace": "shop", "name": "a"}, "spec": {"parentRef": parent}});
        ListenerSet::decode(&set).unwrap().gateway
    };
    assert_eq!(gateway_of(json!({"name": "edge"})), Some(key("shop", "edge")));
    assert_eq!(
        gateway_of(json!({"name": "edge", "namespace": "infra"})),
        Some(key("infra", "edge"))
    );
    for other in [
        json!({"name": "e", "kind": "Service"}),
        json!({"name": "e", "group": ""}),
        json!({"name": "e", "namespace": 7}),
        json!({}),
    ] {
        assert_eq!(gateway_of(other), None);
    }
}

#[test]
fn the_secret_of_a_set_holds_back_its_verdict() {
    let secure = vec![https("tls", 443, "a.example.com", &[secret_ref(None, "cert")])];
    let world = open_world().with(listener_set("shop", "a", 1, secure));
    let waiting = world.0.dependents(Kind::Secret, &key("shop", "cert"));
    assert!(waiting.contains(&(Kind::ListenerSet, key("shop", "a"))));
}
