//! Keeps the child of the former kind after a switch between Ingress and HTTPRoute, until the new child is ready.
//!
//! The two controllers share no memory. The former one reads the verdict of the new one from the bucket's status.

use std::sync::Arc;

use reconcile_kit::{
    Child, ChildPlan, Object as _, PerObject, Plan, Report,
    cache::{Change, Listener},
    run::WorkQueue,
    status::{condition::find, progress::RECONCILING},
};

use super::{
    ExposureKind,
    child::{ChildRef, describe_serving, hostnames_of},
    condition::{CONDITION, Reason, has_reason_now, recorded_kind},
    hazards::may_stay,
    lookup::ExposureFacts,
    selection::Selection,
};
use crate::facts::{
    Bucket,
    metadata::{name_of, namespace_of},
};

/// Whether the bucket's website is served as its present spec asks.
pub(super) fn is_served_now(bucket: &Bucket) -> bool {
    has_reason_now(bucket, Reason::Exposed)
        && recorded_kind(bucket) == Selection::of(bucket).kind
        && find(bucket.conditions(), RECONCILING).is_none_or(|reconciling| reconciling.status != "True")
}

/// Returns the live child if it may go on serving while its replacement is not ready.
pub(super) fn find_bridge(
    kind: ExposureKind,
    bucket: &Bucket,
    facts: &dyn ExposureFacts,
) -> Option<Arc<Child>> {
    let is_on = bucket.spec.website.as_ref().and_then(|website| website.enabled) == Some(true);
    if is_served_now(bucket) || !is_on {
        return None;
    }
    ChildRef::new(kind, bucket)
        .find_owned(facts)
        .filter(|live| !live.terminating() && may_stay(kind, live, bucket, facts.garage(), false))
}

/// The buckets with a child that their plan does not name. The status may name its successor, and the cache drops a child
/// that loses its labels, so its removal has to ask the API server.
#[derive(Default)]
pub(super) struct UnnamedChildren(pub PerObject<()>);

impl UnnamedChildren {
    /// Remembers a child that the plan leaves alone, and lets the next removal verify that it is gone.
    pub(super) fn track<V>(
        &self,
        kind: ExposureKind,
        bucket: &Bucket,
        plan: &mut Plan<V>,
        facts: &dyn ExposureFacts,
    ) {
        let meta = &bucket.metadata;
        let (namespace, name) = (namespace_of(meta), name_of(meta));
        let uid = meta.uid.as_deref().unwrap_or_default();
        // The child comes before its redirects.
        match plan.children.first_mut() {
            None if ChildRef::new(kind, bucket).find_owned(facts).is_some() => {
                self.0.insert(namespace, name, uid, ());
            }
            Some(ChildPlan::Gone { verify, .. }) => self.0.remove_if(namespace, name, |_, ()| {
                *verify = true;
                true
            }),
            _ => {}
        }
    }
}

/// Adds to a report of the new kind that the child of the `former` kind still serves.
pub(super) fn mention_former(
    mut report: Report,
    former: ExposureKind,
    bucket: &Bucket,
    facts: &dyn ExposureFacts,
) -> Report {
    let mut conditions = report.conditions.iter();
    let is_waiting = conditions.any(|one| one.type_ == RECONCILING);
    if is_waiting
        && Selection::of(bucket).kind == Some(former.other())
        && let Some(live) = find_bridge(former, bucket, facts)
        && let Some(condition) = report.conditions.iter_mut().find(|one| one.type_ == CONDITION)
    {
        let child = ChildRef::new(former, bucket);
        condition.message += &describe_serving(&child, &hostnames_of(former, &live));
    }
    report
}

/// Enqueues a bucket for the controller of `kind` once its child is replaced. The controllers write one status, so each takes
/// the other's write for its own echo.
pub(super) fn on_replacement(
    kind: ExposureKind,
    facts: Arc<dyn ExposureFacts>,
    queue: WorkQueue<Bucket>,
) -> Listener<Bucket> {
    Box::new(move |change| {
        if let Change::Applied { old: Some(old), new } = change
            && recorded_kind(new) == Some(kind.other())
            && is_served_now(new)
            && !is_served_now(old)
            && ChildRef::new(kind, new).find_owned(facts.as_ref()).is_some()
        {
            queue.push_name(new.metadata.namespace.as_deref(), name_of(&new.metadata));
        }
    })
}

/// Enqueues the owner of a deleted child of the other kind, whose condition may mention that child.
pub(super) fn on_former_gone(queue: WorkQueue<Bucket>) -> Listener<Child> {
    Box::new(move |change| {
        if let Change::Deleted { old } = change
            && let Some(owner) = old.controller()
        {
            queue.push_name(old.metadata.namespace.as_deref(), &owner.name);
        }
    })
}
