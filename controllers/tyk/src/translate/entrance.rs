//! Writes the listen path, domain and port of an API with extensions.
//!
//! Tyk tries its APIs from the longest listen path to the shortest, and counts the names of template variables too. So the
//! length of a variable's name encodes Gateway API's precedence. The length follows from the API's own host and path alone.
//!
//! Ranks are stored data. A paused route keeps its rank, and an earlier operator writes its own again one route after the other.
//! Any other formula would let an open `/` outrank a protected `/admin` in such a mix.

use std::collections::BTreeSet;

use regex_syntax::escape;
use serde_json::{Map, Value, json};

use super::{
    api::{ID, certificate_id},
    selector,
};
use crate::{
    objects::digest::hash_fields,
    verdict::{
        ApiPlan,
        ranked::{
            Entrance, ID_HOSTS, MAX_LISTEN_PATTERN, MAX_PATH, MAX_SEGMENTS, PathKind, PathShare,
            PublicEntrance, RankedApi, Role, count_segments,
        },
    },
};

/// The length of the lowest rank: enough for the longest path, its template and an id.
const FLOOR: usize = MAX_PATH + 40;
/// The ranks of one path: prefix and exact, each with a selector above it.
const PER_SEGMENT: usize = 4;
/// The distance between a host and a host with one more label.
const PER_LABEL: usize = PER_SEGMENT * (MAX_SEGMENTS + 1) + 1;

/// The listen path of an internal API that has an upstream `tyk://`. Tyk fails on a `%` of the decoded path behind the listen path.
const WHOLE_PATH: &str = "/{rest:(?s:.*)}";

/// Adjusts the `server` that the plan would have without extensions.
pub(super) fn set_entrance(server: &mut Map<String, Value>, plan: &ApiPlan, ranked: &RankedApi, id: &str) {
    let mut set = |key: &str, value: Value| server.insert(key.to_owned(), value);
    match ranked.entrance {
        Entrance::Public(public) => {
            let above_leaf = match &ranked.role {
                Role::Selector(selector) => 1 + usize::from(selector.paths.is_some()),
                _ => 0,
            };
            // With the lowest rank, the guard for ids does no harm in a Tyk that ignores domains.
            let host = plan.host.as_deref().filter(|host| *host != ID_HOSTS);
            let leaf = ranked.role.as_leaf();
            // The rank below a prefix is that of exact paths with fewer segments, which share no request with it.
            let below_shortcut = leaf.is_some_and(|leaf| leaf.share == PathShare::Remainder);
            let length = rank(host, &plan.path, public.path, above_leaf) - usize::from(below_shortcut);
            let template = choose_template(plan, public.path, &ranked.role);
            let value = pad_listen_path(&template, id, length);
            let strips = leaf.is_some_and(|leaf| !leaf.keeps_path);
            set("listenPath", json!({"value": value, "strip": strips}));
            if let Some(port) = public.port {
                set("port", port.number.into());
                set("protocol", if port.is_secure { "https" } else { "http" }.into());
            }
            match (
                &ranked.role,
                public.port.is_some_and(|port| port.verifies_clients),
            ) {
                (Role::ClientGuard(authorities), true) => demand_certificates(server, plan, authorities),
                (Role::ClientGuard(_), false) => ask_for_certificates(server),
                (_, true) => hide_domain(server, plan, public),
                (_, false) => set_any_case(server, plan, public),
            }
        }
        Entrance::Internal => {
            if let Role::ServerName(port) = ranked.role {
                // The domain stays literal. A listen path of its own keeps Tyk from seeing a collision.
                set("listenPath", json!({"value": format!("/{id}"), "strip": false}));
                set("port", port.into());
                set("protocol", "https".into());
                return;
            }
            // Tyk renames internal APIs too if two have the same domain and listen path.
            set(
                "customDomain",
                json!({"enabled": true, "name": format!("{id}.invalid")}),
            );
            let path = match &ranked.role {
                Role::Leaf(leaf) if !leaf.keeps_path => return,
                Role::Leaf(leaf) if leaf.is_scripted_redirect() => WHOLE_PATH,
                Role::Gate(_) => WHOLE_PATH,
                // A Dashboard may refuse a path that another API has.
                Role::Redirector => &format!("/{id}"),
                // The paths of a definition lie below the listen path, whether or not Tyk strips it.
                Role::Leaf(_) if plan.base.is_some() => &plan.path,
                Role::Dispatcher(_) => selector::DISPATCHER_PATH,
                _ => "/",
            };
            set("listenPath", json!({"value": path, "strip": false}));
        }
        Entrance::Hop(port, ref path) => {
            set("listenPath", json!({"value": path, "strip": true}));
            set("port", port.into());
            set("protocol", "http".into());
            server.remove("customDomain");
        }
    }
}

