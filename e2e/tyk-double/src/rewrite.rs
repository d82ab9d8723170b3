//! `urlRewrite` of an operation: its triggers choose a target, and the groups of its pattern fill that target.

use std::{collections::BTreeMap, sync::Arc};

use regex::{Captures, Regex};
use serde_json::Value;

use crate::{
    document::{flag, list, text},
    headers::{Lines, canonical},
    pattern::cached,
    url::{self, Url},
    variables::Variables,
};

/// Where a rule looks, in the order in which Tyk asks. Rules on the body and on sessions never hold here.
const SOURCES: [&str; 6] = [
    "header",
    "query",
    "path",
    "sessionMetadata",
    "requestContext",
    "requestBody",
];

/// A rewrite of the URL.
#[derive(Debug)]
pub(crate) struct Rewrite {
    pattern: Arc<Regex>,
    to: String,
    triggers: Vec<Trigger>,
}

#[derive(Debug)]
struct Trigger {
    any: bool,
    /// By source, then by name: of two rules with the same source and name the later one counts.
    rules: Vec<(&'static str, BTreeMap<String, Rule>)>,
    to: String,
}

#[derive(Debug)]
struct Rule {
    /// A pattern that does not compile never holds.
    pattern: Option<Arc<Regex>>,
    negate: bool,
}

impl Rewrite {
    pub(crate) fn of(value: &Value) -> Option<Self> {
        Some(Self {
            pattern: cached(text(value, "/pattern"))?,
            to: text(value, "/rewriteTo").to_owned(),
            triggers: list(value, "/triggers").map(Trigger::of).collect(),
        })
    }

    /// Returns the target of the first trigger that holds, or the default one. Each hit of a rule leaves variables.
    pub(crate) fn choose_target(&self, url: &Url, headers: &Lines, variables: &mut Variables) -> &str {
        let mut triggers = self.triggers.iter().enumerate();
        let chosen = triggers.find(|(number, trigger)| trigger.holds(*number, url, headers, variables));
        chosen.map_or(&self.to, |(_, trigger)| &trigger.to)
    }

    /// Fills a target with the groups of the pattern. A URL that does not match is tried again without its escapes.
    pub(crate) fn fill(&self, target: &str, url: &str) -> Option<String> {
        let plain = url::decoded(url);
        let captures = self
            .pattern
            .captures(url)
            .or_else(|| self.pattern.captures(&plain))?;
        let mut filled = target.to_owned();
        for behind in target.split('$').skip(1) {
            let digits: String = behind.chars().take_while(char::is_ascii_digit).collect();
            if let Ok(group) = digits.parse() {
                // Like Tyk, this searches the text of an earlier group again.
                let value = captures.get(group).map_or("", |found| found.as_str());
                filled = filled.replace(&format!("${digits}"), value);
            }
        }
        Some(filled)
    }
}

impl Trigger {
    fn of(value: &Value) -> Self {
        let rules_in = |source: &'static str| {
            let own = list(value, "/rules").filter(|rule| text(rule, "/in") == source);
            let own = own.map(|rule| {
                let (pattern, negate) = (cached(text(rule, "/pattern")), flag(rule, "/negate"));
                (text(rule, "/name").to_owned(), Rule { pattern, negate })
            });
            (source, own.collect::<BTreeMap<_, _>>())
        };
        let rules = SOURCES.into_iter().map(rules_in);
        Self {
            any: text(value, "/condition") == "any",
            rules: rules.filter(|(_, rules)| !rules.is_empty()).collect(),
            to: text(value, "/rewriteTo").to_owned(),
        }
    }

    /// Tyk counts hits per source, so two matching lines of one header can stand in for a second rule.
    fn holds(&self, number: usize, url: &Url, headers: &Lines, variables: &mut Variables) -> bool {
        let mut all = true;
        for (source, rules) in &self.rules {
            let mut hits = 0;
            for (name, rule) in rules {
                for (key, value) in candidates(source, name, url, headers, variables) {
                    let key = match *source {
                        // A segment is numbered by the hits before it, not by its place.
                        "path" => format!("trigger-{number}-{key}-{hits}"),
                        _ => format!("trigger-{number}-{key}"),
                    };
                    hits += usize::from(rule.record_hit(&key, &value, variables));
                }
            }
            if self.any && hits > 0 {
                return true;
            }
            all &= hits >= rules.len();
        }
        all && !self.any
    }
}

/// Returns the values that a rule looks at, each with the end of the name under which a hit is stored.
fn candidates(
    source: &str,
    name: &str,
    url: &Url,
    headers: &Lines,
    variables: &Variables,
) -> Vec<(String, String)> {
    let numbered = |name: &str, values: Vec<String>| {
        let values = values.into_iter().enumerate();
        values
            .map(|(at, value)| (format!("{name}-{at}"), value))
            .collect()
    };
    match source {
        "header" => numbered(&canonical(name), headers.all(name)),
        "query" => {
            let own = url.parameters().into_iter().filter(|(key, _)| key == name);
            numbered(name, own.map(|(_, value)| value).collect())
        }
        "path" => url
            .path
            .split('/')
            .map(|piece| (name.to_owned(), piece.to_owned()))
            .collect(),
        "requestContext" => {
            let value = variables.context.get(name).into_iter();
            value.map(|value| (name.to_owned(), value.clone())).collect()
        }
        _ => Vec::new(),
    }
}

impl Rule {
    /// Whether a value is a hit. The match becomes the variable `key`, its groups `key-0`, `key-1` and so on.
    fn record_hit(&self, key: &str, value: &str, variables: &mut Variables) -> bool {
        let Some(pattern) = &self.pattern else {
            return false;
        };
        let captures = pattern.captures(value);
        if self.negate {
            return captures.is_none();
        }
        for (at, group) in captures.iter().flat_map(Captures::iter).enumerate() {
            let name = at
                .checked_sub(1)
                .map_or_else(|| key.to_owned(), |at| format!("{key}-{at}"));
            variables
                .context
                .insert(name, group.map_or("", |found| found.as_str()).to_owned());
        }
        captures.is_some()
    }
}
