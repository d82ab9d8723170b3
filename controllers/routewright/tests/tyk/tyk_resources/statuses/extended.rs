//! Rows that need an extension: static addresses, data planes and ListenerSets.

use serde_json::json;

use super::{super::world::listener_set, At, FINE, Row, SERVED, objects::*, row};

pub(super) fn rows() -> Vec<Row> {
    [addresses(), data_planes(), listener_sets()]
        .into_iter()
        .flatten()
        .collect()
}

fn addresses() -> Vec<Row> {
    let requesting = |name, type_: &str, value: &str| {
        let addresses = json!([{"type": type_, "value": value}]);
        [with(
            gateway_with(name, json!([http("http", 80)])),
            "/spec/addresses",
            addresses,
        )]
    };
    vec![
        row(
            requesting("usable", "IPAddress", "10.0.0.7"),
            At::Gateway("usable"),
            &["Accepted True/Accepted", "Programmed True/Programmed"],
            &[],
        ),
        row(
            requesting("unusable", "IPAddress", "192.0.2.1"),
            At::Gateway("unusable"),
            &["Accepted True/Accepted", "Programmed False/AddressNotUsable"],
            &[
                "spec.addresses[0]",
                "Service web/gateways",
                "192.0.2.1",
                "10.0.0.7",
            ],
        ),
        row(
            requesting("odd-type", "example.org/pool", "blue"),
            At::Gateway("odd-type"),
            &["Accepted False/UnsupportedAddress", "Programmed False/Invalid"],
            &["spec.addresses[0].type", "use IPAddress or Hostname"],
        ),
    ]
}

fn data_planes() -> Vec<Row> {
    let entry = |name: &str, target: u16| json!({"gateways": [format!("web/{name}")], "ports": [{"port": 80, "protocol": "HTTP", "targetPort": target}]});
    let entries = [entry("own-port", 9001), entry("main-port", 8080)];
    let spec = json!({"secretRef": {"name": "connection"}, "dataPlanes": entries});
    let gateway = |name| of_class(gateway_with(name, json!([http("http", 80)])), "ports");
    let given = class_with("ports", spec)
        .into_iter()
        .chain(["own-port", "main-port"].map(gateway));
    vec![
        row(given, At::Listener("own-port", "http"), &FINE, &[]),
        row(
            [],
            At::Listener("main-port", "http"),
            &[
                "Accepted False/PortUnavailable",
                "ResolvedRefs True/ResolvedRefs",
                "Programmed False/Invalid",
            ],
            &[
                "OperatorContext web/ports",
                "spec.dataPlanes[1].ports[0].targetPort",
                "choose another port",
            ],
        ),
    ]
}

fn listener_sets() -> Vec<Row> {
    let open = |gateway| {
        with(
            gateway,
            "/spec/allowedListeners",
            json!({"namespaces": {"from": "Same"}}),
        )
    };
    let with_listeners = |name, listeners| [with(listener_set(name, "open"), "/spec/listeners", listeners)];
    let odd = json!({"name": "odd", "protocol": "TCP", "port": 9});
    let to_set = json!([{"kind": "ListenerSet", "name": "team"}]);
    vec![
        row(
            [
                open(gateway_with("open", json!([http("http", 80)]))),
                listener_set("team", "open"),
            ],
            At::ListenerSet("team"),
            &["Accepted True/Accepted", "Programmed True/Programmed"],
            &[],
        ),
        row(
            [with(route_to("team", "open"), "/spec/parentRefs", to_set)],
            At::Parent("team", 0),
            &SERVED,
            &[],
        ),
        row(
            with_listeners(
                "partly",
                json!([listener_set("partly", "open")["spec"]["listeners"][0], odd]),
            ),
            At::ListenerSet("partly"),
            &["Accepted True/ListenersNotValid", "Programmed True/Programmed"],
            &["odd: UnsupportedProtocol"],
        ),
        row(
            with_listeners("loser", json!([http("taken", 80)])),
            At::ListenerSet("loser"),
            &[
                "Accepted False/ListenersNotValid",
                "Programmed False/ListenersNotValid",
            ],
            &["taken: HostnameConflict"],
        ),
        row(
            with_listeners("malformed", json!([7])),
            At::ListenerSet("malformed"),
            &["Accepted False/Invalid", "Programmed False/Invalid"],
            &["spec.listeners[0]: must be an object"],
        ),
        row(
            [listener_set("unasked", "public")],
            At::ListenerSet("unasked"),
            &["Accepted False/NotAllowed", "Programmed False/NotAllowed"],
            &["Gateway web/public", "spec.allowedListeners", "namespace web"],
        ),
        row(
            [
                open(on_plane("refused", "absent")),
                listener_set("orphan", "refused"),
            ],
            At::ListenerSet("orphan"),
            &[
                "Accepted False/ParentNotAccepted",
                "Programmed False/ParentNotProgrammed",
            ],
            &["Gateway web/refused"],
        ),
    ]
}
