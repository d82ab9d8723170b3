//! Combines the draft of a route with the outcome of its claims into the verdict. Reads no objects.

use std::collections::{BTreeMap, BTreeSet};

use reconcile_kit::Condition;

use super::{
    claims::{Claimant, Claims},
    facts::RouteAnswer,
    parent::{DraftParent, ParentRefusal},
    route::{Draft, DraftGateway},
    text,
};
use crate::{
    objects::Key,
    translate::{identity, identity_of},
    verdict::{ApiPlan, Disposition, Dispositions, ParentVerdict, RouteVerdict},
};

/// How many dropped rules are listed: as many as a route has.
const RULES: usize = 16;

/// The conditions of an accepted parent: Accepted, and PartiallyInvalid if rules are dropped.
type Acceptance = (Condition, Option<Condition>);

/// Turns a draft into the route's verdict, now that the claims are settled.
pub(super) fn finish(draft: Draft, claims: &Claims) -> RouteAnswer {
    let own_claims = draft.claims();
    let mut verdict = RouteVerdict {
        notices: draft.notices,
        ..RouteVerdict::default()
    };
    let mut dispositions = BTreeMap::new();
    let mut counted: BTreeSet<(Key, usize)> = BTreeSet::new();
    let mut hosts: BTreeMap<&Key, BTreeSet<&Option<String>>> = BTreeMap::new();
    let mut kept: BTreeMap<&Key, BTreeSet<&Option<String>>> = BTreeMap::new();
    // The winner that blocks each plan, by Gateway and in the order of its plans.
    let lost: BTreeMap<&Key, Vec<Option<&Claimant>>> = draft
        .gateways
        .iter()
        .map(|(key, gateway)| {
            let lost = gateway.plans.iter().map(|(_, claim)| claims.lost_to(claim));
            (key, lost.collect())
        })
        .collect();
    for parent in &draft.parents {
        let lost = lost.get(&parent.gateway).map_or(&[][..], Vec::as_slice);
        let (disposition, (accepted, partially)) =
            match judge(parent, draft.gateways.get(&parent.gateway), lost) {
                Ok(acceptance) => (Disposition::Serve, acceptance),
                Err(refusal) => (refusal.disposition, (refusal.into_condition(), None)),
            };
        let disposition = if draft.deleting {
            Disposition::Remove
        } else {
            disposition
        };
        match disposition {
            Disposition::Serve => {
                counted.extend(parent.listeners.iter().map(|l| (parent.gateway.clone(), *l)));
                hosts.entry(&parent.gateway).or_default().extend(&parent.hosts);
            }
            Disposition::Keep => kept.entry(&parent.gateway).or_default().extend(&parent.hosts),
            Disposition::Remove => {}
        }
        let known = dispositions.entry(parent.gateway.clone()).or_insert(disposition);
        *known = stronger(*known, disposition);
        let mut conditions = vec![accepted, draft.resolved.clone()];
        conditions.extend(partially);
        verdict.parents.push(ParentVerdict {
            parent: parent.parent.clone(),
            gateway: parent.gateway.clone(),
            conditions,
        });
    }
    // Mark the plans to serve first, so that they can be moved instead of copied. A deleting route has no hosts here.
    let mut is_served: Vec<bool> = Vec::new();
    for (key, gateway) in &draft.gateways {
        let lost = lost.get(key).map_or(&[][..], Vec::as_slice);
        let (hosts, kept) = (hosts.get(key), kept.get(key));
        let serves = |host| hosts.is_some_and(|hosts| hosts.contains(host));
        let keeps = |host| kept.is_some_and(|kept| kept.contains(host)) && !serves(host);
        let won = || {
            let plans = gateway.plans.iter().zip(lost);
            plans.map(|((plan, _), lost)| (plan, lost.is_none()))
        };
        is_served.extend(won().map(|(plan, won)| won && serves(&plan.host)));
        if kept.is_some() {
            let may = won().filter(|(plan, won)| *won && keeps(&plan.host));
            let unplanned = gateway.unplanned.iter().filter(|(host, _)| keeps(host));
            let ids = may
                .map(|(plan, _)| identity(plan))
                .chain(unplanned.map(|(host, path)| identity_of(&draft.route, key, host.as_deref(), path)));
            verdict.keep.insert(key.clone(), ids.collect());
        }
    }
    let plans = draft.gateways.into_values().flat_map(|gateway| gateway.plans);
    let apis = plans.zip(is_served).filter(|(_, is_served)| *is_served);
    verdict.apis = apis.map(|((plan, _), _)| plan).collect();
    RouteAnswer {
        verdict: compact(verdict, dispositions),
        claims: own_claims.into(),
        counted: counted.into_iter().collect(),
    }
}

