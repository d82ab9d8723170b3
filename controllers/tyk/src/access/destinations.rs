//! Reads from a document in Tyk where it sends requests. Nothing else tells the API of a login from an open one.

use serde_json::Value;

use crate::{
    translate::{EXTENSION, UNRESOLVED, needs::find_other_source},
    verdict::ranked::HOP_PATH,
};

fn list_items<'a>(parent: &'a Value, pointer: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    (parent.pointer(pointer).and_then(Value::as_array).into_iter()).flatten()
}

fn list_urls(extension: &Value) -> Vec<&str> {
    let mut urls = vec![extension.pointer("/upstream/url")];
    urls.extend(list_items(extension, "/upstream/loadBalancing/targets").map(|one| one.get("url")));
    let operations = extension.pointer("/middleware/operations");
    for (_, operation) in operations.and_then(Value::as_object).into_iter().flatten() {
        urls.push(operation.pointer("/urlRewrite/rewriteTo"));
        urls.extend(list_items(operation, "/urlRewrite/triggers").map(|one| one.get("rewriteTo")));
    }
    urls.into_iter().flatten().filter_map(Value::as_str).collect()
}

/// Returns the authority and the rest of a URL; `None` for a path, for a loop within the API, and for an unresolved backend.
fn split_url(url: &str) -> Option<(&str, &str)> {
    let (scheme, rest) = url.split_once("://")?;
    let (authority, path) = rest.split_at(rest.find(['/', '?', '$']).unwrap_or(rest.len()));
    let is_unresolved = UNRESOLVED.strip_prefix("http://") == Some(split_port(authority).0);
    (!is_unresolved && (scheme, authority) != ("tyk", "self")).then_some((authority, path))
}

/// A traced API pads its ports with zeros.
fn split_port(authority: &str) -> (&str, &str) {
    let (host, port) = authority.rsplit_once(':').unwrap_or((authority, ""));
    (host, port.trim_start_matches('0'))
}

/// Whether a document forwards requests, and only to these authorities or, with `has_hops`, to the hop port.
pub(super) fn leads_only_to(document: &Value, authorities: &[String], has_hops: bool) -> bool {
    let urls = document.get(EXTENSION).map(list_urls).unwrap_or_default();
    let mut found = urls.into_iter().filter_map(split_url).peekable();
    find_other_source(document).is_none()
        && found.peek().is_some()
        && found.all(|(authority, path)| {
            (has_hops && path.starts_with(HOP_PATH))
                || (authorities.iter()).any(|one| split_port(one) == split_port(authority))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_way_past_the_login_counts() {
        let rewrite = |text| format!("middleware: {{operations: {{get: {{urlRewrite: {text}}}}}}}");
        let login = "url: 'http://login:4180/a'";
        for (upstream, more, is_safe) in [
            (login, String::new(), true),
            ("url: 'H2C://login:0004180'", String::new(), true),
            ("url: 'http://docs.example/rw-01'", String::new(), true),
            (
                login,
                rewrite("{rewriteTo: '/b$1', triggers: [{rewriteTo: 'tyk://self/'}]}"),
                true,
            ),
            (
                login,
                rewrite("{rewriteTo: 'http://unresolved.backend.invalid$1'}"),
                true,
            ),
            ("url: 'http://unresolved.backend.invalid'", String::new(), false),
            ("url: 'http://login:80'", String::new(), false),
            ("url: 'tyk://other'", String::new(), false),
            (
                &format!("{login}, loadBalancing: {{targets: [{{url: 'http://web:4180'}}]}}"),
                String::new(),
                false,
            ),
            (
                &format!("{login}, serviceDiscovery: {{enabled: true}}"),
                String::new(),
                false,
            ),
            (login, rewrite("{rewriteTo: 'http://web:80$1'}"), false),
            (
                login,
                rewrite("{triggers: [{rewriteTo: 'http://web:80$1'}]}"),
                false,
            ),
            (
                login,
                "middleware: {global: {cache: {enabled: true}}}".to_owned(),
                false,
            ),
        ] {
            let text = format!("{{{EXTENSION}: {{upstream: {{{upstream}}}, {more}}}}}");
            let document = serde_saphyr::from_str(&text).unwrap();
            assert_eq!(
                leads_only_to(&document, &["login:4180".to_owned()], true),
                is_safe,
                "{text}"
            );
        }
    }
}
