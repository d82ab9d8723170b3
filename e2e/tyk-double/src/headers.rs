//! Headers as Tyk holds them: by spelling, so that two spellings of one name become two lines. No document is read here.

use std::collections::BTreeMap;

use http::{HeaderMap, HeaderName, HeaderValue};

/// Headers that are for one connection only.
const HOP_BY_HOP: [&str; 9] = [
    "Connection",
    "Keep-Alive",
    "Proxy-Connection",
    "Proxy-Authenticate",
    "Proxy-Authorization",
    "Te",
    "Trailer",
    "Transfer-Encoding",
    "Upgrade",
];

/// Header changes: names to remove, then one value per name.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Changes {
    pub(crate) remove: Vec<String>,
    pub(crate) set: Vec<(String, String)>,
}

/// The lines of a message, without `Host`. Names that arrive from the network are in canonical spelling.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lines(BTreeMap<String, Vec<HeaderValue>>);

/// Spells a name as Go does: `X-Request-Id`.
pub(crate) fn canonical(name: &str) -> String {
    let mut first = true;
    let spell = |c: char| {
        if std::mem::replace(&mut first, c == '-') {
            c.to_ascii_uppercase()
        } else {
            c.to_ascii_lowercase()
        }
    };
    name.chars().map(spell).collect()
}

fn lossy(value: &HeaderValue) -> String {
    String::from_utf8_lossy(value.as_bytes()).into_owned()
}

impl Lines {
    pub(crate) fn of(headers: &HeaderMap) -> Self {
        let mut lines = Self::default();
        for (name, value) in headers.iter().filter(|(name, _)| *name != http::header::HOST) {
            let values = lines.0.entry(canonical(name.as_str())).or_default();
            values.push(value.clone());
        }
        lines
    }

    /// Returns the lines in the order in which Go writes them: a lower-case spelling follows the canonical one.
    pub(crate) fn into_map(self) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, values) in self.0 {
            let Ok(name) = HeaderName::from_bytes(name.as_bytes()) else {
                continue;
            };
            for value in values {
                headers.append(&name, value);
            }
        }
        headers
    }

    /// Returns the values under the canonical spelling of a name.
    pub(crate) fn all(&self, name: &str) -> Vec<String> {
        let values = self.0.get(&canonical(name));
        values.into_iter().flatten().map(lossy).collect()
    }

    pub(crate) fn first(&self, name: &str) -> Option<String> {
        self.0.get(&canonical(name))?.first().map(lossy)
    }

    /// Returns each spelling with its first value.
    pub(crate) fn firsts(&self) -> impl Iterator<Item = (&str, String)> {
        let all = self.0.iter();
        all.filter_map(|(name, values)| Some((name.as_str(), lossy(values.first()?))))
    }

    pub(crate) fn set(&mut self, name: &str, value: &str) {
        self.set_spelled(canonical(name), value);
    }

    /// Adds a line behind those of the same name.
    pub(crate) fn add(&mut self, name: &str, value: &str) {
        let values = self.0.entry(canonical(name)).or_default();
        values.extend(HeaderValue::from_bytes(value.as_bytes()));
    }

    /// Returns these lines, and behind them the other ones.
    pub(crate) fn followed_by(mut self, other: Self) -> Self {
        for (name, values) in other.0 {
            self.0.entry(name).or_default().extend(values);
        }
        self
    }

    fn set_spelled(&mut self, name: String, value: &str) {
        if let Ok(value) = HeaderValue::from_bytes(value.replace(['\r', '\n'], " ").trim().as_bytes()) {
            self.0.insert(name, vec![value]);
        }
    }

    /// Removes the canonical spelling; lines in other spellings stay.
    pub(crate) fn remove(&mut self, name: &str) {
        self.0.remove(&canonical(name));
    }

    /// Removes first, then sets each value as `expand` returns it. With `raw_names` a name keeps its spelling.
    pub(crate) fn apply(&mut self, changes: &Changes, raw_names: bool, expand: impl Fn(&str) -> String) {
        for name in &changes.remove {
            self.remove(name);
        }
        for (name, value) in &changes.set {
            if !name.eq_ignore_ascii_case("host") {
                let name = if raw_names { name.clone() } else { canonical(name) };
                self.set_spelled(name, &expand(value));
            }
        }
    }

    pub(crate) fn remove_hop_by_hop(&mut self) {
        let listed = self.all("Connection").join(",");
        for name in listed.split(',').map(str::trim).chain(HOP_BY_HOP) {
            self.remove(name);
        }
    }
}
