//! Plans the child of one exposure controller for one bucket. Reads caches and sends no request; `status` builds the report.

use std::{sync::Arc, time::Duration};

use reconcile_kit::{ChildPlan, Plan, ReconcileError};

use super::{
    ExposureKind,
    backend::{choose_port, find_dead_end, find_web_service},
    blocked::{Blocked, ChildEffect},
    child::{ChildRef, build_desired, build_redirect, hostnames_of},
    class::IngressClasses,
    condition::{Reason, has_reason_now},
    filters::{check_field_kept, resolve_filters},
    former_kind::find_bridge,
    hazards::{lacks_protection, may_stay},
    login::{check_login_kept, mark_login},
    lookup::ExposureFacts,
    redirects::add_redirects,
    resolve::{Inputs, resolve},
    resolved::{Parent, Resolved, Via},
    selection::{Selection, WantedExposure},
    sharing::SharedHostname,
    validate::{check_namespace_limit, check_slips},
};
use crate::facts::{Bucket, FoundCluster, NotReady, grant, reference::build_grant_reference};

/// How soon a route that gains its protection is looked at again, in case the write is refused.
const PROTECTION_CHECK: Duration = Duration::from_secs(1);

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
    /// No exposure is asked for, or the bucket is being deleted. `leftover` as above.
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
    /// The route stays as it is until the Gateways have accepted a probe of its change.
    Probing {
        /// The parents of the probe.
        parents: Vec<Parent>,
        /// Hostnames that the route still serves.
        serving: Vec<String>,
    },
    /// The child should exist.
    Exposed {
        /// The description of the child.
        resolved: Box<Resolved>,
        /// The IngressClasses, by which the live Ingress is judged. Not asked for a route.
        classes: IngressClasses,
        /// The class without an IngressClass that the status records as served.
        proven_class: Option<String>,
        /// Why the backend leads nowhere, if that is certain.
        dead_end: Option<String>,
        /// Hostnames of it that another bucket exposes too.
        shared: Vec<SharedHostname>,
        /// Load-balancer addresses to show in place of the live ones, which changed too recently.
        held: Option<Vec<String>>,
    },
}

/// Plans for the controller of `kind`.
pub fn plan(
    kind: ExposureKind,
    bucket: &Bucket,
    reach: Reach,
    facts: &dyn ExposureFacts,
) -> Result<Plan<ExposurePlan>, ReconcileError> {
    let selection = Selection::of(bucket);
    let is_reporter = selection.reporter() == kind;
    let child = ChildRef::new(kind, bucket);
    match selection.wanted {
        Ok(wanted) if is_reporter => match look_up_and_resolve(bucket, &wanted, &child, facts)? {
            Ok(resolved) => {
                child.check_visible(facts)?;
                plan_resolved(bucket, child, resolved, facts)
            }
            Err(blocked) => plan_blocked(bucket, child, blocked, facts),
        },
        Ok(_) if reach == Reach::Full && find_bridge(kind, bucket, facts).is_some() => {
            Ok(Plan::new(ExposurePlan::Aside { leftover: None }))
        }
        Ok(_) | Err(Blocked::Unset | Blocked::Deleting) => plan_unwanted(child, is_reporter, reach, facts),
        Err(blocked @ Blocked::Ambiguous { .. }) => plan_ambiguous(bucket, child, blocked, reach, facts),
        Err(blocked @ Blocked::Paused) if is_reporter => {
            let serving = Vec::new();
            Ok(Plan::new(ExposurePlan::Blocked { blocked, serving }))
        }
        Err(_) => Ok(Plan::new(ExposurePlan::Silent)),
    }
}

/// Consults only the caches that this bucket needs, so that it does not wait for the other ones to sync.
fn look_up_and_resolve(
    bucket: &Bucket,
    wanted: &WantedExposure<'_>,
    child: &ChildRef<'_>,
    exposure: &dyn ExposureFacts,
) -> Result<Result<Resolved, Blocked>, NotReady> {
    let (facts, reference) = (exposure.garage(), build_grant_reference(bucket));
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
    let found = match &cluster {
        FoundCluster::Found(found) => Some(&***found),
        _ => None,
    };
    let inputs = Inputs {
        bucket,
        cluster: cluster.clone(),
        grants: grants.collect(),
        unseen_grants,
        namespace_labels: labels.as_ref(),
        guards: facts.guards(),
        web_service: (found.filter(|_| wanted.backend.is_none()))
            .and_then(|cluster| find_web_service(bucket, cluster, exposure)),
    };
    let resolved = resolve(wanted, &inputs);
    // A cause that removes the child comes first, because this one keeps it.
    if let Err(blocked) = check_slips(bucket)
        && !matches!(&resolved, Err(cause) if cause.effect().child == ChildEffect::Removed)
    {
        return Ok(Err(blocked));
    }
    let mut resolved = match (resolved, check_login_kept(bucket, wanted, child, exposure)) {
        (Ok(resolved), Ok(())) => resolved,
        // Another remedy could advise a backend that opens the website.
        (Ok(_) | Err(Blocked::Invalid(_)), Err(blocked)) | (Err(blocked), _) => return Ok(Err(blocked)),
    };
    if let Some(cluster) = found.filter(|_| wanted.backend.is_some()) {
        resolved.backend.port = choose_port(&resolved.backend, bucket, cluster, exposure);
    }
    let limit = facts.namespace_limit(reference.from_namespace)?;
    let checked = check_namespace_limit(bucket, wanted, &resolved.hostnames, &limit);
    Ok(checked.and_then(|()| {
        mark_login(&mut resolved, bucket, facts)?;
        if let Via::HttpRoute(settings) = &mut resolved.via {
            settings.filters = resolve_filters(bucket, facts.guards())?;
        }
        add_redirects(resolved, bucket, facts.guards(), &limit)
    }))
}

