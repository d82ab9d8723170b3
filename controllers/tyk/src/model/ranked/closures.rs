//! Turns the closures of an open match into narrower matches. Each stands right before the open one in its decision list, so it
//! takes no request from any other rule. Used with extensions only.

use std::{collections::BTreeMap, sync::Arc};

use regex_syntax::escape;

use crate::{
    model::precedence::{bypasses::Closure, presences::lies_in},
    objects::route::{Match, Refinement, ValueMatch},
    verdict::ranked::RequestCheck,
};

/// A route with more closures closes the affected matches whole, because each closure may cost two APIs.
const MAX_CLOSURES: usize = 128;

/// The requests of an open match that answer 500.
pub(super) struct ClosedPart {
    /// Has the path of the open match. Its regular expression, if any, lies in that path.
    pub(super) matched: Match,
    /// The further conditions.
    pub(super) checks: Vec<RequestCheck>,
}

/// Lists the closed parts of one match. `total` counts the closures of its route.
pub(super) fn list_closed_parts<'a>(
    open: &Match,
    closures: impl Iterator<Item = &'a Closure>,
    total: usize,
) -> Vec<ClosedPart> {
    let mut hosts: BTreeMap<&Match, Vec<Option<&str>>> = BTreeMap::new();
    for closure in closures {
        hosts
            .entry(&closure.matched)
            .or_default()
            .push(closure.host.as_deref());
    }
    if total > MAX_CLOSURES && !hosts.is_empty() {
        return vec![ClosedPart {
            matched: open.clone(),
            checks: Vec::new(),
        }];
    }
    let parts = hosts.into_iter();
    parts
        .map(|(protected, hosts)| intersect(open, protected, &hosts))
        .collect()
}

/// `hosts` has `None` for every host of the open match.
fn intersect(open: &Match, protected: &Match, hosts: &[Option<&str>]) -> ClosedPart {
    let mut own = open.refinement.as_deref().cloned().unwrap_or_default();
    let theirs = protected.refinement.as_deref().cloned().unwrap_or_default();
    let mut checks = Vec::new();
    match spell_path(open, protected, &theirs).filter(|_| !own.is_exact) {
        // A closure keeps a path only if that lies inside the open expression.
        Some(regex) if own.regex.is_some() || lies_in(&protected.path, &open.path) => own.regex = Some(regex),
        Some(regex) => checks.push(RequestCheck::PathRegex(regex)),
        None => {}
    }
    add_values(&mut own.headers, theirs.headers);
    add_values(&mut own.query, theirs.query);
    let hosts: Option<Vec<String>> = hosts.iter().map(|host| host.map(str::to_owned)).collect();
    let tests_host = own.headers.iter().any(|one| one.name == "Host");
    checks.extend(hosts.filter(|_| !tests_host).map(RequestCheck::Hosts));
    let matched = Match {
        path: open.path.clone(),
        method: open.method.or(protected.method),
        refinement: Some(Arc::new(own)),
    };
    ClosedPart { matched, checks }
}

/// Returns the path of a protected match as a regular expression; `None` if it takes all paths of the open match.
fn spell_path(open: &Match, protected: &Match, theirs: &Refinement) -> Option<String> {
    if theirs.is_exact {
        return Some(format!("{}$", escape(&protected.path)));
    }
    let is_narrower = !lies_in(&open.path, &protected.path);
    (theirs.regex.clone()).or_else(|| is_narrower.then(|| format!("{}(?:/.*)?", escape(&protected.path))))
}

fn add_values(own: &mut Vec<ValueMatch>, theirs: Vec<ValueMatch>) {
    own.extend(theirs);
    own.sort_by(|a, b| a.name.cmp(&b.name));
}
