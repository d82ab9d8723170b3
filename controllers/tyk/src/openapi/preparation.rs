//! Turns a written document into its outline and its contract, or refuses it with the limit that it exceeds.

use std::collections::BTreeSet;

use indexmap::IndexSet;
use serde_json::{Value, json};

use super::{
    contract::{Contract, Duty, Mount, PreparedOperation},
    operations::{WrittenOperation, check_exemptions, list_operations},
    paths::list_server_paths,
    references::{MOST_WEIGHT, OBJECT, weigh},
    requests::Validation,
    responses::build_outgoing,
    schemas::SchemaBuilder,
    settings::{
        JsonMap, LISTS, VALIDATION, edit_below, find_enabled, find_global, has_cache, is_among,
        list_children, list_enabled, list_fields, read_text,
    },
    source::{Detail, Source, insert_filled},
};
use crate::objects::{
    definition::OpenApiOptions,
    document::{Document, EXTENSION, canonical, check_tokens},
    route::Method,
};

/// The most bytes that remain of a document, as JSON without white space.
const MOST_BYTES: usize = 256 << 10;
/// The heaviest schema that another one may refer to, in each attempt.
const REFERENCE_WEIGHTS: [usize; 4] = [2_000 * OBJECT, 200 * OBJECT, 20 * OBJECT, 0];
const SCHEMES: &str = "securitySchemes";
const REMEDY: &str = "split the document by route, or validate fewer operations";
const WHOLE: Mount<'static> = Mount {
    path: "/",
    replacement: None,
};

/// A document that Tyk can load and read back.
#[derive(Clone, Debug)]
pub struct Prepared {
    /// The document without its schemas, and with only the id and the `security` of each operation.
    pub outline: Document,
    /// The details of the operations and their schemas; `None` if the document has none.
    pub contract: Option<Contract>,
    /// The places where Tyk checks less than the document says.
    pub weaknesses: Vec<String>,
    /// The number of operations that `spec.openAPI` or the document asks Tyk to validate.
    pub validated: usize,
    /// The path in front of whole paths, or an empty text.
    pub base_path: String,
}

/// Prepares a document. `options` is the definition's `spec.openAPI`.
///
/// # Errors
///
/// Names the limit or substitution token that rules the document out, and the remedy.
pub fn prepare(
    document: &Value,
    options: Option<&OpenApiOptions>,
    detail: Detail,
) -> Result<Prepared, String> {
    for most_weight in REFERENCE_WEIGHTS {
        let prepared = attempt(document, options, detail, most_weight)?;
        let mut whole = prepared.outline.value();
        let mut bytes = prepared.outline.bytes();
        if let (Some(contract), Some(root)) = (&prepared.contract, whole.as_object_mut()) {
            bytes = contract.measure(&prepared.outline, WHOLE);
            contract.fit(root, WHOLE, &[]);
        }
        if bytes > MOST_BYTES {
            return Err(format!(
                "still has {bytes} bytes without the parts that Tyk does not need, {MOST_BYTES} are the most: {REMEDY}"
            ));
        }
        if weigh(&whole) <= MOST_WEIGHT {
            return check_tokens(&whole).map(|()| prepared);
        }
    }
    let most = MOST_WEIGHT / OBJECT;
    Err(format!(
        "has more than {most} objects with its references expanded: {REMEDY}"
    ))
}

