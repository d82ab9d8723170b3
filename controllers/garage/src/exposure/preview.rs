//! Plans and reports on manifests, as `translate` does. No time passes here, so a change waits for nothing.

use reconcile_kit::{Children, Plan, ReconcileError, Report};

use super::{
    ExposureKind,
    decide::{
        fate::{Decision, Reach},
        plan::build_plan,
        situation::Situation,
    },
    observe::{live_site::LiveSite, lookup::ExposureFacts},
    report::{ends::judge_decision, render::render},
    site::condition::CONDITION,
};
use crate::facts::Bucket;

/// Plans for the controller of `kind`.
pub fn plan(
    kind: ExposureKind,
    bucket: &Bucket,
    reach: Reach,
    facts: &dyn ExposureFacts,
) -> Result<Plan<Decision>, ReconcileError> {
    let site = LiveSite::observe(kind, bucket, facts);
    let situation = Situation {
        bucket,
        site: &site,
        reach,
        facts,
        memory: None,
    };
    Ok(build_plan(situation.decide()?, site, bucket))
}

/// Reports on the children of a plan, without the condition `Reconciling`.
pub fn report(bucket: &Bucket, decision: &Decision, children: &Children) -> Report {
    let mut report = render(judge_decision(bucket, decision, children), None);
    report.conditions.retain(|one| one.type_ == CONDITION);
    report
}
