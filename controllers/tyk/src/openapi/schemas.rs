//! Rebuilds schemas without cycles. A rebuilt schema admits every value that the written one admits, and a note names each
//! place where it admits more.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{
    keywords::{self, Fate},
    patterns::convert_pattern,
    references::{OBJECT, REF, SCHEMAS, find_target, read_reference},
    settings::{JsonMap, list_fields, list_items, read_text},
    source::{Detail, Source, insert_filled},
};
use crate::objects::{Quoted, digest::hash_fields};

/// The most schemas that may lie inside one another, through references too.
const MOST_DEPTH: usize = 40;
/// The size of all compiled patterns of a document.
const MOST_PATTERN_PARTS: usize = 100_000;
/// Frameworks also declare a time without a zone as `date-time`, and Tyk rejects that.
const ANY_TIME: &str = r"^\d{4}-\d\d-\d\d";

const SEVERAL_BRANCHES: &str = "oneOf also admits a value that fits several branches";

/// How Tyk reads a value of a schema from a URL, a header or a form.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Shape {
    /// A number or a Boolean.
    Scalar,
    Text,
    /// A list of those.
    List,
    Nested,
    /// Tyk takes each value for an empty one.
    #[default]
    Untyped,
}

#[derive(Clone, Debug, Default)]
pub(super) struct BuiltSchema {
    pub(super) fields: JsonMap,
    pub(super) shape: Shape,
    /// The cost with all references expanded.
    weight: usize,
    /// It admits values that the written schema does not.
    is_weaker: bool,
    /// Tyk decides about null by `nullable` before any other keyword, so the answer is worked out here.
    admits_null: bool,
}

impl BuiltSchema {
    /// Tyk rejects null for an empty schema.
    fn any() -> Self {
        let mut any = Self {
            admits_null: true,
            ..Self::default()
        };
        any.set("nullable", true);
        any
    }

    fn set(&mut self, key: &str, value: impl Into<Value>) {
        self.fields.insert(key.to_owned(), value.into());
    }

    /// Accounts for a schema inside this one, and returns that schema.
    fn adopt(&mut self, inner: Self) -> Value {
        self.weight = self.weight.saturating_add(inner.weight);
        self.is_weaker |= inner.is_weaker;
        inner.fields.into()
    }
}

pub(super) struct SchemaBuilder<'a> {
    pub(super) source: Source<'a>,
    /// The schemas that references lead to, by their names in `components.schemas`.
    pub(super) components: JsonMap,
    /// The reference to each of those; `None` while its schema is being built.
    references: BTreeMap<String, Option<BuiltSchema>>,
    /// The heaviest schema that another one may refer to.
    most_weight: usize,
    pattern_parts: usize,
    depth: usize,
}

/// Names the component for a reference. Tyk refuses other characters, and follows few pointers into other places.
fn name_component(reference: &str) -> String {
    let written = reference.strip_prefix(SCHEMAS).unwrap_or(reference);
    let allowed = written
        .chars()
        .filter(|c| c.is_ascii_alphanumeric() || "._-".contains(*c));
    let name: String = allowed.take(200).collect();
    if name == written && !name.is_empty() && reference.starts_with(SCHEMAS) {
        return name;
    }
    format!("{name}-{}", hash_fields([reference], 4))
}

impl<'a> SchemaBuilder<'a> {
    pub(super) fn new(source: Source<'a>, most_weight: usize) -> Self {
        Self {
            source,
            components: JsonMap::new(),
            references: BTreeMap::new(),
            most_weight,
            pattern_parts: 0,
            depth: 0,
        }
    }

    pub(super) fn build(&mut self, schema: &'a Value) -> BuiltSchema {
        if *schema == false {
            let mut none = BuiltSchema::default();
            none.set("not", BuiltSchema::any().fields);
            return none;
        }
        if *schema == true || !self.source.visit(schema) {
            return BuiltSchema::any();
        }
        if !schema.is_object() {
            return self.cut("a schema that is no object is not checked");
        }
        if self.depth >= MOST_DEPTH {
            return self.cut(&format!(
                "schemas more than {MOST_DEPTH} levels deep are not checked"
            ));
        }
        self.depth += 1;
        let built = self.build_object(schema);
        self.depth -= 1;
        built
    }