fn set_any_case(server: &mut Map<String, Value>, plan: &ApiPlan, public: PublicEntrance) {
    let name = server
        .get_mut("customDomain")
        .and_then(|domain| domain.get_mut("name"));
    // Tyk asks for no certificate if the server name equals the text of a domain.
    let needs_template = public.is_any_case || public.port.is_some_and(|port| port.asks_clients);
    if let (Some(name), Some(host), true) = (name, &plan.host, needs_template) {
        *name = format!("{{h:{}}}", match_host(host, public.is_any_case)).into();
    }
}

/// A colon in the pattern would make Tyk compare the port too.
fn match_host(host: &str, is_any_case: bool) -> String {
    let pattern = match host {
        ID_HOSTS => format!(r"\[?{ID}[0-9a-f]+\]?"),
        _ => host.replace('.', "[.]").replace('*', ".+"),
    };
    if is_any_case {
        format!("(?i){pattern}[.]?")
    } else {
        pattern
    }
}

/// Tyk asks the clients of a port for certificates while an API without a domain demands them. Only this API has the port's
/// own certificates, so no handshake succeeds without it.
fn demand_certificates(server: &mut Map<String, Value>, plan: &ApiPlan, authorities: &[String]) {
    let ids = plan.certificates.iter();
    let ids: BTreeSet<String> = ids
        .map(|used| certificate_id(&plan.connection.org, &used.certificate))
        .collect();
    server.insert(
        "customDomain".to_owned(),
        json!({"enabled": true, "name": "", "certificates": ids}),
    );
    server.insert(
        "clientCertificates".to_owned(),
        json!({"enabled": true, "allowlist": authorities}),
    );
}

/// Tyk asks for a certificate, and accepts any or none, while an API without a domain authenticates by certificates.
fn ask_for_certificates(server: &mut Map<String, Value>) {
    server.insert(
        "authentication".to_owned(),
        json!({"enabled": true, "certificateAuth": {"enabled": true}}),
    );
}

/// Tyk asks for no certificate if the server name of a handshake equals the text of any other API's domain, or if such an API
/// has no domain. So each API gets a template whose text depends on the credential for Tyk.
fn hide_domain(server: &mut Map<String, Value>, plan: &ApiPlan, public: PublicEntrance) {
    let secret = hash_fields([plan.connection.fingerprint.0.as_str(), "domain"], 16);
    let pattern = plan
        .host
        .as_deref()
        .map(|host| match_host(host, public.is_any_case));
    let name = format!("{{h{secret}:{}}}", pattern.as_deref().unwrap_or(".*"));
    server.insert("customDomain".to_owned(), json!({"enabled": true, "name": name}));
}

/// Returns the length that a listen path must have. Two matches of one request differ in the number of labels or segments,
/// so counting those is enough.
fn rank(host: Option<&str>, path: &str, kind: PathKind, above_leaf: usize) -> usize {
    let labels = host.map_or(0, |host| host.split('.').filter(|label| *label != "*").count());
    let of_path = match kind {
        PathKind::Rest => 0,
        PathKind::Prefix => PER_SEGMENT * count_segments(path) + 1,
        // The selector of a regular expression has the rank of an exact path, and can match its folder with the slash.
        PathKind::Exact if path.ends_with('/') && count_segments(path) < MAX_SEGMENTS => {
            PER_SEGMENT * (count_segments(path) + 1) + 1
        }
        PathKind::Exact => PER_SEGMENT * count_segments(path) + 3,
    };
    FLOOR + PER_LABEL * labels + of_path + above_leaf
}

/// The literal beginning of a listen path, and the pattern of its variable. Tyk counts nothing for a piece between slashes that
/// is one pair of braces, so no piece may look like that.
type Template = (String, String);

