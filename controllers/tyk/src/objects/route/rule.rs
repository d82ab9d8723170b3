//! Decodes one rule of a route with its matches and backends. A problem here drops this rule only.

use gateway_api::httproutes as api;

use super::{
    BackendRef, Filters, Match, PathRewrite, Rule,
    backend::check_namespace,
    cover::cover_refused,
    filters::{might_protect, read_filters},
    grpc,
    matches::read_match,
    needs::Needs,
    session::read_session,
};
use crate::{
    installation::extension::Extension,
    objects::{
        KeyKind,
        field::{Field, non_empty},
        text::{self, parse_duration},
    },
};

/// Most entries of each list in a rule, as the CRD has them.
const MAX_MATCHES: usize = 64;
const MAX_FILTERS: usize = 16;
const MAX_BACKENDS: usize = 16;

/// Largest weight of a backend.
const MAX_WEIGHT: i32 = 1_000_000;

pub(super) fn read_rule(at: Field<'_>, kind: KeyKind) -> Rule {
    let (mut rule, needs) = (Rule::default(), Needs::default());
    ((), rule.problems) = at.collect(|at| {
        if kind == KeyKind::GrpcRoute {
            grpc::refuse_others(at);
        }
        for (name, field) in at.entries() {
            match name {
                "matches" | "filters" | "backendRefs" => {}
                // The name has no effect; only its type is checked.
                "name" => _ = field.text(),
                "timeouts" => {
                    needs.record(
                        Extension::Timeouts,
                        field,
                        "timeouts are not supported; remove the field",
                    );
                    rule.timeout = read_timeouts(field);
                }
                "retry" => field.refuse("retries are not supported; remove the field"),
                "sessionPersistence" => {
                    let why = "session persistence is not supported; remove the field";
                    needs.record(Extension::SessionPersistence, field, why);
                    rule.session = read_session(field).map(Box::new);
                }
                _ => field.refuse("is not supported; remove the field"),
            }
        }
        let (matches, backends) = (at.field("matches"), at.field("backendRefs"));
        let has_custom_filter = might_protect(at);
        let mut covers = Vec::new();
        rule.matches = matches.read_each(|at| {
            let matched = match kind {
                KeyKind::GrpcRoute => grpc::read_call_match(at),
                _ => read_match(at, &needs),
            };
            if matched.is_none() {
                covers.extend(cover_refused(at.value, kind, has_custom_filter));
            }
            matched
        });
        if matches.items().len() == 0 {
            let path = "/".to_owned();
            rule.matches = vec![Match {
                path,
                ..Match::default()
            }];
        }
        let (filters, indices) = read_filters(at.field("filters"), &needs);
        (rule.filters, rule.filter_at) = (filters.share(), indices);
        // A reference that does not decode keeps its index.
        rule.backends = backends.read_each(|at| Some(read_backend(at, &needs).unwrap_or_default()));
        at.limit("matches", MAX_MATCHES);
        at.limit("filters", MAX_FILTERS);
        at.limit("backendRefs", MAX_BACKENDS);
        check_combination(&rule, matches, backends);
        check_session(&rule, at.field("sessionPersistence"));
        rule.matches.append(&mut covers);
        rule.has_custom_filter = has_custom_filter;
    });
    rule.needs = needs.into_list().into();
    rule
}

/// Refuses matches and backends that do not go with the rule's filters.
fn check_combination(rule: &Rule, matches: Field<'_>, backends: Field<'_>) {
    if rule.filters.redirect.is_some() && !rule.backends.is_empty() {
        backends.refuse("must be empty in a rule with a RequestRedirect filter");
    }
    let refinements = || rule.matches.iter().filter_map(|one| one.refinement.as_deref());
    let mut headers = refinements().flat_map(|refinement| &refinement.headers);
    if rule.filters.cors.is_some()
        && headers.any(|header| matches!(&*header.name, "Origin" | "Access-Control-Request-Method"))
    {
        matches.refuse("must not match Origin or Access-Control-Request-Method in a rule with a CORS filter");
    }
    let redirect = rule
        .filters
        .redirect
        .as_ref()
        .and_then(|redirect| redirect.path.as_ref());
    let replaced_prefix = redirect.filter(|path| matches!(path, PathRewrite::Prefix(_)));
    match rule.filters.rewrite.as_ref().or(replaced_prefix) {
        Some(PathRewrite::Prefix(_)) if refinements().any(|one| one.is_exact || one.regex.is_some()) => {
            matches.refuse("must hold a path of type PathPrefix in a rule with a ReplacePrefixMatch");
        }
        Some(PathRewrite::Prefix(_)) if rule.matches.len() > 1 => matches.refuse(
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

/// Refuses a session beside anything else that needs the rule's hop.
fn check_session(rule: &Rule, at: Field<'_>) {
    let has_backend_filters = rule.backends.iter().any(|backend| backend.filters.is_some());
    if rule.session.is_some() && (has_backend_filters || !rule.filters.mirrors.is_empty()) {
        at.refuse("is not supported together with a mirror or with filters on a backend; remove one of them");
    }
}

/// Returns the shorter timeout in milliseconds. Tyk does not retry, so both limit the same single request.
fn read_timeouts(at: Field<'_>) -> Option<u32> {
    let written: api::HttpRouteRulesTimeouts = at.decode_strict();
    let timeouts = [
        ("request", written.request),
        ("backendRequest", written.backend_request),
    ];
    let parsed = timeouts.map(|(name, text)| {
        let why = "must be a duration of at most 1000h, such as 500ms, 30s or 1h30m";
        at.field(name).accept(parse_duration(&text?).ok_or(why))
    });
    parsed.into_iter().flatten().filter(|timeout| *timeout > 0).min()
}

fn read_backend_filters(at: Field<'_>, needs: &Needs) -> Box<Filters> {
    let why = "filters on a backend reference are not supported; use the filters of the rule";
    needs.record(Extension::BackendFilters, at, why);
    for filter in at.items() {
        let type_ = filter.field("type");
        if !matches!(
            type_.text(),
            Some("RequestHeaderModifier" | "ResponseHeaderModifier")
        ) {
            filter.overrule::<()>(
                "only header modifiers are supported on a backend; use the filters of the rule",
            );
        }
    }
    Box::new(read_filters(at, needs).0)
}

fn read_backend(at: Field<'_>, needs: &Needs) -> Option<BackendRef> {
    let written: api::HttpRouteRulesBackendRefs = at.decode_strict();
    at.limit("filters", MAX_FILTERS);
    let filters = written.filters.filter(|list| !list.is_empty());
    let filters = filters.map(|_| read_backend_filters(at.field("filters"), needs));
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
        filters,
    };
    check_namespace(backend, at)
}
