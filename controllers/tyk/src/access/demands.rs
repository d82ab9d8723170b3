//! The condition in which a route tells what each of its rules demands of a client. The model writes it, and the commands read it.

use std::{collections::BTreeSet, fmt};

use reconcile_kit::Condition;

use super::authentication::Authentication;

/// The type of the condition. A route whose rules all demand nothing does not have it.
pub const AUTHENTICATION: &str = "routewright.dev/Authentication";

/// The type of the condition that says the same about LimitFilters, in the same form.
pub const LIMIT_FILTER: &str = "routewright.dev/LimitFilter";

/// The reason of that condition while Tyk sees the addresses of nodes in place of those of clients.
pub const SOURCE_HIDDEN: &str = "SourceHidden";

/// The reason of the condition while an open rule gets requests of a protected one.
pub const BYPASSED: &str = "Bypassed";

/// The reason of the warning for an open rule that answers 500, because another route demands authentication for its requests.
pub const CLOSED_BY_DEMAND: &str = "ClosedByDemand";

/// Ends the text of a rule that has lost some of its matches.
const EXCEPTION: &str = " (except where another route comes first)";

/// The fate of a request without a credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleDemand {
    /// The rule is served, behind this authentication.
    Served(Authentication),
    /// The rule is served, and its backend authenticates the client.
    Login,
    /// The rule answers every request with 500.
    Closed,
    /// The rule is dropped, and its requests go to other rules.
    Dropped,
}

impl RuleDemand {
    /// The demand of an open rule.
    pub const NOTHING: Self = Self::Served(Authentication::Open);
}

impl fmt::Display for RuleDemand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Served(Authentication::Open) => "nothing",
            Self::Served(Authentication::Key) => "a key",
            Self::Served(Authentication::Jwt) => "a JWT",
            Self::Served(Authentication::Both) => "a key or a JWT",
            Self::Login => "a login",
            Self::Closed => "closed",
            Self::Dropped => "dropped",
        })
    }
}

/// Formats the message from the text for each rule.
pub(crate) fn format_demands(rules: impl Iterator<Item = String>) -> String {
    let parts = rules
        .enumerate()
        .map(|(index, text)| format!("rule {index}: {text}"));
    parts.collect::<Vec<_>>().join("; ")
}

/// Returns the text for each of a route's `rules`, from the message of the condition if the route has it.
pub fn read_demands(message: Option<&str>, rules: usize) -> Vec<String> {
    let Some(message) = message else {
        return vec![RuleDemand::NOTHING.to_string(); rules];
    };
    let parts = message.split("; ").enumerate();
    let texts = parts.map_while(|(index, part)| part.strip_prefix(&format!("rule {index}: ")));
    texts.map(str::to_owned).collect()
}

/// Corrects the condition of a route whose `rules` lose requests to open ones, or to other namespaces. `requests` names those, behind the list of rules.
pub(crate) fn add_bypasses(
    condition: &Condition,
    rules: &BTreeSet<usize>,
    requests: &str,
    are_all_open: bool,
) -> Condition {
    let exception = if are_all_open {
        " (except where an open rule comes first)"
    } else {
        EXCEPTION
    };
    let texts = read_demands(Some(&condition.message), 0).into_iter().enumerate();
    let texts = texts.map(|(index, text)| {
        if rules.contains(&index) && text != RuleDemand::Dropped.to_string() && !text.ends_with(EXCEPTION) {
            format!("{text}{exception}")
        } else {
            text
        }
    });
    let is_enforced = condition.status == true.into();
    let reason = if is_enforced { BYPASSED } else { condition.reason };
    let message = format!("{}; {requests}", format_demands(texts));
    Condition::new(condition.type_, false, reason, message)
}

/// The rules of a route whose matches another route serves.
#[derive(Debug, Default)]
pub(crate) struct OutrankedRules {
    /// Those that have lost a match.
    pub(crate) losing: BTreeSet<usize>,
    /// Those that still serve a match.
    pub(crate) serving: BTreeSet<usize>,
}

impl OutrankedRules {
    /// Corrects the condition of a route. A rule's protection does not apply to the requests that another route gets.
    pub(crate) fn correct(&self, condition: &Condition) -> Condition {
        let mut texts = read_demands(Some(&condition.message), 0);
        let unguarded = [RuleDemand::NOTHING, RuleDemand::Dropped].map(|demand| demand.to_string());
        let mut is_enforced = true;
        for (index, text) in texts.iter_mut().enumerate() {
            if self.losing.contains(&index) && !unguarded.iter().any(|word| text.starts_with(word)) {
                is_enforced = false;
                *text = if self.serving.contains(&index) {
                    format!("{}{EXCEPTION}", text.trim_end_matches(EXCEPTION))
                } else {
                    RuleDemand::Dropped.to_string()
                };
            }
        }
        if is_enforced {
            return condition.clone();
        }
        Condition::new(
            condition.type_,
            false,
            "Outranked",
            format_demands(texts.into_iter()),
        )
    }
}
