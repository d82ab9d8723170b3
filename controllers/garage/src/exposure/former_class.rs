//! Leaves a served Ingress as it is while its spec names an IngressClass that does not exist. Pure.

use reconcile_kit::{Plan, ReconcileError, Verdict};

use super::{
    ExposureKind,
    blocked::blame_bucket,
    child::ChildRef,
    class::{ClassState, IngressClasses},
    former_kind::find_bridge,
    lookup::ExposureFacts,
    plan::{ExposurePlan, plan_blocked},
    resolved::Via,
};
use crate::facts::Bucket;

/// Replaces the plan of an Ingress that would lose its controller.
pub(super) fn await_class(
    bucket: &Bucket,
    plan: Plan<ExposurePlan>,
    facts: &dyn ExposureFacts,
) -> Result<Plan<ExposurePlan>, ReconcileError> {
    let kind = ExposureKind::Ingress;
    if let Verdict::Planned(ExposurePlan::Exposed {
        resolved, classes, ..
    }) = &plan.verdict
        && let (Via::Ingress(settings), IngressClasses::Known(known)) = (&resolved.via, classes)
        && let Some(wanted) = &settings.class
        && known.iter().all(|class| class.name != *wanted)
        && let Some(live) = find_bridge(kind, bucket, facts)
        && ClassState::of(Some(&live), None, classes) == ClassState::Fine
    {
        let reason = format!(
            "is {wanted}, and there is no such IngressClass: correct the name, or install its controller"
        );
        let blocked = blame_bucket(bucket, "spec.websiteExposure.ingress.ingressClassName", reason);
        return plan_blocked(bucket, ChildRef::new(kind, bucket), blocked, facts);
    }
    Ok(plan)
}
