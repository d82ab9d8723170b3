//! Builds the match that covers a refused one, so that the model can keep its requests from other rules. A cover takes at least
//! the requests of the refused match, and leads to no backend.

use serde_json::Value;

use super::{Match, Refinement};
use crate::objects::{
    KeyKind,
    text::{self, PathUse},
};

/// Stands for a run of characters that a document may be unable to hold.
const OTHER_CHARACTERS: &str = "[^0-9A-Za-z/]+";

/// Covers an entry of `matches` whose path is refused. A pattern without a literal beginning could mean any path, and gets a
/// cover only if `may_take_host`.
pub(super) fn cover_refused(written: &Value, kind: KeyKind, may_take_host: bool) -> Option<Match> {
    let read = |pointer| written.pointer(pointer).and_then(Value::as_str);
    let pattern = if kind == KeyKind::GrpcRoute {
        let [service, method] = ["/method/service", "/method/method"].map(|at| read(at).unwrap_or("[^/]+"));
        format!("/{service}/{method}")
    } else {
        let path = read("/path/value").unwrap_or("/");
        match read("/path/type").unwrap_or("PathPrefix") {
            "PathPrefix" => return Some(build_match(path, describe_literal(path, false))),
            "Exact" => return Some(build_match(path, describe_literal(path, true))),
            _ => path.to_owned(),
        }
    };
    let beginning = find_beginning(&pattern);
    (beginning != "/" || may_take_host).then(|| build_match(&beginning, format!("{beginning}.*")))
}

impl Match {
    /// Returns the match as a regular expression in the nearest folder that `fits`, unless its own path does.
    pub(crate) fn shorten(&self, fits: impl Fn(&str) -> bool) -> Self {
        if fits(&self.path) {
            return self.clone();
        }
        let mut refinement = self.refinement.as_deref().cloned().unwrap_or_default();
        let is_exact = std::mem::take(&mut refinement.is_exact);
        refinement
            .regex
            .get_or_insert_with(|| describe_literal(&self.path, is_exact));
        Self {
            path: find_parent(&self.path, fits),
            method: self.method,
            refinement: Some(refinement.into()),
        }
    }
}

fn build_match(path: &str, regex: String) -> Match {
    let refinement = Refinement {
        regex: Some(regex),
        ..Refinement::default()
    };
    Match {
        path: find_parent(path, |folder| text::check_path(folder, PathUse::Match).is_ok()),
        method: None,
        refinement: Some(refinement.into()),
    }
}

/// Returns the longest folder above a path that `fits`, or else `/`.
fn find_parent(path: &str, fits: impl Fn(&str) -> bool) -> String {
    let mut folders = path.rmatch_indices('/').filter_map(|(end, _)| path.get(..end));
    text::trim_path(folders.find(|folder| fits(folder)).unwrap_or("/"))
}

/// Returns a pattern for a literal path. Tyk matches decoded paths.
fn describe_literal(path: &str, is_exact: bool) -> String {
    let mut rest = if is_exact {
        path
    } else {
        path.trim_end_matches('/')
    }
    .as_bytes();
    let mut pattern = String::new();
    while let Some((first, tail)) = rest.split_first() {
        let escaped = decode_escape(rest);
        rest = escaped.and(tail.get(2..)).unwrap_or(tail);
        let byte = escaped.unwrap_or(*first);
        if byte.is_ascii_alphanumeric() || b"/-_".contains(&byte) {
            pattern.push(byte.into());
        } else if !pattern.ends_with(OTHER_CHARACTERS) {
            pattern.push_str(OTHER_CHARACTERS);
        }
    }
    pattern + if is_exact { "" } else { "(?:/.*)?" }
}

/// Returns the byte of the percent-encoding that a text begins with.
fn decode_escape(text: &[u8]) -> Option<u8> {
    let digits = text.strip_prefix(b"%")?.get(..2)?;
    u8::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
}

/// Returns the plain beginning of a pattern that may not parse, or `/`. A dot in the result stands for any character.
fn find_beginning(pattern: &str) -> String {
    let pattern = pattern.trim_start_matches('^').replace(r"\.", ".");
    let is_plain = |c: &char| c.is_ascii_alphanumeric() || "/-_.".contains(*c);
    let mut beginning: String = pattern.chars().take_while(is_plain).collect();
    let rest = pattern.strip_prefix(&beginning).unwrap_or_default();
    if rest.starts_with(['?', '*', '{']) {
        beginning.pop();
    }
    let mut depth = 0;
    let has_alternative = rest.chars().any(|c| {
        depth += i32::from(c == '(') - i32::from(c == ')');
        c == '|' && depth <= 0
    });
    match beginning.starts_with('/') && !has_alternative {
        true => beginning,
        false => "/".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::objects::pattern::check_pattern;

    #[test]
    fn a_cover_takes_the_requests_of_its_match_and_spares_the_neighbours() {
        const REGEX: &str = "RegularExpression";
        for (type_, value, folder, taken, spared) in [
            ("PathPrefix", "/a.b/c%20d/", "/a.b", "/a.b/c d/e", "/a.b/c"),
            ("PathPrefix", "/caf%C3%A9", "/", "/café", "/cafeteria"),
            ("PathPrefix", "/a/$tyk_b/c", "/a", "/a/$tyk_b/c", "/a/b/c"),
            ("Exact", "/a/%41%", "/a", "/a/A%", "/a/A%/b"),
            (REGEX, r"^/a/v1\.0/\pL+", "/a/v1.0", "/a/v1.0/é", "/a/v2.0/é"),
            (REGEX, r"/a/bc?(\pL|d)", "/a", "/a/bd", "/a/c"),
        ] {
            let written = json!({"path": {"type": type_, "value": value}});
            let cover = cover_refused(&written, KeyKind::Plain, false).unwrap();
            let pattern = cover.refinement.unwrap().regex.clone().unwrap();
            check_pattern(&pattern).unwrap();
            let regex = regex::Regex::new(&format!("^(?:{pattern})$")).unwrap();
            assert_eq!(cover.path, folder, "{value}");
            assert!(regex.is_match(taken) && !regex.is_match(spared), "{pattern}");
        }
    }

    #[test]
    fn a_pattern_without_a_literal_beginning_is_covered_only_on_request() {
        for value in [r"(?i)/a\pL", r"/a|/b\pL", r"/\pL"] {
            let written = json!({"path": {"type": "RegularExpression", "value": value}});
            assert_eq!(cover_refused(&written, KeyKind::Plain, false), None, "{value}");
            let everything = build_match("/", "/.*".to_owned());
            assert_eq!(cover_refused(&written, KeyKind::Plain, true), Some(everything));
        }
    }

    #[test]
    fn a_refused_method_is_covered_by_its_service() {
        let written =
            json!({"method": {"type": "RegularExpression", "service": r"shop\.Admin", "method": r"\pL+"}});
        let service = build_match("/shop.Admin/", "/shop.Admin/.*".to_owned());
        assert_eq!(cover_refused(&written, KeyKind::GrpcRoute, false), Some(service));
    }
}
