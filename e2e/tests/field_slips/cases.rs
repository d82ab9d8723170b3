//! Generates the slips of each field from the schema of its CRD, and makes them in a manifest. Pure.

use serde_json::{Value, json};

use super::kubectl::LENIENT;

/// A field under a wrong name or in a wrong object. Both places are JSON pointers.
#[derive(Clone, Debug)]
pub(super) struct Slip {
    pub(super) right: String,
    pub(super) wrong: String,
}

pub(super) struct Schema {
    pub(super) kind: String,
    api_version: String,
    root: Value,
}

pub(super) fn split(pointer: &str) -> (&str, &str) {
    pointer.rsplit_once('/').unwrap()
}

fn remove(object: &mut Value, pointer: &str) -> Option<Value> {
    let (parent, name) = split(pointer);
    object.pointer_mut(parent)?.as_object_mut()?.remove(name)
}

/// Builds the least value that a schema admits.
fn build_value(schema: &Value) -> Value {
    if let Some(first) = schema["enum"].get(0) {
        return first.clone();
    }
    match schema["type"].as_str() {
        Some("object") => {
            let names = schema["required"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(Value::as_str);
            names
                .map(|name| (name, build_value(&schema["properties"][name])))
                .collect()
        }
        Some("array") => json!([build_value(&schema["items"])]),
        Some("boolean") => json!(true),
        Some("string") if schema["format"] == "date-time" => json!("2100-01-01T00:00:00Z"),
        Some("string") if schema["pattern"].to_string().contains("://") => json!("http://localhost"),
        Some("string") if schema["pattern"].to_string().contains("[smh]") => json!("1s"),
        Some("string") => json!("a".repeat(schema["minLength"].as_u64().unwrap_or(1) as usize)),
        _ => json!(schema["minimum"].as_f64().unwrap_or(1.0) as i64),
    }
}

/// Returns the pointer to the object that a field holds, or to the first one of its list, and that object's schema.
fn enter(pointer: String, schema: &Value) -> Option<(String, &Value)> {
    match schema.get("items") {
        Some(item) => enter(pointer + "/0", item),
        None => schema.get("properties").map(|_| (pointer, schema)),
    }
}

fn collect_slips(above: &str, at: &str, schema: &Value, slips: &mut Vec<Slip>) {
    let fields = schema["properties"].as_object().unwrap();
    for (name, field) in fields {
        let right = format!("{at}/{name}");
        let middle = name.len() / 2;
        let misspelt = format!("{at}/{}{}", &name[..=middle], &name[middle..]);
        let lowered = fields
            .iter()
            .filter(|(other, _)| *other != name)
            .filter_map(|(other, schema)| enter(format!("{at}/{other}"), schema))
            .map(|(below, _)| format!("{below}/{name}"));
        let places = [misspelt, format!("{above}/{name}")].into_iter().chain(lowered);
        slips.extend(places.map(|wrong| Slip {
            right: right.clone(),
            wrong,
        }));
        if let Some((below, schema)) = enter(right, field) {
            collect_slips(at, &below, schema, slips);
        }
    }
}

impl Schema {
    pub(super) fn list() -> Vec<Self> {
        let crds = routewright_crds::all().unwrap().into_iter();
        crds.map(|crd| Self {
            api_version: format!("{}/{}", crd.spec.group, crd.spec.versions[0].name),
            root: json!(crd.spec.versions[0].schema)["openAPIV3Schema"].take(),
            kind: crd.spec.names.kind,
        })
        .collect()
    }

    fn find(&self, pointer: &str) -> &Value {
        let names = pointer.split('/').skip(1);
        names.fold(&self.root, |at, name| {
            at.get("items").unwrap_or(&at["properties"][name])
        })
    }

    /// Misspells each field, and moves it one level up and into each neighbour that has fields. A move onto a declared field gives
    /// another valid manifest, and is left out. The lenient mode moves each field to the root instead.
    pub(super) fn list_slips(&self, mode: &str) -> Vec<Slip> {
        let mut slips = Vec::new();
        collect_slips("", "/spec", self.find("/spec"), &mut slips);
        if mode == LENIENT {
            slips.dedup_by(|a, b| a.right == b.right);
            for slip in &mut slips {
                slip.wrong = format!("/{}", split(&slip.right).1);
            }
            slips.retain(|slip| !["/apiVersion", "/kind", "/metadata"].contains(&slip.wrong.as_str()));
        }
        slips.retain(|slip| self.find(&slip.wrong).is_null());
        slips
    }

    /// Adds a field and the objects above it, unless they are there.
    fn add(&self, object: &mut Value, pointer: &str) {
        if object.pointer(pointer).is_some() {
            return;
        }
        let (parent, name) = split(pointer);
        self.add(object, parent);
        if object.pointer(pointer).is_none() {
            object.pointer_mut(parent).unwrap()[name] = build_value(self.find(pointer));
        }
    }

    /// Builds a valid manifest with a field. Every object that it names is missing, so the operator connects to nothing.
    pub(super) fn build_sound(&self, pointer: &str) -> Value {
        let mut object = json!({"apiVersion": self.api_version, "kind": self.kind});
        self.add(&mut object, pointer);
        self.satisfy_rules(&mut object);
        object
    }

    /// Adds the fields that the CEL rules demand: below an object, one field unless it has an alternative.
    fn satisfy_rules(&self, object: &mut Value) {
        #[rustfmt::skip]
        const DEMANDS: [(&str, &str, &[&str]); 5] = [
            ("/spec/websiteExposure", "/spec/website/enabled", &[]),
            ("/spec/websiteExposure", "/spec/websiteExposure/gateway", &["ingress"]),
            ("/spec", "/spec/connectTo/clusterRef", &["storage"]),
            ("/spec/from/0", "/spec/from/0/namespace", &["namespaceSelector"]),
            ("/spec", "/spec/apiKey", &["jwt", "anonymous"]),
        ];
        for (parent, demanded, alternatives) in DEMANDS {
            let is_due = object
                .pointer(parent)
                .is_some_and(|parent| alternatives.iter().all(|name| parent.get(name).is_none()));
            if is_due && !self.find(demanded).is_null() {
                self.add(object, demanded);
            }
        }
    }

    /// Returns `None` if the manifest lacks the field.
    pub(super) fn make_slip(&self, mut object: Value, slip: &Slip) -> Option<Value> {
        object.pointer(&slip.right)?;
        let (parent, name) = split(&slip.wrong);
        self.add(&mut object, parent);
        self.satisfy_rules(&mut object);
        let value = remove(&mut object, &slip.right)?;
        object.pointer_mut(parent)?[name] = value;
        Some(object)
    }
}
