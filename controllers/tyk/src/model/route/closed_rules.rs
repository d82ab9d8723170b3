//! Decides which matches of an unserved rule answer 500, so that no wider rule serves a path that might be protected. The two
//! planners build the APIs.

use crate::{
    installation::extension::Extensions,
    model::common::messages,
    objects::route::{Match, Refinement, Rule},
    verdict::ranked::is_rankable,
};

/// Ends the message about a rule whose matches answer 500.
const RULE_NOTE: &str = "; until then, requests for the rule's valid matches get an error";
/// The same for a route that is refused as a whole.
const ROUTE_NOTE: &str = "; until then, requests for the route's protected matches get an error";

/// The facts about a route on one Gateway that decide which matches are closed.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::model) struct Closing<'a> {
    /// The rules that must be closed, in the order of the spec.
    pub(in crate::model) rules: &'a [RuleClosing],
    /// A definition is attached, so every rule might be protected.
    pub(in crate::model) has_definition: bool,
    /// No rule is served.
    pub(in crate::model) is_route_refused: bool,
}

/// What the protection of one rule asks of its closing.
#[derive(Clone, Debug, Default)]
pub(in crate::model) struct RuleClosing {
    /// Why the rule is not served although Tyk could serve it, beginning with a field path.
    pub(in crate::model) fault: Option<String>,
    /// If the rule is not served, no other rule may get its requests.
    pub(in crate::model) is_required: bool,
}

impl Closing<'_> {
    /// Explains why a rule is not served; `None` if a planner may try to serve it.
    pub(in crate::model) fn refuse_rule(
        self,
        index: usize,
        rule: &Rule,
        enabled: Extensions,
    ) -> Option<String> {
        let refusals = rule.list_refusals(enabled);
        if refusals.is_empty() {
            return self.rules.get(index)?.fault.clone();
        }
        Some(messages::list(refusals.iter().map(ToString::to_string)))
    }

    /// Lists the matches to close. `is_spared` exempts a match that only a definition protects.
    pub(in crate::model) fn list_matches(
        self,
        index: usize,
        rule: &Rule,
        is_spared: impl Fn(&Match) -> bool,
    ) -> Vec<&Match> {
        // A client that leaves out a header or a parameter reaches the wider rule anyway.
        let has_values = |one: &Match| {
            let refinement = one.refinement.as_deref();
            refinement.is_some_and(|found| !found.headers.is_empty() || !found.query.is_empty())
        };
        let needs_definition = |one: &Match| self.has_definition && !has_values(one) && !is_spared(one);
        let all = rule.matches.iter();
        let is_required = rule.has_custom_filter || self.rules.get(index).is_some_and(|one| one.is_required);
        all.filter(|one| is_required || needs_definition(one)).collect()
    }

    /// Lists the rules without a backend that can take the place of a rule with extensions, the most exact first. `served`
    /// has the matches of the route's other rules.
    pub(in crate::model) fn list_closed_rules(
        self,
        index: usize,
        rule: &Rule,
        served: &[&Match],
    ) -> Vec<Rule> {
        let is_spared = |one: &Match| served.iter().any(|other| takes_over(other, one));
        let matches = self.list_matches(index, rule, is_spared).into_iter();
        let exact: Vec<Match> = matches.map(|one| one.shorten(is_rankable)).collect();
        let wider = exact.iter().map(remove_values).collect();
        let lists = [exact, wider].into_iter().filter(|list| !list.is_empty());
        let build_rule = |matches| Rule {
            matches,
            ..Rule::default()
        };
        lists.map(build_rule).collect()
    }
}

/// Whether a served match takes every request of a dropped one on the same path, and so applies the definition alike.
fn takes_over(served: &Match, dropped: &Match) -> bool {
    served.path == dropped.path
        && (served.method.is_none() || served.method == dropped.method)
        && (served.refinement.is_none() || served.refinement == dropped.refinement)
}

fn remove_values(matched: &Match) -> Match {
    let of_path = matched.refinement.as_deref().map(|all| Refinement {
        is_exact: all.is_exact,
        regex: all.regex.clone(),
        ..Refinement::default()
    });
    Match {
        refinement: of_path
            .filter(|one| *one != Refinement::default())
            .map(Into::into),
        ..matched.clone()
    }
}

/// Says in the refusal of a route that its matches answer 500, unless the part about a rule says so.
pub(in crate::model) fn note_route(message: &mut String) {
    if !message.contains(RULE_NOTE) {
        message.push_str(ROUTE_NOTE);
    }
}

/// A rule that is not served, wholly or in part.
#[derive(Clone, Debug)]
pub(in crate::model) struct DroppedRule {
    pub(in crate::model) index: usize,
    /// Begins with a field path.
    why: String,
    /// The rule's matches answer 500.
    pub(in crate::model) is_closed: bool,
}

impl DroppedRule {
    pub(in crate::model) fn new(index: usize, why: String) -> Self {
        Self {
            index,
            why,
            is_closed: false,
        }
    }

    pub(in crate::model) fn describe(&self) -> String {
        let note = if self.is_closed { RULE_NOTE } else { "" };
        format!("{}{note}", self.why)
    }
}

/// Records that the matches of a dropped rule answer 500.
pub(in crate::model) fn note_rule(dropped: &mut [DroppedRule], index: usize) {
    if let Some(rule) = dropped.iter_mut().find(|rule| rule.index == index) {
        rule.is_closed = true;
    }
}
