//! The condition in which a route tells what each of its rules demands of a client. The model writes it, and the commands read it.

use std::fmt;

use super::authentication::Authentication;

/// The type of the condition. A route whose rules all demand nothing does not have it.
pub const AUTHENTICATION: &str = "routewright.dev/Authentication";

/// The fate of a request without a credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleDemand {
    /// The rule is served, behind this authentication.
    Served(Authentication),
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
    let parts = message.split("; ").filter_map(|part| part.split_once(": "));
    parts.map(|(_, text)| text.to_owned()).collect()
}
