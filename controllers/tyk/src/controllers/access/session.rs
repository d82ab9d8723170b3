//! Plans and reports for `tyk-session`: finds the Tyks that need a key, and its policies in each. Sends no request.

use kube::ResourceExt as _;
use reconcile_kit::{
    Controller, End, ErrorClass, Outcome, Plan, ReconcileError, Report, Request, StatusField,
    status::{StatusContract, StatusMode, progress::OBSERVED_GENERATION},
};
use routewright_crds::TykSession;

use super::{
    board::{PolicyBoard, PolicyResult},
    cached::CachedSession,
    places::{TRANSACTION, report_error, report_ready},
};
use crate::{
    access::{
        AccessFault, READY, build_ready,
        session::{KeySource, check_session, is_session_claimed, judge_policies, list_policies},
    },
    annotation::TykPlace,
    controllers::report::note_unknown,
    objects::Key,
};

pub(super) const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-tyk-session",
    conditions: &[READY],
    fields: &["keyHash", "secretName", TRANSACTION, OBSERVED_GENERATION],
    mode: StatusMode::Apply,
};

/// A Tyk that needs the key.
#[derive(Debug, PartialEq)]
pub(super) struct KeyTarget {
    pub(super) place: TykPlace,
    /// The ids of the key's policies there.
    pub(super) policies: Vec<String>,
    /// The labels of those that it has loaded.
    pub(super) labels: Vec<String>,
    /// Tyk refuses a key until it has one of them.
    pub(super) is_ready: bool,
}

/// What becomes of a key.
#[derive(Debug, PartialEq)]
pub(super) enum SessionGoal {
    /// These Tyks get it, and the others lose it.
    Serve(Vec<KeyTarget>),
    /// Its spec has faults, so Tyk keeps it as it is.
    Keep,
    /// It is being deleted.
    Remove,
    /// It is meant for another operator.
    Release,
}

#[derive(Debug, PartialEq)]
pub(super) struct SessionPlan {
    pub(super) goal: SessionGoal,
    /// The faults of the spec and of the policies.
    pub(super) faults: Vec<AccessFault>,
}

#[derive(Debug)]
pub(super) struct SessionDone {
    /// The faults of the Secret and of Tyk.
    pub(super) faults: Vec<AccessFault>,
    pub(super) hash: Option<String>,
    /// Some Tyk may still have a key of this object.
    pub(super) is_held: bool,
    pub(super) outcome: Outcome,
}

fn plan_session(session: &TykSession, policies: &[(Key, Option<PolicyResult>)]) -> SessionPlan {
    let state_of = |(policy, result): &(Key, Option<PolicyResult>)| {
        (policy.clone(), result.as_ref().map(|result| result.state.clone()))
    };
    let states: Vec<_> = policies.iter().map(state_of).collect();
    if !is_session_claimed(session, &states) {
        return SessionPlan {
            goal: SessionGoal::Release,
            faults: Vec::new(),
        };
    }
    let faults = check_session(session);
    if !faults.is_empty() {
        return SessionPlan {
            goal: SessionGoal::Keep,
            faults,
        };
    }
    let faults = judge_policies(&states);
    let results = policies.iter().filter_map(|(_, result)| result.as_ref());
    let mut targets: Vec<KeyTarget> = Vec::new();
    for result in results.filter(|result| !result.state.is_jwt) {
        for copy in &result.copies {
            let labels = result.state.labels.iter().filter(|_| copy.is_loaded).cloned();
            match targets
                .iter_mut()
                .find(|target| target.place.tyk == copy.place.tyk)
            {
                Some(target) => {
                    target.policies.push(copy.id.clone());
                    target.labels.extend(labels);
                    target.is_ready |= copy.is_loaded;
                }
                None => targets.push(KeyTarget {
                    place: copy.place.clone(),
                    policies: vec![copy.id.clone()],
                    labels: labels.collect(),
                    is_ready: copy.is_loaded,
                }),
            }
        }
    }
    SessionPlan {
        goal: SessionGoal::Serve(targets),
        faults,
    }
}

pub(super) struct SessionController {
    pub(super) board: PolicyBoard,
    pub(super) finalizer: String,
}

impl Controller for SessionController {
    type Object = CachedSession;
    type Plan = SessionPlan;
    type Done = SessionDone;
    const NAME: &'static str = "tyk-session";

    async fn plan(&self, request: &Request<CachedSession>) -> Result<Plan<SessionPlan>, ReconcileError> {
        if request.deleting {
            return Ok(Plan::new(SessionPlan {
                goal: SessionGoal::Remove,
                faults: Vec::new(),
            }));
        }
        let mut policies = Vec::new();
        for policy in list_policies(&request.object) {
            let result = self.board.find_result(&policy);
            if result.is_none() && self.board.exists(&policy) != Some(false) {
                let message = format!("SecurityPolicy {policy} has not been reconciled yet");
                return Err(ReconcileError::new(ErrorClass::NotReady, message));
            }
            policies.push((policy, result));
        }
        Ok(Plan::new(plan_session(&request.object, &policies)))
    }

    fn report(&self, session: &CachedSession, end: End<'_, Self>) -> Report {
        let is_ours = matches!(&end, End::Settled { plan, .. } if plan.goal != SessionGoal::Release);
        note_unknown(
            report_end(session, end, &self.finalizer),
            session.extra.unknown.as_deref(),
            is_ours,
        )
    }
}

fn report_end(session: &TykSession, end: End<'_, SessionController>, finalizer: &str) -> Report {
    let (plan, done) = match end {
        End::Settled { plan, done, .. } => (plan, done),
        End::Held(_) => return Report::untouched(Outcome::Done),
        End::Failed(error) => return report_error(error),
    };
    let mut faults = [done.faults.as_slice(), &plan.faults].concat();
    let outcome = done.outcome.clone();
    match plan.goal {
        SessionGoal::Release if !session.finalizers().iter().any(|name| name == finalizer) => {
            return Report {
                outcome,
                ..Report::without_verdict(session)
            };
        }
        SessionGoal::Release | SessionGoal::Remove => {
            let state = if done.faults.is_empty() {
                "is revoked"
            } else {
                "may still work, and is to be revoked"
            };
            let message =
                format!("the key {state}, because its object is deleted or names no policy of this operator");
            faults.push(AccessFault::new("Revoked", message));
        }
        SessionGoal::Keep => {
            return report_ready(build_ready(&faults, ""), outcome).observing(&session.metadata);
        }
        SessionGoal::Serve(_) => {}
    }
    let secret = KeySource::of(session).secret;
    let ready = build_ready(&faults, &format!("Tyk accepts the key in Secret {secret}"));
    let hash = done
        .hash
        .clone()
        .map_or(StatusField::Clear, |hash| StatusField::Set(hash.into()));
    report_ready(ready, outcome)
        .observing(&session.metadata)
        .field("keyHash", hash)
        .field("secretName", StatusField::Set(secret.name.clone().into()))
}
