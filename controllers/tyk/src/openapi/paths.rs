//! Compares and shortens the path templates of OpenAPI, such as `/pets/{id}`.

use serde_json::Value;

use super::settings::{list_fields, list_items, read_text};

pub(super) fn list_segments(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter(|segment| !segment.is_empty())
}

pub(super) fn list_variables(path: &str) -> impl Iterator<Item = &str> {
    path.split('{')
        .skip(1)
        .filter_map(|rest| Some(rest.split_once('}')?.0))
}

fn is_variable(segment: &str) -> bool {
    let name = segment.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
    name.is_some_and(|name| !name.is_empty() && !name.contains(['{', '}', ':', '*', '?', '#', '%']))
}

fn is_literal(segment: &str) -> bool {
    segment
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "-._~:@,;=".contains(c))
}

/// Whether Tyk can validate the requests for a path. Tyk reads the path as a regular expression and as a URL, and finds only
/// parameters that fill a segment.
pub(super) fn is_plain(path: &str) -> bool {
    list_segments(path).all(|segment| is_literal(segment) || is_variable(segment))
}

/// Whether `template` takes some requests of the other path, with or without a trailing slash.
pub(super) fn overlaps(template: &str, other: &str) -> bool {
    let mut theirs = list_segments(other);
    let agrees = list_segments(template).all(|own| {
        theirs
            .next()
            .is_some_and(|their| own == their || is_variable(own) || is_variable(their))
    });
    agrees && theirs.next().is_none()
}

/// Whether `template` takes every request of the other path.
pub(super) fn covers(template: &str, other: &str) -> bool {
    let mut theirs = other.split('/');
    let mut own = template.split('/');
    own.all(|own| {
        theirs
            .next()
            .is_some_and(|their| own == their || (is_variable(own) && !their.is_empty()))
    }) && theirs.next().is_none()
}

/// Keeps Tyk from reading a generated path such as `/Users({id})/$count` as a pattern. A path that is meant as one stays.
pub(super) fn quote(path: &str) -> String {
    if path.contains(['[', '|', '\\']) || path.contains(".+") || path.contains(".*") || path.ends_with('$') {
        return path.to_owned();
    }
    let signs = ['$', '+', '(', ')'].into_iter();
    signs.fold(path.replace("/**", "/*"), |path, sign| {
        path.replace(sign, &format!("[{sign}]"))
    })
}

/// Returns a path without the names of its parameters.
pub(super) fn blank_variables(path: &str) -> String {
    let segments = path
        .split('/')
        .map(|segment| if is_variable(segment) { "{}" } else { segment });
    segments.collect::<Vec<_>>().join("/")
}

/// Returns the part of a template below a literal prefix. A parameter takes any segment of the prefix.
pub(super) fn shorten<'a>(template: &'a str, prefix: &str) -> Option<&'a str> {
    let mut rest = template;
    for wanted in list_segments(prefix) {
        let below = rest.strip_prefix('/')?;
        let (segment, tail) = below.split_at(below.find('/').unwrap_or(below.len()));
        if segment != wanted && !is_variable(segment) {
            return None;
        }
        rest = tail;
    }
    Some(if rest.is_empty() { "/" } else { rest })
}

/// Whether a path begins with the very segments of a prefix other than `/`.
pub(super) fn begins_with(path: &str, prefix: &str) -> bool {
    let prefix = prefix.trim_end_matches('/');
    let rest = path.strip_prefix(prefix);
    !prefix.is_empty() && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

pub(super) fn join(prefix: &str, path: &str) -> String {
    format!("{}{path}", prefix.trim_end_matches('/'))
}

/// Lists the paths of an object's `servers`, without trailing slashes.
pub(super) fn list_server_paths(holder: &Value) -> impl Iterator<Item = String> {
    list_items(holder.get("servers")).map(|server| {
        /// Keeps variables that name each other from growing without end.
        const LONGEST: usize = 2_048;
        let mut url = read_text(server, "url").to_owned();
        for (name, variable) in list_fields(server.get("variables")) {
            if url.len() < LONGEST {
                url = url.replacen(&format!("{{{name}}}"), read_text(variable, "default"), 2);
            }
        }
        let url = url.split(['?', '#']).next().unwrap_or_default();
        let (has_host, rest) = url
            .split_once("//")
            .map_or((false, url), |(_, rest)| (true, rest));
        // People also write a host without its scheme.
        let has_host = has_host
            || rest
                .split('/')
                .next()
                .is_some_and(|first| first.contains(['.', ':']));
        let segments = list_segments(rest).skip(usize::from(has_host));
        segments.flat_map(|segment| ["/", segment]).collect()
    })
}
