//! The names, labels and annotations of the objects of one data plane.

use std::collections::BTreeMap;

use reconcile_kit::{ApiKind, Desired, children::plan::ApplyOptions};
use serde_json::{Value, json};

use crate::{
    data_plane::managed,
    objects::{Key, managed::Infrastructure},
};

/// The label that selects the Pods of one Deployment; its value is the Deployment's name.
pub const WORKLOAD_LABEL: &str = "routewright.dev/data-plane";
/// The annotation with the name of the Gateway, which can be too long for a label.
pub(super) const GATEWAY_ANNOTATION: &str = "routewright.dev/gateway";
/// The labels that Gateway API asks for.
const GATEWAY_LABEL: &str = "gateway.networking.k8s.io/gateway-name";
const CLASS_LABEL: &str = "gateway.networking.k8s.io/gateway-class-name";
/// The prefix of the operator's own labels and annotations.
pub(super) const OWN_PREFIX: &str = "routewright.dev/";
const MAX_LABEL_VALUE: usize = 63;

/// Keys of `spec.infrastructure` that are not copied: the operator's own, and those that lift a Pod's confinement.
const WITHHELD_PREFIXES: [&str; 4] = [
    OWN_PREFIX,
    "container.apparmor.security.beta.kubernetes.io/",
    "container.seccomp.security.alpha.kubernetes.io/",
    "seccomp.security.alpha.kubernetes.io/",
];

/// The port of the generated Redis.
pub(super) const REDIS_PORT: u16 = 6379;

/// The names of a Gateway's objects.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Names {
    pub gateway: Key,
    /// The namespace, and the name of everything that belongs to Tyk's Pods.
    pub tyk: Key,
    pub control: String,
    pub redis: String,
}

impl Names {
    pub(super) fn of(gateway: &Key) -> Self {
        let tyk = managed::name_objects(gateway);
        Self {
            gateway: gateway.clone(),
            control: managed::name_control_service(&tyk),
            redis: format!("{}-redis", tyk.name),
            tyk,
        }
    }
}

/// The metadata that all objects and Pods of a data plane share.
pub(super) struct SharedMetadata {
    pub names: Names,
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
}

impl SharedMetadata {
    pub(super) fn new(gateway: &Key, class: &str, infrastructure: &Infrastructure) -> Self {
        let [mut labels, mut annotations] =
            [&infrastructure.labels, &infrastructure.annotations].map(|map| {
                let mut copied = map.clone();
                copied.retain(|key, _| !WITHHELD_PREFIXES.iter().any(|prefix| key.starts_with(prefix)));
                copied
            });
        for (label, name) in [(GATEWAY_LABEL, gateway.name.as_str()), (CLASS_LABEL, class)] {
            labels.remove(label);
            if name.len() <= MAX_LABEL_VALUE {
                labels.insert(label.to_owned(), name.to_owned());
            }
        }
        annotations.insert(GATEWAY_ANNOTATION.to_owned(), gateway.name.clone());
        Self {
            names: Names::of(gateway),
            labels,
            annotations,
        }
    }

    /// Returns a child with this metadata.
    pub(super) fn build_child(&self, kind: ApiKind, name: &str, body: Value) -> Desired {
        Desired {
            kind,
            namespace: self.names.tyk.namespace.clone(),
            name: name.to_owned(),
            labels: self.labels.clone(),
            annotations: self.annotations.clone(),
            body,
            options: ApplyOptions::default(),
        }
    }

    /// Returns a child without the Gateway's annotations. Controllers of load balancers, DNS and tunnels act on those even on
    /// a Service of type ClusterIP, and would publish it.
    pub(super) fn build_private_child(&self, kind: ApiKind, name: &str, body: Value) -> Desired {
        let mut child = self.build_child(kind, name, body);
        child.annotations.retain(|key, _| key.starts_with(OWN_PREFIX));
        child
    }

    /// Returns the metadata of a Deployment's Pods. A new `revision` replaces them.
    pub(super) fn build_pod_metadata(&self, workload: &str, revision: &str) -> Value {
        let (mut labels, mut annotations) = (self.labels.clone(), self.annotations.clone());
        labels.insert(WORKLOAD_LABEL.to_owned(), workload.to_owned());
        annotations.insert("routewright.dev/credentials".to_owned(), revision.to_owned());
        json!({"labels": labels, "annotations": annotations})
    }
}

/// Returns the labels that select the Pods of a Deployment.
pub(super) fn select_pods(workload: &str) -> Value {
    json!({WORKLOAD_LABEL: workload})
}
