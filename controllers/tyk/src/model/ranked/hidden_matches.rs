//! Finds the matches that get no request, because an earlier regular expression of their folder takes them all, or a prefix does.

use crate::{
    model::{
        precedence::decision_lists::{Contribution, Decisions},
        route::closed_rules::DroppedRule,
    },
    objects::{
        HttpRoute, Key,
        pattern::Beginning,
        route::{Match, Refinement},
    },
};

/// Returns the regular expression of a match that has no other condition.
fn find_bare_pattern(matched: &Match) -> Option<&str> {
    let Refinement {
        regex,
        headers,
        query,
        ..
    } = matched.refinement.as_deref()?;
    regex
        .as_deref()
        .filter(|_| matched.method.is_none() && headers.is_empty() && query.is_empty())
}

/// Lists each rule with a hidden match, and why. `is_served` tells which rules take part.
pub(super) fn list_hidden(route: &HttpRoute, is_served: impl Fn(usize) -> bool) -> Vec<DroppedRule> {
    let (mut earlier, mut hidden) = (Vec::<(usize, &str, Beginning)>::new(), Vec::new());
    for (index, rule) in route
        .rules
        .iter()
        .enumerate()
        .filter(|(index, _)| is_served(*index))
    {
        for (at, matched) in rule.matches.iter().enumerate() {
            let Some(beginning) = find_bare_pattern(matched).map(Beginning::of) else {
                continue;
            };
            let wider = earlier.iter().find(|(other, folder, wider)| {
                *other != index && *folder == matched.path && wider.covers(&beginning)
            });
            hidden.extend(wider.map(|(other, ..)| {
                let why = format!(
                    "spec.rules[{index}].matches[{at}].path: gets no request, because the regular expression of \
                     spec.rules[{other}] comes first and takes them all; move this rule before that one, or use PathPrefix in both"
                );
                DroppedRule::new(index, why)
            }));
            earlier.extend(
                beginning
                    .takes_rest
                    .then_some((index, matched.path.as_str(), beginning)),
            );
        }
    }
    hidden
}

/// Says who takes the requests of a regular expression, and the remedy.
pub(super) fn describe_hiding(own: &Contribution, decisions: &Decisions) -> Option<String> {
    if let Some(prefix) = find_hiding_prefix(own, decisions) {
        return Some(format!(
            "the prefix {} of {} takes its requests, because an expression with (?i) ranks like the prefix /; remove (?i), or use \
             PathPrefix here",
            prefix.place.path,
            prefix.claimant.route.route_title()
        ));
    }
    Some(format!(
        "every request is served by {}, whose wider regular expression comes first; use PathPrefix in both rules, or put both \
         into one route with this rule first",
        find_hiding_route(own, decisions)?.route_title()
    ))
}

fn find_hiding_prefix<'a>(own: &Contribution, decisions: &'a Decisions) -> Option<&'a Contribution> {
    let places = own.list_hiding_places();
    let mut above = (places.iter()).flat_map(|place| decisions.list_by_precedence(place, &own.claimant));
    above.find(|one| one.specificity == (false, false, 0, 0))
}

/// Returns another route whose regular expression comes before that of `own` at its place, and takes all of its requests.
fn find_hiding_route<'a>(own: &Contribution, decisions: &'a Decisions) -> Option<&'a Key> {
    let beginning = Beginning::of(&own.pattern.as_ref()?.regex);
    let ranked = decisions
        .list_by_precedence(&own.place, &own.claimant)
        .into_iter();
    let mut earlier = ranked.take_while(|one| (&one.claimant, one.position) != (&own.claimant, own.position));
    let hiding = earlier.find(|one| {
        let has_no_other_condition = one.specificity == (true, false, 0, 0);
        let pattern = one.pattern.as_ref().filter(|_| has_no_other_condition);
        one.claimant.route != own.claimant.route
            && pattern.is_some_and(|pattern| Beginning::of(&pattern.regex).covers(&beginning))
    })?;
    Some(&hiding.claimant.route)
}
