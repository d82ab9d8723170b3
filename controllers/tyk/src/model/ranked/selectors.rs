//! Completes the verdict of a route with the APIs in front of its leaves: selectors, dispatchers and guards.
//!
//! Each of the oldest routes with conditions at a place has its own copy of that place's selector. So every document has one
//! owner, and a deleted route leaves no gap. The copies are equal, and it does not matter which one Tyk picks.

use std::{collections::BTreeSet, sync::Arc};

use reconcile_kit::Condition;

use super::{hidden_matches::describe_hiding, plans::derive_plan, public_leaf};
use crate::{
    access::demands::{AUTHENTICATION, LIMIT_FILTER, OutrankedRules},
    model::{
        common::messages,
        precedence::decision_lists::{DecisionList, Decisions, FALL_THROUGH_LIMIT, PLACE_LIMIT},
        route::draft::Offer,
    },
    translate::{identity, identity_of},
    verdict::{
        ApiPlan, Notice, ParentVerdict, RouteVerdict,
        ranked::{Entrance, Role, Selector},
    },
};

/// The bytes of checks from other places that all selectors of a route share. A document has each check once per method, and
/// without this limit another team could inflate every selector of the route with one wide match.
const FALL_THROUGH_BYTES: usize = 256 << 10;

/// Returns the keys of the selector and the dispatcher of a place.
pub(in crate::model) fn name_fronts(place: &str) -> [String; 2] {
    ["selector", "dispatcher"].map(|role| format!("{place} {role}"))
}

/// Adds the fronts of the offers that a route makes, once all contributions are settled. Returns the fronts that only other
/// routes write: the route's requests pass those too.
pub(in crate::model) fn add_fronts(
    verdict: &mut RouteVerdict,
    offers: Vec<Offer>,
    decisions: &Decisions,
) -> Vec<ApiPlan> {
    let mut of_others = Vec::new();
    report_hidden(verdict, &offers, decisions);
    let (mut seen, mut crowded, mut leaves) = (BTreeSet::new(), BTreeSet::new(), None);
    let conditional = offers
        .iter()
        .map(|offer| &offer.contribution)
        .filter(|one| one.has_selector);
    let room = FALL_THROUGH_BYTES
        / conditional
            .map(|one| (&one.place, one.find_confinement().map(|pattern| &pattern.regex)))
            .collect::<BTreeSet<_>>()
            .len()
            .max(1);
    for Offer {
        contribution,
        parents,
        front,
        ..
    } in offers
    {
        let Some(front) = front else { continue };
        let label = format!("{}, path {}", messages::host(front.host.as_deref()), front.path);
        if !decisions.is_admitted(&contribution) {
            // Other routes write a guard that is not admitted.
            if contribution.is_conditional {
                let rule = contribution.position.0;
                crowded.extend(parents.iter().map(|parent| (*parent, rule, label.clone())));
            }
            continue;
        }
        if !seen.insert(identity(&front)) {
            continue;
        }
        if !contribution.has_selector {
            verdict.apis.push(front);
            continue;
        }
        let list = decisions.build_list(&contribution, room);
        if list.is_cut {
            verdict.notices = [&*verdict.notices, &[warn_of_cut_list(&label)]].concat().into();
        }
        let leaves = leaves.get_or_insert_with(|| public_leaf::index_leaves(&verdict.apis));
        let paths = contribution
            .find_confinement()
            .and_then(|pattern| pattern.listen.clone());
        if paths.is_some() || !public_leaf::try_publish(&mut verdict.apis, leaves, &front, &list.branches) {
            let plans = if decisions.writes_selector(&contribution) {
                &mut verdict.apis
            } else {
                &mut of_others
            };
            plans.extend(plan_selector(front, list, paths));
        }
    }
    if !seen.is_empty() {
        verdict
            .apis
            .sort_by(|a, b| (&a.gateway, &a.host, &a.path).cmp(&(&b.gateway, &b.host, &b.path)));
    }
    report_crowded(verdict, &crowded);
    of_others
}

