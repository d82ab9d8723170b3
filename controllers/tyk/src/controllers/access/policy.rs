//! Plans and reports for `tyk-securitypolicy`. Sends no request.

use reconcile_kit::{
    Controller, End, ErrorClass, Outcome, Plan, ReconcileError, Report, Request, StatusField,
    status::{StatusContract, StatusMode, progress::OBSERVED_GENERATION},
};
use routewright_crds::SecurityPolicy;
use serde_json::{Value, json};

use super::{
    board::find_named_route,
    cached::CachedPolicy,
    places::{TRANSACTION, report_error, report_ready},
};
use crate::{
    access::{
        AccessFault, READY, build_ready,
        last_valid::find_valid,
        policy::{Granted, NamedRoute, check_policy, is_claimed, is_inactive, list_routes},
    },
    controllers::report::note_unknown,
    index::Index,
    objects::Key,
};

pub(super) const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-tyk-securitypolicy",
    conditions: &[READY],
    fields: &["pol_id", "linked_apis", TRANSACTION, OBSERVED_GENERATION],
    mode: StatusMode::Apply,
};

/// What becomes of a policy.
#[derive(Debug, PartialEq)]
pub(in crate::controllers) enum PolicyGoal {
    /// Every Tyk of its routes gets it in this form, which has the last valid spec.
    Serve(Box<SecurityPolicy>),
    /// No valid spec is known, so Tyk keeps it as it is.
    Keep,
    /// It is being deleted.
    Remove,
    /// It is meant for another operator.
    Release,
}

#[derive(Debug, PartialEq)]
pub(in crate::controllers) struct PolicyPlan {
    pub(super) goal: PolicyGoal,
    /// The routes of the spec that Tyk gets.
    pub(super) routes: Vec<(Key, NamedRoute)>,
    /// The faults of the present spec.
    pub(super) faults: Vec<AccessFault>,
}

#[derive(Debug)]
pub(in crate::controllers) enum PolicyDone {
    /// The status stays as it is.
    Silent(Outcome),
    /// The policy has left this installation.
    Withdrawn,
    Judged {
        granted: Option<Granted>,
        faults: Vec<AccessFault>,
        outcome: Outcome,
    },
}

pub(in crate::controllers) struct SecurityPolicyController {
    pub(super) index: Index,
    /// The controllerName of this installation.
    pub(super) controller: String,
}

impl SecurityPolicyController {
    fn find_routes(&self, policy: &SecurityPolicy) -> Result<Vec<(Key, NamedRoute)>, ReconcileError> {
        let mut routes = Vec::new();
        for route in list_routes(policy) {
            let unread = || {
                ReconcileError::new(
                    ErrorClass::NotReady,
                    format!("{} has not been read yet", route.route_title()),
                )
            };
            // The answer about another namespace would tell a tenant which routes it has.
            let named = match policy.metadata.namespace.as_ref() == Some(&route.namespace) {
                true => find_named_route(&self.index, &route).ok_or_else(unread)?,
                false => NamedRoute::Missing,
            };
            routes.push((route, named));
        }
        Ok(routes)
    }
}

impl Controller for SecurityPolicyController {
    type Object = CachedPolicy;
    type Plan = PolicyPlan;
    type Done = PolicyDone;
    const NAME: &'static str = "tyk-securitypolicy";

    async fn plan(&self, request: &Request<CachedPolicy>) -> Result<Plan<PolicyPlan>, ReconcileError> {
        let policy = &*request.object;
        let mut plan = PolicyPlan {
            goal: PolicyGoal::Remove,
            routes: Vec::new(),
            faults: Vec::new(),
        };
        if request.deleting {
            return Ok(Plan::new(plan));
        }
        plan.routes = self.find_routes(policy)?;
        if !is_claimed(policy, &plan.routes) {
            plan.goal = PolicyGoal::Release;
            return Ok(Plan::new(plan));
        }
        plan.faults = check_policy(policy);
        plan.goal = PolicyGoal::Keep;
        if let Some(valid) = find_valid(policy, &self.controller) {
            if !plan.faults.is_empty() {
                plan.routes = self.find_routes(&valid)?;
            }
            plan.goal = PolicyGoal::Serve(Box::new(valid.into_owned()));
        }
        Ok(Plan::new(plan))
    }

    fn report(&self, policy: &CachedPolicy, end: End<'_, Self>) -> Report {
        // The condition of a claimed policy names its other unknown fields.
        note_unknown(report_end(policy, end), policy.extra.unknown.as_deref(), false)
    }
}

fn report_end(policy: &SecurityPolicy, end: End<'_, SecurityPolicyController>) -> Report {
    let (granted, faults, outcome) = match end {
        End::Held(_) => return Report::untouched(Outcome::Done),
        End::Failed(error) => return report_error(error),
        End::Settled { done, .. } => match done {
            PolicyDone::Silent(Outcome::Done) => return Report::without_verdict(policy),
            PolicyDone::Silent(outcome) => return Report::untouched(outcome.clone()),
            PolicyDone::Withdrawn => {
                let clear = |report: Report, field: &&'static str| report.field(field, StatusField::Clear);
                return ["linked_apis", TRANSACTION]
                    .iter()
                    .fold(Report::new(Outcome::Done), clear)
                    .observing(&policy.metadata);
            }
            PolicyDone::Judged {
                granted,
                faults,
                outcome,
            } => (granted, faults, outcome),
        },
    };
    let success = match granted {
        _ if is_inactive(policy) => "Tyk rejects every client of this policy, as its spec asks",
        Some(granted) if granted.is_jwt => "Tyk applies the policy to the tokens whose definition names it",
        _ => "Tyk applies the policy to its keys",
    };
    let note = match policy.spec.throttle_retry_limit {
        Some(1..) => "; with the fixed-window limiter, each repetition of a throttled request counts twice",
        _ => "",
    };
    let report = report_ready(build_ready(faults, &format!("{success}{note}")), outcome.clone())
        .observing(&policy.metadata);
    let Some(granted) = granted else {
        // Tyk Operator's CRD requires an id.
        let id = policy.status.as_ref().and_then(|status| status.pol_id.clone());
        return report.field("pol_id", StatusField::Set(id.unwrap_or_default().into()));
    };
    let link =
        |route: &Key| json!({"kind": route.owner_kind(), "namespace": route.namespace, "name": route.name});
    let linked = match granted.routes.is_empty() {
        true => StatusField::Clear,
        false => StatusField::Set(granted.routes.iter().map(link).collect::<Value>()),
    };
    report
        .field("pol_id", StatusField::Set(granted.id.clone().into()))
        .field("linked_apis", linked)
}
