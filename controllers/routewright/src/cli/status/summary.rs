//! Summarizes a cluster: its installations, the served kinds, and the objects by reason. Pure.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use routewright_garage::exposure::{class::ClassState, condition::CONDITION};
use routewright_tyk::{controllers::CERTIFICATE_EXPIRED, objects::Key};
use serde::Serialize;
use serde_json::Value;

use super::findings::{ObjectFinding, Surroundings};
use crate::cli::{
    diagnosis::{
        absence::{check_namespace, report_no_deployment},
        conditions::{find_condition, summarize, summarize_current},
        demands::{RuleDemands, list_demands},
        extensions::list_if_relevant,
        find_class_context, find_parent_entry, is_tyk_class,
        link::{Health, Link},
        lookalikes::separate_lookalikes,
        operator::{Installation, ProcessState},
    },
    snapshot::{Fields, Gap, ObjectKind, Snapshot, kinds},
};

const MAX_EXAMPLES: usize = 3;

/// The result of `status`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterSummary {
    /// The context and the address of the API server.
    pub cluster: String,
    /// The version of Kubernetes.
    pub kubernetes: String,
    /// The version of this program.
    pub client_version: &'static str,
    /// The namespace of the counted objects; empty for all.
    pub namespace: String,
    /// The installations.
    pub operators: Vec<OperatorSummary>,
    /// Whether the API server serves each kind. A kind that the user may not list is left out.
    pub served: BTreeMap<&'static str, bool>,
    /// The objects by kind and reason.
    pub objects: Vec<ReasonCount>,
    /// What each served rule of a route on Tyk demands.
    pub rules: Vec<RuleDemands>,
    /// The parts that are absent or could not be read.
    pub notes: Vec<Link>,
}

/// One installation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OperatorSummary {
    /// `namespace/name` of the Deployment.
    pub name: String,
    /// The version that the chart installed.
    pub version: String,
    /// The operator's image.
    pub image: String,
    /// The enabled features.
    pub features: Vec<String>,
    /// The watched namespaces; empty for all.
    pub namespaces: Vec<String>,
    /// The Pod that leads.
    pub leader: Option<String>,
    /// The findings about replicas, leader, controllers and watches.
    pub health: Vec<Link>,
    /// The controllers and watches.
    #[serde(flatten)]
    pub process: ProcessState,
}

/// The objects of one kind that have the same reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ReasonCount {
    /// The kind.
    pub kind: &'static str,
    /// The health of the reason.
    pub state: Health,
    /// The reason of each object's worst condition.
    pub reason: String,
    /// The number of objects.
    pub count: usize,
    /// The first objects, as `namespace/name`.
    pub examples: Vec<String>,
    /// The start of the oldest fault, if the cluster records it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
}

/// Returns the namespace to list: the requested one, or all, or `fallback` for a user who may list nothing in all.
pub fn choose_namespace<'a>(snapshot: &Snapshot, requested: Option<&'a str>, fallback: &'a str) -> &'a str {
    requested.unwrap_or_else(|| {
        let lists = [kinds::BUCKET, kinds::ROUTE].map(|kind| snapshot.list(kind, ""));
        let is_denied = lists.iter().all(Result::is_err)
            && lists.iter().any(|list| matches!(list, Err(Gap::Forbidden(_))));
        if is_denied { fallback } else { "" }
    })
}

