//! Writes conditions on a request as the triggers of a URL rewrite.
//!
//! A rule for a header or a parameter accepts any of several values, and counts each value as a condition met. Context variables
//! hold the first value, but cost a form its body. So a trigger that never fires captures the values, and the others test the
//! first one.

use std::collections::BTreeSet;

use regex_syntax::escape;
use serde_json::{Value, json};

use crate::{
    objects::route::ValueMatch,
    verdict::ranked::{PathKind, RequestCheck},
};

/// The header with the method that a preflight asks for.
pub(super) const REQUEST_METHOD: &str = "Access-Control-Request-Method";

/// The parts of a request whose values are captured, each by the trigger at its index.
const CAPTURED: [&str; 2] = ["header", "query"];
const HEADER: usize = 0;
const QUERY: usize = 1;

/// Builds a rule that tests a variable of the request's context.
pub(super) fn match_variable(name: &str, pattern: &str) -> Value {
    json!({"in": "requestContext", "name": name, "pattern": pattern})
}

fn match_never() -> Value {
    match_variable("never", "a^")
}

/// Builds a trigger that fires if all rules hold.
pub(super) fn build_trigger(mut rules: Vec<Value>, target: &str) -> Value {
    // Tyk shows the rules in this order.
    rules.sort_by_cached_key(|rule| ["in", "name"].map(|key| rule.get(key).map(Value::to_string)));
    json!({"condition": "all", "rules": rules, "rewriteTo": target})
}

/// Whether a trigger only captures values. Its position is a part of their names.
pub(super) fn is_capturing(trigger: &Value) -> bool {
    let rules = trigger.get("rules").and_then(Value::as_array);
    rules.is_some_and(|rules| rules.contains(&match_never()))
}

/// Builds a `urlRewrite` to the target of the first entry whose checks all hold, or else to `fallback`.
pub(super) fn build_rewrite(pattern: &str, entries: &[(&[RequestCheck], String)], fallback: &str) -> Value {
    let mut captures = Captures::default();
    let mut deciding = Vec::new();
    for (checks, target) in entries {
        let rules = checks.iter().map(|check| captures.build_rule(check));
        deciding.push(build_trigger(rules.collect(), target));
    }
    let count = captures.0.last().map_or(0, |(part, _)| part + 1);
    let capturing = CAPTURED.iter().enumerate().take(count).map(|(index, part)| {
        let names = captures.0.iter().filter(|(other, _)| *other == index);
        let rules = names.map(|(_, name)| json!({"in": part, "name": name, "pattern": "(?s)^.*$"}));
        build_trigger(rules.chain([match_never()]).collect(), fallback)
    });
    let triggers: Vec<Value> = capturing.chain(deciding).collect();
    json!({"enabled": true, "pattern": pattern, "rewriteTo": fallback, "triggers": triggers})
}

/// The names that rules read, each with the index of its part in [`CAPTURED`].
#[derive(Default)]
struct Captures<'a>(BTreeSet<(usize, &'a str)>);

impl<'a> Captures<'a> {
    /// Returns the variable with the first value of a header or parameter.
    fn capture(&mut self, part: usize, name: &'a str) -> String {
        self.0.insert((part, name));
        format!("trigger-{part}-{name}-0")
    }

    fn build_rule(&mut self, check: &'a RequestCheck) -> Value {
        let (name, pattern) = match check {
            RequestCheck::Path(PathKind::Exact, path) => ("path".to_owned(), format!("^{}$", escape(path))),
            RequestCheck::Path(_, path) => (
                "path".to_owned(),
                format!("^{}(?:/|$)", escape(path.trim_end_matches('/'))),
            ),
            RequestCheck::PathRegex(regex) => ("path".to_owned(), match_whole(regex)),
            RequestCheck::Header(one) if check.needs_variables() => {
                ("headers_Host".to_owned(), match_value(one))
            }
            RequestCheck::Hosts(hosts) => ("headers_Host".to_owned(), match_hosts(hosts)),
            RequestCheck::Header(one) => (self.capture(HEADER, &one.name), match_value(one)),
            RequestCheck::Query(one) => (self.capture(QUERY, &one.name), match_value(one)),
            RequestCheck::Origin(origins) => (self.capture(HEADER, "Origin"), match_origins(origins)),
            RequestCheck::Preflight(method) => (
                self.capture(HEADER, REQUEST_METHOD),
                method.map_or_else(
                    || ".".to_owned(),
                    |one| format!("^{}$", one.as_str().to_uppercase()),
                ),
            ),
            RequestCheck::SliceBelow(bound) => ("request_id".to_owned(), match_below(*bound)),
        };
        match_variable(&name, &pattern)
    }
}

/// Matches every spelling of the hosts that Tyk may route.
fn match_hosts(hosts: &[String]) -> String {
    let each: Vec<String> = hosts
        .iter()
        .map(|host| escape(host).replace(r"\*", ".+"))
        .collect();
    format!(r"(?i)^(?:{})\.?(?::.*)?$", each.join("|"))
}

fn match_origins(origins: &[String]) -> String {
    let each: Vec<String> = origins.iter().map(|origin| match_origin(origin)).collect();
    format!("(?i)^(?:{})$", each.join("|"))
}

/// A dot also matches a newline, or `%0A` in a path would step around a rule and its authentication.
fn match_whole(regex: &str) -> String {
    format!("(?s)^(?:{regex})$")
}

fn match_value(one: &ValueMatch) -> String {
    match one.is_regex {
        true => match_whole(&one.value),
        false => format!("^{}$", escape(&one.value)),
    }
}

fn match_origin(origin: &str) -> String {
    match origin {
        "*" => ".+".to_owned(),
        _ => escape(origin).replace(r"\*", "[^/:]+"),
    }
}

/// Matches a random id whose first three hexadecimal digits are below `bound`, which is from 1 to 4 095.
fn match_below(bound: u32) -> String {
    const DIGITS: &str = "0123456789abcdef";
    let bound = format!("{bound:03x}");
    let ways = bound.char_indices().filter_map(|(index, digit)| {
        let (smaller, _) = DIGITS.split_once(digit)?;
        (!smaller.is_empty()).then(|| format!("{}[{smaller}]", bound.get(..index).unwrap_or_default()))
    });
    format!("^(?:{})", ways.collect::<Vec<_>>().join("|"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::ranked::SLICES;

    #[test]
    fn a_slice_pattern_matches_exactly_the_ids_below_its_bound() {
        for bound in [1, 15, 16, 0x100, 0xa0b, SLICES - 1] {
            let pattern = regex::Regex::new(&match_below(bound)).unwrap();
            let matching = (0..SLICES).filter(|slice| pattern.is_match(&format!("{slice:03x}0-1")));
            assert!(matching.eq(0..bound), "{bound}");
        }
    }

    #[test]
    fn a_wildcard_origin_matches_subdomains_only() {
        let pattern = regex::Regex::new(&format!("^{}$", match_origin("https://*.b.c"))).unwrap();
        assert!(pattern.is_match("https://x.y.b.c"));
        for other in [
            "https://b.c",
            "http://x.b.c",
            "https://x.bxc",
            "https://x.b.c.evil",
            "https://x.b.c:1",
        ] {
            assert!(!pattern.is_match(other), "{other}");
        }
    }
}