fn attempt(
    root: &Value,
    options: Option<&OpenApiOptions>,
    detail: Detail,
    most_weight: usize,
) -> Result<Prepared, String> {
    let mut source = Source {
        root,
        detail,
        keeps_examples: detail == Detail::Described,
        is_generated: options.is_some(),
        place: "servers".to_owned(),
        notes: IndexSet::new(),
        spent: 0,
    };
    let server = choose_server(&mut source, options);
    let operations = list_operations(&mut source, options, &server)?;
    check_exemptions(&mut source, &operations)?;
    source.keeps_examples |= operations.iter().any(WrittenOperation::mocks_from_examples);
    let validated = operations
        .iter()
        .filter(|one| one.validation != Validation::Off)
        .count();
    let mut builder = SchemaBuilder::new(source, most_weight);
    let mut outline = build_root(&mut builder);
    let operations = add_operations(&mut builder, &mut outline, operations);
    builder.add_unused();
    if builder.source.is_exhausted() {
        return Err(format!(
            "has far more than {MOST_BYTES} bytes with its references expanded: {REMEDY}"
        ));
    }
    let mut headers = BTreeSet::new();
    if has_cache(root) {
        ["paths", "components"]
            .iter()
            .filter_map(|key| root.get(key))
            .for_each(|part| collect_headers(part, &mut headers));
    }
    let contract = Contract {
        headers,
        has_whole_paths: options.is_some(),
        server: server.clone(),
        operations,
        schemas: builder
            .components
            .into_iter()
            .map(|(name, schema)| (name, schema.into()))
            .collect(),
        is_described: detail == Detail::Described,
    };
    Ok(Prepared {
        outline: Value::from(outline).into(),
        contract: (!contract.is_empty()).then_some(contract),
        weaknesses: builder.source.notes.into_iter().collect(),
        validated,
        base_path: server,
    })
}

fn collect_headers(value: &Value, names: &mut BTreeSet<String>) {
    if read_text(value, "in") == "header" {
        names.insert(read_text(value, "name").to_owned());
    }
    list_children(value).for_each(|inner| collect_headers(inner, names));
}

fn choose_server(source: &mut Source<'_>, options: Option<&OpenApiOptions>) -> String {
    if let Some(given) = options.and_then(|options| options.base_path.as_ref()) {
        return given.trim_end_matches('/').to_owned();
    }
    let mut paths = list_server_paths(source.root);
    let first = paths.next().unwrap_or_default();
    if options.is_some() && paths.any(|other| other != first) {
        source.note("their paths differ, and only the first counts (choose one with spec.openAPI.basePath)");
    }
    first
}

/// In a generated document, the schemes describe the backend's own check unless Tyk authenticates.
fn keeps_security(source: &Source<'_>) -> bool {
    let server = source
        .root
        .get(EXTENSION)
        .and_then(|extension| extension.get("server"));
    !source.is_generated || server.is_some_and(|server| find_enabled(server, "authentication").is_some())
}

/// Builds the outline without operations. An unknown key stays, so that Tyk refuses a misplaced setting.
fn build_root(builder: &mut SchemaBuilder<'_>) -> JsonMap {
    let (root, is_described) = (builder.source.root, builder.source.detail == Detail::Described);
    let mut outline = JsonMap::new();
    for (key, value) in list_fields(Some(root)) {
        let kept = match key.as_str() {
            "openapi" => Some(choose_version(value)),
            "info" => Some(build_info(value, is_described)),
            "paths" => Some(json!({})),
            "webhooks" if is_described => Some(build_outgoing(builder, Some(value)).into()),
            "servers" | "tags" | "externalDocs" => is_described.then(|| value.clone()),
            "security" => keeps_security(&builder.source).then(|| value.clone()),
            "components" | "webhooks" | "jsonSchemaDialect" | "definitions" | "$defs" | "$schema"
            | "$self" => None,
            _ if key.starts_with("x-") && !key.starts_with("x-tyk-") => {
                (!builder.source.is_generated).then(|| value.clone())
            }
            _ => Some(value.clone()),
        };
        outline.extend(kept.map(|kept| (key.clone(), kept)));
    }
    if let Some(Value::Object(middleware)) = outline
        .get_mut(EXTENSION)
        .and_then(|own| own.get_mut("middleware"))
    {
        middleware.remove("operations");
    }
    if keeps_security(&builder.source) {
        "components.securitySchemes".clone_into(&mut builder.source.place);
        let schemes = builder
            .source
            .copy_resolved(root.pointer("/components/securitySchemes"));
        let misspelt = list_fields(root.get("components"))
            .filter(|(key, _)| *key != SCHEMES && is_among(key, &[SCHEMES]));
        let mut components: JsonMap = misspelt
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect();
        insert_filled(&mut components, SCHEMES, schemes);
        insert_filled(&mut outline, "components", components);
    }
    outline
}

