//! Writes the operations and schemas of one API into the outline of a prepared document.
//!
//! Tyk finds an operation by comparing its key with a request's path, in another way for each kind of middleware. One
//! operation can therefore need several keys.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    contract::{Contract, Fragment, Mount, PreparedOperation},
    paths::{self, list_variables},
    responses::build_any_response,
    settings::{
        JsonMap, LISTS, MOCK, VALIDATION, choose_name, edit_below, find_enabled, is_among, list_items,
        read_text, take_object,
    },
};
use crate::objects::{document::EXTENSION, route::Method};

/// The middleware that the other spelling of a path gets too. None of it admits a request.
const GUARDS: [&str; 5] = ["block", "internal", VALIDATION, "requestSizeLimit", "scopeCheck"];
/// Ends a key that takes both spellings, so that they share one counter. The group matches nothing, and only gives the key a
/// parameter: Tyk would skip validation wherever a key without one matches.
const ANY_SLASH: &str = "/?(^{rw})?";

/// An operation under one key.
#[derive(Clone)]
struct KeyedOperation {
    key: String,
    method: Method,
    fields: JsonMap,
    settings: JsonMap,
}

impl KeyedOperation {
    /// Moves some middleware to an operation with another key.
    fn split_off(&mut self, names: &[&str], key: String) -> Option<Self> {
        let all = std::mem::take(&mut self.settings).into_iter();
        let (settings, rest): (JsonMap, JsonMap) = all.partition(|(name, _)| is_among(name, names));
        self.settings = rest;
        let id = self.fields.get("operationId").cloned().unwrap_or_default();
        let fields = JsonMap::from_iter([("operationId".to_owned(), id)]);
        (!settings.is_empty()).then_some(Self {
            key,
            method: self.method,
            fields,
            settings,
        })
    }

    /// Lists the operations that keep a trailing slash from avoiding a check.
    fn respell(&mut self, is_shield: bool) -> Vec<Self> {
        let path = self.key.trim_end_matches('$');
        let (stem, end) = (
            path.trim_end_matches('/'),
            if path == self.key { "" } else { "$" },
        );
        if stem.is_empty() || stem.ends_with(['*', '?']) {
            return Vec::new();
        }
        let slash = if stem == path { "/" } else { "" };
        let mut twin = Self {
            key: format!("{stem}{slash}{end}"),
            ..self.clone()
        };
        twin.settings.retain(|name, _| is_among(name, &GUARDS));
        twin.fields.retain(|key, _| {
            ["operationId", "parameters", "requestBody", "security"].contains(&key.as_str())
        });
        let counted = self.split_off(&["rateLimit"], format!("{stem}{ANY_SLASH}{end}"));
        counted
            .into_iter()
            .chain((is_shield || !twin.settings.is_empty()).then_some(twin))
            .collect()
    }

    /// Gives the operation a key of the same shape, and exactly the parameters of that key.
    fn declare_variables(&mut self, key: String) {
        let written = self.fields.remove("parameters");
        let (in_path, mut parameters): (Vec<Value>, Vec<Value>) = list_items(written.as_ref())
            .cloned()
            .partition(|one| read_text(one, "in") == "path");
        for (name, old) in list_variables(&key)
            .zip(list_variables(&self.key))
            .collect::<BTreeMap<_, _>>()
        {
            let declared = in_path.iter().find(|one| read_text(one, "name") == old).cloned();
            let mut parameter = declared
                .unwrap_or_else(|| json!({"in": "path", "required": true, "schema": {"type": "string"}}));
            if let Some(fields) = parameter.as_object_mut() {
                fields.insert("name".to_owned(), name.into());
            }
            parameters.push(parameter);
        }
        if !parameters.is_empty() {
            self.fields.insert("parameters".to_owned(), parameters.into());
        }
        self.key = key;
    }
}

/// The `paths` and `middleware.operations` of an API.
#[derive(Default)]
struct OperationTable {
    paths: JsonMap,
    /// An entry for each id, also an empty one.
    settings: BTreeMap<String, JsonMap>,
    /// The first key of each shape. Tyk's router never gets to a second one, whatever its methods.
    shapes: BTreeMap<String, String>,
}

impl OperationTable {
    fn find_id(&self, key: &str, method: Method) -> Option<String> {
        Some(read_text(self.paths.get(key)?.get(method.as_str())?, "operationId").to_owned())
    }

    fn add(&mut self, mut operation: KeyedOperation) {
        if let Some(settings) = self
            .find_id(&operation.key, operation.method)
            .and_then(|id| self.settings.get_mut(&id))
        {
            // As with two keys that match, the first one has the schemas, and other middleware adds up.
            for (name, middleware) in operation.settings {
                if !is_among(&name, &[VALIDATION, MOCK]) {
                    settings.entry(name).or_insert(middleware);
                }
            }
            return;
        }
        let shape = self.shapes.entry(paths::blank_variables(&operation.key));
        let first = shape.or_insert_with(|| operation.key.clone()).clone();
        let is_free = self.find_id(&first, operation.method).is_none();
        operation.declare_variables(if is_free { first } else { operation.key.clone() });
        let KeyedOperation {
            key,
            method,
            mut fields,
            settings,
        } = operation;
        let wanted = fields
            .get("operationId")
            .and_then(Value::as_str)
            .unwrap_or_default();
        let id = choose_name(wanted, |id| self.settings.contains_key(id));
        fields.insert("operationId".to_owned(), id.clone().into());
        fields.entry("responses").or_insert_with(build_any_response);
        self.settings.insert(id, settings);
        edit_below(&mut self.paths, &[&key], |item| {
            _ = item.insert(method.as_str().to_owned(), fields.into())
        });
    }

