//! Writes a redirect whose location depends on the request: by the Gateway's shared script where the gateways run scripts, else by
//! context variables.

use regex_syntax::escape;
use serde_json::{Value, json};

use super::{
    api::{EXTENSION, REQUEST_HEADERS, RESPONSE_HEADERS, Refusal, identity, identity_of, object},
    edit::{JsonMap, enable_variables, find_global, find_operation, remove_header, set_header},
    middleware::override_error,
    rewrite::{ABSOLUTE, without_root},
    script::add_script,
    token_free::TOKEN_FREE,
    triggers::match_variable,
};
use crate::{
    objects::{
        Key,
        observation::{ObservationLevel, REDIRECT_CODE, REDIRECT_LABELS},
        route::PathRewrite,
    },
    verdict::{ApiPlan, OperationPlan, ranked::Location, shared::REDIRECTS},
};

const SCRIPT: &str = include_str!("redirect.js");
/// The request header in which a leaf describes its redirect. The leaf replaces the client's own.
const SETTINGS: &str = "X-Routewright-Redirect";
/// The statuses that Gateway API allows for a redirect.
const STATUSES: [u16; 5] = [301, 302, 303, 307, 308];
/// Tyk sets this header in the answer of a script, in place of the script's value.
const SERVER: &str = "Server";

/// Returns the id of the API that answers the redirects of a Gateway.
pub(crate) fn identify_redirector(gateway: &Key) -> String {
    identity_of(&gateway.to_shared_owner(), gateway, None, REDIRECTS)
}

/// Replaces the fixed location in the document of a leaf.
pub(super) fn apply_location(root: &mut JsonMap, plan: &ApiPlan, location: &Location) -> Result<(), Refusal> {
    let extension = object(root, EXTENSION)?;
    if location.is_scripted {
        return pass_to_redirector(extension, plan, location);
    }
    enable_variables(extension)?;
    for method in plan.operations.keys() {
        set_location(find_operation(extension, *method)?, &plan.path, location)?;
    }
    Ok(())
}

/// Only an upstream `tyk://` both runs the leaf's middleware and leaves the request's URL as it was sent.
fn pass_to_redirector(extension: &mut JsonMap, plan: &ApiPlan, location: &Location) -> Result<(), Refusal> {
    // A redirect has its leaf to itself, so all methods are alike.
    let operation = plan.operations.values().next().ok_or(Refusal::NoMethod)?;
    let middleware = object(extension, "middleware")?;
    let operations = object(middleware, "operations")?;
    for settings in operations.values_mut().filter_map(Value::as_object_mut) {
        settings.retain(|name, _| name == "allow");
    }
    operations.retain(|_, settings| settings.get("allow").is_some());
    if operations.is_empty() {
        middleware.remove("operations");
    }
    object(middleware, "global")?.remove(RESPONSE_HEADERS);
    let settings = describe_redirect(plan, operation, location).to_string();
    set_header(find_global(extension, REQUEST_HEADERS)?, SETTINGS, &settings);
    let url = format!("tyk://{}", identify_redirector(&plan.gateway));
    object(extension, "upstream")?.insert("url".to_owned(), url.into());
    Ok(())
}

/// Builds the settings that the script reads. Only the API that answers changes response headers, so those go along.
fn describe_redirect(plan: &ApiPlan, operation: &OperationPlan, location: &Location) -> Value {
    let (path, skip, is_whole) = match &location.path {
        None => (None, None, None),
        Some(PathRewrite::Prefix(new)) => (
            Some(without_root(new)),
            Some(without_root(&plan.path).len()),
            None,
        ),
        Some(PathRewrite::Full(new)) => (Some(new.as_str()), None, Some(true)),
    };
    let edit = &operation.response_headers;
    let mut set = JsonMap::new();
    // With raw header names, Tyk keeps a name in lower case apart from the canonical one.
    for (name, value) in &edit.set {
        let name = if name == SERVER {
            name.to_ascii_lowercase()
        } else {
            name.clone()
        };
        set.insert(name, value.as_str().into());
    }
    set.extend((edit.add.iter()).map(|(name, value)| (name.to_ascii_lowercase(), value.as_str().into())));
    let labels = (plan.observation >= ObservationLevel::Measured).then(|| {
        let route = &plan.route;
        json!([route.namespace, route.name, route.owner_kind(), identity(plan)])
    });
    let mut settings = json!({
        "status": operation.redirect.as_ref().map(|redirect| redirect.status),
        "scheme": location.scheme, "host": location.host, "port": location.port, "path": path, "skip": skip, "whole": is_whole,
        "set": (!set.is_empty()).then_some(set), "remove": (!edit.remove.is_empty()).then_some(&edit.remove), "labels": labels,
    });
    if let Some(fields) = settings.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    settings
}

/// Writes the Gateway's API for redirects. Tyk logs and counts the answer of a script only if it is an error, so an observed
/// redirect begins as one, whose message is its status.
pub(super) fn apply_redirector(root: &mut JsonMap, plan: &ApiPlan) -> Result<(), Refusal> {
    let extension = object(root, EXTENSION)?;
    remove_header(find_global(extension, RESPONSE_HEADERS)?, SERVER);
    if plan.observation == ObservationLevel::None {
        return add_script(root, SCRIPT, json!({"header": SETTINGS}));
    }
    for status in STATUSES {
        let response = json!({"statusCode": status, "body": " ", "headers": {"Content-Type": "text/plain; charset=utf-8"}});
        let rule = json!({"match": {"messagePattern": format!("^{status}$")}, "response": response});
        override_error(extension, &REDIRECT_CODE.to_string(), rule)?;
    }
    let labels = REDIRECT_LABELS.map(|(_, header)| header);
    add_script(
        root,
        SCRIPT,
        json!({"header": SETTINGS, "error": REDIRECT_CODE, "labels": labels}),
    )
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
