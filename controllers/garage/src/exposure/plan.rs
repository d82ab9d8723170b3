//! Plans the child of one exposure controller for one bucket. Reads caches and sends no request; `status` builds the report.

use std::sync::Arc;

use reconcile_kit::{Plan, ReconcileError};
use routewright_crds::GarageBucket;

use super::{
    ExposureKind,
    alias_use::is_astray,
    blocked::{Blocked, ChildEffect},
    child::{ChildRef, build_desired, hostnames_of},
    class::IngressClasses,
    lookup::ExposureFacts,
    resolve::{Inputs, resolve},
    resolved::Resolved,
    selection::{Selection, WantedExposure},
    sharing::SharedHostname,
    validate::check_namespace_limit,
};
use crate::facts::{Facts, NotReady, grant, reference::build_grant_reference};

/// The access of a controller to its kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Its flag is on and its kind is served.
    Full,
    /// Its flag is off.
    FlagOff,
    /// Its kind is not served, so there is no object of it.
    NotServed,
    /// It is not known yet whether its kind is served.
    Unknown,
}

/// The result of planning, apart from the child.
#[derive(Clone, Debug, PartialEq)]
pub enum ExposurePlan {
    /// The controller touches neither child nor status.
    Silent,
    /// The other controller writes the status. `leftover` names our child that stays because its flag is off.
    Aside {
        /// `Ingress ns/name`.
        leftover: Option<String>,
    },
    /// No exposure is asked for. `leftover` as above.
    Unset {
        /// `Ingress ns/name`.
        leftover: Option<String>,
    },
    /// Nothing can be exposed now.
    Blocked {
        /// The cause.
        blocked: Blocked,
        /// Hostnames that the existing child still serves.
        serving: Vec<String>,
    },
    /// The child should exist.
    Exposed {
        /// The description of the child.
        resolved: Box<Resolved>,
        /// The IngressClasses, by which the live Ingress is judged. Not asked for a route.
        classes: IngressClasses,
        /// Hostnames of it that an older bucket exposes too.
        shared: Vec<SharedHostname>,
        /// Load-balancer addresses to show in place of the live ones, which changed too recently.
        held: Option<Vec<String>>,
    },
}

/// Plans for the controller of `kind`.
pub fn plan(
    kind: ExposureKind,
    bucket: &GarageBucket,
    reach: Reach,
    facts: &dyn ExposureFacts,
) -> Result<Plan<ExposurePlan>, ReconcileError> {
    let selection = Selection::of(bucket);
    let is_reporter = selection.reporter() == kind;
    let child = ChildRef::new(kind, bucket);
    match selection.wanted {
        Ok(wanted) if is_reporter => match look_up_and_resolve(bucket, &wanted, facts.garage())? {
            Ok(resolved) => {
                child.check_visible(facts)?;
                Ok(plan_exposed(bucket, resolved, facts))
            }
            Err(blocked) => plan_blocked(bucket, &child, blocked, facts),
        },
        Ok(_) | Err(Blocked::Unset) => plan_unwanted(&child, is_reporter, reach, facts),
        Err(blocked @ (Blocked::Paused | Blocked::Ambiguous { .. })) if is_reporter => {
            let serving = Vec::new();
            Ok(Plan::new(ExposurePlan::Blocked { blocked, serving }))
        }
        Err(_) => Ok(Plan::new(ExposurePlan::Silent)),
    }
}

/// Consults only the caches that this bucket needs, so that it does not wait for the other ones to sync.
fn look_up_and_resolve(
    bucket: &GarageBucket,
    wanted: &WantedExposure<'_>,
    facts: &dyn Facts,
) -> Result<Result<Resolved, Blocked>, NotReady> {
    let reference = build_grant_reference(bucket);
    let namespace = reference.to_namespace;
    let cluster = facts.cluster(namespace, reference.to_name)?;
    let (grants, unseen_grants) = match namespace == reference.from_namespace {
        true => (Vec::new(), None),
        false => (facts.grants(namespace)?, facts.unseen_grants(namespace)),
    };
    let grants = grants.iter().map(Arc::as_ref);
    let labels = match grant::depends_on_labels(reference, grants.clone()) {
        true => facts.namespace_labels(reference.from_namespace)?,
        false => None,
    };
    let inputs = Inputs {
        bucket,
        cluster,
        grants: grants.collect(),
        unseen_grants,
        namespace_labels: labels.as_ref(),
        guards: facts.guards(),
    };
    let resolved = match resolve(wanted, &inputs) {
        Ok(resolved) => resolved,
        blocked => return Ok(blocked),
    };
    let limit = facts.namespace_limit(reference.from_namespace)?;
    Ok(check_namespace_limit(bucket, wanted, &resolved.hostnames, &limit).map(|()| resolved))
}

fn plan_exposed(bucket: &GarageBucket, resolved: Resolved, facts: &dyn ExposureFacts) -> Plan<ExposurePlan> {
    let desired = build_desired(&resolved);
    let exposed = ExposurePlan::Exposed {
        classes: match resolved.kind() {
            ExposureKind::Ingress => facts.ingress_classes(),
            ExposureKind::HttpRoute => IngressClasses::default(),
        },
        shared: facts.find_shared(bucket, &resolved.hostnames),
        resolved: Box::new(resolved),
        held: None,
    };
    Plan::new(exposed).with(desired)
}

fn plan_blocked(
    bucket: &GarageBucket,
    child: &ChildRef<'_>,
    blocked: Blocked,
    facts: &dyn ExposureFacts,
) -> Result<Plan<ExposurePlan>, ReconcileError> {
    let live = child.find_owned(facts);
    // While the cluster is away, the condition stays as it is, and could not report a removal.
    let is_judged = !matches!(blocked, Blocked::ClusterUnavailable { .. });
    let effect = match &live {
        Some(live) if is_judged && is_astray(child.kind, live, bucket) => ChildEffect::Removed,
        _ => blocked.effect().child,
    };
    let kept = live.filter(|_| effect == ChildEffect::Kept);
    let serving = kept.map_or_else(Vec::new, |live| hostnames_of(child.kind, &live));
    let plan = Plan::new(ExposurePlan::Blocked { blocked, serving });
    Ok(match effect {
        ChildEffect::Removed => plan.with(child.plan_removal(facts)?),
        ChildEffect::Kept | ChildEffect::Untouched => plan,
    })
}

/// Removes a child that the bucket does not ask for, or names it if it has to stay.
fn plan_unwanted(
    child: &ChildRef<'_>,
    is_reporter: bool,
    reach: Reach,
    facts: &dyn ExposureFacts,
) -> Result<Plan<ExposurePlan>, ReconcileError> {
    let leftover = (reach == Reach::FlagOff && child.is_recorded).then(|| child.to_string());
    let plan = Plan::new(match is_reporter {
        true => ExposurePlan::Unset { leftover },
        false => ExposurePlan::Aside { leftover },
    });
    match reach {
        Reach::Full => match child.plan_removal(facts) {
            Ok(removal) => Ok(plan.with(removal)),
            // A controller that may not read the kind cannot remove the child. That matters only if status records one.
            Err(error) if child.is_recorded => Err(error),
            Err(_) => Ok(plan),
        },
        Reach::Unknown => Err(NotReady(child.kind.as_str()).into()),
        Reach::FlagOff | Reach::NotServed => Ok(plan),
    }
}

#[cfg(test)]
#[path = "plan_tests.rs"]
mod tests;
