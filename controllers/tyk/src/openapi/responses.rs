//! Rebuilds the responses, callbacks and webhooks, which only a mock or a reader of a Dashboard needs.

use serde_json::{Value, json};

use super::{
    requests::{Validation, build_request},
    schemas::SchemaBuilder,
    settings::{JsonMap, list_fields},
    source::{Detail, insert_filled},
};
use crate::objects::route::Method;

pub(super) const OPERATION_TEXTS: [&str; 5] =
    ["summary", "description", "tags", "deprecated", "externalDocs"];

/// OpenAPI demands one response of each operation.
pub(super) fn build_any_response() -> Value {
    json!({"default": {"description": ""}})
}

pub(super) fn build_responses<'a>(builder: &mut SchemaBuilder<'a>, operation: &'a Value) -> Value {
    let mut responses = JsonMap::new();
    for (code, response) in list_fields(operation.get("responses")) {
        let code = if code == "default" {
            code.clone()
        } else {
            code.to_uppercase()
        };
        let is_status = matches!(
            code.as_bytes(),
            [b'1'..=b'5', b'0'..=b'9', b'0'..=b'9'] | [b'1'..=b'5', b'X', b'X']
        );
        if (is_status || code == "default")
            && let Some(response) = builder.source.resolve(response)
        {
            responses.insert(code, build_response(builder, response).into());
        }
    }
    if responses.is_empty() {
        build_any_response()
    } else {
        responses.into()
    }
}

fn build_response<'a>(builder: &mut SchemaBuilder<'a>, response: &'a Value) -> JsonMap {
    let mut built = builder.source.describe(response, &["description"]);
    built.entry("description").or_insert_with(|| "".into());
    for (key, texts) in [
        ("content", &["example"][..]),
        ("headers", &["example", "description"]),
    ] {
        let mut entries = JsonMap::new();
        for (name, entry) in list_fields(response.get(key)) {
            let Some(entry) = builder.source.resolve(entry) else {
                continue;
            };
            let mut own = builder.source.describe_with_examples(entry, texts);
            // Tyk refuses a header without a schema.
            if let Some(schema) = entry
                .get("schema")
                .or((key == "headers").then_some(&Value::Bool(true)))
            {
                own.insert("schema".to_owned(), builder.build(schema).fields.into());
            }
            entries.insert(name.clone(), own.into());
        }
        insert_filled(&mut built, key, entries);
    }
    if builder.source.detail == Detail::Described {
        insert_filled(
            &mut built,
            "links",
            builder.source.copy_resolved(response.get("links")),
        );
    }
    built
}

pub(super) fn build_callbacks<'a>(builder: &mut SchemaBuilder<'a>, operation: &'a Value) -> JsonMap {
    let mut callbacks = JsonMap::new();
    for (name, callback) in list_fields(operation.get("callbacks")) {
        let items = builder.source.resolve(callback);
        insert_filled(&mut callbacks, name, build_outgoing(builder, items));
    }
    callbacks
}

/// Builds the path items of a callback or of the webhooks. Their own callbacks could lead back, and are left out.
pub(super) fn build_outgoing<'a>(builder: &mut SchemaBuilder<'a>, items: Option<&'a Value>) -> JsonMap {
    let mut built = JsonMap::new();
    for (name, item) in list_fields(items) {
        let Some(item) = builder.source.resolve(item) else {
            continue;
        };
        let mut methods = JsonMap::new();
        for method in Method::ALL {
            if let Some(operation) = item
                .get(method.as_str())
                .and_then(|one| builder.source.resolve(one))
            {
                let mut own = builder.source.describe(operation, &OPERATION_TEXTS);
                own.extend(build_request(builder, item, operation, Validation::Off));
                own.insert("responses".to_owned(), build_responses(builder, operation));
                methods.insert(method.as_str().to_owned(), own.into());
            }
        }
        insert_filled(&mut built, name, methods);
    }
    built
}
