//! Pure checks of one string before it goes into a Tyk document: substitution tokens, control characters, and the syntax
//! of hostnames, header names, durations and paths.

use std::net::Ipv4Addr;

/// Beginnings of references that a Tyk Gateway replaces by secrets, context variables or the content of files: when it
/// loads a document, or while it serves a request.
pub const TOKENS: [&str; 9] = [
    "$secret_",
    "$tyk_",
    "env://",
    "vault://",
    "consul://",
    "secrets://",
    "file://",
    "kv://",
    "$kv{",
];

/// The token that a text holds, whatever its case.
pub fn token(text: &str) -> Option<&'static str> {
    // Every token has one of the two; most texts have neither.
    if !text.contains('$') && !text.contains("://") {
        return None;
    }
    let lower = text.to_ascii_lowercase();
    TOKENS.into_iter().find(|token| lower.contains(token))
}

/// Checks that a text is safe anywhere in a document.
pub(crate) fn check_safe(text: &str) -> Result<&str, String> {
    if let Some(token) = token(text) {
        return Err(format!(
            "must not hold {token:?}, which Tyk replaces by a value of its own"
        ));
    }
    if text.chars().any(char::is_control) {
        return Err("must not hold control characters".to_owned());
    }
    Ok(text)
}

/// Validates a hostname and returns it in lower case. A wildcard is a whole first label and only allowed on request.
pub(super) fn parse_hostname(text: &str, wildcard: bool) -> Result<String, &'static str> {
    let name = text.to_ascii_lowercase();
    let rest = match name.strip_prefix("*.") {
        Some(rest) if wildcard => rest,
        Some(_) => return Err("must not be a wildcard"),
        None => &name,
    };
    if name.len() > 253 || !rest.split('.').all(is_label) {
        return Err("must be a DNS name of letters, digits and hyphens");
    }
    // A route for such a host would let clients reach that API with any path.
    if name
        .strip_prefix("gwapi-")
        .is_some_and(|id| id.len() == 20 && id.bytes().all(|b| b.is_ascii_hexdigit()))
    {
        return Err("must not be the id of an API in Tyk");
    }
    if rest.parse::<Ipv4Addr>().is_ok() {
        return Err("must be a DNS name, not an IP address");
    }
    Ok(name)
}

/// A label of a DNS name, in lower case.
pub(crate) fn is_label(text: &str) -> bool {
    text.len() <= 63 && !text.contains('.') && is_object_name(text)
}

/// A name of a Kubernetes object: a DNS name in lower case, whose labels may be longer than DNS allows. A name that becomes
/// part of a host (Services, namespaces) is checked by [`is_label`].
pub(crate) fn is_object_name(text: &str) -> bool {
    let label = |label: &str| {
        !label.is_empty()
            && label
                .bytes()
                .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    text.len() <= 253 && text.split('.').all(label)
}

/// A second line of one of these headers would change where a message ends or where it goes.
pub(crate) const FRAMING: [&str; 7] = [
    "Connection",
    "Content-Length",
    "Host",
    "Te",
    "Trailer",
    "Transfer-Encoding",
    "Upgrade",
];

/// Returns the canonical spelling of a header name (`X-Request-Id`), as in Go's `net/http`; `None` for an invalid name.
pub(crate) fn header_name(text: &str) -> Option<String> {
    if !(1..=256).contains(&text.len()) {
        return None;
    }
    let mut upper = true;
    text.chars()
        .map(|c| {
            let fits = c.is_ascii_alphanumeric() || "!#$%&'*+-.^_`|~".contains(c);
            let spelled = if upper {
                c.to_ascii_uppercase()
            } else {
                c.to_ascii_lowercase()
            };
            upper = c == '-';
            fits.then_some(spelled)
        })
        .collect()
}

/// Parses a duration of Gateway API into milliseconds.
pub(super) fn parse_duration(text: &str) -> Option<u32> {
    const UNITS: [(&str, u32); 4] = [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000)];
    let (mut rest, mut total) = (text, 0_u32);
    loop {
        let (number, tail) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit())?);
        let (unit, factor) = UNITS.into_iter().find(|(unit, _)| tail.starts_with(unit))?;
        total = total.checked_add(number.parse::<u32>().ok()?.checked_mul(factor)?)?;
        rest = tail.strip_prefix(unit)?;
        if rest.is_empty() {
            return (total <= 3_600_000_000).then_some(total);
        }
    }
}

/// The purpose of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PathUse {
    /// A match: compared with decoded request paths, so an escape would match nothing that was meant.
    Match,
    /// Part of a URL: goes out as it is.
    Url,
}

/// Longest path, in bytes, as the CRD has it.
const MAX_PATH: usize = 1024;

