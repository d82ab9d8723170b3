//! URLs as Go's standard library and Tyk treat them: decoded for comparing, kept as sent where nothing forces otherwise.

use std::fmt;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// The characters that Go escapes in a path.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~')
    .remove(b'$')
    .remove(b'&')
    .remove(b'+')
    .remove(b',')
    .remove(b'/')
    .remove(b':')
    .remove(b';')
    .remove(b'=')
    .remove(b'@');

/// The characters that keep Go from sending a path as it was written.
const ILLEGAL: &AsciiSet = &ESCAPED
    .remove(b'!')
    .remove(b'\'')
    .remove(b'(')
    .remove(b')')
    .remove(b'*')
    .remove(b'[')
    .remove(b']')
    .remove(b'%');

/// A URL on its way through the gateway.
#[derive(Clone, Debug, Default)]
pub(crate) struct Url {
    /// Empty in a relative URL, like the authority.
    pub(crate) scheme: String,
    pub(crate) authority: String,
    /// Decoded.
    pub(crate) path: String,
    /// The path as it was written, if encoding `path` gives another text. It counts only while it decodes to `path`.
    written: Option<String>,
    pub(crate) query: Option<String>,
}

impl Url {
    /// Reads an absolute or relative URL. Returns `None` if its path has a broken escape.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let text = text.split_once('#').map_or(text, |(text, _)| text);
        let (text, query) = match text.split_once('?') {
            Some((text, query)) => (text, Some(query.to_owned())),
            None => (text, None),
        };
        let (scheme, authority, written) = match text.split_once("://") {
            Some((scheme, rest)) if !scheme.contains('/') => {
                let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
                (scheme, authority, path)
            }
            _ => ("", "", text),
        };
        Some(Self {
            scheme: scheme.to_lowercase(),
            authority: authority.to_owned(),
            query,
            ..Self::of_path(written)?
        })
    }

    /// Reads a path in which `?` and `#` are text. Returns `None` if it has a broken escape.
    pub(crate) fn of_path(written: &str) -> Option<Self> {
        let path = decoded(written);
        (!has_broken_escape(written)).then(|| Self {
            written: (encoded(&path) != written).then(|| written.to_owned()),
            path,
            ..Self::default()
        })
    }

    /// Returns the path as it was written, if Go can send it so, or else encoded anew.
    pub(crate) fn escaped_path(&self) -> String {
        let is_legal = |text: &str| utf8_percent_encode(text, ILLEGAL).to_string() == text;
        match &self.written {
            Some(written) if is_legal(written) && decoded(written) == self.path => written.clone(),
            _ => encoded(&self.path),
        }
    }

    /// Applies one edit to the decoded path and to the written one.
    pub(crate) fn edit_path(&mut self, edit: impl Fn(&str) -> String) {
        self.path = edit(&self.path);
        self.written = self.written.as_deref().map(edit);
    }

    /// Puts the path of a backend's URL in front, and its query too.
    pub(crate) fn move_below(&mut self, backend: &Self) {
        self.scheme.clone_from(&backend.scheme);
        self.authority.clone_from(&backend.authority);
        self.edit_path(|path| joined(&backend.path, path));
        if let Some(first) = backend.query.as_ref().filter(|query| !query.is_empty()) {
            self.query = Some(match self.query.as_deref() {
                None | Some("") => first.clone(),
                Some(own) => format!("{first}&{own}"),
            });
        }
    }

    /// Returns path and query for the request line to a backend. A path without escapes is encoded anew.
    pub(crate) fn request_target(mut self) -> String {
        self.written.take_if(|written| *written == self.path);
        self.scheme.clear();
        if self.path.is_empty() {
            self.path.push('/');
        }
        self.to_string()
    }

    /// Removes parameters. Go then writes the other ones anew, sorted by name.
    pub(crate) fn remove_parameters(&mut self, names: &[&str]) {
        let mut kept = self.parameters();
        kept.retain(|(name, _)| !names.contains(&name.as_str()));
        kept.sort_by(|(a, _), (b, _)| a.cmp(b));
        let query = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(kept)
            .finish();
        self.query = Some(query).filter(|query| !query.is_empty());
    }

    /// Returns the decoded pairs of the query.
    pub(crate) fn parameters(&self) -> Vec<(String, String)> {
        form(self.query.as_deref().unwrap_or_default())
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.scheme.is_empty() {
            write!(f, "{}://{}", self.scheme, self.authority)?;
        }
        f.write_str(&self.escaped_path())?;
        self.query.iter().try_for_each(|query| write!(f, "?{query}"))
    }
}

