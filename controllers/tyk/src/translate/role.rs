//! Adapts the document of an API to its role among the APIs of a route with extensions.
//!
//! This runs after the check for substitution tokens, and is the only place that writes Tyk's own variables. Every text of a
//! user that goes in here was checked when its route was decoded.

use regex_syntax::escape;
use serde_json::{Map, Value, json};

use super::{
    api::{RESPONSE_HEADERS, Refusal, object},
    entrance::set_entrance,
    middleware::{not_found, override_forbidden},
    rewrite::ABSOLUTE,
    selector::{self, match_variable, name_header_variable},
    token_free::TOKEN_FREE,
};
use crate::{
    objects::route::{Method, PathRewrite},
    ranked::{Entrance, Leaf, Location, RankedApi, Role},
    verdict::ApiPlan,
};

/// Adapts `extension`, which holds what the plan means without extensions.
pub(super) fn apply_role(
    extension: &mut Map<String, Value>,
    plan: &ApiPlan,
    ranked: &RankedApi,
    id: &str,
) -> Result<(), Refusal> {
    set_entrance(object(extension, "server")?, plan, ranked, id);
    if ranked.entrance == Entrance::Internal {
        object(object(extension, "info")?, "state")?.insert("internal".to_owned(), true.into());
    }
    match &ranked.role {
        Role::Leaf(leaf) => apply_leaf(extension, plan, leaf)?,
        Role::Forwarder(target) => forward(extension, target)?,
        Role::QueryCarrier(target) => {
            forward(extension, target)?;
            for method in Method::ALL {
                find_operation(extension, method)?.insert("urlRewrite".to_owned(), carry_query());
            }
        }
        Role::Selector(dispatcher, branches) => {
            forward(extension, dispatcher)?;
            enable_variables(extension)?;
            // Other methods would skip the rewrite, and could name any leaf in their path. The allow list stops them.
            override_forbidden(extension)?;
            for method in Method::ALL {
                let operation = find_operation(extension, method)?;
                operation.insert("allow".to_owned(), json!({"enabled": true}));
                operation.insert("urlRewrite".to_owned(), selector::build_rewrite(branches, method));
            }
        }
        Role::Dispatcher(ids) => {
            object(extension, "info")?.insert("versioning".to_owned(), selector::build_versioning(ids));
            answer_not_found(extension, plan)?;
        }
        Role::Guard => answer_not_found(extension, plan)?,
    }
    Ok(())
}

fn forward(extension: &mut Map<String, Value>, id: &str) -> Result<(), Refusal> {
    object(extension, "upstream")?.insert("url".to_owned(), format!("tyk://{id}").into());
    Ok(())
}

/// Answers the plan's methods with 404. The plan's allow list does the same for all other methods.
fn answer_not_found(extension: &mut Map<String, Value>, plan: &ApiPlan) -> Result<(), Refusal> {
    for method in plan.operations.keys() {
        find_operation(extension, *method)?.extend(not_found().settings());
    }
    Ok(())
}

fn find_operation(
    extension: &mut Map<String, Value>,
    method: Method,
) -> Result<&mut Map<String, Value>, Refusal> {
    object(
        object(object(extension, "middleware")?, "operations")?,
        method.as_str(),
    )
}

fn find_global<'a>(
    extension: &'a mut Map<String, Value>,
    name: &str,
) -> Result<&'a mut Map<String, Value>, Refusal> {
    object(object(object(extension, "middleware")?, "global")?, name)
}

fn enable_variables(extension: &mut Map<String, Value>) -> Result<(), Refusal> {
    find_global(extension, "contextVariables")?.insert("enabled".to_owned(), true.into());
    Ok(())
}

fn apply_leaf(extension: &mut Map<String, Value>, plan: &ApiPlan, leaf: &Leaf) -> Result<(), Refusal> {
    let upstream = object(extension, "upstream")?;
    if let Some(timeout) = leaf.timeout {
        let limit = json!({"enabled": true, "duration": format_duration(timeout)});
        upstream.insert("enforceTimeout".to_owned(), limit);
    }
    if let Some(port) = leaf.hop_port {
        let proxy = json!({"enabled": true, "url": format!("http://127.0.0.1:{port}")});
        upstream.insert("proxy".to_owned(), proxy);
        upstream.insert("preserveHostHeader".to_owned(), json!({"enabled": false}));
    }
    if let Some(location) = &leaf.location {
        enable_variables(extension)?;
        for method in plan.operations.keys() {
            set_location(find_operation(extension, *method)?, &plan.path, location)?;
        }
    }
    for (name, source) in &leaf.echoes {
        enable_variables(extension)?;
        let value = format!("$tyk_context.{}", name_header_variable(source));
        set_header(find_global(extension, RESPONSE_HEADERS)?, name, &value);
    }
    Ok(())
}

