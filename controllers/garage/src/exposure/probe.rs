//! Leaves a route as it is after a switch of Gateway or listener, until the new parents have accepted a probe. Pure.
//!
//! The probe is a copy of the wanted route for one path that no visitor knows. It competes with no other route, and it shows no
//! page although policies that name the website's route do not cover it.

use reconcile_kit::{Plan, Verdict};

use super::{
    ExposureKind,
    child::{ChildRef, build_probe, hostnames_of},
    former_kind::find_bridge,
    lookup::ExposureFacts,
    names::MAX_NAME,
    plan::ExposurePlan,
    readiness::{judge_readiness, list_accepting, read_live},
    redirects::PROBE_SUFFIX,
    resolved::{Parent, Resolved, Via},
};
use crate::facts::Bucket;

/// Replaces the plan of a route that would leave a serving parent for one that has not accepted it.
pub(super) fn await_new_parents(
    bucket: &Bucket,
    plan: Plan<ExposurePlan>,
    facts: &dyn ExposureFacts,
) -> Plan<ExposurePlan> {
    let Verdict::Planned(ExposurePlan::Exposed { resolved, .. }) = &plan.verdict else {
        return plan;
    };
    let Via::HttpRoute(settings) = &resolved.via else {
        return plan;
    };
    let Some(live) = find_bridge(ExposureKind::HttpRoute, bucket, facts) else {
        return plan;
    };
    let object = read_live(Some(&live));
    let held = Parent::list(&object);
    let mut added = settings.parents.clone();
    added.retain(|parent| !held.contains(parent));
    let leaves_one = list_accepting(&object, &held).any(|parent| !settings.parents.contains(parent));
    if added.is_empty() || !leaves_one || resolved.name.len() + PROBE_SUFFIX.len() > MAX_NAME {
        return plan;
    }
    let probe = ChildRef::new(ExposureKind::HttpRoute, bucket).find_beside(PROBE_SUFFIX, facts);
    if judge_readiness(&read_live(probe.as_deref()), &added).ready() {
        return remove_probe_last(plan);
    }
    plan_probe(
        bucket,
        resolved,
        added,
        hostnames_of(ExposureKind::HttpRoute, &live),
    )
}

fn plan_probe(
    bucket: &Bucket,
    resolved: &Resolved,
    parents: Vec<Parent>,
    serving: Vec<String>,
) -> Plan<ExposurePlan> {
    let uid = bucket.metadata.uid.as_deref().unwrap_or_default();
    let probe = build_probe(resolved, &parents, uid);
    Plan::new(ExposurePlan::Probing { parents, serving }).with(probe)
}

/// The probe stays until the route, which is the first child, is written. A refused write would otherwise start a new probe.
fn remove_probe_last(mut plan: Plan<ExposurePlan>) -> Plan<ExposurePlan> {
    let others = plan.children.split_off(plan.children.len().min(1));
    others.into_iter().fold(plan.then(), Plan::with)
}