/// Summarizes the objects of a namespace, or of all if the name is empty. Only `reads_secrets` finds certificates that end soon.
pub fn summarize_cluster(
    snapshot: &Snapshot,
    cluster: String,
    namespace: &str,
    reads_secrets: bool,
) -> ClusterSummary {
    let mut summary = ClusterSummary {
        cluster,
        kubernetes: snapshot.read_version().unwrap_or_else(|_| "unknown".to_owned()),
        client_version: env!("CARGO_PKG_VERSION"),
        namespace: namespace.to_owned(),
        ..ClusterSummary::default()
    };
    match separate_lookalikes(snapshot) {
        Ok((found, _)) if found.is_empty() => summary.notes.push(report_no_deployment(snapshot)),
        Ok((found, lookalikes)) => {
            summary.notes.extend(lookalikes);
            summary.operators = found
                .iter()
                .map(|one| summarize_operator(snapshot, one))
                .collect()
        }
        Err(gap) => summary.notes.push(Link::unknown("Operator", gap)),
    }
    summary.notes.extend(check_namespace(snapshot, namespace));
    let lists: Vec<_> = kinds::DIAGNOSED
        .iter()
        .map(|(kind, _)| (*kind, list_if_relevant(snapshot, *kind, namespace)))
        .collect();
    let relevance = Relevance::of(snapshot);
    let surroundings = Surroundings::read(snapshot, namespace, reads_secrets);
    if !snapshot.is_complete() {
        return summary;
    }
    for (kind, list) in lists {
        match list {
            Ok(objects) => {
                summary.served.insert(kind.name, true);
                summary
                    .rules
                    .extend(objects.iter().flat_map(|object| relevance.list_rules(object)));
                summary
                    .objects
                    .extend(count_by_reason(kind, objects, &relevance, &surroundings));
            }
            Err(Gap::NotServed) => drop(summary.served.insert(kind.name, false)),
            Err(gap) => summary.notes.push(Link::unknown(kind.name, gap)),
        }
    }
    summary
}

fn summarize_operator(snapshot: &Snapshot, one: &Installation<'_>) -> OperatorSummary {
    OperatorSummary {
        name: one.deployment.key().to_string(),
        version: one.version().to_owned(),
        image: one.image().to_owned(),
        features: one.features(),
        namespaces: one.namespaces().into_iter().map(str::to_owned).collect(),
        leader: one
            .find_leader(snapshot)
            .ok()
            .flatten()
            .map(|pod| pod.text("metadata.name").to_owned()),
        health: one.judge(snapshot),
        process: one.read_process(snapshot).ok().flatten().unwrap_or_default(),
    }
}

/// Knows the classes and Gateways of other controllers. An object that the user cannot attribute counts as Routewright's.
pub struct Relevance {
    foreign_classes: BTreeSet<String>,
    foreign_gateways: BTreeSet<Key>,
    contexts: BTreeSet<Key>,
    /// The controllerNames of Routewright's classes.
    controllers: BTreeSet<String>,
}

impl Relevance {
    /// Reads all classes and Gateways.
    pub fn of(snapshot: &Snapshot) -> Self {
        let classes = snapshot.list(kinds::GATEWAY_CLASS, "").unwrap_or_default();
        let foreign = classes.iter().filter(|class| !is_tyk_class(class));
        let foreign_classes: BTreeSet<String> = foreign.map(|class| class.key().name.clone()).collect();
        let gateways = snapshot.list(kinds::GATEWAY, "").unwrap_or_default().iter();
        let gateways =
            gateways.filter(|gateway| foreign_classes.contains(gateway.text("spec.gatewayClassName")));
        Self {
            foreign_gateways: gateways.map(Fields::key).collect(),
            contexts: classes.iter().filter_map(find_class_context).collect(),
            controllers: classes
                .iter()
                .filter(|class| is_tyk_class(class))
                .map(|class| class.text("spec.controllerName").to_owned())
                .collect(),
            foreign_classes,
        }
    }

    /// Whether Routewright reports on an object, or should.
    pub fn covers(&self, object: &Value) -> bool {
        match object.text("kind") {
            "GatewayClass" => !self.foreign_classes.contains(object.text("metadata.name")),
            "Gateway" => !self.foreign_gateways.contains(&object.key()),
            "ListenerSet" => self.covers_parent(object, object.at("spec.parentRef")),
            "BackendTLSPolicy" => !object.items("status.ancestors").is_empty(),
            "HTTPRoute" | "GRPCRoute" => object
                .items("spec.parentRefs")
                .iter()
                .any(|parent| self.covers_parent(object, parent)),
            "OperatorContext" => {
                self.contexts.contains(&object.key()) && !object.items("status.conditions").is_empty()
            }
            "TykOasApiDefinition" => !object.items("spec.targetRefs").is_empty(),
            "SecurityPolicy" | "TykSession" => !object.items("status.conditions").is_empty(),
            _ => true,
        }
    }

    /// Lists the rules that Routewright serves; none for an object that is no route.
    fn list_rules(&self, route: &Value) -> Vec<RuleDemands> {
        let entries = route.items("status.parents").iter();
        let ours = entries.filter(|entry| self.controllers.contains(entry.text("controllerName")));
        ours.flat_map(|entry| list_demands(route, entry)).collect()
    }

