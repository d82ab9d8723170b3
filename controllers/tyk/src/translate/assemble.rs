//! Builds the document of an API from its plan and the attached definition's document. Conflicts are found in `attach`.

use serde_json::{Map, Value, json};

use super::{
    api::{
        EVERY_PATH, EVERY_PATH_TEMPLATE, EXTENSION, OasApi, REQUEST_HEADERS, RESPONSE_HEADERS, Refusal,
        certificate_id, identity, object,
    },
    base, cache, challenge, client_address, forms, invalid_requests, limits,
    middleware::{self, Middleware, override_forbidden, override_unreachable, transform},
    observe, retry_after, role, upstream,
};
use crate::{
    objects::{
        document::{find_forbidden_token, list_request_transforms},
        route::HeaderEdit,
        text::token,
    },
    verdict::{ApiPlan, CertificateUse},
};

/// The Tyk OAS API of a plan.
///
/// Pure; the same plan gives the same bytes. With an attached definition the document is the definition's, completed by
/// what the route sets; [`super::attach::conflict`] must have found nothing.
///
/// # Errors
///
/// See [`Refusal`]: refuses a document whose rewrites would not do what the route says, or that holds a substitution token from
/// any source. Only the definition's request headers may hold claims and a key's metadata.
pub fn translate(plan: &ApiPlan) -> Result<OasApi, Refusal> {
    if plan.operations.is_empty() {
        return Err(Refusal::NoMethod);
    }
    let id = identity(plan);
    let theirs = base::read_document(plan)?;
    let own = middleware::middleware(plan, theirs.as_ref())?;
    let mut document = Value::Object(join(theirs.unwrap_or_default(), plan, &id, &own)?);
    if let Some((place, token)) = find_forbidden_token(&document).or_else(|| find_route_token(plan)) {
        return Err(Refusal::Token { place, token });
    }
    if plan.base.is_some() {
        list_request_transforms(&mut document)
            .into_iter()
            .for_each(remove_forgeries);
    }
    if let Some(root) = document.as_object_mut() {
        cache::separate_clients(root, plan);
        invalid_requests::answer_in_json(root)?;
        if let Some(ranked) = &plan.ranked {
            role::apply_role(root, plan, ranked, &id)?;
        }
        client_address::remove_claims(object(root, EXTENSION)?, plan)?;
        limits::apply_limits(root, plan)?;
        forms::refuse_damaged_forms(object(root, EXTENSION)?, plan)?;
        if plan.ranked.is_some() {
            remove_idle_operations(root);
        }
        challenge::apply_challenges(object(root, EXTENSION)?, plan)?;
        retry_after::add_retry_after(object(root, EXTENSION)?, plan)?;
        observe::apply_observation(object(root, EXTENSION)?, plan)?;
    }
    Ok(OasApi { id, document })
}

/// Removes the route's operations if no operation has middleware. Tyk parses and prints each of them at every reload, which
/// doubles the cost of a plain API. Without extensions they stay, as Tyk Operator writes them.
fn remove_idle_operations(root: &mut Map<String, Value>) {
    if base::entries(root).is_none_or(Map::is_empty)
        && let Some(Value::Object(paths)) = root.get_mut("paths")
        && paths.keys().eq([EVERY_PATH])
    {
        paths.clear();
    }
}

/// Finds a token in the route's own request headers. They share their lists with the definition's, which may hold some.
fn find_route_token(plan: &ApiPlan) -> Option<(String, &'static str)> {
    let edits = plan.operations.values().map(|one| &one.request_headers);
    let mut headers = edits.flat_map(|edit| edit.set.iter().chain(&edit.add));
    let found = headers.find_map(|(_, value)| token(value))?;
    Some((format!("a value of the route in {REQUEST_HEADERS}.add"), found))
}

/// Makes a middleware remove each header that it fills from a variable. With raw header names, Tyk would otherwise keep the
/// client's own `X-User-Id` next to `X-User-ID`.
fn remove_forgeries(transform: &mut Value) {
    let Some(transform) = transform.as_object_mut() else {
        return;
    };
    let added = transform.get("add").and_then(Value::as_array);
    let names: Vec<Value> = added
        .into_iter()
        .flatten()
        .filter(|header| {
            header
                .get("value")
                .and_then(Value::as_str)
                .and_then(token)
                .is_some()
        })
        .filter_map(|header| header.get("name").cloned())
        .collect();
    for name in names {
        match transform.get_mut("remove") {
            Some(Value::Array(removed)) if removed.contains(&name) => {}
            Some(Value::Array(removed)) => removed.push(name),
            _ => _ = transform.insert("remove".to_owned(), json!([name])),
        }
    }
}