/// Decodes a query or a form. Go drops each pair that has a semicolon or a broken escape.
pub(crate) fn form(text: &str) -> Vec<(String, String)> {
    text.split('&')
        .filter(|pair| !pair.contains(';') && !has_broken_escape(pair))
        .flat_map(|pair| form_urlencoded::parse(pair.as_bytes()).into_owned())
        .collect()
}

/// Whether a percent sign starts no escape. The decoder keeps such a sign, and Go refuses it.
fn has_broken_escape(text: &str) -> bool {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    !text.split('%').skip(1).all(is_escape)
}

/// Decodes percent escapes; a broken one stays.
pub(crate) fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Returns a path percent-encoded as Go writes it.
pub(crate) fn encoded(path: &str) -> String {
    utf8_percent_encode(path, ESCAPED).to_string()
}

/// Turns each run of other characters than letters and digits into a dash, as Tyk does to a name behind `tyk://`.
pub(crate) fn as_host(name: &str) -> String {
    let mut host: Vec<char> = name
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() { c } else { '-' })
        .collect();
    host.dedup_by(|a, b| *a == '-' && *b == '-');
    host.into_iter().collect()
}

/// Joins the path of a backend and that of a request by one slash.
fn joined(backend: &str, request: &str) -> String {
    let base = backend.trim_end_matches('/');
    match request.trim_start_matches('/') {
        "" => base.to_owned(),
        tail => format!("{base}/{tail}"),
    }
}

/// A path without `//`, `.`, `..` and slashes at its end.
pub(crate) fn shortest(path: &str) -> String {
    let mut kept: Vec<&str> = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => {
                kept.pop();
            }
            other => kept.push(other),
        }
    }
    format!("/{}", kept.join("/"))
}

/// Returns the path that a hop to the API `id` records: `/<id>/<path>`, cleaned. Tyk passes the decoded path to a reader
/// for encoded ones, so a percent sign that starts no escape gives `None`.
pub(crate) fn redirect_target(id: &str, path: &str) -> Option<String> {
    let joined = format!("/{id}{path}");
    Some(Url::of_path(&cleaned(&joined).unwrap_or(joined))?.escaped_path())
}

/// The path without `//` and dots, if that is another one. A slash at the end stays.
pub(crate) fn cleaned(path: &str) -> Option<String> {
    if !path.contains("//") && !path.contains("/.") {
        return None;
    }
    let mut clean = shortest(path);
    if path.ends_with('/') && clean != "/" {
        clean.push('/');
    }
    (clean != path).then_some(clean)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pattern::ListenPath;

    #[test]
    fn what_strip_leaves() {
        for (listen, sent, rest) in [
            ("/orders", "/orders/a%2Fb", "/a%2Fb"),
            ("/orders", "/orders%2Fa", "/a"),
            ("/orders", "/or%64ers/x", "/x"),
            ("/", "/a%2Fb", "/a%2Fb"),
        ] {
            let mut url = Url::parse(sent).unwrap();
            url.edit_path(|path| ListenPath::new(listen.to_owned()).strip(path));
            assert_eq!(url.request_target(), rest);
        }
    }

    #[test]
    fn paths_are_joined() {
        for (target, rest, whole) in [
            ("/new", "", "/new"),
            ("/new", "/", "/new"),
            ("/new/", "/x", "/new/x"),
            ("", "/orders/", "/orders/"),
            ("", "", "/"),
            ("/a%2Fb", "/x", "/a/b/x"),
        ] {
            let mut url = Url::parse(rest).unwrap();
            url.move_below(&Url::parse(&format!("http://backend{target}")).unwrap());
            assert_eq!(url.request_target(), whole);
        }
    }

    #[test]
    fn only_what_is_unclean_is_cleaned() {
        assert_eq!(cleaned("/a/b/"), None);
        assert_eq!(cleaned("/a//b/"), Some("/a/b/".to_owned()));
        assert_eq!(cleaned("/a/../b"), Some("/b".to_owned()));
    }
}
