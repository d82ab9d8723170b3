//! Writes a decision list as the triggers of a selector, and as the versions of its dispatcher.
//!
//! A rewrite to `tyk://` would re-encode the query and obey a client's `?method=`. So the selector only puts the leaf's name in
//! front of the path, and the dispatcher's versioning takes the name off again.

use regex_syntax::escape;
use serde_json::{Value, json};

use super::{api::ID, rewrite::ABSOLUTE, token_free::TOKEN_FREE};
use crate::{
    objects::route::{Method, ValueMatch},
    ranked::{Branch, PathKind, RequestCheck},
};

/// Begins the name of every version.
const MARK: &str = "rw-";

fn name_version(id: &str) -> String {
    format!("{MARK}{}", id.trim_start_matches(ID))
}

/// Returns the context variable that holds the first value of a request header.
pub(super) fn name_header_variable(header: &str) -> String {
    format!("headers_{}", header.replace('-', "_"))
}

/// Builds a rule of a trigger that tests a context variable.
pub(super) fn match_variable(name: &str, pattern: &str) -> Value {
    json!({"in": "requestContext", "name": name, "pattern": pattern})
}

/// Builds the `urlRewrite` of one method.
pub(super) fn build_rewrite(branches: &[Branch], method: Method) -> Value {
    let (mut triggers, mut fallback) = (Vec::new(), format!("/{MARK}none$1"));
    for branch in branches
        .iter()
        .filter(|branch| branch.method.is_none_or(|only| only == method))
    {
        let target = format!("/{}$1", name_version(&branch.target));
        if branch.checks.is_empty() {
            fallback = target;
            break;
        }
        let mut rules: Vec<Value> = branch.checks.iter().flat_map(build_rules).collect();
        // Tyk shows the rules in this order.
        rules.sort_by_cached_key(|rule| ["in", "name"].map(|key| rule.get(key).map(Value::to_string)));
        triggers.push(json!({"condition": "all", "rules": rules, "rewriteTo": target}));
    }
    let pattern = format!("{ABSOLUTE}({}).*$", *TOKEN_FREE);
    json!({"enabled": true, "pattern": pattern, "rewriteTo": fallback, "triggers": triggers})
}

/// Builds `info.versioning` of a dispatcher.
pub(super) fn build_versioning(ids: &[String]) -> Value {
    // Tyk also finds an API by its name in any case. With the id itself, deleting a leaf would make Tyk write the
    // dispatcher's file again from memory, even if the dispatcher was just deleted or belongs to another route.
    let version = |id: &String| json!({"name": name_version(id), "id": id.to_uppercase()});
    json!({
        "enabled": true, "name": format!("{MARK}self"), "default": "self", "fallbackToDefault": true,
        "location": "url", "urlVersioningPattern": format!("^{MARK}"), "stripVersioningData": true,
        "versions": ids.iter().map(version).collect::<Vec<_>>(),
    })
}

fn build_rules(check: &RequestCheck) -> Vec<Value> {
    let (name, pattern) = match check {
        RequestCheck::Path(PathKind::Exact, path) => ("path".to_owned(), format!("^{}$", escape(path))),
        RequestCheck::Path(_, path) => (
            "path".to_owned(),
            format!("^{}(?:/|$)", escape(path.trim_end_matches('/'))),
        ),
        RequestCheck::PathRegex(regex) => ("path".to_owned(), match_whole(regex)),
        RequestCheck::Header(one) => (name_header_variable(&one.name), match_value(one)),
        RequestCheck::Query(one) => {
            // The query alone accepts any of several values, and the variable alone accepts a form's body.
            let (first, pattern) = (
                format!("request_data_{}", one.name.replace('-', "_")),
                match_value(one),
            );
            let any = json!({"in": "query", "name": one.name, "pattern": pattern});
            return vec![any, match_variable(&first, &pattern)];
        }
        RequestCheck::Origin(origins) => {
            let each: Vec<String> = origins.iter().map(|origin| match_origin(origin)).collect();
            (
                name_header_variable("Origin"),
                format!("(?i)^(?:{})$", each.join("|")),
            )
        }
        RequestCheck::Preflight => (
            name_header_variable("Access-Control-Request-Method"),
            ".".to_owned(),
        ),
        RequestCheck::SliceBelow(bound) => ("request_id".to_owned(), match_below(*bound)),
    };
    vec![match_variable(&name, &pattern)]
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
    use crate::ranked::SLICES;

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