/// Adds the dispositions and drops spare capacity: the model keeps a verdict for each route.
fn compact(mut verdict: RouteVerdict, dispositions: BTreeMap<Key, Disposition>) -> RouteVerdict {
    verdict.gateways = Dispositions(dispositions.into_iter().collect());
    verdict.apis.shrink_to_fit();
    verdict.parents.shrink_to_fit();
    verdict
}

/// Combines two parents of one Gateway: serving outweighs keeping, and keeping outweighs removing.
fn stronger(a: Disposition, b: Disposition) -> Disposition {
    match (a, b) {
        (Disposition::Serve, _) | (_, Disposition::Serve) => Disposition::Serve,
        (Disposition::Keep, _) | (_, Disposition::Keep) => Disposition::Keep,
        _ => Disposition::Remove,
    }
}

/// Decides whether one parent is accepted.
fn judge(
    parent: &DraftParent,
    gateway: Option<&DraftGateway>,
    lost: &[Option<&Claimant>],
) -> Result<Acceptance, ParentRefusal> {
    if let Some(refusal) = &parent.refusal {
        return Err(refusal.clone());
    }
    // A parent that attaches has a draft of its Gateway.
    let gateway = gateway.ok_or_else(|| ParentRefusal::remove("NoMatchingParent", String::new()))?;
    if let Some(refusal) = &gateway.refusal {
        return Err(refusal.clone());
    }
    let mut served = 0_usize;
    // Lost to other routes, and to other parents of this route.
    let (mut to_others, mut to_own) = (Vec::new(), Vec::new());
    let mut failed: BTreeMap<&str, String> = BTreeMap::new();
    let rule_of = |path: &str| {
        let rules = gateway.rules.get(path);
        rules.and_then(|rules| rules.first()).copied().unwrap_or_default()
    };
    let no_document = |path: &str, why: &str| format!("spec.rules[{}]: path {path}: {why}", rule_of(path));
    // Acceptance must not depend on listener validity, so failures count even if no valid listener serves the route.
    if parent.hosts.is_empty() {
        let all = gateway.failed.iter();
        failed.extend(all.map(|(path, why)| (path.as_str(), no_document(path, why))));
    }
    for ((plan, _), lost) in gateway.plans.iter().zip(lost) {
        if !parent.hosts.contains(&plan.host) {
            continue;
        }
        match lost {
            None => {
                served += 1;
                if let Some(why) = gateway.failed.get(&plan.path) {
                    failed
                        .entry(&plan.path)
                        .or_insert_with(|| no_document(&plan.path, why));
                }
            }
            Some(winner) if winner.route == plan.route => to_own.push(describe_shared(plan, winner)),
            Some(winner) => {
                let rule = rule_of(&plan.path);
                to_others.push((rule, describe_loss(rule, plan, winner)));
            }
        }
    }
    // Losing to another route is no refusal in Gateway API: all routes with the same match are accepted, and one serves.
    // `PartiallyInvalid` names the winner.
    if served == 0 && !to_own.is_empty() && to_others.is_empty() {
        let message = text::list(to_own);
        let message =
            format!("{message}; give the Gateways different dataPlane.tags, or name one of them only");
        return Err(ParentRefusal::remove("DataPlaneShared", message));
    }
    if !failed.is_empty() {
        let message = text::list(failed.into_values());
        return Err(ParentRefusal::keep("TranslationFailed", message));
    }
    let mut notes = vec![text::count(served, "API")];
    notes.extend(parent.unserved.iter().cloned());
    notes.extend(to_own);
    let mut dropped = gateway.dropped.clone();
    dropped.extend(to_others);
    dropped.sort();
    let partially = (!dropped.is_empty()).then(|| {
        let describe = |(rule, why)| format!("Dropped Rule {rule}: {why}");
        let message = text::list_of(RULES, dropped.into_iter().map(describe));
        Condition::new("PartiallyInvalid", true, "UnsupportedValue", message)
    });
    let accepted = Condition::new("Accepted", true, "Accepted", text::list(notes));
    Ok((accepted, partially))
}

/// Describes a claim that was lost to another route.
fn describe_loss(rule: usize, plan: &ApiPlan, winner: &Claimant) -> String {
    let why = if winner.deleting {
        "which is being deleted; it is served here once the APIs of that route are gone"
    } else {
        "which comes first (the oldest, then by name); take another host or path"
    };
    let (host, path) = (text::host(plan.host.as_deref()), &plan.path);
    let Claimant { route, gateway, .. } = winner;
    format!(
        "spec.rules[{rule}]: {host}, path {path} is served by HTTPRoute {route} on Gateway {gateway}, {why}"
    )
}

/// Describes a claim that was lost to another parent of the same route.
fn describe_shared(plan: &ApiPlan, winner: &Claimant) -> String {
    let (host, path, gateway) = (text::host(plan.host.as_deref()), &plan.path, &winner.gateway);
    format!("{host}, path {path} is served through Gateway {gateway} on the same data plane")
}
