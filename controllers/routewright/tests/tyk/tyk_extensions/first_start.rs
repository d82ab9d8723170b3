//! The events of a managed Gateway from its creation to its first request. The story plays the kubelet and the load balancer.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::{
    operated::{Operated, SECRET, await_text, on_each_tyk},
    site::{edge, service},
};
use crate::{tyk_objects, tyk_resources::managed::serve_workloads};

const REPLICAS: &str = "routewright.dev/ReplicasInSync";

fn read_gateway(site: &Operated) -> Value {
    site.server.get("Gateway", "infra", "edge").unwrap()
}

fn await_condition(site: &Operated, type_: &str, start: &str) {
    await_text(start, || {
        let gateway = read_gateway(site);
        let mut all = gateway["status"]["conditions"].as_array().into_iter().flatten();
        let found = all.find(|one| one["type"] == type_).unwrap_or(&Value::Null);
        format!("{}: {}", found["reason"], found["message"]).replace('"', "")
    });
}

/// Lists the events of a type, as `Kind Reason: note`.
fn list_events(site: &Operated, type_: &str) -> Vec<String> {
    let events = ["infra", "shop", "tyk", "default"].map(|namespace| site.server.list("Event", namespace));
    let events = events.iter().flatten().filter(|event| event["type"] == type_);
    events
        .map(|one| {
            format!("{} {}: {}", one["regarding"]["kind"], one["reason"], one["note"]).replace('"', "")
        })
        .collect()
}

fn await_event(site: &Operated, type_: &str, start: &str) {
    await_text(start, || {
        let events = list_events(site, type_);
        events
            .iter()
            .find(|event| event.starts_with(start))
            .cloned()
            .unwrap_or(format!("{events:?}"))
    });
}

fn set_ready_pods(site: &Operated, deployment: &str, count: u8) {
    site.server
        .set_status("Deployment", "infra", deployment, json!({"readyReplicas": count}));
}

/// Creates a Gateway of a managed class, and a route, in a cluster without events.
fn create_gateway(site: &mut Operated) {
    site.stop();
    site.runtime.block_on(async { serve_workloads(&site.server) });
    site.server.delete("Gateway", "infra", "edge");
    site.edit_context(json!({"managed": {"javascript": false}, "env": null, "secretRef": null, "dataPlane": null, "dataPlanes": null, "gateway": null}));
    for namespace in ["infra", "tyk", "default"] {
        for event in site.server.list("Event", namespace) {
            site.server
                .delete("Event", namespace, event["metadata"]["name"].as_str().unwrap());
        }
    }
    site.manages_data_planes = true;
    site.start();
    let mut gateway = tyk_objects::gateway("edge", "tyk");
    gateway["spec"] = edge(json!([{"name": "web", "protocol": "HTTP", "port": site.http}]))["spec"].take();
    site.server.create(gateway);
    site.add_rules("shop", super::access::build_rules(&["/"]));
    await_condition(
        site,
        "Programmed",
        "Pending: Deployment edge-tyk has no ready Pod",
    );
}

/// Lets the Tyk of the story answer as the Gateway's Pod. That Pod has an address before it listens.
fn start_pods(site: &Operated) {
    let credential = k8s_openapi::ByteString(SECRET.into());
    site.server.edit(
        "Secret",
        "infra",
        "edge-tyk",
        json!({"data": {"TYK_AUTH": credential}}),
    );
    let [_, mut slice] = service("infra/edge-tyk-control", "127.0.0.1:1");
    slice["ports"][0]["name"] = json!("control");
    slice["endpoints"][0]["conditions"] = json!({"ready": false});
    site.server.create(slice);
    await_condition(site, REPLICAS, "ReplicaUnreachable");
    let listening = json!({"ports": [{"name": "control", "port": site.address().port()}], "endpoints": [{"addresses": ["127.0.0.1"]}]});
    site.server
        .edit("EndpointSlice", "infra", "edge-tyk-control", listening);
    await_condition(site, REPLICAS, "InSync");
    set_ready_pods(site, "edge-tyk", 1);
    await_condition(site, "Programmed", "Pending: Deployment edge-tyk-redis");
    set_ready_pods(site, "edge-tyk-redis", 1);
    await_event(site, "Normal", "Gateway AddressNotAssigned");
}

#[test]
fn a_healthy_first_start_raises_no_warning_and_a_later_outage_does() {
    on_each_tyk(&json!({}), |site| {
        create_gateway(site);
        start_pods(site);
        let address = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.7"}]}});
        site.server.set_status("Service", "infra", "edge-tyk", address);
        await_event(site, "Normal", "Gateway Programmed");
        site.await_condition("shop", "Accepted", "Accepted");
        assert_eq!(site.get_path("/", &[]).status, 200);
        assert_eq!(list_events(site, "Warning"), [""; 0]);
        set_ready_pods(site, "edge-tyk", 0);
        await_event(site, "Warning", "Gateway Starting");
        await_event(site, "Warning", "Gateway Pending");
    });
}

#[test]
fn a_start_that_does_not_end_raises_a_warning() {
    let site = &mut Operated::begin(None, &json!({}));
    create_gateway(site);
    start_pods(site);
    let mut status = read_gateway(site)["status"].take();
    let began = Timestamp::now() - SignedDuration::from_secs(298);
    for condition in status["conditions"].as_array_mut().unwrap() {
        condition["lastTransitionTime"] = json!(format!("{began:.0}"));
    }
    site.server.set_status("Gateway", "infra", "edge", status);
    await_event(
        site,
        "Warning",
        "Gateway AddressNotAssigned: for over five minutes",
    );
}

#[test]
fn a_new_class_warns_of_its_missing_context_only_after_a_minute() {
    let site = &mut Operated::begin(None, &json!({}));
    let mut spec = site.server.get("GatewayClass", "", "tyk").unwrap()["spec"].take();
    spec["parametersRef"]["name"] = json!("late");
    let class = json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "GatewayClass", "metadata": {"name": "new"}, "spec": spec});
    site.server.create(class);
    await_event(site, "Normal", "GatewayClass InvalidParameters");
    let warnings = list_events(site, "Warning");
    assert!(!warnings.iter().any(|one| one.contains("late")), "{warnings:?}");

    let mut status = site.server.get("GatewayClass", "", "new").unwrap()["status"].take();
    let began = Timestamp::now() - SignedDuration::from_secs(58);
    for condition in status["conditions"].as_array_mut().unwrap() {
        condition["lastTransitionTime"] = json!(format!("{began:.0}"));
    }
    site.server.set_status("GatewayClass", "", "new", status);
    await_event(
        site,
        "Warning",
        "GatewayClass InvalidParameters: for over a minute",
    );
}
