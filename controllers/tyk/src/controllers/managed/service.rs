//! The Service that gives a managed Gateway its address. Pure.

use reconcile_kit::Child;
use serde_json::{Value, json};

use super::{
    metadata::{Names, select_pods},
    workloads::merge,
};
use crate::verdict::ManagedPlane;

const BOTH_FAMILIES: &str = "PreferDualStack";
/// The older form of `loadBalancerSourceRanges`.
const RANGES_ANNOTATION: &str = "service.beta.kubernetes.io/load-balancer-source-ranges";
/// The addresses that MetalLB is asked for, between commas. It assigns nothing unless they have the families of the Service.
const ADDRESS_ANNOTATIONS: [&str; 2] = [
    "metallb.io/loadBalancerIPs",
    "metallb.universe.tf/loadBalancerIPs",
];

/// Returns the Service without its metadata. Leaves out the fields that its type does not have, so that a Gateway can choose
/// another type than its class.
pub(super) fn build_service(names: &Names, plane: &ManagedPlane, live: Option<&Child>) -> Value {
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
        "ipFamilyPolicy": given.ip_family_policy.or_else(|| choose_family_policy(plane, live)),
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

/// A new Service gets every IP family of its cluster, and a live one gains none.
///
/// A setting that names only one family means a single one: kube-proxy admits every client of a family without a source range.
/// The API server keeps a policy that is left out, so the way back must be written.
fn choose_family_policy(plane: &ManagedPlane, live: Option<&Child>) -> Option<&'static str> {
    let given = &plane.settings.service;
    let ranges = given.source_ranges.as_deref().unwrap_or_default();
    let [has_ipv4, has_ipv6] = ['.', ':'].map(|mark| ranges.iter().any(|range| range.contains(mark)));
    let mut requested = ADDRESS_ANNOTATIONS
        .iter()
        .filter_map(|name| plane.infrastructure.annotations.get(*name));
    let names_one_family = has_ipv4 != has_ipv6
        || plane.address.is_some()
        || requested.any(|addresses| addresses.contains('.') != addresses.contains(':'))
        || given
            .ip_families
            .as_ref()
            .is_some_and(|families| families.len() == 1)
        || plane.infrastructure.annotations.contains_key(RANGES_ANNOTATION);
    let policy = if names_one_family {
        "SingleStack"
    } else {
        BOTH_FAMILIES
    };
    live.is_none_or(|live| {
        live.part("spec")
            .get("ipFamilyPolicy")
            .is_some_and(|live| live == BOTH_FAMILIES)
    })
    .then_some(policy)
}