/// Makes a header middleware set one more header, in place of any other value for the name.
fn set_header(transform: &mut Map<String, Value>, name: &str, value: &str) {
    if transform.get("enabled") != Some(&Value::Bool(true)) {
        transform.clear();
        transform.insert("enabled".to_owned(), true.into());
    }
    let mut headers = match transform.remove("add") {
        Some(Value::Array(headers)) => headers,
        _ => Vec::new(),
    };
    headers
        .retain(|header| !super::base::header(header).is_some_and(|other| other.eq_ignore_ascii_case(name)));
    headers.push(json!({"name": name, "value": value}));
    transform.insert("add".to_owned(), headers.into());
}

/// Rewrites to `/rw/path?query` as one path, or else to `/rw?/path`. Tyk decodes that path, so a query with `%` cannot go
/// along. A second `?` would cut it, and a `$` could form a token. The third group is replaced last, so its `$` stays as it is.
fn carry_query() -> Value {
    let pattern = format!(r"{ABSOLUTE}(?:([^?$]*)\?([^%$#?]+)|({}).*)$", *TOKEN_FREE);
    json!({"enabled": true, "pattern": pattern, "rewriteTo": "/rw$1%3F$2$3"})
}

/// Replaces the fixed location of a mock, whose request comes from [`carry_query`]. A trigger captures the parts of the request; its rewrite has no effect.
fn set_location(
    operation: &mut Map<String, Value>,
    prefix: &str,
    location: &Location,
) -> Result<(), Refusal> {
    const REST: &str = "$tyk_context.trigger-0-path-0";
    const HOST: &str = "$tyk_context.trigger-0-headers_Host-0";
    let prefix = escape(prefix.trim_end_matches('/'));
    // Browsers read `//name` and `/\name` as another host, and skip control characters.
    let from_root = |prefix: &str| (format!(r"{prefix}[/\\\x00-\x20]*"), "/");
    let (dropped, new) = match &location.path {
        None => from_root(""),
        Some(PathRewrite::Prefix(new)) if new == "/" => from_root(&prefix),
        Some(PathRewrite::Prefix(new)) => (prefix, new.as_str()),
        Some(PathRewrite::Full(new)) => ("[^?]*".to_owned(), new.as_str()),
    };
    let (pattern, path) = (format!(r"(?s)^/rw\??{dropped}(.*)$"), format!("{new}{REST}"));
    let origin = location.scheme.as_ref().map(|scheme| {
        let port = location.port.map(|port| format!(":{port}")).unwrap_or_default();
        format!("{scheme}://{}{port}", location.host.as_deref().unwrap_or(HOST))
    });
    let rules = [
        match_variable("headers_Host", r"^(\[[^\]]*\]|[^:]*)"),
        match_variable("path", &pattern),
    ];
    let trigger = json!({"condition": "all", "rules": rules, "rewriteTo": "/"});
    let capture = json!({"enabled": true, "pattern": "^.*$", "rewriteTo": "/", "triggers": [trigger]});
    operation.insert("urlRewrite".to_owned(), capture);
    object(operation, "mockResponse")?.remove("headers");
    let value = origin.unwrap_or_default() + &path;
    set_header(object(operation, RESPONSE_HEADERS)?, "Location", &value);
    Ok(())
}

/// Formats milliseconds. Tyk's schema has no hours.
fn format_duration(milliseconds: u32) -> String {
    let seconds = milliseconds / 1_000;
    let parts = [
        (seconds / 60, "m"),
        (seconds % 60, "s"),
        (milliseconds % 1_000, "ms"),
    ];
    let parts = parts.into_iter().filter(|(number, _)| *number > 0);
    parts.map(|(number, unit)| format!("{number}{unit}")).collect()
}