/// Completes the selector of a place, and plans its dispatcher.
fn plan_selector(mut front: ApiPlan, list: DecisionList, paths: Option<String>) -> [ApiPlan; 2] {
    let [selector_key, dispatcher_key] = name_fronts(front.ranked.as_ref().map_or("", |ranked| &ranked.key));
    let selector = Arc::new(Selector {
        dispatcher: identity_of(
            &front.route,
            &front.gateway,
            front.host.as_deref(),
            &dispatcher_key,
        ),
        branches: list.branches,
        refuses_other_methods: list.refuses_other_methods,
        paths,
    });
    let role = Role::Dispatcher(Arc::clone(&selector));
    let dispatcher = derive_plan(&front, &dispatcher_key, Entrance::Internal, role);
    if let Some(ranked) = &mut front.ranked {
        (ranked.key, ranked.role) = (selector_key.into(), Role::Selector(selector));
    }
    [front, dispatcher]
}

fn warn_of_cut_list(label: &str) -> Notice {
    let message = format!(
        "{label}: the matches of shorter paths and wider hosts exceed {} branches or the room for their conditions, so some \
         requests that miss this route's conditions get 404; add a rule without conditions for this host and path",
        FALL_THROUGH_LIMIT.branches
    );
    Notice::warning("TooManyMatches", message)
}

/// Reports the matches that did not fit at their place: (position of the parent, rule, host and path).
fn report_crowded(verdict: &mut RouteVerdict, crowded: &BTreeSet<(usize, usize, String)>) {
    for (position, parent) in verdict.parents.iter_mut().enumerate() {
        let own = crowded.iter().filter(|(at, ..)| *at == position);
        // The requests of such a match go to a wider rule.
        let losing: BTreeSet<usize> = own.clone().map(|(_, rule, _)| *rule).collect();
        let serving = losing.clone();
        correct_demands(parent, &OutrankedRules { losing, serving });
        let message = messages::list(own.map(|(_, rule, label)| {
            format!(
                "Dropped Rule {rule}: spec.rules[{rule}]: {label}: older matches with conditions use up the limit of {} \
                 branches or {} KiB; take another host or path",
                PLACE_LIMIT.branches,
                PLACE_LIMIT.bytes >> 10
            )
        }));
        add_dropped(parent, message);
    }
}

/// Reports the matches that a prefix, or a regular expression of another route, hides. Their protection then applies to no request.
fn report_hidden(verdict: &mut RouteVerdict, offers: &[Offer], decisions: &Decisions) {
    if offers.iter().all(|offer| offer.contribution.pattern.is_none()) {
        return;
    }
    for (position, parent) in verdict.parents.iter_mut().enumerate() {
        let (mut rules, mut hidden) = (OutrankedRules::default(), BTreeSet::new());
        let matches = offers
            .iter()
            .filter(|offer| offer.parents.contains(&position) && !offer.contribution.branches.is_empty())
            .filter(|offer| offer.contribution.closure.is_none());
        for offer in matches {
            let (own, host) = (
                &offer.contribution,
                offer.front.as_ref().and_then(|front| front.host.as_deref()),
            );
            let (rule, at) = own.position;
            let Some(why) = describe_hiding(own, decisions).filter(|_| decisions.is_admitted(own)) else {
                rules.serving.insert(rule);
                continue;
            };
            rules.losing.insert(rule);
            hidden.insert(format!(
                "Dropped Rule {rule}: spec.rules[{rule}].matches[{at}].path: {}: {why}",
                messages::host(host)
            ));
        }
        add_dropped(parent, messages::list(hidden));
        correct_demands(parent, &rules);
    }
}

fn correct_demands(parent: &mut ParentVerdict, rules: &OutrankedRules) {
    let conditions = parent.conditions.iter_mut();
    for demands in conditions
        .filter(|one| matches!(one.type_, AUTHENTICATION | LIMIT_FILTER) && !rules.losing.is_empty())
    {
        *demands = rules.correct(demands);
    }
}

/// Adds a message to PartiallyInvalid of an accepted parent, unless the message is empty.
fn add_dropped(parent: &mut ParentVerdict, message: String) {
    let accepted = parent.conditions.first();
    if message.is_empty() || accepted.is_none_or(|accepted| accepted.reason != "Accepted") {
        return;
    }
    match parent
        .conditions
        .iter_mut()
        .find(|condition| condition.type_ == "PartiallyInvalid")
    {
        Some(condition) => condition.message = format!("{}; {message}", condition.message),
        None => parent.conditions.push(Condition::new(
            "PartiallyInvalid",
            true,
            "UnsupportedValue",
            message,
        )),
    }
}
