//! Decodes one rule of an HTTPRoute with its matches and backends. A problem here drops this rule only.

use gateway_api::httproutes::{self as api, HttpRouteRulesMatchesPathType::PathPrefix};

use super::{BackendRef, Match, Method, PathRewrite, Rule, filters::read_filters};
use crate::objects::{
    field::{Field, non_empty},
    problem::Quoted,
    text::{self, PathUse, is_label},
};

/// Most entries of each list in a rule, as the CRD has them.
const MAX_MATCHES: usize = 64;
const MAX_FILTERS: usize = 16;
const MAX_BACKENDS: usize = 16;

/// Largest weight of a backend.
const MAX_WEIGHT: i32 = 1_000_000;

pub(super) fn read_rule(at: Field<'_>) -> Rule {
    let mut rule = Rule::default();
    ((), rule.problems) = at.collect(|at| {
        for (name, field) in at.entries() {
            match name {
                "matches" | "filters" | "backendRefs" => {}
                // The name has no effect; only its type is checked.
                "name" => _ = field.text(),
                "timeouts" => field.refuse("timeouts are not supported; remove the field"),
                "retry" => field.refuse("retries are not supported; remove the field"),
                "sessionPersistence" => {
                    field.refuse("session persistence is not supported; remove the field")
                }
                _ => field.refuse("is not supported; remove the field"),
            }
        }
        let (matches, backends) = (at.field("matches"), at.field("backendRefs"));
        rule.matches = matches.read_each(read_match);
        if matches.items().len() == 0 {
            let path = "/".to_owned();
            rule.matches = vec![Match { path, method: None }];
        }
        (rule.filters, rule.filter_at) = read_filters(at.field("filters"));
        // A reference that does not decode keeps its index.
        rule.backends = backends.read_each(|at| Some(read_backend(at).unwrap_or_default()));
        at.limit("matches", MAX_MATCHES);
        at.limit("filters", MAX_FILTERS);
        at.limit("backendRefs", MAX_BACKENDS);
        check_combination(&rule, matches, backends);
    });
    rule
}

/// Refuses matches and backends that do not go with the rule's filters.
fn check_combination(rule: &Rule, matches: Field<'_>, backends: Field<'_>) {
    if rule.filters.redirect.is_some() && !rule.backends.is_empty() {
        backends.refuse("must be empty in a rule with a RequestRedirect filter");
    }
    match &rule.filters.rewrite {
        Some(PathRewrite::Prefix(_)) if rule.matches.len() != 1 => matches.refuse(
            "must hold exactly one match in a rule with a ReplacePrefixMatch; write one rule for each prefix",
        ),
        // The listen path becomes part of the rewritten URL, where Tyk looks for groups.
        Some(PathRewrite::Full(_)) if rule.matches.iter().any(|one| text::has_group(&one.path)) => {
            matches.refuse(
                "must hold no path with $ followed by a digit in a rule with a ReplaceFullPath, because Tyk \
                 reads it as a captured group",
            );
        }
        _ => {}
    }
}

fn read_match(at: Field<'_>) -> Option<Match> {
    let written: api::HttpRouteRulesMatches = at.decode_strict();
    if written.headers.is_some_and(|list| !list.is_empty()) {
        let why = "matching by header is not supported; match by path and method";
        at.forbid("headers", why);
    }
    if written.query_params.is_some_and(|list| !list.is_empty()) {
        let why = "matching by query parameter is not supported; match by path and method";
        at.forbid("queryParams", why);
    }
    let path = reduce_path(written.path.unwrap_or_default(), at.field("path"));
    let method = read_method(at.field("method"));
    Some(Match { path: path?, method })
}

fn reduce_path(path: api::HttpRouteRulesMatchesPath, at: Field<'_>) -> Option<String> {
    if at.field("type").is_refused() || !matches!(path.r#type, None | Some(PathPrefix)) {
        return at.field("type").refuse_value("use PathPrefix");
    }
    let value = path.value.as_deref().unwrap_or("/");
    at.field("value")
        .accept(text::check_path(value, PathUse::Match))?;
    Some(text::trim_path(value))
}

fn read_method(at: Field<'_>) -> Option<Method> {
    let written = at.text()?;
    let is_meant = |method: &Method| method.as_str().eq_ignore_ascii_case(written) && !at.is_refused();
    let method = Method::ALL.into_iter().find(is_meant);
    method.or_else(|| at.refuse_value("use one of DELETE, GET, HEAD, OPTIONS, PATCH, POST, PUT and TRACE"))
}

fn read_backend(at: Field<'_>) -> Option<BackendRef> {
    let written: api::HttpRouteRulesBackendRefs = at.decode_strict();
    if written.filters.is_some_and(|list| !list.is_empty()) {
        let why = "filters on a backend reference are not supported; use the filters of the rule";
        at.forbid("filters", why);
    }
    let weight = written.weight.unwrap_or(1);
    let backend = BackendRef {
        weight: at
            .field("weight")
            .check_range(weight, 0..=MAX_WEIGHT)
            .unwrap_or(0),
        group: written.group.unwrap_or_default(),
        kind: non_empty(written.kind).unwrap_or_else(|| "Service".into()),
        namespace: non_empty(written.namespace),
        name: at.require("name", written.name)?,
        port: at.check_port(written.port),
    };
    // The namespace becomes part of a hostname. So does the name, but a Service with an invalid name is never found.
    if let Some(namespace) = backend.namespace.as_deref().filter(|name| !is_label(name)) {
        let why = format!("{} is no name of a namespace", Quoted(namespace));
        return at.field("namespace").fail(why);
    }
    Some(backend)
}