    fn cut(&mut self, weakness: &str) -> BuiltSchema {
        let mut any = BuiltSchema::any();
        self.weaken(&mut any, weakness);
        any
    }

    fn weaken(&mut self, built: &mut BuiltSchema, weakness: &str) {
        self.source.note(weakness);
        built.is_weaker = true;
    }

    /// Builds the target of a reference once, and returns a reference to the result.
    pub(super) fn refer(&mut self, reference: &str) -> BuiltSchema {
        let name = name_component(reference);
        let Some(target) = find_target(self.source.root, reference) else {
            return self.cut("a $ref that leads to no schema of this document is not checked");
        };
        if !self.references.contains_key(&name) {
            self.references.insert(name.clone(), None);
            let outer = std::mem::replace(&mut self.source.place, format!("schema {name}"));
            let mut built = self.build(target);
            self.source.place = outer;
            self.components
                .insert(name.clone(), std::mem::take(&mut built.fields).into());
            built.set(REF, format!("{SCHEMAS}{name}"));
            self.references.insert(name.clone(), Some(built));
        }
        match self.references.get(&name).cloned().flatten() {
            None => self.cut(&format!(
                "a nested {name} is not checked, because the schema is recursive"
            )),
            Some(built) if self.depth > 1 && built.weight > self.most_weight => self.cut(&format!(
                "a nested {name} is not checked, because references multiply too much"
            )),
            Some(built) => built,
        }
    }

    fn build_object(&mut self, schema: &'a Value) -> BuiltSchema {
        let is_old = read_text(self.source.root, "openapi").starts_with("3.0");
        let mut built = BuiltSchema {
            admits_null: true,
            ..BuiltSchema::default()
        };
        let mut parts = Vec::from_iter(read_reference(schema).map(|reference| self.refer(reference)));
        // OpenAPI 3.0 ignores the keywords beside a reference.
        if parts.is_empty() || !is_old {
            built.admits_null = keywords::admits_null(schema);
            self.add_keywords(schema, &mut built);
            self.add_members(schema, &mut built);
            parts.extend(list_items(schema.get("allOf")).map(|part| self.build(part)));
            for keyword in ["anyOf", "oneOf"] {
                parts.extend(self.build_union(schema, keyword));
            }
            parts.extend(self.add_types(schema, &mut built));
        }
        let do_parts_admit_null = parts.iter().all(|part| part.admits_null);
        let is_declared = keywords::is_set(schema, "nullable");
        // About null, Tyk asks only the parts of a schema that has any. An empty part rejects null, and nothing else.
        if !built.admits_null && !is_declared && !parts.is_empty() && do_parts_admit_null {
            parts.push(BuiltSchema {
                shape: Shape::Scalar,
                ..BuiltSchema::default()
            });
        }
        built.admits_null = is_declared || (built.admits_null && do_parts_admit_null);
        if built.admits_null {
            built.set("nullable", true);
        }
        let texts = [
            "title",
            "description",
            "example",
            "deprecated",
            "externalDocs",
            "xml",
        ];
        built.fields.extend(self.source.describe(schema, &texts));
        if !is_old {
            built.fields.extend(self.source.describe(schema, &["examples"]));
        }
        built.weight = built.weight.saturating_add(OBJECT);
        combine(built, parts)
    }