    /// Returns `paths`. The parameters that all methods of a path share stand once, which shortens each reload.
    fn take_paths(&mut self) -> JsonMap {
        // Tyk tells keys of one shape apart by the parameters of their operations.
        if self.shapes.len() == self.paths.len() {
            self.paths
                .values_mut()
                .filter_map(Value::as_object_mut)
                .for_each(share_parameters);
        }
        std::mem::take(&mut self.paths)
    }

    /// Keeps an allow list in force although none of its operations belongs to this API.
    fn refuse_everything(&mut self) {
        let on = json!({"enabled": true});
        self.add(KeyedOperation {
            key: "/rw-none".to_owned(),
            method: Method::Get,
            fields: JsonMap::from_iter([("operationId".to_owned(), "rw-none".into())]),
            settings: JsonMap::from_iter([("allow".to_owned(), on.clone()), ("block".to_owned(), on)]),
        });
    }
}

impl Contract {
    /// Completes an outline for one API. `supplied` has `in` and `name` of the parameters that the gateway sets or removes, so that a client's
    /// request need not have them when Tyk validates it.
    pub fn fit(&self, outline: &mut JsonMap, mount: Mount<'_>, supplied: &[Value]) {
        let items = take_object(outline, "paths");
        let middleware = outline
            .get_mut(EXTENSION)
            .and_then(|extension| extension.get_mut("middleware")?.as_object_mut());
        let all_settings = middleware
            .map(|middleware| take_object(middleware, "operations"))
            .unwrap_or_default();
        let located = self
            .operations
            .iter()
            .filter_map(|one| Some((one, self.locate(one, mount)?)));
        let mut located: Vec<(&PreparedOperation, &str)> = located.collect();
        // Below the rule `/users/me`, that path comes before `/users/{id}`.
        located.sort_by_key(|(one, _)| list_variables(&one.path).count());
        let (mut table, mut further, mut has_allowed) = (OperationTable::default(), Vec::new(), false);
        let used: Vec<&Fragment> = located.iter().map(|(one, _)| &one.details).collect();
        for (operation, key) in located {
            let head = items
                .get(&operation.path)
                .and_then(|item| item.get(operation.method.as_str()));
            let settings = head.and_then(|head| all_settings.get(read_text(head, "operationId")));
            has_allowed |= settings.is_some_and(is_allowed);
            let mut main = KeyedOperation {
                key: key.to_owned(),
                method: operation.method,
                fields: head.and_then(Value::as_object).cloned().unwrap_or_default(),
                settings: settings.and_then(Value::as_object).cloned().unwrap_or_default(),
            };
            if let Value::Object(details) = operation.details.text.value() {
                main.fields.extend(details);
            }
            if let (true, Some(Value::Array(parameters))) =
                (self.has_whole_paths, main.fields.get_mut("parameters"))
            {
                parameters.retain(|one| !supplied.iter().any(|other| is_same_parameter(one, other)));
            }
            further.extend(self.list_further(&mut main, operation, mount));
            table.add(main);
        }
        further.into_iter().for_each(|operation| table.add(operation));
        if !has_allowed && all_settings.values().any(is_allowed) {
            table.refuse_everything();
        }
        outline.insert("paths".to_owned(), table.take_paths().into());
        for (id, settings) in table
            .settings
            .into_iter()
            .filter(|(_, settings)| !settings.is_empty())
        {
            edit_below(outline, &[EXTENSION, "middleware", "operations"], |all| {
                _ = all.insert(id, settings.into())
            });
        }
        for (name, schema) in self.list_schemas(used) {
            edit_below(outline, &["components", "schemas"], |all| {
                _ = all.insert(name.clone(), schema.text.value())
            });
        }
    }

    /// Lists the further keys of an operation, and moves their middleware out of `main`.
    fn list_further(
        &self,
        main: &mut KeyedOperation,
        operation: &PreparedOperation,
        mount: Mount<'_>,
    ) -> Vec<KeyedOperation> {
        // Below the rule `/pets`, an exemption for `/{id}` would also open the whole path `/pets`.
        let is_ambiguous =
            self.has_whole_paths && mount.path != "/" && paths::shorten(&main.key, mount.path).is_some();
        let mut listed = if is_ambiguous {
            main.split_off(&LISTS, paths::join(mount.path, &main.key))
        } else {
            None
        };
        if self.has_whole_paths {
            for one in listed.iter_mut().chain([&mut *main]) {
                one.key = paths::quote(&one.key);
            }
        }
        let mut further = Vec::new();
        if !operation.has_both_spellings {
            further.extend(main.respell(operation.is_shield));
            further.extend(listed.iter_mut().flat_map(|listed| listed.respell(false)));
        }
        further.extend(listed);
        further
    }
}

fn share_parameters(item: &mut JsonMap) {
    let first = item
        .values()
        .next()
        .and_then(|operation| operation.get("parameters"))
        .cloned();
    if let Some(shared) = first
        && item
            .values()
            .all(|operation| operation.get("parameters") == Some(&shared))
    {
        for operation in item.values_mut().filter_map(Value::as_object_mut) {
            operation.remove("parameters");
        }
        item.insert("parameters".to_owned(), shared);
    }
}

fn is_same_parameter(one: &Value, other: &Value) -> bool {
    ["in", "name"]
        .iter()
        .all(|key| read_text(one, key).eq_ignore_ascii_case(read_text(other, key)))
}

fn is_allowed(settings: &Value) -> bool {
    find_enabled(settings, "allow").is_some()
}
