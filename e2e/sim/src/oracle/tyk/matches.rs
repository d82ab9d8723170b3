//! The matches of a rule with extensions: which requests each one takes, and their precedence. Hosts and documents play no
//! part here.

use std::collections::BTreeMap;

use regex::Regex;
use serde_json::Value;

use super::{
    super::snapshot::{list, text},
    rules::{METHODS, Unserved, check_path},
};

/// A request of a client.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Request {
    /// `None` for Tyk's main port.
    pub(super) port: Option<i64>,
    pub(super) host: String,
    pub(super) path: String,
    pub(super) traits: Traits,
}

/// The parts of a request that the conditions of a match read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Traits {
    pub(super) method: String,
    /// Names are in lower case.
    pub(super) headers: BTreeMap<String, String>,
    pub(super) query: BTreeMap<String, String>,
}

/// Compiles each regular expression once.
#[derive(Default)]
pub(super) struct Patterns(BTreeMap<String, Option<Regex>>);

impl Patterns {
    /// Whether a pattern matches somewhere in a text. An invalid pattern matches nothing.
    pub(super) fn is_match(&mut self, pattern: &str, text: &str) -> bool {
        if !self.0.contains_key(pattern) {
            self.0.insert(pattern.to_owned(), Regex::new(pattern).ok());
        }
        self.0[pattern].as_ref().is_some_and(|regex| regex.is_match(text))
    }
}

/// A text that a part of a request must equal, or a regular expression that the whole part must match.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Wanted {
    is_regex: bool,
    value: String,
}

impl Wanted {
    fn of(condition: &Value) -> Self {
        Self {
            is_regex: text(condition, "/type") == Some("RegularExpression"),
            value: text(condition, "/value").unwrap_or_default().to_owned(),
        }
    }

    fn accepts(&self, found: &str, patterns: &mut Patterns) -> bool {
        match self.is_regex {
            true => patterns.is_match(&format!("^(?:{})$", self.value), found),
            false => self.value == found,
        }
    }
}

/// One entry of `matches`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Match {
    /// For a regular expression, its literal folder.
    pub(super) path: String,
    is_exact: bool,
    regex: Option<Wanted>,
    method: Option<String>,
    headers: BTreeMap<String, Wanted>,
    query: BTreeMap<String, Wanted>,
}

impl Match {
    pub(super) fn decode(value: &Value) -> Result<Self, Unserved> {
        let method = text(value, "/method");
        if method.is_some_and(|method| !METHODS.contains(&method)) {
            return Err(Unserved::Dropped);
        }
        let mut path = text(value, "/path/value").unwrap_or("/");
        let regex = Some(Wanted::of(&value["path"])).filter(|wanted| wanted.is_regex);
        if regex.is_some() {
            let literal = path
                .split(|c: char| !c.is_ascii_alphanumeric() && c != '/')
                .next();
            let folder = literal.and_then(|literal| Some(literal.rsplit_once('/')?.0));
            path = folder.filter(|folder| !folder.is_empty()).unwrap_or("/");
        }
        check_path(path)?;
        // Of equal names the first counts.
        let read = |field, name: fn(&str) -> String| {
            let all = list(value, field).iter().rev();
            all.map(|one| (name(text(one, "/name").unwrap_or_default()), Wanted::of(one)))
                .collect()
        };
        Ok(Self {
            path: path.to_owned(),
            is_exact: text(value, "/path/type") == Some("Exact"),
            regex,
            method: method.map(str::to_owned),
            headers: read("/headers", str::to_ascii_lowercase),
            query: read("/queryParams", str::to_owned),
        })
    }

    pub(super) fn is_prefix(&self) -> bool {
        !self.is_exact && self.regex.is_none()
    }

    pub(super) fn has_values(&self) -> bool {
        !self.headers.is_empty() || !self.query.is_empty()
    }

    /// Whether the match takes every request of another one with the same path.
    pub(super) fn includes(&self, other: &Self) -> bool {
        let is_alike = self.is_exact == other.is_exact && self.regex == other.regex;
        self.path == other.path
            && !self.has_values()
            && (self.is_prefix() || is_alike)
            && (self.method.is_none() || self.method == other.method)
    }

    /// Returns a text that is equal for two matches that take the same requests.
    pub(super) fn key(&self) -> String {
        format!("{self:?}")
    }

    /// Returns the precedence among the matches of one request and host. The greater one comes first.
    pub(super) fn precedence(&self) -> impl Ord + use<> {
        let (has_regex, has_method) = (self.regex.is_some(), self.method.is_some());
        (
            self.is_exact,
            self.path.len(),
            has_regex,
            has_method,
            self.headers.len(),
            self.query.len(),
        )
    }

    /// Whether the match takes a request, whatever its host is.
    pub(super) fn takes(&self, Request { path, traits, .. }: &Request, patterns: &mut Patterns) -> bool {
        let fits = match (&self.regex, self.is_exact) {
            (Some(regex), _) => regex.accepts(path, patterns),
            (None, true) => *path == self.path,
            (None, false) => {
                let rest = path.strip_prefix(self.path.trim_end_matches('/'));
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
            }
        };
        let lists = [(&self.headers, &traits.headers), (&self.query, &traits.query)];
        fits && self.method.as_ref().is_none_or(|method| *method == traits.method)
            && lists.iter().all(|(wanted, found)| {
                let mut wanted = wanted.iter();
                wanted.all(|(name, one)| found.get(name).is_some_and(|value| one.accepts(value, patterns)))
            })
    }

    /// Returns traits that meet the conditions. A regular expression gets a digit.
    pub(super) fn build_traits(&self) -> Traits {
        let values = |all: &BTreeMap<String, Wanted>| {
            let value = |one: &Wanted| {
                if one.is_regex {
                    "7".to_owned()
                } else {
                    one.value.clone()
                }
            };
            all.iter().map(|(name, one)| (name.clone(), value(one))).collect()
        };
        Traits {
            method: self.method.clone().unwrap_or_else(|| "PUT".to_owned()),
            headers: values(&self.headers),
            query: values(&self.query),
        }
    }
}