    fn add_keywords(&mut self, schema: &Value, built: &mut BuiltSchema) {
        for (key, value) in list_fields(Some(schema)) {
            match keywords::judge_keyword(schema, key, value) {
                Fate::Copied => built.set(key, self.source.copy(value)),
                Fate::PassedOver => {}
                Fate::Unchecked => self.weaken(built, &format!("{} is not checked", Quoted(key))),
            }
        }
        keywords::add_exclusive_bounds(schema, &mut built.fields);
        if let Some(only) = schema.get("const").filter(|only| keywords::is_comparable(only)) {
            built.set("enum", [self.source.copy(only)]);
        } else if keywords::admits_only_null(schema) {
            built.set("enum", [Value::Null]);
        }
        built.weight += list_items(built.fields.get("enum")).count();
        let required = keywords::list_required(self.source.root, schema);
        if !required.is_empty() {
            built.set("required", self.source.copy(&required.into()));
        }
        if self.source.is_generated && read_text(schema, "format") == "date-time" {
            built.fields.remove("format");
            built.set("pattern", ANY_TIME);
            built.is_weaker = true;
        }
        if let Some(pattern) = schema.get("pattern").and_then(Value::as_str) {
            match convert_pattern(pattern) {
                Some(converted) if self.pattern_parts + converted.parts <= MOST_PATTERN_PARTS => {
                    self.pattern_parts += converted.parts;
                    built.set("pattern", converted.text);
                }
                _ => self.weaken(
                    built,
                    "a pattern is not checked, because Go lacks its syntax or it is too large",
                ),
            }
        }
    }

    fn add_members(&mut self, schema: &'a Value, built: &mut BuiltSchema) {
        let mut properties = JsonMap::new();
        for (name, property) in list_fields(schema.get("properties")) {
            properties.insert(name.clone(), built.adopt(self.build(property)));
        }
        insert_filled(&mut built.fields, "properties", properties);
        // Without the unchecked keyword, this one would apply to the properties that it describes too.
        if schema.get("patternProperties").is_none()
            && let Some(others) = schema.get("additionalProperties")
        {
            let others = if others.is_boolean() {
                others.clone()
            } else {
                built.adopt(self.build(others))
            };
            built.set("additionalProperties", others);
        }
        match schema.get("not").map(|excluded| self.build(excluded)) {
            Some(excluded) if excluded.is_weaker => self.weaken(built, "not is not checked"),
            Some(excluded) => {
                built.admits_null &= !excluded.admits_null;
                let excluded = built.adopt(excluded);
                built.set("not", excluded);
            }
            None => {}
        }
    }

    /// Adds `type` and `items`. Returns a union in place of several types.
    fn add_types(&mut self, schema: &'a Value, built: &mut BuiltSchema) -> Option<BuiltSchema> {
        let types = keywords::list_types(schema);
        let items = match schema.get("items") {
            Some(items) if schema.get("prefixItems").is_none() => Some(self.build(items)),
            _ => (types == ["array"]).then(BuiltSchema::any),
        };
        let shapes = types.iter().map(|name| match (*name, &items) {
            ("array", Some(items)) if items.shape <= Shape::Text && types.len() == 1 => Shape::List,
            ("array" | "object", _) => Shape::Nested,
            ("string", _) => Shape::Text,
            _ => Shape::Scalar,
        });
        built.shape = shapes.max().unwrap_or_default();
        if let Some(items) = items {
            let items = built.adopt(items);
            built.set("items", items);
        }
        if let [only] = types.as_slice() {
            built.set("type", *only);
        }
        // Tyk reads a parameter as the first type that fits, and a string always fits.
        let branches = types.iter().rev().map(|name| match *name {
            "array" => json!({"type": name, "items": BuiltSchema::any().fields}),
            _ => json!({"type": name}),
        });
        (types.len() > 1).then(|| BuiltSchema {
            fields: JsonMap::from_iter([("anyOf".to_owned(), branches.collect())]),
            shape: built.shape,
            weight: types.len() * OBJECT,
            is_weaker: false,
            admits_null: built.admits_null,
        })
    }

