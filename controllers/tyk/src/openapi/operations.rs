//! Lists the operations of a written document, and decides which of them Tyk gets and validates.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{
    paths::{self, list_server_paths},
    requests::{Validation, build_request},
    responses::{OPERATION_TEXTS, build_callbacks, build_responses},
    schemas::SchemaBuilder,
    settings::{
        JsonMap, MOCK, VALIDATION, choose_name, find_enabled, list_fields, list_items, read_field, read_text,
    },
    source::{Detail, Source, insert_filled},
};
use crate::objects::{definition::OpenApiOptions, document::EXTENSION, route::Method};

/// The most operations that are read. Each is compared with all others.
const MOST_OPERATIONS: usize = 2_000;
/// The longest path of an operation, in bytes.
const LONGEST_PATH: usize = 2_048;

pub(super) struct WrittenOperation<'a> {
    /// With `spec.openAPI`, it begins with the path of the server.
    pub(super) path: String,
    pub(super) method: Method,
    /// No other operation has it, and neither has the route.
    pub(super) id: String,
    /// Its entry in `middleware.operations`, or null.
    pub(super) settings: Value,
    pub(super) validation: Validation,
    /// Without this operation, Tyk would validate or mock its requests as those of another one.
    pub(super) is_shield: bool,
    item: &'a Value,
    pub(super) value: &'a Value,
}

pub(super) fn name_operation(method: Method, path: &str) -> String {
    let path: String = path.chars().filter(|c| !c.is_control()).take(120).collect();
    format!("{} {path}", method.as_str().to_uppercase())
}

fn find_settings(root: &Value) -> Option<&Value> {
    root.get(EXTENSION)?.pointer("/middleware/operations")
}

/// `server` is the path of the document's server.
pub(super) fn list_operations<'a>(
    source: &mut Source<'a>,
    options: Option<&OpenApiOptions>,
    server: &str,
) -> Result<Vec<WrittenOperation<'a>>, String> {
    let (root, mut operations) = (source.root, Vec::new());
    let mut ids = BTreeSet::from(Method::ALL.map(|method| method.as_str().to_owned()));
    for (key, item) in list_fields(root.get("paths")).filter(|(key, _)| !key.starts_with("x-")) {
        "paths".clone_into(&mut source.place);
        let Some(item) = source.resolve(item) else {
            continue;
        };
        for method in Method::ALL {
            let Some(value) = item.get(method.as_str()).and_then(|one| source.resolve(one)) else {
                continue;
            };
            let own_server = list_server_paths(value).chain(list_server_paths(item)).next();
            let front = match options {
                None => "",
                Some(options) => options
                    .base_path
                    .as_deref()
                    .or(own_server.as_deref())
                    .unwrap_or(server),
            };
            let path = paths::join(front, &format!("/{}", key.strip_prefix('/').unwrap_or(key)));
            if operations.len() >= MOST_OPERATIONS {
                return Err(format!(
                    "has more than {MOST_OPERATIONS} operations: split the document by route"
                ));
            }
            if path.len() > LONGEST_PATH {
                return Err(format!(
                    "paths: one has more than {LONGEST_PATH} bytes; shorten it"
                ));
            }
            let written_id = read_text(value, "operationId");
            let settings = find_settings(root).and_then(|all| all.get(written_id));
            let wanted = if written_id.is_empty() {
                &name_operation(method, &path)
            } else {
                written_id
            };
            let id = choose_name(wanted, |id| ids.contains(id));
            ids.insert(id.clone());
            let settings = settings.map(|settings| source.copy(settings)).unwrap_or_default();
            let validation =
                find_enabled(&settings, VALIDATION).map_or(Validation::Off, |_| Validation::Written);
            operations.push(WrittenOperation {
                path,
                method,
                id,
                settings,
                validation,
                is_shield: false,
                item,
                value,
            });
        }
    }
    choose_validated(
        source,
        &mut operations,
        options.is_some_and(|options| options.validates),
    );
    mark_shields(&mut operations);
    Ok(operations)
}

