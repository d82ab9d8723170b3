//! Chooses the objects of a cluster that `translate --from-cluster` needs, and lays the manifests over them. Pure.

use std::collections::{BTreeMap, BTreeSet};

use routewright_tyk::{Settings, objects::Key};
use serde_json::Value;

use super::input::{Found, Place};
use crate::cli::{
    diagnosis::{extensions::list_if_relevant, is_tyk_class, operator::find_installations},
    snapshot::{Fields, Gap, ObjectKind, Snapshot, kinds},
};

/// The input of a translation.
#[derive(Debug, Default)]
pub(in crate::cli) struct ClusterInput {
    pub(in crate::cli) objects: Vec<Found>,
    /// The parts that could not be read.
    pub(in crate::cli) unseen: Vec<String>,
    /// The settings of the only installation for Tyk.
    pub(in crate::cli) settings: Option<Settings>,
}

/// Reads the routes and buckets of a namespace, or of all if the name is empty, with everything that they can refer to.
pub(in crate::cli) fn gather_input(
    snapshot: &Snapshot,
    namespace: &str,
    manifests: &[Found],
) -> ClusterInput {
    let mut input = ClusterInput {
        settings: read_settings(snapshot),
        ..ClusterInput::default()
    };
    let own = [kinds::ROUTE, kinds::GRPC_ROUTE, kinds::BUCKET]
        .map(|kind| list_if_relevant(snapshot, kind, namespace));
    let shared = [
        kinds::GATEWAY_CLASS,
        kinds::GATEWAY,
        kinds::LISTENER_SET,
        kinds::GRANT,
        kinds::CONTEXT,
        kinds::DEFINITION,
        kinds::SECURITY_POLICY,
        kinds::SESSION,
        kinds::FILTER,
        kinds::LIMIT_FILTER,
        kinds::SERVICE,
        kinds::TLS_POLICY,
        kinds::NAMESPACE,
        kinds::GARAGE_CLUSTER,
        kinds::GARAGE_GRANT,
        kinds::INGRESS_CLASS,
    ]
    .map(|kind| list_if_relevant(snapshot, kind, ""));
    let mut live: Vec<&Value> = Vec::new();
    for list in own.into_iter().chain(shared) {
        live.extend(list.inspect_err(|gap| input.record_gap(gap)).unwrap_or_default());
    }
    let all: Vec<&Value> = live
        .iter()
        .copied()
        .chain(manifests.iter().map(|found| &found.value))
        .collect();
    // Otherwise only a headless Service is resolved to its endpoints.
    let labels = if all.iter().copied().any(reaches_pods) {
        ""
    } else {
        "service.kubernetes.io/headless"
    };
    let slices = snapshot.select(kinds::ENDPOINT_SLICE, "", (labels, ""), None);
    live.extend(
        slices
            .inspect_err(|gap| input.record_gap(gap))
            .unwrap_or_default(),
    );
    for (kind, key) in find_contents(&all) {
        live.extend(snapshot.get(kind, &key).inspect_err(|gap| input.record_gap(gap)));
    }
    if snapshot.is_complete() {
        input.objects = overlay(&live, manifests);
    }
    input
}

fn reaches_pods(object: &Value) -> bool {
    let has_sessions = |rule: &Value| !rule.at("sessionPersistence").is_null();
    object.text("kind") == kinds::GRPC_ROUTE.name || object.items("spec.rules").iter().any(has_sessions)
}

impl ClusterInput {
    fn record_gap(&mut self, gap: &Gap) {
        if matches!(gap, Gap::Forbidden(_) | Gap::Failed(_)) && !self.unseen.contains(&gap.to_string()) {
            self.unseen.push(gap.to_string());
        }
    }
}

fn read_settings(snapshot: &Snapshot) -> Option<Settings> {
    let mut found = find_installations(snapshot).ok()?;
    found.retain(|one| one.is_enabled("ENABLE_TYK"));
    let [one] = found.as_slice() else { return None };
    let mut settings = one.read_tyk_settings()?;
    if let Some(domain) = one
        .setting("CLUSTER_DOMAIN")
        .or_else(|| one.read_cluster_domain(snapshot))
    {
        domain.clone_into(&mut settings.cluster_domain);
    }
    Some(settings)
}

