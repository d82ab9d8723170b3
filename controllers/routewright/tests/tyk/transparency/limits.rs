//! The differences that each name in the condition `routewright.dev/Limited` covers. An unknown name covers none.

use super::{
    oracle::{Case, Difference, Kind, decode},
    request::{Exchange, FORM},
    scenario::Scenario,
    stage::Mode,
    translation::items,
};

/// The only limits that a neighbour may bring to requests that it does not select.
pub(super) const FROM_NEIGHBOURS: [&str; 3] = ["TokensInUrl", "EncodedSlash", "FormBodies"];

/// The limits without extensions that the route with the longer prefix declares, also for the requests of other routes.
pub(super) const OF_LONGER_PREFIXES: [&str; 2] = ["SegmentPrefix", "MethodFallThrough"];

const OPENAPI_METHODS: [&str; 8] = [
    "GET", "PUT", "POST", "DELETE", "OPTIONS", "HEAD", "PATCH", "TRACE",
];

pub(super) fn covers(
    name: &str,
    mode: Mode,
    scenario: &Scenario,
    case: &Case<'_>,
    difference: &Difference,
) -> bool {
    let Difference { kind, wanted, got } = difference;
    let (request, path) = (case.request, case.request.path());
    let is_other_method = !OPENAPI_METHODS.contains(&request.method.as_str());
    let Some(selection) = case.selection else {
        return name == "OtherMethods" && is_other_method && *kind == Kind::Backend;
    };

    // The matches of the host whose prefix is longer than the selected one, each with the rest of the path.
    let longer = || {
        let all = scenario
            .routes
            .iter()
            .flat_map(|route| items(&route["spec"]["rules"]));
        all.flat_map(|rule| items(&rule["matches"])).filter_map(|one| {
            let prefix = one["path"]["value"].as_str()?.trim_end_matches('/');
            let rest = path.strip_prefix(prefix)?;
            (prefix.len() > selection.prefix().len()).then_some((one, rest))
        })
    };
    let is_lost = mode == Mode::Default && *kind == Kind::Status(404);
    let definition = scenario.definition.map_or("", |one| one.name);
    let has_sessions = scenario.name.starts_with("session");
    let redirects = !selection.find_filter("requestRedirect").is_null();
    match name {
        "TrailingSlash" => {
            *kind == Kind::Path && path == format!("{}/", selection.prefix()) && *wanted == format!("{got}/")
        }
        "SegmentPrefix" => is_lost && longer().any(|(_, rest)| !rest.is_empty() && !rest.starts_with('/')),
        "MethodFallThrough" => {
            let is_below = |rest: &str| rest.is_empty() || rest.starts_with('/');
            is_lost && longer().any(|(one, rest)| one["method"].is_string() && is_below(rest))
        }
        "OtherMethods" => {
            let rewrites = !selection.find_filter("urlRewrite")["path"].is_null();
            is_other_method
                && (matches!(kind, Kind::Backend | Kind::Status(301 | 302 | 404))
                    || (*kind == Kind::Path && rewrites)
                    || (*kind == Kind::Status(500)
                        && (has_sessions || scenario.name.starts_with("redirect"))))
        }
        "RedirectUrl" => {
            (*kind == Kind::Location && is_degraded(wanted, got))
                || (redirects
                    && path.contains("%25")
                    && (*kind == Kind::Status(500) || *kind == Kind::Location))
        }
        "BlockedAs404" => {
            matches!(definition, "block" | "internal") && *kind == Kind::Status(404) && wanted == "403"
        }
        "FormBodies" | "FormsWithRate" => {
            let is_form = request
                .header("content-type")
                .is_some_and(|one| one.starts_with(FORM));
            let is_unusual = request.exchange == Exchange::Chunked
                || request.method != "POST"
                || request.body.len() > 10 << 20;
            is_form && is_unusual && matches!(kind, Kind::Body | Kind::Status(500))
        }
        "CacheOff" => wanted.starts_with("x-tyk-cached-response"),
        "TokensInUrl" => {
            let has_token = ["$secret_", "$tyk_", "$kv{"]
                .iter()
                .any(|token| request.target.contains(token));
            has_token && matches!(kind, Kind::Path | Kind::Query | Kind::Location) && wanted.starts_with(got)
        }
        "OptionsRequests" => {
            let is_plain_options = request.method == "OPTIONS" && !request.is_preflight();
            is_plain_options
                && !selection.find_filter("cors").is_null()
                && matches!(kind, Kind::Status(200 | 204))
        }
        "EncodedSlash" => {
            // Behind a selector, Tyk also checks the scopes of a path whose escaped letters would evade them.
            let is_refused = (path.contains("%2F") || path.contains("%25")) && *kind == Kind::Status(404);
            definition == "scopes" && (is_refused || (path.contains('%') && *kind == Kind::Status(403)))
        }
        "SeparateKeys" => {
            // An older key or a token lacks the id of the rule with conditions, and each id counts its own requests.
            let lacks_id = (request.topic == "edit" || definition == "oauth")
                && selection.matched["headers"].is_array()
                && *kind == Kind::Status(403);
            let has_rules = items(&scenario.routes[selection.route]["spec"]["rules"]).count() > 1;
            (has_rules && lacks_id) || (*kind == Kind::Bypass && wanted == "429")
        }
        "UpgradeCookie" => {
            has_sessions
                && request.exchange == Exchange::Upgrade
                && *kind == Kind::ResponseHeader
                && wanted.starts_with(got)
        }
        "Streams" => {
            request.exchange == Exchange::Duplex
                && selection.find_filter("urlRewrite")["hostname"].is_string()
        }
        _ => false,
    }
}

