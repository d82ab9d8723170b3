//! Plans and reports for `tyk-securitypolicy`. Sends no request.

use reconcile_kit::{
    Controller, End, ErrorClass, Outcome, Plan, ReconcileError, Report, Request, StatusField,
    status::{StatusContract, StatusMode},
};
use routewright_crds::SecurityPolicy;
use serde_json::{Value, json};

use super::places::{TRANSACTION, report_error, report_ready};
use crate::{
    access::{
        AccessFault, READY, build_ready,
        policy::{Granted, NamedRoute, check_policy, is_claimed, is_inactive, list_routes},
    },
    index::{Answer, Index},
    objects::Key,
};

pub(super) const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-tyk-securitypolicy",
    conditions: &[READY],
    fields: &["pol_id", "linked_apis", TRANSACTION],
    mode: StatusMode::Apply,
};

/// What becomes of a policy.
#[derive(Debug, PartialEq)]
pub(in crate::controllers) enum PolicyGoal {
    /// Every Tyk of its routes gets it.
    Serve,
    /// Its spec has these faults, so Tyk keeps it as it is.
    Keep(Vec<AccessFault>),
    /// It is being deleted.
    Remove,
    /// It is meant for another operator.
    Release,
}

#[derive(Debug, PartialEq)]
pub(in crate::controllers) struct PolicyPlan {
    pub(super) goal: PolicyGoal,
    pub(super) routes: Vec<(Key, NamedRoute)>,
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

pub(in crate::controllers) struct SecurityPolicyController(pub(super) Index);

impl SecurityPolicyController {
    fn find_route(&self, route: &Key) -> Option<NamedRoute> {
        Some(match self.0.route(route) {
            Answer::Known(verdict) => NamedRoute::Ours(verdict),
            Answer::Pending(..) => return None,
            Answer::None if self.0.exists(route)? => NamedRoute::Foreign,
            Answer::None => NamedRoute::Missing,
        })
    }
}

impl Controller for SecurityPolicyController {
    type Object = SecurityPolicy;
    type Plan = PolicyPlan;
    type Done = PolicyDone;
    const NAME: &'static str = "tyk-securitypolicy";

    async fn plan(&self, request: &Request<SecurityPolicy>) -> Result<Plan<PolicyPlan>, ReconcileError> {
        let policy = &*request.object;
        let mut routes = Vec::new();
        for route in list_routes(policy).into_iter().filter(|_| !request.deleting) {
            let unread = || {
                ReconcileError::new(
                    ErrorClass::NotReady,
                    format!("{} has not been read yet", route.route_title()),
                )
            };
            // The answer about another namespace would tell a tenant which routes it has.
            let named = match policy.metadata.namespace.as_ref() == Some(&route.namespace) {
                true => self.find_route(&route).ok_or_else(unread)?,
                false => NamedRoute::Missing,
            };
            routes.push((route, named));
        }
        let goal = match check_policy(policy) {
            _ if request.deleting => PolicyGoal::Remove,
            _ if !is_claimed(policy, &routes) => PolicyGoal::Release,
            faults if faults.is_empty() => PolicyGoal::Serve,
            faults => PolicyGoal::Keep(faults),
        };
        Ok(Plan::new(PolicyPlan { goal, routes }))
    }

    fn report(&self, policy: &SecurityPolicy, end: End<'_, Self>) -> Report {
        let (granted, faults, outcome) = match end {
            End::Held(_) => return Report::untouched(Outcome::Done),
            End::Failed(error) => return report_error(error),
            End::Settled { done, .. } => match done {
                PolicyDone::Silent(outcome) => return Report::untouched(outcome.clone()),
                PolicyDone::Withdrawn => {
                    let clear =
                        |report: Report, field: &&'static str| report.field(field, StatusField::Clear);
                    return ["linked_apis", TRANSACTION]
                        .iter()
                        .fold(Report::new(Outcome::Done), clear);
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
            Some(granted) if granted.is_jwt => {
                "Tyk applies the policy to the tokens whose definition names it"
            }
            _ => "Tyk applies the policy to its keys",
        };
        let report = report_ready(build_ready(faults, success), outcome.clone());
        let Some(granted) = granted else {
            // Tyk Operator's CRD requires an id.
            let id = policy.status.as_ref().and_then(|status| status.pol_id.clone());
            return report.field("pol_id", StatusField::Set(id.unwrap_or_default().into()));
        };
        let link = |route: &Key| json!({"kind": route.route_kind(), "namespace": route.namespace, "name": route.name});
        let linked = match granted.routes.is_empty() {
            true => StatusField::Clear,
            false => StatusField::Set(granted.routes.iter().map(link).collect::<Value>()),
        };
        report
            .field("pol_id", StatusField::Set(granted.id.clone().into()))
            .field("linked_apis", linked)
    }
}
