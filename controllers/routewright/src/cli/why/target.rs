//! Reads what `why` is asked about. Pure.

use routewright_tyk::objects::Key;

use crate::cli::{
    diagnosis::Request,
    failure::Failure,
    nearest::find_nearest,
    snapshot::{ObjectKind, is_object_name, kinds},
};

const FORMS: &str = "KIND/NAME, NAMESPACE/NAME, a hostname or a URL";

/// The subject of a diagnosis.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Target {
    /// `KIND/NAME` or `KIND/NAMESPACE/NAME`.
    Object {
        kind: ObjectKind,
        namespace: Option<String>,
        name: String,
    },
    /// `NAMESPACE/NAME`, of any kind.
    Named(Key),
    /// A URL or a hostname.
    Request(Request),
}

/// Lists the kinds that `why` takes, each with its short names.
pub(in crate::cli) fn list_kinds() -> impl Iterator<Item = (ObjectKind, &'static [&'static str])> {
    let ingress: (ObjectKind, &[&str]) = (kinds::INGRESS, &["ing"]);
    kinds::DIAGNOSED.iter().copied().chain([ingress])
}

/// Finds a kind by a name that kubectl takes: kind, plural or short name, with or without the group.
fn find_kind(word: &str) -> Option<ObjectKind> {
    let word = word.to_ascii_lowercase();
    let (name, group) = word.split_once('.').unwrap_or((&word, ""));
    let is_named = |(kind, short): &(ObjectKind, &[&str])| {
        (kind.name.eq_ignore_ascii_case(name) || kind.plural == name || short.contains(&name))
            && (group.is_empty() || group == kind.group())
    };
    list_kinds().find(is_named).map(|(kind, _)| kind)
}

/// Returns the failure for a word that is neither a kind nor a namespace.
pub(super) fn refuse_kind(word: &str) -> Failure {
    let words = list_kinds().flat_map(|(kind, short)| [kind.name].into_iter().chain(short.iter().copied()));
    let known: Vec<_> = list_kinds().map(|(kind, _)| kind.name.to_lowercase()).collect();
    Failure::usage(match find_nearest(word, words) {
        Some(meant) => format!("unknown kind {word:?}; did you mean {}?", meant.to_lowercase()),
        None => format!(
            "unknown kind {word:?}, and no namespace has that name; use one of {}",
            known.join(", ")
        ),
    })
}

fn check_name(name: &str) -> Result<String, Failure> {
    match is_object_name(name) {
        true => Ok(name.to_owned()),
        false => Err(Failure::usage(format!(
            "{name:?} is not the name of an object; give {FORMS}"
        ))),
    }
}

impl Target {
    /// A first word that is a kind is never a namespace or a hostname.
    pub(super) fn parse(text: &str) -> Result<Self, Failure> {
        let (first, rest) = text.split_once('/').unwrap_or((text, ""));
        let refuse = || Failure::usage(format!("{text:?} is not {FORMS}, such as bucket/docs"));
        match (find_kind(first), rest.split_once('/')) {
            (Some(_), _) if rest.is_empty() => Err(refuse()),
            (Some(kind), None) => Ok(Self::Object {
                kind,
                namespace: None,
                name: check_name(rest)?,
            }),
            (Some(kind), Some((namespace, name))) if kind.is_namespaced => Ok(Self::Object {
                kind,
                namespace: Some(check_name(namespace)?),
                name: check_name(name)?,
            }),
            (Some(kind), Some(_)) => Err(Failure::usage(format!("a {} has no namespace", kind.name))),
            (None, _) if first.contains(['.', ':']) => {
                Request::parse(text).map(Self::Request).ok_or_else(|| {
                    // The text may hold a password.
                    Failure::usage("that is not a hostname or a URL with http:// or https://")
                })
            }
            (None, _) if rest.is_empty() => Err(refuse()),
            (None, None) if is_object_name(first) => Ok(Self::Named(Key::new(first, check_name(rest)?))),
            (None, _) => Err(refuse_kind(first)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe(text: &str) -> String {
        match Target::parse(text) {
            Ok(Target::Object {
                kind,
                namespace,
                name,
            }) => format!("{} {}/{name}", kind.name, namespace.unwrap_or_default()),
            Ok(Target::Named(key)) => format!("any {key}"),
            Ok(Target::Request(request)) => format!("GET {request}"),
            Err(failure) => failure.message,
        }
    }

    #[test]
    fn each_form_is_told_from_the_others() {
        for (text, start) in [
            ("gb/docs", "GarageBucket /docs"),
            ("httproutes.gateway.networking.k8s.io/a.b", "HTTPRoute /a.b"),
            ("route/shop/r", "HTTPRoute shop/r"),
            ("ing/docs", "Ingress /docs"),
            ("gateway/public", "Gateway /public"),
            ("shop/web", "any shop/web"),
            ("Shop.Example.com.", "GET shop.example.com/"),
            ("gateway.example.com/a?b=c#d", "GET gateway.example.com/a?b=c"),
            ("localhost:8080", "GET localhost:8080/"),
            ("https://me:secret@a.test/x", "GET https://a.test/x"),
            ("http://[::1]:81/", "GET http://[::1]:81/"),
            ("ftp://me:secret@a.test/", "that is not a hostname"),
            ("buckt/shop/docs", "unknown kind \"buckt\"; did you mean bucket?"),
            ("class/a/b", "a GatewayClass has no namespace"),
            ("route/a/b/c", "\"b/c\" is not the name"),
            ("route", "\"route\" is not KIND/NAME"),
        ] {
            assert!(describe(text).starts_with(start), "{text}: {}", describe(text));
        }
    }
}
