//! Finds the matches of a route that get no request, because an earlier regular expression of their folder takes them all.

use crate::objects::{
    HttpRoute,
    pattern::Beginning,
    route::{Match, Refinement},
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
pub(super) fn list_hidden(route: &HttpRoute, is_served: impl Fn(usize) -> bool) -> Vec<(usize, String)> {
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
                     spec.rules[{other}] comes first and takes them all; move this rule before that one, or use PathPrefix"
                );
                (index, why)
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
