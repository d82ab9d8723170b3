//! Combines the draft of a route with the outcome of its claims into the verdict. Reads no objects.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use reconcile_kit::Condition;

use super::{
    claims::{Claim, Claimant, Claims},
    draft::{Draft, DraftGateway},
    facts::RouteAnswer,
    fronts::Offer,
    parent::{DraftParent, ParentRefusal},
    text,
};
use crate::{
    objects::Key,
    translate::identity,
    verdict::{ApiPlan, Disposition, Dispositions, ParentVerdict, RouteVerdict},
};

/// How many dropped rules are listed: as many as a route has.
const RULES: usize = 16;

/// The conditions of an accepted parent: Accepted, and PartiallyInvalid if rules are dropped.
type Acceptance = (Condition, Option<Condition>);

type Hosts<'a> = BTreeSet<&'a Option<String>>;

/// Turns a draft into the route's verdict, now that the claims are settled. Also returns the offers that the route makes.
pub(super) fn finish(draft: Draft, claims: &Claims) -> (RouteAnswer, Vec<Offer>) {
    let own_claims = draft.claims();
    let mut verdict = RouteVerdict {
        notices: draft.notices,
        ..RouteVerdict::default()
    };
    let mut dispositions = BTreeMap::new();
    let mut counted: BTreeSet<(Key, usize)> = BTreeSet::new();
    let mut hosts: BTreeMap<&Key, Hosts<'_>> = BTreeMap::new();
    let mut kept: BTreeMap<&Key, Hosts<'_>> = BTreeMap::new();
    for parent in &draft.parents {
        let (disposition, (accepted, partially)) =
            match judge(parent, draft.gateways.get(&parent.gateway), claims) {
                Ok(acceptance) => (Disposition::Serve, acceptance),
                Err(refusal) => (refusal.disposition, (refusal.into_condition(), None)),
            };
        let disposition = if draft.deleting {
            Disposition::Remove
        } else {
            disposition
        };
        if accepted.status == true.into() && !draft.deleting {
            counted.extend(parent.listeners.iter().map(|l| (parent.gateway.clone(), *l)));
        }
        match disposition {
            Disposition::Serve => hosts.entry(&parent.gateway).or_default().extend(&parent.hosts),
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
    let mut offers = Vec::new();
    for (key, gateway) in draft.gateways {
        // A deleting route has no hosts here.
        let (served, kept) = (hosts.remove(&key).unwrap_or_default(), kept.remove(&key));
        offers.extend(sort_out(
            &mut verdict,
            (key, gateway),
            &served,
            kept.as_ref(),
            claims,
        ));
    }
    let answer = RouteAnswer {
        verdict: compact(verdict, dispositions),
        claims: own_claims.into(),
        contributions: offers
            .iter()
            .map(|offer| Arc::clone(&offer.contribution))
            .collect(),
        counted: counted.into_iter().collect(),
    };
    (answer, offers)
}

/// Moves the plans of a Gateway that won their claims into the verdict, to be served or kept. Returns the offers that won.
fn sort_out(
    verdict: &mut RouteVerdict,
    (key, gateway): (Key, DraftGateway),
    served: &Hosts<'_>,
    kept: Option<&Hosts<'_>>,
    claims: &Claims,
) -> Vec<Offer> {
    let keeps =
        |host: &Option<String>| kept.is_some_and(|kept| kept.contains(host)) && !served.contains(host);
    let is_won = |claim: &Option<Claim>| claim.as_ref().is_none_or(|claim| claims.lost_to(claim).is_none());
    let unplanned = gateway
        .unplanned
        .into_iter()
        .filter(|(host, _, claim)| keeps(host) && is_won(claim));
    let mut ids: BTreeSet<String> = unplanned.map(|(_, id, _)| id).collect();
    for (plan, claim) in gateway.plans {
        if claims.lost_to(&claim).is_some() {
            continue;
        }
        if served.contains(&plan.host) {
            verdict.apis.push(plan);
        } else if keeps(&plan.host) {
            ids.insert(identity(&plan));
        }
    }
    verdict.keep.extend(kept.map(|_| (key, ids)));
    let mut offers = gateway.offers;
    offers.retain(|offer| (served.contains(&offer.host) || keeps(&offer.host)) && is_won(&offer.claim));
    offers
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
    claims: &Claims,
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
    let mut seen = BTreeSet::new();
    for (plan, claim) in &gateway.plans {
        if !parent.hosts.contains(&plan.host) || !seen.insert(&claim.place) {
            continue;
        }
        let path = &*claim.place.path;
        match claims.lost_to(claim) {
            None => {
                served += 1;
                if let Some(why) = gateway.failed.get(path) {
                    failed.entry(path).or_insert_with(|| no_document(path, why));
                }
            }
            Some(winner) if winner.route == plan.route => to_own.push(describe_shared(plan, winner)),
            Some(winner) => {
                let rule = rule_of(path);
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
    let mut notes = vec![match (gateway.is_ranked, served) {
        (false, _) => text::count(served, "API"),
        (true, 1) => "1 match".to_owned(),
        (true, _) => format!("{served} matches"),
    }];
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
