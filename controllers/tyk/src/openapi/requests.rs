//! Rebuilds the parameters and the body of an operation, without the checks by which Tyk would reject valid requests.

use std::collections::BTreeSet;

use indexmap::IndexMap;
use serde_json::{Value, json};

use super::{
    keywords::{is_set, list_required},
    schemas::{SchemaBuilder, Shape},
    settings::{JsonMap, list_fields, list_items, read_text},
    source::{Detail, insert_filled},
};
use crate::objects::Quoted;

const JSON: &str = "application/json";
const FORM: &str = "application/x-www-form-urlencoded";
/// The other types that Tyk reads as JSON, each as `application/TYPE+json`.
const JSON_DIALECTS: [&str; 6] = ["json-patch", "merge-patch", "ld", "hal", "vnd.api", "problem"];
/// Tyk reads some valid bodies of these types, and rejects others.
#[rustfmt::skip]
const FRAGILE: [&str; 8] = [
    "multipart/form-data", "text/plain", "text/csv", "application/yaml", "application/x-yaml", "application/octet-stream",
    "application/*", "*/*",
];

/// Who asks Tyk to validate an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Validation {
    Off,
    /// The document does, so the operation keeps each check that can pass at all.
    Written,
    /// `spec.openAPI` does, so the operation keeps only the checks that pass every valid request.
    Automatic,
}

/// Builds `parameters` and `requestBody`. The parameters include those of the path `item`.
pub(super) fn build_request<'a>(
    builder: &mut SchemaBuilder<'a>,
    item: &'a Value,
    operation: &'a Value,
    validation: Validation,
) -> JsonMap {
    let mut written = IndexMap::new();
    for parameter in list_items(item.get("parameters")).chain(list_items(operation.get("parameters"))) {
        if let Some(parameter) = builder.source.resolve(parameter) {
            written.insert(
                (read_text(parameter, "in"), read_text(parameter, "name")),
                parameter,
            );
        }
    }
    let parameters = written
        .into_values()
        .filter_map(|one| build_parameter(builder, one, validation));
    let parameters: Vec<Value> = parameters.collect();
    let mut request = JsonMap::new();
    if !parameters.is_empty() {
        request.insert("parameters".to_owned(), parameters.into());
    }
    if let Some(body) = operation
        .get("requestBody")
        .and_then(|body| builder.source.resolve(body))
    {
        insert_filled(&mut request, "requestBody", build_body(builder, body, validation));
    }
    request
}

fn build_parameter<'a>(
    builder: &mut SchemaBuilder<'a>,
    written: &'a Value,
    validation: Validation,
) -> Option<Value> {
    let [name, place, style] = ["name", "in", "style"].map(|key| read_text(written, key));
    let styles: &[&str] = match place {
        "path" => &["", "simple", "label", "matrix"],
        "query" => &["", "form", "spaceDelimited", "pipeDelimited", "deepObject"],
        "header" => &["", "simple"],
        "cookie" => &["", "form"],
        _ => &[],
    };
    // OpenAPI ignores the first three, and Go takes the last out of the headers.
    let ignored = ["accept", "content-type", "authorization", "host"];
    if validation == Validation::Automatic && place == "header" && ignored.contains(&&*name.to_lowercase()) {
        return None;
    }
    let check = build_parameter_check(builder, written, validation);
    let (Some(mut built), true) = (check, !name.is_empty() && styles.contains(&style)) else {
        builder
            .source
            .note(&format!("the parameter {} is not checked", Quoted(name)));
        return None;
    };
    built.extend(
        builder
            .source
            .describe_with_examples(written, &["description", "deprecated", "example"]),
    );
    let explode = written.get("explode").and_then(Value::as_bool);
    let fields = [
        ("name", Some(name.into())),
        ("in", Some(place.into())),
        (
            "required",
            (place == "path" || is_set(written, "required")).then_some(true.into()),
        ),
        (
            "allowEmptyValue",
            (place == "query" && is_set(written, "allowEmptyValue")).then_some(true.into()),
        ),
        ("style", (!style.is_empty()).then(|| style.into())),
        (
            "explode",
            explode.map(|explode| (explode || style == "deepObject").into()),
        ),
    ];
    built.extend(
        fields
            .into_iter()
            .filter_map(|(key, value)| Some((key.to_owned(), value?))),
    );
    if built.contains_key("content") {
        built.retain(|key, _| !["style", "explode", "example", "examples"].contains(&key.as_str()));
    }
    Some(built.into())
}

