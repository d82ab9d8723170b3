//! Reads from the status of a route what each of its rules demands of a client. Pure.

use routewright_tyk::access::demands::{AUTHENTICATION, BYPASSED, read_demands};
use serde::Serialize;
use serde_json::Value;

use super::{conditions::find_condition, link::Link};
use crate::cli::snapshot::Fields;

/// What one rule demands on one parent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RuleDemands {
    /// `Kind namespace/name`.
    pub route: String,
    /// `namespace/name` of the Gateway or ListenerSet.
    pub parent: String,
    /// The index of the rule.
    pub rule: usize,
    /// The paths of its matches.
    pub paths: Vec<String>,
    /// `nothing`, `closed` or `dropped`; or `a key`, `a JWT` or `a login`, followed by the object that demands it.
    pub demands: String,
}

impl RuleDemands {
    /// Returns the demand without its source.
    pub fn kind(&self) -> &str {
        self.demands.split(" (").next().unwrap_or_default()
    }

    /// Returns the cells under [`HEADING`].
    pub fn to_row(&self) -> Vec<String> {
        let (route, parent, demands) = (self.route.clone(), self.parent.clone(), self.demands.clone());
        vec![
            route,
            parent,
            self.rule.to_string(),
            self.paths.join(","),
            demands,
        ]
    }
}

/// The heading of a table of rules.
pub const HEADING: &str = "ROUTE PARENT RULE PATHS DEMANDS";

/// Reports a protected route whose status says that `open` gets some of its requests.
pub(super) fn find_bypass(protected: &Value, open: &Value) -> Option<Link> {
    let parents = protected.items("status.parents").iter();
    let mut conditions =
        parents.filter_map(|entry| find_condition(entry.items("conditions"), AUTHENTICATION));
    let name = format!("of {} ", open.title());
    let found =
        conditions.find(|one| one.text("reason") == BYPASSED && one.text("message").contains(&name))?;
    (protected.title() != open.title())
        .then(|| Link::warning(protected.title(), BYPASSED, found.text("message")))
}

fn list_paths(rule: &Value) -> Vec<String> {
    let matches = rule.items("matches").iter();
    let mut paths: Vec<String> = matches
        .map(|one| {
            one.text_or("path.value", one.text_or("method.service", "/"))
                .to_owned()
        })
        .collect();
    paths.dedup();
    paths.extend(paths.is_empty().then(|| "/".to_owned()));
    paths
}

/// Lists the rules for one of Routewright's entries in `status.parents`. A parent that does not serve the spec has none.
pub fn list_demands(route: &Value, entry: &Value) -> Vec<RuleDemands> {
    let conditions = entry.items("conditions");
    let is_served = find_condition(conditions, "Accepted").is_some_and(|accepted| {
        accepted.text("reason") == "Accepted"
            && accepted.at("observedGeneration") == route.at("metadata.generation")
    });
    let condition = find_condition(conditions, AUTHENTICATION);
    // After a rollback, the operator leaves the condition as it was.
    let is_stale =
        condition.is_some_and(|found| found.at("observedGeneration") != route.at("metadata.generation"));
    if !is_served || is_stale {
        return Vec::new();
    }
    let rules = route.items("spec.rules");
    let message = condition.map(|found| found.text("message"));
    let parent = entry
        .at("parentRef")
        .target(route.text_or("metadata.namespace", "default"));
    let texts = read_demands(message, rules.len()).into_iter().zip(rules);
    texts
        .enumerate()
        .map(|(index, (demands, rule))| RuleDemands {
            route: route.title(),
            parent: parent.to_string(),
            rule: index,
            paths: list_paths(rule),
            demands,
        })
        .collect()
}