/// Plans the wanted child, unless the live one would lose its protection, or cannot get it.
fn plan_resolved(
    bucket: &Bucket,
    child: ChildRef<'_>,
    resolved: Resolved,
    facts: &dyn ExposureFacts,
) -> Result<Plan<ExposurePlan>, ReconcileError> {
    let live = child.find_owned(facts);
    if let Err(blocked) = check_field_kept(bucket, live.as_deref()) {
        return plan_blocked(bucket, child, blocked, facts);
    }
    if !live.is_some_and(|live| lacks_protection(child.kind, &live, bucket, facts.garage())) {
        return Ok(plan_exposed(bucket, child, resolved, facts));
    }
    // The write was refused. The deletion triggers the next attempt, which then starts from a closed site.
    if has_reason_now(bucket, Reason::ReconcileFailed) {
        let removal = child.plan_removal(facts)?;
        return Ok(remove_all(Plan::new(ExposurePlan::Silent), removal, child, facts));
    }
    Ok(Plan {
        requeue: Some(PROTECTION_CHECK),
        ..plan_exposed(bucket, child, resolved, facts)
    })
}

fn plan_exposed(
    bucket: &Bucket,
    child: ChildRef<'_>,
    resolved: Resolved,
    facts: &dyn ExposureFacts,
) -> Plan<ExposurePlan> {
    let desired = build_desired(&resolved, bucket.metadata.uid.as_deref().unwrap_or_default());
    let mut others = child.plan_surplus(&resolved.redirects, facts);
    others.extend(
        resolved
            .redirects
            .iter()
            .map(|redirect| build_redirect(&resolved, redirect).into()),
    );
    let mut shared = facts.find_shared(bucket, &resolved.hostnames);
    if let hostnames @ [_, ..] = resolved.redirect_hostnames() {
        shared.extend(facts.find_shared(bucket, hostnames));
    }
    let exposed = ExposurePlan::Exposed {
        classes: match resolved.kind() {
            ExposureKind::Ingress => facts.ingress_classes(),
            ExposureKind::HttpRoute => IngressClasses::default(),
        },
        proven_class: bucket.extra.additions().proven_class.clone(),
        dead_end: find_dead_end(&resolved.backend, bucket, facts.garage()),
        shared,
        resolved: Box::new(resolved),
        held: None,
    };
    others
        .into_iter()
        .fold(Plan::new(exposed).with(desired), Plan::with)
}

/// Adds the removal of a child and of its redirects.
fn remove_all(
    plan: Plan<ExposurePlan>,
    removal: ChildPlan,
    child: ChildRef<'_>,
    facts: &dyn ExposureFacts,
) -> Plan<ExposurePlan> {
    let redirects = child.plan_surplus(&[], facts);
    redirects.into_iter().fold(plan.with(removal), Plan::with)
}

pub(super) fn plan_blocked(
    bucket: &Bucket,
    child: ChildRef<'_>,
    blocked: Blocked,
    facts: &dyn ExposureFacts,
) -> Result<Plan<ExposurePlan>, ReconcileError> {
    let live = child.find_owned(facts);
    let is_away = matches!(blocked, Blocked::ClusterUnavailable { .. });
    let effect = match &live {
        Some(live) if !may_stay(child.kind, live, bucket, facts.garage(), is_away) => ChildEffect::Removed,
        _ => blocked.effect().child,
    };
    let kept = live.filter(|_| effect == ChildEffect::Kept);
    let mut serving = Vec::new();
    if let Some(live) = &kept {
        serving = hostnames_of(child.kind, live);
        let mut redirected = child.list_redirected(facts);
        redirected.retain(|host| !serving.contains(host));
        serving.extend(redirected);
    }
    let plan = Plan::new(ExposurePlan::Blocked { blocked, serving });
    Ok(match effect {
        ChildEffect::Removed => remove_all(plan, child.plan_removal(facts)?, child, facts),
        // The deletion of the route takes the whole site offline, so its redirects go too.
        ChildEffect::Kept if kept.is_none() && !is_away => {
            child.plan_surplus(&[], facts).into_iter().fold(plan, Plan::with)
        }
        ChildEffect::Kept => child.plan_probe_removal(facts).into_iter().fold(plan, Plan::with),
        ChildEffect::Untouched => plan,
    })
}

/// A spec with both kinds or neither keeps the children of both controllers, as long as they lead to the bucket.
fn plan_ambiguous(
    bucket: &Bucket,
    child: ChildRef<'_>,
    blocked: Blocked,
    reach: Reach,
    facts: &dyn ExposureFacts,
) -> Result<Plan<ExposurePlan>, ReconcileError> {
    let plan = Plan::new(if Selection::of(bucket).reporter() == child.kind {
        let serving = Vec::new();
        ExposurePlan::Blocked { blocked, serving }
    } else {
        ExposurePlan::Aside { leftover: None }
    });
    let live = child.find_owned(facts).filter(|_| reach == Reach::Full);
    match live {
        Some(live) if !may_stay(child.kind, &live, bucket, facts.garage(), false) => {
            Ok(remove_all(plan, child.plan_removal(facts)?, child, facts))
        }
        _ => Ok(plan),
    }
}

/// Removes a child that the bucket does not ask for, or names it if it has to stay.
fn plan_unwanted(
    child: ChildRef<'_>,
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
            Ok(removal) => Ok(remove_all(plan, removal, child, facts)),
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
