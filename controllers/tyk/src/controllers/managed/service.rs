//! The Service that gives a managed Gateway its address. Pure.

use serde_json::{Value, json};

use super::{
    metadata::{Names, select_pods},
    workloads::merge,
};
use crate::verdict::ManagedPlane;

/// Returns the Service without its metadata. Leaves out the fields that its type does not have, so that a Gateway can choose
/// another type than its class.
pub(super) fn build_service(names: &Names, plane: &ManagedPlane) -> Value {
    let given = &plane.settings.service;
    let type_ = given
        .type_
        .or(plane.settings.service_type)
        .unwrap_or("LoadBalancer");
    let is_external = type_ != "ClusterIP";
    let node_ports = given.node_ports.as_ref().filter(|_| is_external);
    let ports = plane.ports.iter().map(|(port, (target, is_secure))| {
        let scheme = if *is_secure { "https" } else { "http" };
        merge([json!({
            "name": format!("{scheme}-{port}"), "port": port, "targetPort": target, "protocol": "TCP",
            "nodePort": node_ports.and_then(|ports| ports.get(port)),
        })])
    });
    let common = json!({
        "type": type_,
        "selector": select_pods(&names.tyk.name),
        "ports": ports.collect::<Vec<_>>(),
        "ipFamilyPolicy": given.ip_family_policy,
        "ipFamilies": given.ip_families,
    });
    // The API server refuses source ranges on a NodePort. Leaving them out would open the ports to everyone.
    let external = is_external.then(|| {
        json!({"externalTrafficPolicy": given.traffic_policy, "loadBalancerSourceRanges": given.source_ranges})
    });
    let balancer = (type_ == "LoadBalancer").then(|| {
        let class = given.balancer_class.as_ref().filter(|class| !class.is_empty());
        json!({"loadBalancerIP": plane.address, "loadBalancerClass": class})
    });
    json!({"spec": merge([common, external.into(), balancer.into()])})
}
