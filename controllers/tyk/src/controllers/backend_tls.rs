//! `tyk-backendtlspolicy`: writes this installation's entries in the status of BackendTLSPolicies. The model decides them.

use kube::Resource as _;
use reconcile_kit::{
    Condition, Controller, End, Entries, Entry, Limits, Object as _, Outcome, Plan, ReconcileError, Report,
    Request, StatusField,
    status::{StatusContract, StatusMode},
};
use serde_json::{Map, Value, json};

use super::report::{AWAIT_ROUTES, report_without_status};
use crate::{
    index::{Answer, Index, WatchedPolicy},
    objects::{GATEWAY_GROUP, Key, reported::was_true},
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

impl PolicyController {
    /// Withholds Accepted from a new generation while a route's older APIs may send plain text. Later edits of routes cannot
    /// do that, so they do not take Accepted back.
    fn await_routes(&self, policy: &WatchedPolicy, conditions: &mut [Condition]) -> Outcome {
        let written = policy.status_field("ancestors");
        let entry = ("controllerName", self.controller_name.as_str());
        if was_true(written.as_ref(), entry, "Accepted", policy.meta().generation) {
            return Outcome::Done;
        }
        let is_accepted = |one: &&mut Condition| one.type_ == "Accepted" && one.status == true.into();
        let Some(accepted) = conditions.iter_mut().find(is_accepted) else {
            return Outcome::Done;
        };
        let Some(route) = self.index.find_route_behind_policy(&policy.key()) else {
            return Outcome::Done;
        };
        let message = format!(
            "Tyk may still send plain text, until {} has its new APIs; if this lasts, see its status",
            route.route_title()
        );
        *accepted = Condition::new("Accepted", false, "Pending", message);
        AWAIT_ROUTES
    }
}

impl Controller for PolicyController {
    type Object = WatchedPolicy;
    type Plan = Answer<PolicyVerdict>;
    type Done = ();
    const NAME: &'static str = "tyk-backendtlspolicy";

    async fn plan(&self, request: &Request<WatchedPolicy>) -> Result<Plan<Self::Plan>, ReconcileError> {
        Ok(Plan::new(self.index.policy(&request.object.key())))
    }

    fn report(&self, policy: &WatchedPolicy, end: End<'_, Self>) -> Report {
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
        let mut conditions = verdict
            .map(|verdict| verdict.conditions.clone())
            .unwrap_or_default();
        let outcome = self.await_routes(policy, &mut conditions);
        let entries = verdict.into_iter().flat_map(|verdict| {
            verdict.gateways.iter().map(|gateway| Entry {
                identity: format_ancestor(gateway),
                rest: Map::new(),
                conditions: conditions.clone(),
            })
        });
        let entries = Entries {
            ours: Some(("controllerName", self.controller_name.clone())),
            identity: "ancestorRef",
            entries: entries.collect(),
            limits: LIMITS,
        };
        Report::new(outcome).field("ancestors", StatusField::Entries(entries))
    }
}

/// Returns the `ancestorRef` of a Gateway.
pub fn format_ancestor(gateway: &Key) -> Value {
    json!({"group": GATEWAY_GROUP, "kind": "Gateway", "namespace": gateway.namespace, "name": gateway.name})
}
