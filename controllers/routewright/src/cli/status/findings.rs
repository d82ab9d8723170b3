//! Adds to an object's conditions what else raises an alert, and finds since when a fault has lasted. Pure.

use std::collections::BTreeMap;

use jiff::Timestamp;
use routewright_tyk::objects::Key;
use serde_json::Value;

use crate::cli::{
    diagnosis::{
        conditions::judge,
        count_ready,
        expiry::{CERTIFICATE_ENDS, NOTICE, find_ending_certificate},
        judge_quota,
        link::Health,
    },
    snapshot::{Fields, Snapshot, kinds},
};

/// The state of one object.
pub(super) struct ObjectFinding<'a> {
    pub(super) state: Health,
    pub(super) reason: &'a str,
    /// The start of the fault, if the cluster records it.
    pub(super) since: Option<Timestamp>,
}

impl<'a> ObjectFinding<'a> {
    /// Dates a verdict by the oldest unhealthy condition of the object, its parents and its listeners.
    pub(super) fn of_conditions(object: &Value, (state, reason): (Health, &'a str)) -> Self {
        let status = object.at("status");
        let entries = ["parents", "ancestors", "listeners"]
            .into_iter()
            .flat_map(|list| status.items(list));
        let conditions = entries
            .chain([status])
            .flat_map(|entry| entry.items("conditions"));
        let faults = conditions.filter(|one| state != Health::Ok && judge(one) == state);
        let since = faults
            .filter_map(|one| read_time(one, "lastTransitionTime"))
            .min();
        // The default conditions of Gateway API date from 1970.
        let since =
            since.map(|since| since.max(read_time(object, "metadata.creationTimestamp").unwrap_or(since)));
        Self {
            state,
            reason,
            since: since.or_else(|| read_time(object, "metadata.deletionTimestamp")),
        }
    }
}

fn read_time(value: &Value, path: &str) -> Option<Timestamp> {
    value.text(path).parse().ok()
}

/// Finds the faults that no condition reports.
pub(super) struct Surroundings<'a> {
    snapshot: &'a Snapshot,
    /// The EndpointSlices of each Service.
    slices: BTreeMap<Key, Vec<&'a Value>>,
    reads_secrets: bool,
}

impl<'a> Surroundings<'a> {
    pub(super) fn read(snapshot: &'a Snapshot, namespace: &str, reads_secrets: bool) -> Self {
        let mut slices: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for slice in snapshot
            .list(kinds::ENDPOINT_SLICE, namespace)
            .unwrap_or_default()
        {
            let service = slice
                .at("metadata.labels")
                .get("kubernetes.io/service-name")
                .and_then(Value::as_str);
            let key = Key::new(slice.text("metadata.namespace"), service.unwrap_or_default());
            slices.entry(key).or_default().push(slice);
        }
        Self {
            snapshot,
            slices,
            reads_secrets,
        }
    }

    pub(super) fn find_fault(&self, object: &Value) -> Option<ObjectFinding<'static>> {
        let (state, reason, since) = match object.text("kind") {
            "GarageBucket" => {
                let reason = judge_quota(object)?.as_str();
                (Health::Warning, reason, self.date_event(object, reason))
            }
            "Gateway" | "ListenerSet" if self.reads_secrets => {
                let ending = find_ending_certificate(self.snapshot, object)?;
                (
                    Health::Warning,
                    CERTIFICATE_ENDS,
                    ending.end.checked_sub(NOTICE).ok(),
                )
            }
            "HTTPRoute" | "GRPCRoute" => {
                let changes = self
                    .find_empty_backend(object)?
                    .iter()
                    .flat_map(|slice| slice.items("metadata.managedFields"));
                (
                    Health::Broken,
                    "NoEndpoints",
                    changes.filter_map(|change| read_time(change, "time")).max(),
                )
            }
            _ => return None,
        };
        Some(ObjectFinding { state, reason, since })
    }

    /// Returns the slices of a Service that gets requests of a route, and has no ready endpoint.
    fn find_empty_backend(&self, route: &Value) -> Option<&Vec<&'a Value>> {
        let backends = route
            .items("spec.rules")
            .iter()
            .flat_map(|rule| rule.items("backendRefs"));
        backends
            .filter(|backend| *backend.at("weight") != 0)
            .filter_map(|backend| self.slices.get(&backend.target(route.text("metadata.namespace"))))
            .find(|slices| slices.iter().all(|slice| count_ready(slice) == 0))
    }

    fn date_event(&self, object: &Value, reason: &str) -> Option<Timestamp> {
        let (namespace, fields) = (object.text("metadata.namespace"), format!("reason={reason}"));
        let events = self
            .snapshot
            .select(kinds::EVENT, namespace, ("", &fields), None)
            .ok()?;
        let own = events
            .iter()
            .filter(|event| event.at("involvedObject.uid") == object.at("metadata.uid"));
        own.filter_map(|event| read_time(event, "metadata.creationTimestamp"))
            .max()
    }
}