/// Tyk knows 3.0 and 3.1, each with three numbers. Nothing of a later version remains in a prepared document.
fn choose_version(written: &Value) -> Value {
    let text = written
        .as_str()
        .map_or_else(|| written.to_string(), str::to_owned);
    match text.split('.').collect::<Vec<_>>().as_slice() {
        ["3", "0" | "1", _] => text.into(),
        ["3"] | ["3", "0"] => "3.0.3".into(),
        ["3", ..] => "3.1.0".into(),
        _ => written.clone(),
    }
}

fn build_info(written: &Value, is_described: bool) -> Value {
    let fields = list_fields(Some(written)).filter(|(key, _)| match key.as_str() {
        "title" | "version" => !read_text(written, key).is_empty(),
        _ => is_described,
    });
    fields.map(|(key, value)| (key.clone(), value.clone())).collect()
}

/// Whether a feature of Tyk, or a plugin, reads the operations without middleware too.
fn reads_all_operations(root: &Value) -> bool {
    let extension = root
        .get(EXTENSION)
        .map(canonical)
        .unwrap_or_default()
        .to_lowercase();
    ["scopecheck", "exchange", "protectedresource", "plugin"]
        .iter()
        .any(|word| extension.contains(word))
}

fn has_size_limit(settings: &Value) -> bool {
    find_enabled(settings, "requestSizeLimit").is_some()
}

fn find_duty(operation: &WrittenOperation<'_>) -> Duty {
    let enabled: Vec<&str> = list_enabled(&operation.settings).collect();
    match enabled.len() {
        0 => Duty::None,
        1 if operation.validation == Validation::Automatic && enabled == [VALIDATION] => Duty::Automatic,
        _ if enabled.iter().all(|name| is_among(name, &LISTS)) => Duty::Listed,
        _ => Duty::Written,
    }
}

/// Adds the operations that Tyk needs to the outline, and returns their details.
fn add_operations<'a>(
    builder: &mut SchemaBuilder<'a>,
    outline: &mut JsonMap,
    operations: Vec<WrittenOperation<'a>>,
) -> Vec<PreparedOperation> {
    let reads_all = reads_all_operations(builder.source.root);
    let keeps_all = reads_all || builder.source.detail == Detail::Described;
    let has_security = keeps_security(&builder.source);
    let spellings: BTreeSet<(Method, String)> = operations
        .iter()
        .map(|one| (one.method, one.path.clone()))
        .collect();
    let global = find_global(builder.source.root);
    let mut prepared = Vec::new();
    for mut operation in operations {
        if builder.source.is_exhausted() {
            break;
        }
        let details = operation.build_details(builder);
        let duty = find_duty(&operation);
        let has_unbounded_body = operation.validation != Validation::Off
            && details.contains_key("requestBody")
            && !has_size_limit(&operation.settings)
            && !global.is_some_and(has_size_limit);
        let WrittenOperation {
            path,
            method,
            id,
            settings,
            is_shield,
            value,
            ..
        } = operation;
        if !keeps_all && !is_shield && settings.is_null() {
            continue;
        }
        let kept = list_fields(Some(value)).filter(|(key, _)| {
            (has_security && is_among(key, &["security"])) || (reads_all && key.starts_with("x-"))
        });
        let mut head: JsonMap = kept
            .map(|(key, value)| (key.clone(), builder.source.copy(value)))
            .collect();
        head.insert("operationId".to_owned(), id.clone().into());
        let head = Value::from(head);
        let outline_bytes = id.len() + canonical(&head).len() + canonical(&settings).len();
        edit_below(outline, &["paths", &path], |item| {
            _ = item.insert(method.as_str().to_owned(), head)
        });
        if !settings.is_null() {
            edit_below(outline, &[EXTENSION, "middleware", "operations"], |all| {
                _ = all.insert(id, settings)
            });
        }
        let other = path
            .strip_suffix('/')
            .map_or_else(|| format!("{path}/"), str::to_owned);
        prepared.push(PreparedOperation {
            has_both_spellings: spellings.contains(&(method, other)),
            has_unbounded_body,
            details: Value::from(details).into(),
            path,
            method,
            duty,
            is_shield,
            outline_bytes,
        });
    }
    prepared
}
