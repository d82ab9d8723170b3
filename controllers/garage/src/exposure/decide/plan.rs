//! Builds the framework's plan from a fate. No decision lives here.

use std::{iter::once, time::Duration};

use reconcile_kit::{ChildPlan, Desired, Plan};

use super::fate::{Cause, Decision, Fate, Surplus};
use crate::{
    exposure::{
        httproute::build::{build_probe, build_redirect, build_route},
        ingress::build::build_ingress,
        observe::{live_child::LiveChild, live_site::LiveSite},
        site::resolved::{Resolved, Via},
    },
    facts::{Bucket, metadata::namespace_of},
};

pub(crate) fn build_plan(fate: Fate, site: LiveSite, bucket: &Bucket) -> Plan<Decision> {
    let children = list_children(&fate, &site, bucket.metadata.uid.as_deref().unwrap_or_default());
    let follows_probe = matches!(&fate, Fate::Serve(serving) if serving.follows_probe);
    let mut plan = Plan {
        requeue: find_recheck(&fate),
        ..Plan::new(Decision { site, fate })
    };
    for child in children {
        let is_awaited = follows_probe && matches!(child, ChildPlan::Want(_));
        plan = plan.with(child);
        if is_awaited {
            plan = plan.then();
        }
    }
    plan
}

/// Lists the writes and removals in their order.
fn list_children(fate: &Fate, site: &LiveSite, owner_uid: &str) -> Vec<ChildPlan> {
    match fate {
        Fate::Serve(serving) => {
            let resolved = &serving.resolved;
            let child = once(ChildPlan::from(build_desired(resolved, owner_uid)));
            let redirects = resolved
                .redirects
                .iter()
                .map(|one| ChildPlan::from(build_redirect(resolved, one)));
            let surplus = site
                .list_side_routes()
                .filter(|live| resolved.find_redirect(live.name()).is_none())
                .map(remove_route);
            if serving.follows_probe {
                // The probe stays until the wanted routes are written. A refused write would otherwise start a new probe.
                child.chain(redirects).chain(surplus).collect()
            } else {
                child.chain(surplus).chain(redirects).collect()
            }
        }
        Fate::Probe { resolved, parents } => vec![build_probe(resolved, parents, owner_uid).into()],
        Fate::Keep { surplus, .. } => match surplus {
            Surplus::Nothing => Vec::new(),
            Surplus::Probe => site.probe.iter().map(remove_route).collect(),
            Surplus::ProbeAndRedirects => site.list_side_routes().map(remove_route).collect(),
        },
        Fate::Remove { verify, .. } => {
            let child = ChildPlan::Gone {
                kind: site.kind.api(),
                namespace: site.namespace.clone(),
                name: site.name.clone(),
                verify: *verify,
            };
            once(child)
                .chain(site.list_side_routes().map(remove_route))
                .collect()
        }
    }
}

fn find_recheck(fate: &Fate) -> Option<Duration> {
    match fate {
        Fate::Serve(serving) => serving.recheck,
        Fate::Probe { .. } => None,
        Fate::Keep { cause, .. } | Fate::Remove { cause, .. } => match cause {
            Cause::Blocked(blockage) => blockage.ends_in,
            _ => None,
        },
    }
}

fn remove_route(live: &LiveChild) -> ChildPlan {
    ChildPlan::Gone {
        kind: live.kind.api(),
        namespace: namespace_of(&live.object.metadata).to_owned(),
        name: live.name().to_owned(),
        verify: false,
    }
}

/// Builds the child. The framework adds the owner reference and the operator's own labels.
pub(crate) fn build_desired(resolved: &Resolved, owner_uid: &str) -> Desired {
    match &resolved.via {
        Via::Ingress(settings) => build_ingress(resolved, settings),
        Via::HttpRoute(settings) => build_route(resolved, settings, owner_uid),
    }
}
