//! The CEL rules of the CRDs whose breach the operator would not reject, because it trusts the API server. Pure.

use serde_json::Value;

use crate::cli::snapshot::Fields;

/// Returns a message for each rule that an object breaks.
pub(super) fn find_breaches(object: &Value) -> Vec<String> {
    let spec = object.at("spec");
    let has = |path: &str| !spec.at(path).is_null();
    let reserved = "clusterRef.kubeConfigSecretRef is reserved and not supported: remove it";
    let (stores, serves, connects) = (has("storage"), has("gateway"), has("connectTo"));
    let has_address = has("connectTo.clusterRef")
        || (has("connectTo.adminApiEndpoint") && has("connectTo.adminTokenSecretRef"));
    let is_ambiguous =
        |from: &Value| from.at("namespace").is_null() == from.at("namespaceSelector").is_null();
    #[rustfmt::skip]
    let rules: &[(bool, &str)] = match object.text("kind") {
        "HTTPRoute" | "GRPCRoute" => return find_missing_ports(spec),
        "GarageBucket" => &[(has("clusterRef.kubeConfigSecretRef"), reserved)],
        "GarageReferenceGrant" => &[
            (spec.items("from").iter().any(is_ambiguous), "spec.from: set exactly one of namespace and namespaceSelector"),
        ],
        "GarageCluster" => &[
            (has("connectTo.clusterRef.kubeConfigSecretRef"), reserved),
            (!stores && !serves && !connects, "spec: set at least one of storage, gateway and connectTo"),
            (!stores && serves && !connects, "spec.gateway needs spec.storage (same cluster) or spec.connectTo (another one)"),
            (stores && connects, "spec.storage and spec.connectTo exclude each other: a cluster stores data or connects to one that does"),
            (!stores && !serves && connects && !has_address, "spec.connectTo: a cluster without tiers needs clusterRef, or adminApiEndpoint and adminTokenSecretRef"),
        ],
        _ => &[],
    };
    let broken = rules.iter().filter(|(is_broken, _)| *is_broken);
    broken.map(|(_, message)| (*message).to_owned()).collect()
}

fn find_missing_ports(spec: &Value) -> Vec<String> {
    let mut faults = Vec::new();
    for (rule, written) in spec.items("rules").iter().enumerate() {
        for (index, backend) in written.items("backendRefs").iter().enumerate() {
            let is_service =
                backend.text("group").is_empty() && backend.text_or("kind", "Service") == "Service";
            if is_service && backend.at("port").is_null() {
                faults.push(format!(
                    "spec.rules[{rule}].backendRefs[{index}].port: must be set for a Service"
                ));
            }
        }
    }
    faults
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use kube::CustomResourceExt;
    use routewright_crds::{GarageCluster, GarageReferenceGrant};
    use serde_json::json;

    use super::*;

    fn list_messages(schema: &Value) -> BTreeSet<String> {
        match schema {
            Value::Object(fields) if fields.contains_key("rule") => {
                [schema.text("message").to_owned()].into()
            }
            Value::Object(fields) => fields.values().flat_map(list_messages).collect(),
            Value::Array(items) => items.iter().flat_map(list_messages).collect(),
            _ => BTreeSet::new(),
        }
    }

    #[test]
    fn every_rule_of_clusters_and_grants_is_checked() {
        let found = [
            ("GarageCluster", json!({})),
            ("GarageCluster", json!({"gateway": {}})),
            ("GarageCluster", json!({"storage": {}, "connectTo": {}})),
            ("GarageCluster", json!({"connectTo": {"adminTokenSecretRef": {}}})),
            (
                "GarageCluster",
                json!({"connectTo": {"clusterRef": {"kubeConfigSecretRef": {}}}}),
            ),
            ("GarageReferenceGrant", json!({"from": [{}]})),
        ]
        .map(|(kind, spec)| find_breaches(&json!({"kind": kind, "spec": spec})).concat());
        let crds = json!([GarageCluster::crd(), GarageReferenceGrant::crd()]);
        assert_eq!(BTreeSet::from(found), list_messages(&crds));
    }
}