/// Whether a location has the wanted scheme and host, and differs only by lost or decoded parts.
fn is_degraded(wanted: &str, got: &str) -> bool {
    let has_same_origin = wanted.split('/').take(3).eq(got.split('/').take(3));
    let [wanted, got] = [wanted, got].map(|url| decode(&decode(url)).replace('\n', " "));
    let mut rest = wanted.chars();
    has_same_origin && got.chars().all(|kept| rest.any(|one| one == kept))
}

#[cfg(test)]
mod tests {
    use super::{
        super::{
            oracle::select,
            request::Request,
            scenario::{SHAPES, parse_rules},
        },
        *,
    };

    /// Each row: limit, shape, request, kind, wanted, got, and whether the limit covers the difference.
    #[test]
    fn a_limit_covers_only_its_own_differences() {
        let (lost, url) = (Kind::Status(404), "https://h/app/a%20b?c=1");
        for (name, shape, line, kind, wanted, got, is_covered) in [
            (
                "TrailingSlash",
                "plain",
                "GET /app/",
                Kind::Path,
                "/app/",
                "/app",
                true,
            ),
            (
                "TrailingSlash",
                "plain",
                "GET /app/x/",
                Kind::Path,
                "/app/x/",
                "/app/x",
                false,
            ),
            ("SegmentPrefix", "two-prefixes", "GET /apple", lost, "", "", true),
            ("SegmentPrefix", "two-prefixes", "GET /other", lost, "", "", false),
            (
                "MethodFallThrough",
                "method-to-root",
                "GET /app/x",
                lost,
                "",
                "",
                true,
            ),
            (
                "MethodFallThrough",
                "method-to-root",
                "POST /app/x",
                lost,
                "",
                "",
                false,
            ),
            ("OtherMethods", "plain", "LOCK /app", lost, "", "", true),
            ("OtherMethods", "plain", "LOCK /app", Kind::Bypass, "", "", false),
            ("OtherMethods", "plain", "GET /app", lost, "", "", false),
            (
                "RedirectUrl",
                "redirect",
                "GET /app",
                Kind::Location,
                url,
                "https://h/app/a b",
                true,
            ),
            (
                "RedirectUrl",
                "redirect",
                "GET /app",
                Kind::Location,
                url,
                "http://h/app/a b",
                false,
            ),
            (
                "RedirectUrl",
                "redirect",
                "GET /app",
                Kind::Location,
                url,
                "https://h/other",
                false,
            ),
            (
                "TokensInUrl",
                "plain",
                "GET /app?$tyk_a",
                Kind::Query,
                "?$tyk_a",
                "?$tyk",
                true,
            ),
            (
                "TokensInUrl",
                "plain",
                "GET /app?$tyk_a",
                Kind::Query,
                "?$tyk_a",
                "?value",
                false,
            ),
            (
                "OptionsRequests",
                "cors",
                "OPTIONS /app",
                Kind::Status(204),
                "",
                "",
                true,
            ),
            (
                "OptionsRequests",
                "plain",
                "OPTIONS /app",
                Kind::Status(204),
                "",
                "",
                false,
            ),
            ("Unknown", "plain", "GET /app", lost, "", "", false),
        ] {
            let (_, rules) = SHAPES.iter().find(|(one, _)| *one == shape).unwrap();
            let scenario = Scenario::new(shape, parse_rules(rules), None, "alone");
            let request = &Request::new("", line);
            let selection = select(&scenario.routes, request, &request.method);
            let case = Case {
                host: "h",
                request,
                selection,
                direct: None,
            };
            let difference = Difference {
                kind,
                wanted: wanted.to_owned(),
                got: got.to_owned(),
            };
            let found = covers(name, Mode::Default, &scenario, &case, &difference);
            assert_eq!(found, is_covered, "{name}: {line}, {difference:?}");
        }
    }
}