    /// Builds `anyOf` or `oneOf`, without a branch for null.
    fn build_union(&mut self, schema: &'a Value, keyword: &str) -> Option<BuiltSchema> {
        let written = list_items(schema.get(keyword)).filter(|branch| !keywords::admits_only_null(branch));
        let mut branches: Vec<BuiltSchema> = written.map(|branch| self.build(branch)).collect();
        let nulls =
            list_items(schema.get(keyword)).count() - branches.iter().filter(|one| !one.admits_null).count();
        let is_weaker = keyword == "oneOf" && nulls > 1;
        if is_weaker {
            self.source.note(SEVERAL_BRANCHES);
        }
        if branches.len() < 2 {
            let mut only = branches.pop().or_else(|| {
                list_items(schema.get(keyword))
                    .next()
                    .map(|null| self.build(null))
            })?;
            only.admits_null = nulls > 0;
            only.is_weaker |= is_weaker;
            return Some(only);
        }
        let mut union = BuiltSchema {
            shape: branches.iter().map(|branch| branch.shape).max()?,
            admits_null: nulls > 0,
            is_weaker,
            ..BuiltSchema::default()
        };
        // As among types, a string comes last.
        branches.sort_by_key(|branch| branch.shape == Shape::Text);
        let branches: Vec<Value> = branches.into_iter().map(|branch| union.adopt(branch)).collect();
        // Tyk checks the branch that fits twice.
        union.weight = union.weight.saturating_mul(2);
        let discriminator = schema.get("discriminator");
        if keyword == "anyOf" {
            union.set(keyword, branches);
        } else if let Some(mapped) = discriminator.and_then(|written| map_branches(written, &branches)) {
            union.set("discriminator", self.source.copy(&mapped));
            union.set(keyword, branches);
        } else if union.is_weaker || self.source.is_generated {
            // A valid value may fit a weaker branch too, and generators list subclasses that differ in no required property.
            self.weaken(&mut union, SEVERAL_BRANCHES);
            union.set("anyOf", branches);
        } else {
            if let Some(name) = discriminator.and_then(|written| written.get("propertyName")) {
                union.set("discriminator", json!({"propertyName": self.source.copy(name)}));
            }
            union.set(keyword, branches);
        }
        Some(union)
    }

    /// Builds the schemas that no operation uses, where people read them.
    pub(super) fn add_unused(&mut self) {
        if self.source.detail == Detail::Described {
            for (name, _) in list_fields(self.source.root.pointer("/components/schemas")) {
                self.refer(&format!("{SCHEMAS}{name}"));
            }
        }
    }
}

/// Rebuilds a discriminator whose mapping leads to exactly these branches.
fn map_branches(discriminator: &Value, branches: &[Value]) -> Option<Value> {
    let mut mapping = BTreeMap::new();
    for (value, target) in list_fields(discriminator.get("mapping")) {
        // Tyk rejects a discriminator that is no string, and the mapping does not tell.
        if value.to_lowercase().parse::<Value>().is_ok() {
            return None;
        }
        let name = target.as_str()?.trim_start_matches(SCHEMAS);
        mapping.insert(
            value,
            format!("{SCHEMAS}{}", name_component(&format!("{SCHEMAS}{name}"))),
        );
    }
    let mapped: BTreeSet<Option<&str>> = mapping.values().map(|target| Some(target.as_str())).collect();
    let name = discriminator.get("propertyName")?.as_str()?;
    (mapped == branches.iter().map(read_reference).collect())
        .then(|| json!({"propertyName": name, "mapping": mapping}))
}

/// Joins a schema's own keywords with further schemas that a value must fit.
fn combine(mut own: BuiltSchema, parts: Vec<BuiltSchema>) -> BuiltSchema {
    own.shape = parts.iter().map(|part| part.shape).max().unwrap_or(own.shape);
    let mut parts: Vec<Value> = parts.into_iter().map(|part| own.adopt(part)).collect();
    match parts.as_mut_slice() {
        [] => {}
        [Value::Object(only)] if can_merge(&own.fields, only) => own.fields.append(only),
        _ => own.set("allOf", parts),
    }
    own
}

/// Each level of nesting lengthens a reload. A reference takes no other keyword beside it.
fn can_merge(own: &JsonMap, part: &JsonMap) -> bool {
    let is_union = part
        .keys()
        .all(|key| ["anyOf", "oneOf", "discriminator"].contains(&key.as_str()));
    own.is_empty() || is_union || (own.keys().eq(["nullable"]) && !part.contains_key(REF))
}