fn choose_validated(source: &mut Source<'_>, operations: &mut [WrittenOperation<'_>], validates_all: bool) {
    let odd = operations.iter().filter(|one| !paths::is_plain(&one.path));
    let odd: Vec<(Method, String)> = odd.map(|one| (one.method, one.path.clone())).collect();
    for operation in operations {
        let WrittenOperation { method, path, .. } = &*operation;
        source.place = name_operation(*method, path);
        if !validates_all || read_field(&operation.settings, VALIDATION).is_some() {
            continue;
        }
        if !paths::is_plain(path) {
            source.note("not validated, because Tyk cannot read such a path");
        } else if path.contains('{')
            && odd
                .iter()
                .any(|(other, odd)| other == method && paths::overlaps(path, odd))
        {
            source.note("not validated, because Tyk cannot tell it from a similar path");
        } else {
            operation.validation = Validation::Automatic;
        }
    }
}

fn mark_shields(operations: &mut [WrittenOperation<'_>]) {
    let judged = operations
        .iter()
        .filter(|one| one.path.contains('{') && (one.validation != Validation::Off || one.has(MOCK)));
    let judged: Vec<(Method, String)> = judged.map(|one| (one.method, one.path.clone())).collect();
    for operation in operations {
        let mut rivals = judged
            .iter()
            .filter(|(method, path)| *method == operation.method && *path != operation.path);
        operation.is_shield = rivals.any(|(_, path)| paths::overlaps(path, &operation.path));
    }
}

/// Finds an exemption for `/users/{id}` that Tyk would extend to the operation `/users/me`. That rules a generated document out,
/// and is a weakness of any other one.
pub(super) fn check_exemptions(
    source: &mut Source<'_>,
    operations: &[WrittenOperation<'_>],
) -> Result<(), String> {
    for (exemption, remedy) in [
        (
            "ignoreAuthentication",
            "exempt both, or protect the rules with AuthenticationFilters instead",
        ),
        ("allow", "give that operation allow or block"),
    ] {
        let (exempt, mut others): (Vec<_>, Vec<_>) = operations.iter().partition(|one| one.has(exemption));
        others.retain(|other| {
            exemption != "allow"
                || !["block", "internal", "ignoreAuthentication"]
                    .iter()
                    .any(|list| other.has(list))
        });
        for operation in exempt {
            let mut rivals = others.iter().filter(|other| other.method == operation.method);
            if let Some(other) = rivals.find(|other| paths::covers(&operation.path, &other.path)) {
                source.place = name_operation(operation.method, &operation.path);
                let fault = format!(
                    "its {exemption} also admits {} ({remedy})",
                    name_operation(other.method, &other.path)
                );
                if source.is_generated {
                    return Err(format!("{}: {fault}", source.place));
                }
                source.note(&fault);
            }
        }
    }
    Ok(())
}

/// Whether validation could reject any request for these parameters and this body.
fn has_checks(details: &JsonMap) -> bool {
    let text = json!({"type": "string"});
    let mut parameters = list_items(details.get("parameters"));
    details.contains_key("requestBody")
        || parameters.any(|one| {
            one.get("schema") != Some(&text)
                || (read_text(one, "in") != "path" && one.get("required").is_some())
        })
}

impl<'a> WrittenOperation<'a> {
    fn has(&self, middleware: &str) -> bool {
        find_enabled(&self.settings, middleware).is_some()
    }

    pub(super) fn mocks_from_examples(&self) -> bool {
        find_enabled(&self.settings, MOCK).is_some_and(|mock| find_enabled(mock, "fromOASExamples").is_some())
    }

    /// Builds the fields of the operation other than its id and `security`, and switches automatic validation on.
    pub(super) fn build_details(&mut self, builder: &mut SchemaBuilder<'a>) -> JsonMap {
        builder.source.place = name_operation(self.method, &self.path);
        let is_described = builder.source.detail == Detail::Described;
        let mut details = builder.source.describe(self.item, &["summary", "description"]);
        details.extend(builder.source.describe(self.value, &OPERATION_TEXTS));
        // Tyk chooses among mocks by the schemas of their paths.
        let has_rival_mock = self.is_shield && self.has(MOCK);
        if is_described || has_rival_mock || self.validation != Validation::Off {
            details.extend(build_request(builder, self.item, self.value, self.validation));
        }
        if is_described || self.mocks_from_examples() {
            details.insert("responses".to_owned(), build_responses(builder, self.value));
        }
        if is_described {
            insert_filled(&mut details, "callbacks", build_callbacks(builder, self.value));
        }
        if self.validation == Validation::Automatic && (self.is_shield || has_checks(&details)) {
            let mut settings = self.settings.as_object().cloned().unwrap_or_default();
            settings.insert(VALIDATION.to_owned(), json!({"enabled": true}));
            self.settings = settings.into();
        }
        details
    }
}
