//! `tyk-backendtlspolicy`: writes this installation's entries in the status of BackendTLSPolicies. The model decides them.

use reconcile_kit::{
    Controller, End, Entries, Entry, Limits, Outcome, Plan, ReconcileError, Report, Request, StatusField,
    status::{StatusContract, StatusMode},
};
use serde_json::{Map, Value, json};

use super::report::report_without_status;
use crate::{
    index::{Answer, Index, WatchedPolicy},
    objects::{GATEWAY_GROUP, Key},
    verdict::PolicyVerdict,
};

/// The status fields that this controller owns. The list of ancestors is atomic, and other controllers write it too.
pub(super) const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-tyk-backendtlspolicy",
    conditions: &["Accepted", "ResolvedRefs"],
    fields: &["ancestors"],
    mode: StatusMode::Patch,
};

/// The schema's limits: entries of all controllers together, and conditions per entry.
const LIMITS: Limits = Limits {
    entries: 16,
    conditions: 8,
};

pub(super) struct PolicyController {
    pub index: Index,
    pub controller_name: String,
}

impl Controller for PolicyController {
    type Object = WatchedPolicy;
    type Plan = Answer<PolicyVerdict>;
    type Done = ();
    const NAME: &'static str = "tyk-backendtlspolicy";

    async fn plan(&self, request: &Request<WatchedPolicy>) -> Result<Plan<Self::Plan>, ReconcileError> {
        Ok(Plan::new(self.index.policy(&request.object.key())))
    }

    fn report(&self, _: &WatchedPolicy, end: End<'_, Self>) -> Report {
        let verdict = match end {
            End::Settled {
                plan: Answer::Known(verdict),
                ..
            } => Some(verdict),
            // No route uses the Service now, so earlier entries go.
            End::Settled {
                plan: Answer::None, ..
            } => None,
            end => return report_without_status(end),
        };
        let entries = verdict.into_iter().flat_map(|verdict| {
            verdict.gateways.iter().map(|gateway| Entry {
                identity: format_ancestor(gateway),
                rest: Map::new(),
                conditions: verdict.conditions.clone(),
            })
        });
        let entries = Entries {
            ours: Some(("controllerName", self.controller_name.clone())),
            identity: "ancestorRef",
            entries: entries.collect(),
            limits: LIMITS,
        };
        Report::new(Outcome::Done).field("ancestors", StatusField::Entries(entries))
    }
}

/// Returns the `ancestorRef` of a Gateway.
pub fn format_ancestor(gateway: &Key) -> Value {
    json!({"group": GATEWAY_GROUP, "kind": "Gateway", "namespace": gateway.namespace, "name": gateway.name})
}
