//! Regular expressions and templates such as `/orders{name:/|$}`, each compiled once. Nothing here reads a document.

use std::{
    collections::HashMap,
    sync::{Arc, LazyLock, Mutex, OnceLock, PoisonError},
};

use regex::Regex;

/// The cache takes no further pattern at this size.
const CACHED_PATTERNS: usize = 10_000;

/// Compiles a pattern or takes it from the cache: many documents share few patterns.
pub(crate) fn cached(pattern: &str) -> Option<Arc<Regex>> {
    static CACHE: LazyLock<Mutex<HashMap<String, Arc<Regex>>>> = LazyLock::new(Mutex::default);
    let cache = || CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(found) = cache().get(pattern) {
        return Some(Arc::clone(found));
    }
    let compiled = Arc::new(Regex::new(pattern).ok()?);
    let mut cache = cache();
    if cache.len() < CACHED_PATTERNS {
        cache.insert(pattern.to_owned(), Arc::clone(&compiled));
    }
    Some(compiled)
}

/// Returns the text inside each outermost pair of braces.
pub(crate) fn variables(text: &str) -> Result<Vec<&str>, &'static str> {
    let (mut found, mut depth, mut start) = (Vec::new(), 0usize, 0usize);
    for (at, brace) in text.match_indices(['{', '}']) {
        if brace == "{" {
            if depth == 0 {
                start = at + 1;
            }
            depth += 1;
        } else {
            depth = depth.checked_sub(1).ok_or("unexpected closing curly brace")?;
            if depth == 0 {
                found.push(text.get(start..at).unwrap_or_default());
            }
        }
    }
    if depth > 0 {
        return Err("open");
    }
    Ok(found)
}

/// Translates a template into an expression that is anchored at the start. A variable without a pattern matches `plain`.
pub(crate) fn expression(template: &str, plain: &str) -> Option<String> {
    let mut pattern = String::from("^");
    let mut rest = template;
    for variable in variables(template).ok()? {
        let (before, after) = rest.split_once('{')?;
        let inner = variable.split_once(':').map_or(plain, |(_, inner)| inner);
        pattern.push_str(&format!("{}(?:{inner})", regex::escape(before)));
        rest = after.get(variable.len() + 1..)?;
    }
    Some(pattern + &regex::escape(rest))
}

/// The name of a custom domain that is a template or has a port.
pub(crate) struct HostPattern {
    template: String,
    /// A colon anywhere but behind the name of a variable makes the port part of the comparison.
    compares_port: bool,
    regex: OnceLock<Option<Arc<Regex>>>,
}

impl HostPattern {
    pub(crate) fn new(template: &str) -> Self {
        let variables = variables(template).unwrap_or_default();
        let separators = variables.iter().filter(|one| one.contains(':')).count();
        Self {
            template: template.to_owned(),
            compares_port: template.matches(':').count() > separators,
            regex: OnceLock::new(),
        }
    }

    /// Whether a host, as the client sent it, fits.
    pub(crate) fn is_match(&self, host: &str) -> bool {
        let compile = || cached(&(expression(&self.template, "[^.]+")? + "$"));
        let host = if self.compares_port {
            host
        } else {
            without_port(host)
        };
        let regex = self.regex.get_or_init(compile).as_ref();
        regex.is_some_and(|regex| regex.is_match(host))
    }
}

/// Cuts a host at its first colon, as Tyk's router does.
pub(crate) fn without_port(host: &str) -> &str {
    host.split_once(':').map_or(host, |(name, _)| name)
}

/// A listen path: text, or a template that is compiled when the first request needs it.
#[derive(Debug)]
pub(crate) struct ListenPath {
    pub(crate) text: String,
    /// Place in Tyk's order: the greater length comes first.
    pub(crate) length: usize,
    /// Bytes before the first variable.
    literal: usize,
    regex: OnceLock<Option<Arc<Regex>>>,
}

impl ListenPath {
    pub(crate) fn new(text: String) -> Self {
        // A piece between slashes that is in braces as a whole does not count; the names in other pieces do.
        let braced = |piece: &&str| piece.len() > 2 && piece.starts_with('{') && piece.ends_with('}');
        let uncounted: usize = text.split('/').filter(braced).map(str::len).sum();
        Self {
            length: text.len() - uncounted,
            literal: text.find('{').unwrap_or(text.len()),
            regex: OnceLock::new(),
            text,
        }
    }

    pub(crate) fn is_template(&self) -> bool {
        self.literal < self.text.len()
    }

    /// Returns the text with which every matching path starts.
    pub(crate) fn literal_prefix(&self) -> &str {
        self.text.get(..self.literal).unwrap_or_default()
    }

    /// Returns the part of a path behind the match, if the path matches.
    pub(crate) fn rest<'a>(&self, path: &'a str) -> Option<&'a str> {
        if !self.is_template() {
            return path.strip_prefix(&self.text);
        }
        let compile = || cached(&expression(&self.text, "[^/]+")?);
        let found = self.regex.get_or_init(compile).as_ref()?.find(path)?;
        path.get(found.end()..)
    }

    /// Removes the match from a path, if there is one. The result starts with a slash.
    pub(crate) fn strip(&self, path: &str) -> String {
        let rest = self.rest(path).unwrap_or(path);
        format!("/{}", rest.strip_prefix('/').unwrap_or(rest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_counts_unless_its_braces_fill_a_piece() {
        for (text, length) in [
            ("/orders", 7),
            ("/one{abc:$}", 4 + 4 + 3),
            ("/orders{abc:/|$}", 7 + 6 + 3),
            ("/{abc:/|$|[^/]}", 12 + 3),
            ("/{abc:$|a^/}", 9 + 3),
            ("/{abc:$}", 1),
        ] {
            assert_eq!(ListenPath::new(text.to_owned()).length, length, "{text}");
        }
    }

    #[test]
    fn strip_leaves_a_path() {
        for (listen, path, rest) in [
            ("/orders", "/orders/a", "/a"),
            ("/orders", "/orders-archive", "/-archive"),
            ("/orders", "/orders", "/"),
            ("/orders", "/other", "/other"),
            ("/", "/a", "/a"),
            ("/orders{p:/|$}", "/orders/a", "/a"),
            ("/orders{p:$|/(?s).*}", "/orders/a\nb", "/"),
        ] {
            assert_eq!(ListenPath::new(listen.to_owned()).strip(path), rest);
        }
    }
}
