//! Reports on the live children of a website while its GarageCluster is away, and nothing can be planned. Pure.

use std::{collections::BTreeMap, sync::Arc};

use reconcile_kit::{
    Child, ChildState, Children, Object as _, Report, StatusField, children::state::SettledChild,
};

use super::{
    ExposureKind,
    backend::{find_dead_end, read_backend},
    blocked::Blocked,
    child::{ChildRef, hostnames_of},
    condition::{FIELD, Reason, find_condition},
    lookup::ExposureFacts,
    plan::ExposurePlan,
    readiness::read_live,
    redirects::{HOSTS_SUFFIX, HTTPS_SUFFIX, PROBE_SUFFIX},
    resolved::{IngressSettings, Parent, Redirect, Resolved, RouteSettings, Via},
    status::{self, condition},
};
use crate::facts::{
    Bucket,
    metadata::{name_of, namespace_of},
};

/// Replaces the report of a bucket that waits for its cluster, if the live children have a fault or have lost one.
pub(super) fn judge_live_children(
    kept: Report,
    kind: ExposureKind,
    bucket: &Bucket,
    away: &Blocked,
    facts: &dyn ExposureFacts,
) -> Report {
    let child = ChildRef::new(kind, bucket);
    let last = find_condition(bucket).filter(|_| child.is_recorded && child.check_visible(facts).is_ok());
    let Some(last) = last else { return kept };
    let is_spec_seen = last.observed_generation == bucket.metadata.generation;
    // Only children that were planned from the present spec can make the website exposed.
    let is_current = is_spec_seen && kept.keep_conditions && child.find_beside(PROBE_SUFFIX, facts).is_none();
    let mut fresh = match observe_children(&child, bucket, is_spec_seen, facts) {
        Ok(fresh) => fresh,
        Err(problem) => return report_loss(kept, bucket, format!("{away}; {problem}")),
    };
    fresh.notes.extend(kept.notes.iter().cloned());
    let Some(own) = fresh.conditions.first_mut() else {
        return kept;
    };
    if own.reason == Reason::Exposed.as_str() && (last.reason == own.reason || !is_current) {
        return kept;
    }
    if !is_current {
        *own = condition(Reason::ReconcileFailed, format!("{away}; {}", own.message));
    }
    Report {
        outcome: kept.outcome,
        ..fresh
    }
}

/// The URL stays in the status, because the Secrets of keys hold it.
fn report_loss(kept: Report, bucket: &Bucket, message: String) -> Report {
    let mut block = bucket.status_field(FIELD).unwrap_or_default();
    if let Some(fields) = block.as_object_mut() {
        fields.retain(|name, _| !["parents", "addresses"].contains(&name.as_str()));
    }
    Report {
        notes: kept.notes,
        ..Report::new(kept.outcome)
    }
    .condition(condition(Reason::ReconcileFailed, message))
    .field(FIELD, StatusField::Set(block))
}

/// Reports the children as if the plan wanted them as they are. The error names a child that is lost.
fn observe_children(
    child: &ChildRef<'_>,
    bucket: &Bucket,
    is_spec_seen: bool,
    facts: &dyn ExposureFacts,
) -> Result<Report, String> {
    let (kind, additions) = (child.kind, bucket.extra.additions());
    let live = child
        .find_owned(facts)
        .ok_or_else(|| format!("{child} does not exist"))?;
    let mut resolved = describe_live(kind, &live, bucket).ok_or_else(|| format!("{child} has no backend"))?;
    let mut children = vec![settle(kind, live)];
    for (suffix, is_wanted) in [
        (HOSTS_SUFFIX, !additions.redirect_hostnames.is_empty()),
        (HTTPS_SUFFIX, additions.https_redirect.is_some()),
    ] {
        if let Some(route) = child.find_beside(suffix, facts) {
            resolved.redirects.push(Redirect {
                name: name_of(&route.metadata).to_owned(),
                hostnames: hostnames_of(kind, &route),
                parents: Parent::list(&read_live(Some(&route))),
                to_hostname: resolved
                    .hostnames
                    .first()
                    .filter(|_| suffix == HOSTS_SUFFIX)
                    .cloned(),
                ..Redirect::default()
            });
            children.push(settle(kind, route));
        } else if is_wanted && is_spec_seen {
            return Err(format!("{child}{suffix} does not exist"));
        }
    }
    let plan = ExposurePlan::Exposed {
        classes: facts.ingress_classes(),
        proven_class: additions.proven_class.clone(),
        shared: facts.find_shared(bucket, &resolved.hostnames),
        dead_end: find_dead_end(&resolved.backend, bucket, facts.garage()),
        held: (bucket.status.as_ref()).and_then(|status| status.website_exposure.as_ref()?.addresses.clone()),
        resolved: Box::new(resolved),
    };
    Ok(status::report(kind, bucket, &plan, &Children(children)))
}

/// Describes a live child as far as a report needs it.
fn describe_live(kind: ExposureKind, live: &Child, bucket: &Bucket) -> Option<Resolved> {
    Some(Resolved {
        namespace: namespace_of(&live.metadata).to_owned(),
        name: name_of(&live.metadata).to_owned(),
        hostnames: hostnames_of(kind, live),
        backend: read_backend(kind, live)?,
        labels: BTreeMap::new(),
        annotations: BTreeMap::new(),
        via: match kind {
            ExposureKind::Ingress => Via::Ingress(IngressSettings::default()),
            ExposureKind::HttpRoute => Via::HttpRoute(RouteSettings {
                parents: Parent::list(&read_live(Some(live))),
                ..RouteSettings::default()
            }),
        },
        url: bucket.extra.public_url().unwrap_or_default().to_owned(),
        redirects: Vec::new(),
    })
}

fn settle(kind: ExposureKind, live: Arc<Child>) -> SettledChild {
    SettledChild {
        kind: kind.api(),
        namespace: namespace_of(&live.metadata).to_owned(),
        name: name_of(&live.metadata).to_owned(),
        state: if live.terminating() {
            ChildState::Waiting
        } else {
            ChildState::Unchanged
        },
        live: Some(live),
    }
}
