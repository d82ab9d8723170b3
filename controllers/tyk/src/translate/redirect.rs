//! Writes a redirect whose location depends on the request: by a script where the gateways run scripts, else by context variables.

use regex_syntax::escape;
use serde_json::{Value, json};

use super::{
    api::{EXTENSION, RESPONSE_HEADERS, Refusal, object},
    edit::{JsonMap, enable_variables, find_operation, set_header},
    middleware::override_error,
    rewrite::{ABSOLUTE, without_root},
    script::add_script,
    token_free::TOKEN_FREE,
    triggers::match_variable,
};
use crate::{
    objects::{observation::ObservationLevel, route::PathRewrite},
    verdict::{ApiPlan, ranked::Location},
};

const SCRIPT: &str = include_str!("redirect.js");
/// Tyk logs and counts the answer of a script only if it is an error, so an observed redirect begins as this one.
const SCRIPT_ERROR: u16 = 500;

/// Replaces the fixed location in the document of a leaf.
pub(super) fn apply_location(root: &mut JsonMap, plan: &ApiPlan, location: &Location) -> Result<(), Refusal> {
    if location.is_scripted {
        return redirect_by_script(root, plan, location);
    }
    let extension = object(root, EXTENSION)?;
    enable_variables(extension)?;
    for method in plan.operations.keys() {
        set_location(find_operation(extension, *method)?, &plan.path, location)?;
    }
    Ok(())
}

fn redirect_by_script(root: &mut JsonMap, plan: &ApiPlan, location: &Location) -> Result<(), Refusal> {
    let extension = object(root, EXTENSION)?;
    let mut status = 0;
    for (method, operation) in plan.operations.iter() {
        status = operation
            .redirect
            .as_ref()
            .map_or(status, |redirect| redirect.status);
        find_operation(extension, *method)?.remove("mockResponse");
    }
    if plan.observation != ObservationLevel::None {
        override_error(extension, &SCRIPT_ERROR.to_string(), build_answer(plan, status))?;
        status = SCRIPT_ERROR;
    }
    let (path, skip, is_whole) = match &location.path {
        None => ("", 0, false),
        Some(PathRewrite::Prefix(new)) => (without_root(new), without_root(&plan.path).len(), false),
        Some(PathRewrite::Full(new)) => (new.as_str(), 0, true),
    };
    let data = json!({
        "status": status, "scheme": location.scheme.unwrap_or_default(), "host": location.host.as_deref().unwrap_or_default(),
        "port": location.port.unwrap_or_default(), "path": path, "skip": skip, "whole": is_whole,
    });
    add_script(root, SCRIPT, data)
}

/// Builds the rule that turns the script's error into the redirect. No middleware edits the headers of an error.
fn build_answer(plan: &ApiPlan, status: u16) -> Value {
    let edits = plan.operations.values().map(|one| &one.response_headers);
    let mut headers = JsonMap::from_iter([("Content-Type".to_owned(), "text/plain; charset=utf-8".into())]);
    for (name, value) in edits.flat_map(|edit| edit.set.iter().chain(&edit.add)) {
        headers.insert(name.clone(), value.as_str().into());
    }
    json!({"match": {"messagePattern": "^ $"}, "response": {"statusCode": status, "body": " ", "headers": headers}})
}

/// Rewrites to `/rw/path?query` as one path, or else to `/rw?/path`. Tyk decodes that path, so a query with `%` cannot go
/// along. A second `?` would cut it, and a `$` could form a token. The third group is replaced last, so its `$` stays as it is.
pub(super) fn carry_query() -> Value {
    let pattern = format!(r"{ABSOLUTE}(?:([^?$]*)\?([^%$#?]+)|({}).*)$", *TOKEN_FREE);
    json!({"enabled": true, "pattern": pattern, "rewriteTo": "/rw$1%3F$2$3"})
}

/// Replaces the fixed location of a mock, whose request comes from [`carry_query`]. A trigger captures the parts of the request; its rewrite has no effect.
fn set_location(operation: &mut JsonMap, prefix: &str, location: &Location) -> Result<(), Refusal> {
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