fn choose_template(plan: &ApiPlan, kind: PathKind, role: &Role) -> Template {
    let root = |pattern: String| ("/".to_owned(), pattern);
    let folder = escape(plan.path.trim_start_matches('/'));
    let takes_whole_path =
        matches!(role, Role::Gate(_)) || role.as_leaf().is_some_and(|leaf| leaf.is_scripted_redirect());
    match role {
        // Tyk fails to pass a request on if a `%` of its decoded path lies behind the listen path, before or after the rewrite.
        Role::Selector(selector)
            if kind == PathKind::Prefix
                && (selector.paths.is_some() || folder.len() <= MAX_LISTEN_PATTERN) =>
        {
            let rewritten = format!("{}(?s:.*%)", selector::name_mark(plan));
            root(match (&selector.paths, folder.is_empty()) {
                (Some(paths), _) => format!("a^/|{rewritten}|(?s:{paths})$"),
                (None, true) => "a^/|(?s:.*%)?".to_owned(),
                (None, false) => format!("{rewritten}|{folder}(?:/(?s:.*%)?|$)"),
            })
        }
        _ if takes_whole_path && kind == PathKind::Prefix => {
            if folder.is_empty() {
                root("a^/|(?s:.*)".to_owned())
            } else {
                (plan.path.clone(), "/(?s:.*)|$".to_owned())
            }
        }
        // A version in the path begins behind the listen path.
        Role::Forwarder(_) if kind == PathKind::Prefix && folder.is_empty() => root("a^/|".to_owned()),
        // Stripping and a key's `allowed_urls` count from the end of the listen path, so that must not take a letter.
        Role::Leaf(leaf)
            if (plan.base.is_some() || !leaf.keeps_path) && kind == PathKind::Prefix && folder.is_empty() =>
        {
            root("a^/|".to_owned())
        }
        Role::Leaf(leaf) if leaf.share == PathShare::Shortcut => (plan.path.clone(), "/".to_owned()),
        Role::ClientGuard(_) => root("a^/".to_owned()),
        _ => match_path(&plan.path, kind),
    }
}

fn match_path(path: &str, kind: PathKind) -> Template {
    let (literal, pattern) = match (kind, path.strip_suffix('/')) {
        (PathKind::Exact, Some("")) => ("/", "$|a^/"),
        (PathKind::Exact, Some(folder)) => (folder, "/$"),
        (PathKind::Exact, None) => (path, "$"),
        (_, Some(_)) => ("/", "/|$|[^/]"),
        (_, None) => (path, "/|$"),
    };
    (literal.to_owned(), pattern.to_owned())
}

/// Builds a listen path of this length for Tyk. The id in the variable's name keeps Tyk from seeing a collision.
fn pad_listen_path((literal, pattern): &Template, id: &str, length: usize) -> String {
    let name = format!("p{}", id.trim_start_matches(ID));
    let width = length.saturating_sub(literal.len() + pattern.len() + "{:}".len());
    format!("{literal}{{{name:x<width$}:{pattern}}}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOME_ID: &str = "gwapi-0123456789abcdef0123";

    #[test]
    fn a_listen_path_has_its_rank_as_length_and_no_piece_that_tyk_skips() {
        let longest = format!("/{}", "a".repeat(MAX_PATH - 1));
        for path in ["/", "/a", "/a/b/", &longest] {
            for kind in [PathKind::Rest, PathKind::Prefix, PathKind::Exact] {
                let path = if kind == PathKind::Exact || path != "/a/b/" {
                    path
                } else {
                    "/a/b"
                };
                let length = rank(None, path, kind, 0);
                let value = pad_listen_path(&match_path(path, kind), SOME_ID, length);
                assert_eq!(value.len(), length, "{value}");
                let is_skipped = |piece: &str| piece.starts_with('{') && piece.ends_with('}');
                assert!(!value.split('/').any(is_skipped), "{value}");
            }
        }
    }

    #[test]
    fn ranks_are_those_that_released_operators_write() {
        for (host, path, kind, released) in [
            (None, "/", PathKind::Rest, 296),
            (Some("*.example.com"), "/", PathKind::Prefix, 563),
            (Some("a.example.com"), "/", PathKind::Prefix, 696),
            (Some("a-longer-name.example.com"), "/", PathKind::Prefix, 696),
            (Some("a.example.com"), "/admin", PathKind::Prefix, 700),
            (Some("a.example.com"), "/admin", PathKind::Exact, 702),
        ] {
            assert_eq!(rank(host, path, kind, 0), released, "{host:?} {path}");
        }
    }

    #[test]
    fn ranks_follow_the_precedence_of_gateway_api() {
        let deepest = "/a".repeat(MAX_SEGMENTS);
        let mut ranks = Vec::new();
        for host in [None, Some("*.c"), Some("*.b.c"), Some("a.b.c")] {
            ranks.push(rank(host, "/", PathKind::Rest, 0));
            for path in ["/", "/long-segment", "/a/b", &deepest] {
                let kinds = [PathKind::Prefix, PathKind::Exact];
                for kind in kinds.into_iter().take(if path == "/" { 1 } else { 2 }) {
                    ranks.extend([0, 1].map(|above_leaf| rank(host, path, kind, above_leaf)));
                }
            }
        }
        assert!(ranks.is_sorted_by(|a, b| a < b), "{ranks:?}");
        for (folder, with_slash) in [("/", "/"), ("/a", "/a/")] {
            assert!(rank(None, folder, PathKind::Prefix, 2) < rank(None, with_slash, PathKind::Exact, 0));
        }
    }
}
