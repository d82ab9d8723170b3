//! A route with several parents on one Gateway, with extensions: each status entry reports what its own listeners serve.

use serde_json::json;

use super::{data_plane::world_with, fixtures::*};
use crate::objects::{
    HttpRoute,
    gateway::{AllowedNamespaces, Listener},
};

/// Builds infra/edge with `listeners`. Tyk serves the ports 80 and 8080 on ports of their own.
fn world_of(listeners: Vec<Listener>) -> World {
    let ports = [(80, 9001), (8080, 9002)]
        .map(|(port, target)| json!({"port": port, "protocol": "HTTP", "targetPort": target}));
    let mut edge = gateway("infra", "edge", listeners);
    edge.set_namespaces = Some(AllowedNamespaces::All);
    world_with("all", json!({"dataPlanes": [{"ports": ports}]})).with(edge)
}

fn two_ports() -> World {
    world_of(vec![http("one", 80), http("two", 8080)])
}

/// Builds a route for a.example.com with one parent per listener of infra/edge.
fn route_through(name: &str, listeners: &[&str]) -> HttpRoute {
    let to_parent = |name: &&str| section(parent("infra", "edge"), name);
    HttpRoute {
        parents: listeners.iter().map(to_parent).collect(),
        ..route(name, &["a.example.com"])
    }
}

/// Lists the messages of one condition of shop/r, in the order of its parents.
fn messages<'a>(world: &'a World, type_: &str) -> Vec<&'a str> {
    let parents = world.route("r").parents.iter();
    parents.map(|parent| message(&parent.conditions, type_)).collect()
}

#[test]
fn a_parent_counts_only_the_matches_on_its_port() {
    let world = two_ports().with(route_through("r", &["one", "two"]));
    assert_eq!(messages(&world, "Accepted"), ["1 match"; 2]);
}

#[test]
fn a_parent_reports_only_the_losses_on_its_port() {
    let world = two_ports()
        .with(route_through("first", &["two"]))
        .with(route_through("r", &["one", "two"]));
    let dropped = messages(&world, "PartiallyInvalid");
    assert_eq!(dropped[0], "");
    assert!(dropped[1].contains("HTTPRoute shop/first"), "{dropped:?}");
    assert_eq!(messages(&world, "Accepted"), ["1 match", "0 matches"]);
}

#[test]
fn a_parent_reports_only_the_crowded_paths_on_its_port() {
    let with_header = |name: String, listeners: &[&str]| {
        let rule = json!({"matches": [{"headers": [{"name": "x", "value": name}]}]});
        let object = json!({"metadata": {"namespace": "shop", "name": name}, "spec": {"rules": [rule]}});
        HttpRoute {
            rules: HttpRoute::decode(&object).unwrap().rules,
            ..route_through(&name, listeners)
        }
    };
    let mut world = two_ports().with(with_header("r".into(), &["one", "two"]));
    for number in 0..64 {
        world.put(with_header(format!("first-{number}"), &["two"]));
    }
    let dropped = messages(&world, "PartiallyInvalid");
    assert_eq!(dropped[0], "");
    assert!(dropped[1].contains("use up the limit"), "{dropped:?}");
}

#[test]
fn a_parent_says_that_a_more_specific_listener_has_its_host() {
    let world = world_of(vec![http("wide", 80), named(http("exact", 80), "a.example.com")]);
    let note = "0 matches; host a.example.com belongs to a more specific listener on port 80; \
                attach the route to that listener, or take another host";
    let world = world.with(route_through("r", &["wide"]));
    assert_eq!(messages(&world, "Accepted"), [note]);

    let world = world.with(route_through("r", &["wide", "exact"]));
    assert_eq!(messages(&world, "Accepted"), [note, "1 match"]);

    // One parent that selects both listeners serves the host.
    let world = world.with(route("r", &["a.example.com"]));
    assert_eq!(messages(&world, "Accepted"), ["1 match"]);
}

/// The case of the simulator's seeds 3904, 5668 and 7900.
#[test]
fn a_parent_without_a_valid_listener_reports_no_loss_of_another_parent() {
    let listener = || vec![named(http("web", 80), "a.example.com")];
    let mut both = route("r", &[]);
    both.parents.push(set_parent("shop", "late"));
    let world = world_of(listener())
        .with(listener_set("shop", "late", 1, listener()))
        .with(route("first", &[]))
        .with(both);
    let dropped = messages(&world, "PartiallyInvalid");
    assert!(dropped[0].contains("HTTPRoute shop/first"), "{dropped:?}");
    assert_eq!(dropped[1], "");
    assert_eq!(
        messages(&world, "Accepted")[1],
        "0 matches; listener web of ListenerSet shop/late serves nothing: HostnameConflict"
    );
}