/// Returns the Secrets and ConfigMaps that objects for Tyk name. These two kinds are never listed.
fn find_contents(objects: &[&Value]) -> BTreeSet<(ObjectKind, Key)> {
    let classes = objects
        .iter()
        .filter(|object| object.text("kind") == "GatewayClass" && is_tyk_class(object));
    let classes: BTreeSet<&str> = classes.map(|class| class.text("metadata.name")).collect();
    let mut contents = BTreeSet::new();
    for object in objects {
        let namespace = object.text_or("metadata.namespace", "default");
        let certificates = object
            .items("spec.listeners")
            .iter()
            .flat_map(|listener| listener.items("tls.certificateRefs"));
        let (kind, references) = match object.text("kind") {
            "OperatorContext" => (kinds::SECRET, vec![object.at("spec.secretRef")]),
            "Gateway" if classes.contains(object.text("spec.gatewayClassName")) => {
                let frontend = object.at("spec.tls.frontend");
                let of_ports = frontend.items("perPort").iter().map(|port| port.at("tls"));
                let authorities = of_ports
                    .chain([frontend.at("default")])
                    .flat_map(|tls| tls.items("validation.caCertificateRefs"));
                contents
                    .extend(authorities.map(|reference| (kinds::CONFIG_MAP, reference.target(namespace))));
                let for_backends = object.pointer("/spec/tls/backend/clientCertificateRef");
                (kinds::SECRET, certificates.chain(for_backends).collect())
            }
            "ListenerSet" => (kinds::SECRET, certificates.collect()),
            "TykOasApiDefinition" if !object.items("spec.targetRefs").is_empty() => {
                (kinds::CONFIG_MAP, vec![object.at("spec.tykOAS.configmapRef")])
            }
            _ => continue,
        };
        contents.extend(
            references
                .into_iter()
                .map(|reference| (kind, reference.target(namespace))),
        );
    }
    contents
}

/// Gives a namespace to the manifests that have none, as `kubectl apply -n` does.
pub(super) fn fill_namespace(manifests: &mut [Found], namespace: &str) {
    for Found { value, .. } in manifests {
        let is_cluster_wide = ["GatewayClass", "IngressClass", "Namespace"].contains(&value.text("kind"));
        if !is_cluster_wide && let Some(Value::Object(metadata)) = value.get_mut("metadata") {
            metadata.entry("namespace").or_insert_with(|| namespace.into());
        }
    }
}

/// Replaces live objects by the manifests of the same name. A replaced object keeps its age, which decides conflicts; a
/// new one is the youngest.
fn overlay(live: &[&Value], manifests: &[Found]) -> Vec<Found> {
    let identify = |object: &Value| {
        (
            object.text("kind").to_owned(),
            object.text_or("metadata.namespace", "default").to_owned(),
            object.text("metadata.name").to_owned(),
        )
    };
    let mut live: BTreeMap<_, &Value> = live.iter().map(|object| (identify(object), *object)).collect();
    let mut objects = manifests.to_vec();
    for Found { value, .. } in &mut objects {
        let replaced = live.remove(&identify(value));
        if let Some(Value::Object(metadata)) = value.get_mut("metadata") {
            let created = replaced.map_or("9999-01-01T00:00:00Z", |old| {
                old.text("metadata.creationTimestamp")
            });
            metadata.insert("creationTimestamp".to_owned(), created.into());
            metadata.extend(replaced.map(|old| ("uid".to_owned(), old.at("metadata.uid").clone())));
        }
    }
    objects.extend(live.into_values().map(|value| Found {
        place: Place {
            source: format!("{} in the cluster", value.title()),
            document: 1,
            line: None,
            item: None,
        },
        value: value.clone(),
    }));
    objects
}
