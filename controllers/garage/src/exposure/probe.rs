//! Leaves a served route as it is after a change of its parents, backend or filters, or of the parents of its redirect to HTTPS,
//! until a probe is accepted. Pure.
//!
//! The probe is a copy of the wanted route for one path that no visitor knows. It competes with no other route, and it shows no
//! page although policies that name the website's route do not cover it.

use reconcile_kit::{Child, ChildPlan, Plan, Verdict};
use serde_json::Value;

use super::{
    ExposureKind,
    child::{ChildRef, build_probe, hostnames_of},
    filters::{list_extensions, list_written},
    former_kind::find_bridge,
    lookup::ExposureFacts,
    names::MAX_NAME,
    plan::ExposurePlan,
    readiness::{judge_readiness, list_accepting, read_live},
    redirects::{HTTPS_SUFFIX, PROBE_SUFFIX},
    resolved::{Parent, Resolved, Via},
};
use crate::facts::Bucket;

const BACKENDS: &str = "/rules/0/backendRefs";

/// Replaces the plan of a route whose change the Gateways have not accepted yet.
pub(super) fn await_probe(
    bucket: &Bucket,
    plan: Plan<ExposurePlan>,
    facts: &dyn ExposureFacts,
) -> Plan<ExposurePlan> {
    let (Verdict::Planned(ExposurePlan::Exposed { resolved, .. }), Some(ChildPlan::Want(desired))) =
        (&plan.verdict, plan.children.first())
    else {
        return plan;
    };
    let Via::HttpRoute(settings) = &resolved.via else {
        return plan;
    };
    let live = find_bridge(ExposureKind::HttpRoute, bucket, facts);
    let Some(live) = live.filter(|live| !is_written_for(bucket, live)) else {
        return plan;
    };
    let wanted = desired.body.get("spec").unwrap_or_default();
    let route = read_live(Some(&live));
    let spec = route.get("spec").unwrap_or_default();
    // A change of protection waits for nothing.
    if list_extensions(spec) != list_extensions(wanted) {
        return plan;
    }
    let has_other_rule =
        list_written(spec) != list_written(wanted) || spec.pointer(BACKENDS) != wanted.pointer(BACKENDS);
    let mut asked = list_parents_to_ask(&route, &settings.parents, has_other_rule);
    let child = ChildRef::new(ExposureKind::HttpRoute, bucket);
    if let Some(redirect) = resolved
        .redirects
        .iter()
        .find(|one| one.name.ends_with(HTTPS_SUFFIX))
        && let Some(live) = child.find_beside(HTTPS_SUFFIX, facts)
        && !is_written_for(bucket, &live)
    {
        asked.extend(list_parents_to_ask(
            &read_live(Some(&live)),
            &redirect.parents,
            false,
        ));
    }
    if asked.is_empty() || resolved.name.len() + PROBE_SUFFIX.len() > MAX_NAME {
        return plan;
    }
    let probe = child.find_beside(PROBE_SUFFIX, facts);
    if judge_readiness(&read_live(probe.as_deref()), &asked).ready() {
        return remove_probe_last(plan);
    }
    plan_probe(
        bucket,
        resolved,
        asked,
        hostnames_of(ExposureKind::HttpRoute, &live),
    )
}

/// A difference then comes from admission or another client, and no probe would end it.
fn is_written_for(bucket: &Bucket, live: &Child) -> bool {
    let written = live.annotations.get("routewright.dev/applied-generation");
    written.and_then(|text| text.parse().ok()) == bucket.metadata.generation
}

/// Lists the wanted parents whose refusal would take the live route from its visitors.
fn list_parents_to_ask(live: &Value, parents: &[Parent], has_other_rule: bool) -> Vec<Parent> {
    let held = Parent::list(live);
    let serving = Vec::from_iter(list_accepting(live, &held));
    let leaves_one = serving.iter().any(|parent| !parents.contains(parent));
    let asked = parents.iter().filter(|parent| {
        if serving.contains(parent) {
            has_other_rule
        } else {
            leaves_one
        }
    });
    asked.cloned().collect()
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

/// The probe stays until the wanted routes are written. A refused write would otherwise start a new probe.
fn remove_probe_last(mut plan: Plan<ExposurePlan>) -> Plan<ExposurePlan> {
    let (wanted, removed): (Vec<_>, Vec<_>) = (std::mem::take(&mut plan.children).into_iter())
        .partition(|child| matches!(child, ChildPlan::Want(_)));
    let plan = wanted
        .into_iter()
        .fold(plan, |plan, route| plan.with(route).then());
    removed.into_iter().fold(plan, Plan::with)
}
