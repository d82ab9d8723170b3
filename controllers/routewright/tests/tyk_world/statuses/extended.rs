//! Rows that need an extension: static addresses and data planes.

use serde_json::json;

use super::{At, FINE, Row, objects::*, row};

pub(super) fn rows() -> Vec<Row> {
    [addresses(), data_planes()].into_iter().flatten().collect()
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
