//! Combines the draft of a route with the outcome of its claims into the verdict. Reads no objects.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use reconcile_kit::Condition;

use crate::{
    access::demands::OutrankedRules,
    model::{
        common::messages,
        engine::facts::RouteAnswer,
        precedence::claims::{Claim, Claimant, Claims},
        route::{
            draft::{Draft, DraftGateway, Offer, TakenHost},
            parent::{DraftParent, ParentRefusal},
        },
    },
    objects::Key,
    translate::identity,
    verdict::{ApiPlan, Disposition, Dispositions, KeptCertificates, ParentVerdict, RouteVerdict, Spared},
};

/// How many dropped rules are listed: as many as a route has.
const RULES: usize = 16;

/// The conditions of a parent whose APIs are written: Accepted, and PartiallyInvalid if rules are dropped.
type Acceptance = (Condition, Option<Condition>);

/// Turns a draft into the route's verdict, now that the claims are settled. Also returns the offers that the route makes.
pub(super) fn finish(draft: Draft, claims: &Claims) -> (RouteAnswer, Vec<Offer>) {
    let own_claims = draft.claims();
    let mut verdict = RouteVerdict {
        notices: draft.notices.into(),
        ..RouteVerdict::default()
    };
    let mut dispositions = BTreeMap::new();
    let mut counted: BTreeSet<(Key, usize)> = BTreeSet::new();
    let mut by_parent = Vec::new();
    for (position, parent) in draft.parents.iter().enumerate() {
        let (disposition, (accepted, partially)) =
            match judge((position, parent), draft.gateways.get(&parent.gateway), claims) {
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
        by_parent.push(disposition);
        verdict.is_held |= parent.is_held && disposition == Disposition::Keep;
        let known = dispositions.entry(parent.gateway.clone()).or_insert(disposition);
        *known = stronger(*known, disposition);
        let is_served = accepted.reason == "Accepted";
        let drafted = draft.gateways.get(&parent.gateway);
        let mut leaves = drafted.into_iter().flat_map(|one| &one.leaves);
        let is_kept =
            disposition == Disposition::Keep && leaves.all(|(leaf, _)| leaf.spared != Some(Spared::Nothing));
        let may_stay_accepted =
            parent.keeps_accepted && !parent.listeners.is_empty() && (is_served || is_kept);
        let mut conditions = vec![accepted, draft.resolved.clone()];
        conditions.extend(partially);
        if let Some(gateway) = drafted.filter(|_| is_served) {
            conditions.extend(report_demands(position, gateway, claims));
        }
        verdict.parents.push(ParentVerdict {
            parent: parent.parent.clone(),
            gateway: parent.gateway.clone(),
            conditions,
            may_stay_accepted,
            has_login: drafted.is_some_and(|one| one.has_login),
        });
    }
    let mut offers = Vec::new();
    let ancestors = draft.gateways.keys();
    let policies = ancestors.flat_map(|gateway| {
        draft
            .policies
            .iter()
            .map(|policy| (policy.clone(), gateway.clone()))
    });
    let policies = policies.collect();
    let h2c_gateways = draft
        .has_h2c
        .then(|| Arc::new(draft.gateways.keys().cloned().collect()));
    for (key, gateway) in draft.gateways {
        let mut parents = draft.parents.iter().zip(&by_parent);
        let is_kept = parents.any(|(parent, one)| parent.gateway == key && *one == Disposition::Keep);
        let kept_ids = sort_out(&mut verdict, &mut offers, gateway, &by_parent, claims);
        verdict.keep.extend(is_kept.then_some((key, kept_ids)));
    }
    let answer = RouteAnswer {
        verdict: Arc::new(compact(verdict, dispositions)),
        claims: own_claims.into(),
        contributions: offers
            .iter()
            .map(|offer| Arc::clone(&offer.contribution))
            .collect(),
        counted: counted.into_iter().collect(),
        bids: draft.bids.into(),
        policies,
        h2c_gateways,
    };
    (answer, offers)
}

/// Returns the conditions that tell what each rule demands on one parent.
fn report_demands(position: usize, gateway: &DraftGateway, claims: &Claims) -> Vec<Condition> {
    if gateway.demands.is_empty() {
        return Vec::new();
    }
    let mut outranked = OutrankedRules::default();
    for (plan, claim, _) in gateway
        .plans
        .iter()
        .filter(|(.., parents)| parents.contains(&position))
    {
        let is_lost = claims
            .lost_to(claim)
            .is_some_and(|winner| winner.route != plan.route);
        let rules = if is_lost {
            &mut outranked.losing
        } else {
            &mut outranked.serving
        };
        rules.extend(gateway.rules.get(&*claim.place.path).into_iter().flatten());
    }
    gateway.demands.iter().map(|one| outranked.correct(one)).collect()
}

/// Moves the served plans of a Gateway into the verdict, and the offers that won into `offers`. Returns the ids of the kept
/// APIs. `by_parent` has the disposition of each parent of the route.
fn sort_out(
    verdict: &mut RouteVerdict,
    offers: &mut Vec<Offer>,
    gateway: DraftGateway,
    by_parent: &[Disposition],
    claims: &Claims,
) -> BTreeSet<String> {
    let decide = |parents: &[usize], claim: Option<&Claim>| {
        if claim.is_some_and(|claim| claims.lost_to(claim).is_some()) {
            return Disposition::Remove;
        }
        let all = parents.iter().filter_map(|position| by_parent.get(*position));
        all.copied().fold(Disposition::Remove, stronger)
    };
    let unplanned = gateway
        .unplanned
        .into_iter()
        .filter(|(parents, _, claim)| decide(parents, claim.as_ref()) == Disposition::Keep);
    let mut ids: BTreeSet<String> = unplanned.map(|(_, id, _)| id).collect();
    let standbys = gateway.standbys.into_iter();
    let standbys = standbys.filter(|(_, claim, parents)| decide(parents, Some(claim)) == Disposition::Keep);
    let earlier = std::mem::take(&mut verdict.standbys).into_iter();
    verdict.standbys = earlier.chain(standbys.map(|(standby, ..)| standby)).collect();
    if gateway.leaves.iter().any(|(leaf, _)| leaf.spared.is_some()) {
        let leaves = gateway.leaves.into_iter();
        let leaves = leaves.filter(|(_, parents)| decide(parents, None) == Disposition::Keep);
        let all = verdict.unplanned.get_or_insert_default();
        all.0.extend(leaves.map(|(leaf, _)| leaf));
    }
    let guards = gateway.guards.into_iter();
    let guards = guards.filter(|(_, parents)| decide(parents, None) != Disposition::Remove);
    verdict.apis.extend(guards.map(|(plan, _)| plan));
    let mut certificates = gateway.kept_certificates;
    let mut seen = BTreeSet::new();
    for (plan, claim, parents) in gateway.plans {
        // Each match of a leaf has a copy of its plan.
        let key = plan
            .ranked
            .as_ref()
            .map(|ranked| (plan.host.clone(), ranked.key.clone()));
        match decide(&parents, Some(&claim)) {
            Disposition::Serve if key.is_none_or(|key| seen.insert(key)) => verdict.apis.push(plan),
            Disposition::Keep => {
                let id = identity(&plan);
                certificates.extend(KeptCertificates::of(&plan, [id.clone()]));
                ids.insert(id);
            }
            Disposition::Serve | Disposition::Remove => {}
        }
    }
    certificates.retain(|kept| kept.ids.iter().any(|id| ids.contains(id)));
    certificates.extend(std::mem::take(&mut verdict.kept_certificates));
    verdict.kept_certificates = certificates.into();
    let is_made = |offer: &Offer| decide(&offer.parents, offer.claim.as_ref()) != Disposition::Remove;
    offers.extend(gateway.offers.into_iter().filter(is_made));
    ids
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

/// Decides whether one parent is accepted. Its conditions cover only the plans that its own listeners yield.
fn judge(
    (position, parent): (usize, &DraftParent),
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
    let mut seen = BTreeSet::new();
    for (plan, claim, parents) in &gateway.plans {
        if !parents.contains(&position) || !seen.insert(&claim.place) {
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
                to_others.push((rule, describe_loss(rule, plan, &claim.claimant, winner)));
            }
        }
    }
    // Acceptance must not depend on listener validity, so failures count even if no valid listener serves the route.
    if seen.is_empty() {
        let all = gateway.failed.iter();
        failed.extend(all.map(|(path, why)| (path.as_str(), no_document(path, why))));
    }
    // Losing to another route is no refusal in Gateway API: all routes with the same match are accepted, and one serves.
    // `PartiallyInvalid` names the winner.
    if served == 0 && !to_own.is_empty() && to_others.is_empty() {
        let message = messages::list(to_own);
        let message =
            format!("{message}; give the Gateways different dataPlane.tags, or name one of them only");
        return Err(ParentRefusal::remove("DataPlaneShared", message));
    }
    if !failed.is_empty() {
        let message = messages::list(failed.into_values());
        return Err(ParentRefusal::keep("TranslationFailed", message));
    }
    let mut notes = vec![match (gateway.is_ranked, served) {
        (false, _) => messages::count(served, "API"),
        (true, 1) => "1 match".to_owned(),
        (true, _) => format!("{served} matches"),
    }];
    notes.extend(parent.unserved.iter().cloned());
    let taken = gateway.taken.iter().filter(|taken| taken.parent == position);
    notes.extend(taken.map(describe_taken));
    notes.extend(to_own);
    let dropped = gateway.dropped.iter().map(|rule| (rule.index, rule.describe()));
    Ok(report_rules(notes, dropped.chain(to_others).collect()))
}

/// Builds the conditions of a parent whose APIs are written.
fn report_rules(notes: Vec<String>, mut dropped: Vec<(usize, String)>) -> Acceptance {
    dropped.sort();
    // A rule can lose the same path on several listeners.
    dropped.dedup();
    let partially = (!dropped.is_empty()).then(|| {
        let describe = |(rule, why)| format!("Dropped Rule {rule}: {why}");
        let message = messages::list_of(RULES, dropped.into_iter().map(describe));
        Condition::new("PartiallyInvalid", true, "UnsupportedValue", message)
    });
    let accepted = Condition::new("Accepted", true, "Accepted", messages::list(notes));
    (accepted, partially)
}

/// Describes a claim that was lost to another route.
fn describe_loss(rule: usize, plan: &ApiPlan, loser: &Claimant, winner: &Claimant) -> String {
    let why = if winner.breadth < loser.breadth {
        "which has a more specific hostname; take another host or path"
    } else {
        "which comes first (the oldest, then by name); take another host or path"
    };
    let (host, path) = (messages::host(plan.host.as_deref()), &plan.path);
    let (route, gateway) = (winner.route.route_title(), &winner.gateway);
    format!("spec.rules[{rule}]: {host}, path {path} is served by {route} on Gateway {gateway}, {why}")
}

/// Describes a claim that was lost to another parent of the same route.
fn describe_shared(plan: &ApiPlan, winner: &Claimant) -> String {
    let (host, path, gateway) = (messages::host(plan.host.as_deref()), &plan.path, &winner.gateway);
    format!("{host}, path {path} is served through Gateway {gateway} on the same data plane")
}

/// Describes a host of another listener. The text does not name that listener, which may belong to another tenant.
fn describe_taken(TakenHost { host, port, .. }: &TakenHost) -> String {
    format!(
        "{} belongs to a more specific listener on port {port}; attach the route to that listener, or take another host",
        messages::host(host.as_deref())
    )
}
