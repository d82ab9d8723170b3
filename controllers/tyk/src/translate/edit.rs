//! Small edits of the extension of a document that several roles need.

use serde_json::{Map, Value, json};

use super::{
    api::{Refusal, object},
    base,
    middleware::override_forbidden,
};
use crate::objects::route::Method;

pub(super) type JsonMap = Map<String, Value>;

pub(super) fn find_operation(extension: &mut JsonMap, method: Method) -> Result<&mut JsonMap, Refusal> {
    object(
        object(object(extension, "middleware")?, "operations")?,
        method.as_str(),
    )
}

pub(super) fn find_global<'a>(extension: &'a mut JsonMap, name: &str) -> Result<&'a mut JsonMap, Refusal> {
    object(object(object(extension, "middleware")?, "global")?, name)
}

pub(super) fn enable_variables(extension: &mut JsonMap) -> Result<(), Refusal> {
    find_global(extension, "contextVariables")?.insert("enabled".to_owned(), true.into());
    Ok(())
}

/// Answers the methods outside OpenAPI with 404, in a document that has every other method.
pub(super) fn refuse_other_methods(extension: &mut JsonMap) -> Result<(), Refusal> {
    for method in Method::ALL {
        find_operation(extension, method)?.insert("allow".to_owned(), json!({"enabled": true}));
    }
    override_forbidden(extension)
}

/// Builds `upstream.proxy` for a port of the gateway itself. Only a request to a proxy can have any Host.
pub(super) fn build_own_proxy(port: u16) -> Value {
    json!({"enabled": true, "url": format!("http://127.0.0.1:{port}")})
}

/// Enables a header middleware. The changes of a disabled one stay without effect.
fn enable_transform(transform: &mut JsonMap) {
    if transform.get("enabled") != Some(&Value::Bool(true)) {
        transform.clear();
        transform.insert("enabled".to_owned(), true.into());
    }
}

/// Makes a header middleware remove one more header. Tyk removes before it sets, so a value of the middleware stays.
pub(super) fn remove_header(transform: &mut JsonMap, name: &str) {
    enable_transform(transform);
    match transform.get_mut("remove") {
        Some(Value::Array(names)) => names.push(name.into()),
        _ => _ = transform.insert("remove".to_owned(), json!([name])),
    }
}

/// Makes a header middleware set one more header, in place of any other value for the name.
pub(super) fn set_header(transform: &mut JsonMap, name: &str, value: &str) {
    enable_transform(transform);
    let mut headers = match transform.remove("add") {
        Some(Value::Array(headers)) => headers,
        _ => Vec::new(),
    };
    headers.retain(|header| !base::header(header).is_some_and(|other| other.eq_ignore_ascii_case(name)));
    headers.push(json!({"name": name, "value": value}));
    transform.insert("add".to_owned(), headers.into());
}

/// Returns the settings for a versioning by one header, whose other values lead to the version `default`.
pub(super) fn choose_by_header(name: &str, default: &str) -> Value {
    json!({"name": "rw-self", "default": default, "fallbackToDefault": true, "location": "header", "key": name})
}

/// Builds `info.versioning`, by which Tyk hands a request to another API before any middleware has touched it.
pub(super) fn build_versioning<'a>(
    mut settings: Value,
    versions: impl IntoIterator<Item = (String, &'a str)>,
) -> Value {
    // Tyk also finds an API by its name in any case. With the id itself, deleting that API would make Tyk write this
    // document's file again from memory, even if it was just deleted or belongs to another route.
    let version = |(name, id): (String, &str)| json!({"name": name, "id": id.to_uppercase()});
    if let Some(settings) = settings.as_object_mut() {
        settings.insert("enabled".to_owned(), true.into());
        settings.insert("versions".to_owned(), versions.into_iter().map(version).collect());
    }
    settings
}