    fn covers_parent(&self, child: &Value, parent: &Value) -> bool {
        match parent.text_or("kind", "Gateway") {
            "Gateway" => !self
                .foreign_gateways
                .contains(&parent.target(child.text("metadata.namespace"))),
            kind => kind == "ListenerSet",
        }
    }
}

/// Returns the health and the reason of an object's worst condition. Those of parents and listeners count too.
pub fn judge_object(object: &Value) -> (Health, &str) {
    let mut verdicts = match (object.text("kind"), object.items("status.conditions")) {
        ("BackendTLSPolicy", _) => {
            let entries = object.items("status.ancestors").iter();
            entries
                .map(|entry| summarize_current(object, entry.items("conditions")))
                .collect()
        }
        ("HTTPRoute" | "GRPCRoute", _) => {
            let entries = object
                .items("spec.parentRefs")
                .iter()
                .map(|parent| find_parent_entry(object, parent));
            entries
                .map(|entry| summarize_current(object, entry.map_or(&[], |entry| entry.items("conditions"))))
                .collect()
        }
        // Another operator may report only a phase.
        (_, []) if matches!(object.text("status.phase"), "Running" | "Ready") => {
            vec![(Health::Ok, object.text("status.phase"))]
        }
        (_, conditions) => vec![summarize_current(object, conditions)],
    };
    verdicts.extend(
        object
            .items("status.listeners")
            .iter()
            .map(|listener| judge_listener(object, listener.items("conditions"))),
    );
    let exposed = find_condition(object.items("status.conditions"), CONDITION);
    if exposed.is_some_and(|exposed| ClassState::is_missing_in(exposed.text("message"))) {
        verdicts.push((Health::Warning, "IngressClassMissing"));
    }
    // The listener's own reason says more.
    verdicts.sort_by_key(|(_, reason)| matches!(*reason, "ListenersNotValid" | "Invalid"));
    if !object.at("metadata.deletionTimestamp").is_null() {
        verdicts.push((Health::Warning, "Deleting"));
    }
    verdicts
        .into_iter()
        .rev()
        .max_by_key(|(health, _)| *health)
        .unwrap_or_else(|| summarize(&[]))
}

/// Gateway API has no reason of its own for an expired certificate.
fn judge_listener<'a>(owner: &Value, conditions: &'a [Value]) -> (Health, &'a str) {
    let has_expired = conditions
        .iter()
        .any(|one| one.text("message").contains(CERTIFICATE_EXPIRED));
    match summarize_current(owner, conditions) {
        (health, "Invalid") if has_expired => (health, "CertificateExpired"),
        verdict => verdict,
    }
}

fn count_by_reason(
    kind: ObjectKind,
    objects: &[Value],
    relevance: &Relevance,
    surroundings: &Surroundings<'_>,
) -> Vec<ReasonCount> {
    let mut groups = BTreeMap::new();
    for object in objects.iter().filter(|object| relevance.covers(object)) {
        let own = ObjectFinding::of_conditions(object, judge_object(object));
        let outer = surroundings
            .find_fault(object)
            .filter(|outer| own.state != Health::Broken && outer.state >= own.state);
        let ObjectFinding { state, reason, since } = outer.unwrap_or(own);
        let group = groups.entry((state, reason)).or_insert_with(|| ReasonCount {
            kind: kind.name,
            state,
            reason: reason.to_owned(),
            count: 0,
            examples: Vec::new(),
            since: None,
        });
        group.count += 1;
        group.since = group.since.take().into_iter().chain(since.map(Time)).min();
        if group.count <= MAX_EXAMPLES {
            group.examples.push(object.key().to_string());
        }
    }
    groups.into_values().collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_status_of_an_older_spec_is_not_healthy() {
        let ready = json!({"type": "Ready", "status": "True", "reason": "KeyReady", "observedGeneration": 1});
        for (generation, verdict) in [
            (1, (Health::Ok, "KeyReady")),
            (2, (Health::Broken, "StatusOutdated")),
        ] {
            let key = json!({"metadata": {"generation": generation}, "status": {"conditions": [ready]}});
            assert_eq!(judge_object(&key), verdict);
        }
    }
}