/// Completes a definition's document (or an empty one) with the route's settings.
fn join(
    mut root: Map<String, Value>,
    plan: &ApiPlan,
    id: &str,
    own: &Middleware,
) -> Result<Map<String, Value>, Refusal> {
    let global = [(REQUEST_HEADERS, &own.request), (RESPONSE_HEADERS, &own.response)]
        .map(|(name, edit)| (name, merged(&root, name, edit)));
    let unmatched: Vec<String> = base::operations(&root)
        .iter()
        .filter(|operation| !own.matched.contains(&operation.method))
        .filter_map(|operation| operation.id.map(ToOwned::to_owned))
        .collect();

    root.remove(super::stamp::OWNER);
    root.remove(super::stamp::HASH);
    root.entry("openapi").or_insert_with(|| "3.0.3".into());

    let info = object(&mut root, "info")?;
    info.insert("title".to_owned(), id.into());
    info.entry("version").or_insert_with(|| "1.0.0".into());

    add_operations(&mut root, own)?;

    let extension = object(&mut root, EXTENSION)?;
    set_routing(extension, plan, id)?;
    for (name, transform) in global {
        if let Some(transform) = transform {
            object(object(extension, "middleware")?, "global")?.insert(name.to_owned(), transform);
        }
    }
    for id in &unmatched {
        let settings = object(object(object(extension, "middleware")?, "operations")?, id)?;
        // No middleware may run before the 404. Allow and block lists stay, because they affect other methods.
        settings.retain(|middleware, _| matches!(middleware.as_str(), "allow" | "block"));
    }
    for (method, operation) in &own.operations {
        let settings = operation.settings();
        if !settings.is_empty() {
            object(object(extension, "middleware")?, "operations")?
                .insert(method.as_str().to_owned(), Value::Object(settings));
        }
    }
    if own.not_found {
        override_forbidden(extension)?;
    }
    if upstream::reports_unreachable(plan) {
        override_unreachable(extension)?;
    }
    Ok(root)
}

/// Adds the route's operations to the paths of a document.
fn add_operations(root: &mut Map<String, Value>, own: &Middleware) -> Result<(), Refusal> {
    let needs_template = base::judges_parameters(root);
    for (method, operation) in &own.operations {
        // A mock on a template would be switched off on the definition's paths without parameters.
        let is_template = needs_template && operation.mock.is_none();
        let key = if is_template {
            EVERY_PATH_TEMPLATE
        } else {
            EVERY_PATH
        };
        let item = object(object(root, "paths")?, key)?;
        item.insert(
            method.as_str().to_owned(),
            json!({"operationId": method.as_str(), "responses": {"default": {"description": ""}}}),
        );
        if is_template {
            let parameter =
                json!({"name": "rw", "in": "path", "required": true, "schema": {"type": "string"}});
            item.insert("parameters".to_owned(), json!([parameter]));
        }
    }
    Ok(())
}

/// Sets the identity, listen path, domain, tags and upstream of an API.
fn set_routing(extension: &mut Map<String, Value>, plan: &ApiPlan, id: &str) -> Result<(), Refusal> {
    let org = &plan.connection.org;
    let info = object(extension, "info")?;
    info.insert("id".to_owned(), id.into());
    info.insert("name".to_owned(), id.into());
    info.insert("state".to_owned(), json!({"active": true}));
    info.remove("dbId");
    if org.is_empty() {
        info.remove("orgId");
    } else {
        info.insert("orgId".to_owned(), org.clone().into());
    }

    let server = object(extension, "server")?;
    // An attached definition must not open a port, or change the protocol of a port that other routes use.
    server.remove("port");
    server.remove("protocol");
    server.insert(
        "listenPath".to_owned(),
        json!({"value": plan.path, "strip": true}),
    );
    let host = plan.host.as_deref();
    let domain = host.map(|host| custom_domain(host, org, &plan.certificates));
    let tags = (!plan.tags.is_empty()).then(|| json!({"enabled": true, "tags": *plan.tags}));
    for (key, value) in [("customDomain", domain), ("gatewayTags", tags)] {
        match value {
            Some(value) => server.insert(key.to_owned(), value),
            None => server.remove(key),
        };
    }

    let upstream = object(extension, "upstream")?;
    upstream.remove("loadBalancing");
    upstream.extend(upstream::upstream(plan));
    Ok(())
}

/// The route's header changes for all operations, the definition's others with them; `None` where the route has none.
fn merged(theirs: &Map<String, Value>, name: &str, edit: &HeaderEdit) -> Option<Value> {
    if edit.is_empty() {
        return None;
    }
    let (mut add, mut remove) = base::global(theirs, name);
    for list in [&mut add, &mut remove] {
        list.retain(|entry| !base::header(entry).is_some_and(|name| base::touches(edit, name)));
    }
    Some(transform(&add, &remove, edit))
}

fn custom_domain(host: &str, organisation: &str, certificates: &[CertificateUse]) -> Value {
    let name = match host.strip_prefix("*.") {
        Some(rest) => format!("{{h:.+}}.{rest}"),
        None => host.to_owned(),
    };
    let mut ids: Vec<String> = certificates
        .iter()
        .map(|used| certificate_id(organisation, &used.certificate))
        .collect();
    ids.sort();
    ids.dedup();
    let mut domain = Map::new();
    domain.insert("enabled".to_owned(), Value::Bool(true));
    domain.insert("name".to_owned(), Value::String(name));
    if !ids.is_empty() {
        domain.insert("certificates".to_owned(), json!(ids));
    }
    Value::Object(domain)
}
