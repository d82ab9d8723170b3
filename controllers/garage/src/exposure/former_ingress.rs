//! Leaves a served Ingress as it is while its spec names an IngressClass, a Service or a port that does not exist. Pure.

use reconcile_kit::{Child, Plan, ReconcileError, Verdict};

use super::{
    ExposureKind,
    backend::{find_dead_end, read_backend},
    blocked::{Blocked, blame_bucket},
    child::ChildRef,
    class::{ClassState, IngressClasses},
    former_kind::find_bridge,
    lookup::ExposureFacts,
    plan::{ExposurePlan, plan_blocked},
    resolved::Via,
};
use crate::facts::Bucket;

const KIND: ExposureKind = ExposureKind::Ingress;

/// Replaces the plan of an Ingress that would lose its controller or its backend.
pub(super) fn keep_served_ingress(
    bucket: &Bucket,
    plan: Plan<ExposurePlan>,
    facts: &dyn ExposureFacts,
) -> Result<Plan<ExposurePlan>, ReconcileError> {
    if let Verdict::Planned(ExposurePlan::Exposed {
        resolved,
        classes,
        dead_end,
        ..
    }) = &plan.verdict
        && let Via::Ingress(settings) = &resolved.via
        && let class = ClassState::of(None, settings.class.as_deref(), classes)
        && (dead_end.is_some() || matches!(class, ClassState::Missing(_)))
        && let Some(live) = find_bridge(KIND, bucket, facts)
        && let Some(blocked) = blame_class(bucket, &live, class, classes)
            .or_else(|| blame_backend(bucket, &live, dead_end.as_deref()?, facts))
    {
        return plan_blocked(bucket, ChildRef::new(KIND, bucket), blocked, facts);
    }
    Ok(plan)
}

fn blame_class(
    bucket: &Bucket,
    live: &Child,
    class: ClassState,
    classes: &IngressClasses,
) -> Option<Blocked> {
    let ClassState::Missing(wanted) = class else {
        return None;
    };
    let proven = bucket.extra.additions().proven_class.as_ref();
    let is_served = ClassState::of(Some(live), None, classes) == ClassState::Fine
        || proven.is_some_and(|proven| *proven != wanted);
    let reason = format!(
        "is {wanted}, and there is no such IngressClass: correct the name, or install its controller"
    );
    is_served.then(|| blame_bucket(bucket, "spec.websiteExposure.ingress.ingressClassName", reason))
}

fn blame_backend(
    bucket: &Bucket,
    live: &Child,
    dead_end: &str,
    facts: &dyn ExposureFacts,
) -> Option<Blocked> {
    let is_served = find_dead_end(&read_backend(KIND, live)?, bucket, facts.garage()).is_none();
    is_served.then(|| {
        blame_bucket(
            bucket,
            "spec.websiteExposure",
            format!("leads nowhere, because {dead_end}"),
        )
    })
}