/// Checks that Tyk reads a path as the user means it.
pub(super) fn check_path(text: &str, usage: PathUse) -> Result<(), String> {
    let refuse = |why: &str| Err(why.to_owned());
    if !text.starts_with('/') {
        return refuse("must start with /");
    }
    if text.len() > MAX_PATH {
        return refuse("must not be longer than 1024 bytes");
    }
    check_safe(text)?;
    for (index, c) in text.char_indices() {
        match c {
            c if c.is_ascii_alphanumeric() || "/-._~!$&'()*+,;=:@".contains(c) => {}
            '%' if usage == PathUse::Match => {
                return refuse("must not hold %: Tyk matches the decoded path; match a shorter prefix");
            }
            '%' => {
                let escape = text.as_bytes().get(index + 1..index + 3);
                if !escape.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit)) {
                    return refuse("must not hold a % that two hexadecimal digits do not follow");
                }
            }
            '?' => return refuse("must not hold a query; remove it from ? on"),
            '#' => return refuse("must not hold a fragment; remove it from # on"),
            '{' | '}' => return refuse("must not hold braces, which Tyk reads as a pattern"),
            ' ' => return refuse("must not hold spaces"),
            _ if usage == PathUse::Url => {
                return refuse(
                    "must be percent-encoded: letters, digits and -._~!$&'()*+,;=:@/ are allowed as they are",
                );
            }
            _ => return refuse("may hold letters, digits and -._~!$&'()*+,;=:@/ only"),
        }
    }
    let mut segments = text.split_terminator('/').skip(1);
    match segments.find(|segment| matches!(*segment, "" | "." | "..")) {
        Some("") => refuse("must not hold //"),
        Some(_) => refuse("must not hold . or .. as a segment"),
        None => Ok(()),
    }
}

/// A path without trailing slashes; `/` stays.
pub(crate) fn trim_path(path: &str) -> String {
    match path.trim_end_matches('/') {
        "" => "/".to_owned(),
        trimmed => trimmed.to_owned(),
    }
}

/// Whether a `$` is followed by a digit: Tyk would read it as a captured group.
pub(super) fn has_group(text: &str) -> bool {
    text.as_bytes()
        .windows(2)
        .any(|pair| matches!(pair, [b'$', digit] if digit.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn tokens_are_found_anywhere_and_in_any_case() {
        for token_ in TOKENS {
            for text in [token_.to_owned(), format!("a {token_}x"), token_.to_uppercase()] {
                assert_eq!(token(&text), Some(token_), "{text}");
            }
        }
        for text in [
            "",
            "$5",
            "https://example.com",
            "$secre",
            "env:/x",
            "a$b",
            "tyk_",
            "$ tyk_",
        ] {
            assert_eq!(token(text), None, "{text}");
        }
    }

    #[test]
    fn hostnames() {
        for (text, wildcard, result) in [
            ("a.example.com", true, Ok("a.example.com")),
            ("A.Example.COM", true, Ok("a.example.com")),
            ("*.example.com", true, Ok("*.example.com")),
            ("localhost", true, Ok("localhost")),
            ("*.example.com", false, Err("must not be a wildcard")),
            ("10.0.0.1", true, Err("must be a DNS name, not an IP address")),
        ] {
            assert_eq!(
                parse_hostname(text, wildcard).as_deref(),
                result.as_deref(),
                "{text}"
            );
        }
        for text in [
            "",
            "*",
            "*.",
            "a.*.com",
            "**.a",
            "a..b",
            "-a.com",
            "a-.com",
            "a_b.com",
            "a.com.",
            "ä.com",
            "a:80",
            "a/b",
            "$secret_x.com",
            "[::1]",
        ] {
            assert!(parse_hostname(text, true).is_err(), "{text}");
        }
    }

    #[test]
    fn header_names_are_canonical() {
        for (text, name) in [
            ("x-request-id", Some("X-Request-Id")),
            ("X-REQUEST-ID", Some("X-Request-Id")),
            ("etag", Some("Etag")),
            ("x_a-b", Some("X_a-B")),
            ("", None),
            ("a b", None),
            ("a:b", None),
            ("ä", None),
        ] {
            assert_eq!(header_name(text).as_deref(), name, "{text}");
        }
    }

    #[test]
    fn paths() {
        for text in ["/", "/a", "/a/", "/a.b/c~d", "/a$b", "/...", "/a:b@c", "/a$1"] {
            assert_eq!(check_path(text, PathUse::Match), Ok(()), "{text}");
        }
        for text in [
            "",
            "a",
            "//",
            "/a//b",
            "/./a",
            "/a/..",
            "/a/.",
            "/a?b",
            "/a#b",
            "/a b",
            "/a{b",
            "/a}b",
            "/a%20b",
            "/ä",
            "/a\n",
            "/a\u{7f}",
            "/$tyk_context.x",
            "/a\\b",
            "/a|b",
            "/a\"b",
            "/a<b",
        ] {
            assert!(check_path(text, PathUse::Match).is_err(), "{text}");
        }
        assert_eq!(check_path("/a%20b", PathUse::Url), Ok(()));
        for text in ["/a%2", "/a%zz", "/ä", "/a%", "/%ä"] {
            assert!(check_path(text, PathUse::Url).is_err(), "{text}");
        }
        assert!(check_path(&format!("/{}", "a".repeat(1024)), PathUse::Match).is_err());
        assert_eq!(trim_path("/a//"), "/a");
        assert_eq!(trim_path("/"), "/");
        assert!(has_group("/a$1") && !has_group("/a$") && !has_group("/$a1"));
    }

    proptest! {
        /// A text that passes holds no token and no control character, and joining paths makes none.
        #[test]
        fn joined_paths_hold_no_token(a in "[/a-z$:%{}_.]{1,12}", b in "/(\\$|env|kv|secret_|:|/|tyk_|[a-z]){0,8}") {
            if check_path(&a, PathUse::Match).is_ok() && check_path(&b, PathUse::Url).is_ok() {
                prop_assert_eq!(token(&format!("{}{b}$1", trim_path(&a))), None);
            }
        }

        #[test]
        fn canonical_header_names_are_fixed_points(text in "[A-Za-z0-9_.$-]{1,20}") {
            let once = header_name(&text).unwrap();
            prop_assert_eq!(header_name(&once), Some(once.clone()));
            prop_assert!(once.eq_ignore_ascii_case(&text));
        }
    }
}