/// Builds `schema` or `content` of a parameter; `None` if Tyk cannot even tell whether a request has the parameter.
fn build_parameter_check<'a>(
    builder: &mut SchemaBuilder<'a>,
    written: &'a Value,
    validation: Validation,
) -> Option<JsonMap> {
    if let Some(schema) = written.pointer("/content/application~1json/schema") {
        let content = json!({JSON: {"schema": builder.build(schema).fields}});
        return Some(JsonMap::from_iter([("content".to_owned(), content)]));
    }
    let built = builder.build(written.get("schema")?);
    let mut check = JsonMap::new();
    // Tyk takes a list of one empty text for a missing value.
    if built.shape == Shape::List
        && validation == Validation::Automatic
        && read_text(written, "in") == "query"
    {
        check.insert("allowEmptyValue".to_owned(), true.into());
    }
    let schema = match (built.shape, validation) {
        (Shape::Nested, Validation::Automatic) => return None,
        (Shape::List, Validation::Automatic) if read_text(written, "in") == "cookie" => return None,
        (Shape::Untyped, Validation::Automatic | Validation::Written) => {
            let name = Quoted(read_text(written, "name"));
            let mut text = JsonMap::from_iter([("type".to_owned(), "string".into())]);
            text.extend(built.fields.into_iter().filter(|(key, _)| key == "pattern"));
            builder
                .source
                .note(&format!("the parameter {name} has no type, and counts as text"));
            text
        }
        _ => built.fields,
    };
    check.insert("schema".to_owned(), schema.into());
    Some(check)
}

fn is_json(media_type: &str) -> bool {
    let dialect = media_type
        .strip_prefix("application/")
        .and_then(|rest| rest.strip_suffix("+json"));
    media_type == JSON || dialect.is_some_and(|dialect| JSON_DIALECTS.contains(&dialect))
}

fn build_body<'a>(builder: &mut SchemaBuilder<'a>, body: &'a Value, validation: Validation) -> JsonMap {
    let (mut content, mut unchecked) = (JsonMap::new(), Vec::new());
    for (key, media) in list_fields(body.get("content")) {
        // Tyk would demand a charset in this very spelling.
        let media_type = key.split(';').next().unwrap_or_default().trim();
        let mut built = builder.source.describe_with_examples(media, &["example"]);
        let is_kept = match validation {
            Validation::Off => true,
            Validation::Written => FRAGILE.contains(&media_type),
            Validation::Automatic => false,
        };
        match media.get("schema") {
            Some(schema) if is_kept || is_json(media_type) => {
                built.insert("schema".to_owned(), builder.build(schema).fields.into());
                insert_filled(&mut built, "encoding", copy_encodings(builder, media));
            }
            Some(schema) if media_type == FORM => {
                built.insert("schema".to_owned(), build_form(builder, schema));
                insert_filled(&mut built, "encoding", copy_encodings(builder, media));
            }
            Some(schema) => {
                if ["*/*", "application/*"].contains(&media_type) {
                    content.insert(JSON.to_owned(), json!({"schema": builder.build(schema).fields}));
                }
                unchecked.push(Quoted(media_type).to_string());
            }
            None => {}
        }
        content.insert(media_type.to_owned(), built.into());
    }
    if !unchecked.is_empty() {
        builder.source.note(&format!(
            "a body of the type {} is not checked",
            unchecked.join(" or ")
        ));
    }
    // For any `requestBody`, Tyk makes further copies of an upload.
    let is_idle = validation == Validation::Automatic
        && builder.source.detail == Detail::Lean
        && content.values().all(|media| media.get("schema").is_none());
    if content.is_empty() || is_idle {
        return JsonMap::new();
    }
    let mut built = builder.source.describe(body, &["description"]);
    built.insert("content".to_owned(), content.into());
    if is_set(body, "required") {
        built.insert("required".to_owned(), true.into());
    }
    built
}

fn copy_encodings(builder: &mut SchemaBuilder<'_>, media: &Value) -> JsonMap {
    let mut encodings = JsonMap::new();
    if builder.source.visit(media) {
        for (name, encoding) in list_fields(media.get("encoding")) {
            let fields = ["contentType", "style", "explode"].into_iter();
            let fields =
                fields.filter_map(|key| Some((key.to_owned(), builder.source.copy(encoding.get(key)?))));
            insert_filled(&mut encodings, name, fields.collect());
        }
    }
    encodings
}

/// Builds the schema of a form. Tyk reads only a flat object, and takes a missing field for null.
fn build_form<'a>(builder: &mut SchemaBuilder<'a>, schema: &'a Value) -> Value {
    let (mut parts, mut open) = (Vec::<&Value>::new(), vec![schema]);
    while let Some(part) = open.pop() {
        if let Some(part) = builder.source.resolve(part)
            && parts.iter().all(|seen| !std::ptr::eq(*seen, part))
        {
            parts.push(part);
            open.extend(list_items(part.get("allOf")));
        }
    }
    if parts
        .iter()
        .any(|part| part.get("anyOf").or(part.get("oneOf")).is_some())
    {
        builder.source.note("the alternatives of a form are not checked");
    }
    let mut required: BTreeSet<&str> = parts
        .iter()
        .flat_map(|part| list_required(builder.source.root, part))
        .collect();
    let mut properties = JsonMap::new();
    for (name, written) in parts.iter().flat_map(|part| list_fields(part.get("properties"))) {
        let built = builder.build(written);
        if built.shape > Shape::List {
            builder
                .source
                .note(&format!("the form field {} is not checked", Quoted(name)));
        } else if !is_set(written, "readOnly") {
            let is_optional = !required.contains(name.as_str());
            properties.insert(
                name.clone(),
                json!({"allOf": [built.fields], "nullable": is_optional}),
            );
        }
    }
    required.retain(|name| properties.contains_key(*name));
    if required.is_empty() {
        return json!({"type": "object", "properties": properties});
    }
    json!({"type": "object", "properties": properties, "required": required})
}
