//! Finds what Routewright's NetworkPolicies would block: a service mesh, and an operator in its node's network. Only warns,
//! because the API does not show whether a network enforces policies. Pure.

use std::collections::BTreeMap;

use routewright_tyk::{
    controllers::managed::WORKLOAD_LABEL, data_plane::managed::CONTROL_PORT, objects::Key,
};
use serde_json::Value;

use crate::cli::{
    diagnosis::{link::Link, operator::Installation},
    snapshot::{Fields, Gap, Snapshot, kinds},
};

/// Bounds the requests.
const MAX_PODS: u32 = 200;

/// A service mesh, and the way to keep a Pod out of it.
struct Mesh {
    name: &'static str,
    /// The annotation that the mesh gives its Pods.
    mark: &'static str,
    opt_out: &'static str,
    /// The places of `opt_out` in a Gateway's `spec.infrastructure` and in the chart.
    field: &'static str,
    chart_value: &'static str,
}

static MESHES: [Mesh; 3] = [
    Mesh {
        name: "Istio's ambient mode",
        mark: "ambient.istio.io/redirection",
        opt_out: "istio.io/dataplane-mode: none",
        field: "labels",
        chart_value: "podLabels",
    },
    Mesh {
        name: "Istio's sidecar",
        mark: "sidecar.istio.io/status",
        opt_out: "sidecar.istio.io/inject: \"false\"",
        field: "labels",
        chart_value: "podLabels",
    },
    Mesh {
        name: "Linkerd",
        mark: "linkerd.io/proxy-version",
        opt_out: "linkerd.io/inject: disabled",
        field: "annotations",
        chart_value: "podAnnotations",
    },
];

impl Mesh {
    fn of(pod: &Value) -> Option<&'static Self> {
        MESHES
            .iter()
            .find(|mesh| !matches!(pod.annotation(mesh.mark), "" | "disabled"))
    }

    fn warn(&self, deployment: &Key) -> Link {
        let message = format!(
            "its Pods use {}, whose traffic their NetworkPolicy does not provide for",
            self.name
        );
        Link::warning(format!("Deployment {deployment}"), "InServiceMesh", message)
    }
}

/// Checks the operators, and the managed data planes of a namespace, or of all if the name is empty.
pub(super) fn check_network(
    snapshot: &Snapshot,
    installations: &[Installation<'_>],
    namespace: &str,
) -> Vec<Link> {
    let mut links = Vec::from_iter(
        installations
            .iter()
            .filter_map(|one| judge_operator(snapshot, one)),
    );
    let managers = Vec::from_iter(
        installations
            .iter()
            .filter(|one| one.is_enabled("ENABLE_TYK_MANAGED")),
    );
    if !managers.is_empty() {
        let is_on_host = managers
            .iter()
            .any(|one| *one.deployment.at("spec.template.spec.hostNetwork") == true);
        let found = judge_planes(snapshot, namespace, is_on_host);
        links.extend(found.unwrap_or_else(|gap| vec![Link::unknown("Managed data planes", gap)]));
    }
    links
}

fn judge_operator(snapshot: &Snapshot, operator: &Installation<'_>) -> Option<Link> {
    let mesh = operator
        .find_pods(snapshot)
        .ok()?
        .into_iter()
        .find_map(Mesh::of)?;
    let key = operator.deployment.key();
    snapshot.get(kinds::NETWORK_POLICY, &key).ok()?;
    let remedy = format!("Add `{}` to the chart's {}.", mesh.opt_out, mesh.chart_value);
    Some(mesh.warn(&key).with_remedy(remedy))
}

fn judge_planes(snapshot: &Snapshot, namespace: &str, is_operator_on_host: bool) -> Result<Vec<Link>, Gap> {
    let pods = snapshot.select(kinds::POD, namespace, (WORKLOAD_LABEL, ""), Some(MAX_PODS))?;
    let mut by_subject = BTreeMap::new();
    for pod in pods {
        let of_host =
            is_operator_on_host.then(|| judge_way_from_nodes(snapshot, pod.text("metadata.namespace")));
        let links = judge_mesh(pod).into_iter().chain(of_host.flatten());
        by_subject.extend(links.map(|link| (link.subject.clone(), link)));
    }
    Ok(by_subject.into_values().collect())
}

fn judge_mesh(pod: &Value) -> Option<Link> {
    let mesh = Mesh::of(pod)?;
    let name = pod.at("metadata.labels").get(WORKLOAD_LABEL)?.as_str()?;
    let mut remedy = format!(
        "Add `{}` to spec.infrastructure.{} of the Gateway.",
        mesh.opt_out, mesh.field
    );
    if name.ends_with("-redis") {
        remedy += " Then delete this Deployment, which loses the keys that are only in its memory.";
    }
    Some(
        mesh.warn(&Key::new(pod.text("metadata.namespace"), name))
            .with_remedy(remedy),
    )
}

fn judge_way_from_nodes(snapshot: &Snapshot, namespace: &str) -> Option<Link> {
    let subject = format!("NetworkPolicies of {namespace}");
    let policies = match snapshot.list(kinds::NETWORK_POLICY, namespace) {
        Ok(policies) => policies,
        Err(gap) => return Some(Link::unknown(subject, gap)),
    };
    if policies
        .iter()
        .flat_map(|policy| policy.items("spec.ingress"))
        .any(opens_api_to_addresses)
    {
        return None;
    }
    let message = "the operator has hostNetwork, so no selector admits it to the Pods of Tyk on other nodes";
    Some(Link::warning(subject, "OperatorOnHostNetwork", message).with_remedy(format!(
        "Set hostNetwork=false in the chart, or add a NetworkPolicy that opens port {CONTROL_PORT} to the ipBlock of the nodes."
    )))
}

fn opens_api_to_addresses(rule: &Value) -> bool {
    let ports = rule.items("ports");
    let has_port = ports
        .iter()
        .any(|one| *one.at("port") == CONTROL_PORT || one.text("port") == "control");
    (has_port || ports.is_empty())
        && rule
            .items("from")
            .iter()
            .any(|peer| !peer.at("ipBlock").is_null())
}
