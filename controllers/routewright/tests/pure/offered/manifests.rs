//! Guards the CRDs and the chart's values: nothing is removed, and no schema is stricter.

use serde_json::{Value, json};

use super::{
    listing::{Listing, assert_unbroken, assert_verdict, locate, read_released},
    read,
    schema::{add_schema, find_stricter},
};

/// The names that must stay, and the schemas that must not become stricter.
struct Offer {
    names: Listing,
    schemas: Listing,
    is_crd: bool,
}

impl Offer {
    fn of_crds(crds: &[Value]) -> Self {
        let (mut names, mut schemas) = <(Listing, Listing)>::default();
        for spec in crds.iter().map(|crd| &crd["spec"]) {
            let text = |value: &Value| value.as_str().unwrap().to_owned();
            let served = spec["versions"].as_array().unwrap().iter();
            for version in served.filter(|version| version["served"] == true) {
                let subject = format!("{}/{}", text(&spec["names"]["kind"]), text(&version["name"]));
                let mut facts = vec![text(&spec["group"]), text(&spec["scope"])];
                for (role, value) in spec["names"].as_object().unwrap() {
                    let values = value
                        .as_array()
                        .map_or(std::slice::from_ref(value), Vec::as_slice);
                    facts.extend(values.iter().map(|value| format!("{role} {}", text(value))));
                }
                let subresources = version["subresources"].as_object().into_iter().flatten();
                facts.extend(subresources.map(|(name, _)| format!("/{name}")));
                let columns = version["additionalPrinterColumns"]
                    .as_array()
                    .into_iter()
                    .flatten();
                facts.extend(columns.map(|column| format!("column {}", text(&column["name"]))));
                add_schema(
                    &mut schemas,
                    &subject,
                    &version["schema"]["openAPIV3Schema"],
                    true,
                );
                names.add(subject, facts);
            }
        }
        Self {
            names,
            schemas,
            is_crd: true,
        }
    }

    fn of_chart(values: &Value, schema: &Value) -> Self {
        let (mut names, mut schemas) = <(Listing, Listing)>::default();
        let mut pending = vec![("values".to_owned(), values)];
        while let Some((path, value)) = pending.pop() {
            if let Some(fields) = value.as_object().filter(|fields| !fields.is_empty()) {
                pending.extend(
                    fields
                        .iter()
                        .map(|(name, field)| (format!("{path}.{name}"), field)),
                );
                names.add(path, fields.keys().cloned());
            }
        }
        add_schema(&mut schemas, "values", schema, false);
        Self {
            names,
            schemas,
            is_crd: false,
        }
    }

    fn find_breaks(&self, now: &Self) -> Vec<String> {
        let mut breaks = self.names.find_breaks(&now.names);
        breaks.extend(find_stricter(&self.schemas, &now.schemas, self.is_crd));
        breaks
    }

    fn assert_as_released(&self, name: &str) {
        let released = Self {
            names: read_released(&format!("{name}-names"), || self.names.clone()),
            schemas: read_released(&format!("{name}-schemas"), || self.schemas.clone()),
            is_crd: self.is_crd,
        };
        assert_unbroken(&released.find_breaks(self));
    }
}

fn read_yaml(path: &str) -> Value {
    serde_saphyr::from_str(&read(path)).unwrap()
}

fn read_chart() -> (Value, Value) {
    let schema = serde_json::from_str(&read("charts/routewright/values.schema.json"));
    (read_yaml("charts/routewright/values.yaml"), schema.unwrap())
}

/// Sets one member of the object at `pointer`. `null` removes the member.
fn plant(document: &Value, pointer: &str, value: Value) -> Value {
    let (mut document, (parent, name)) = (document.clone(), pointer.rsplit_once('/').unwrap());
    let parent = document.pointer_mut(parent).and_then(Value::as_object_mut);
    let parent = parent.unwrap_or_else(|| panic!("no object above {pointer}"));
    match value {
        Value::Null => assert!(parent.remove(name).is_some(), "{pointer}"),
        value => drop(parent.insert(name.to_owned(), value)),
    }
    document
}

#[test]
fn the_crds_admit_what_the_released_ones_admitted() {
    let files = std::fs::read_dir(locate("crds/yaml")).unwrap();
    let crds: Vec<_> = files
        .map(|file| read_yaml(file.unwrap().path().to_str().unwrap()))
        .collect();
    Offer::of_crds(&crds).assert_as_released("crd");
}

#[test]
fn the_chart_admits_the_released_values() {
    let (values, schema) = read_chart();
    Offer::of_chart(&values, &schema).assert_as_released("chart");
}

#[test]
fn a_planted_break_of_a_crd_is_found_and_an_addition_passes() {
    let crd = read_yaml("crds/yaml/garage.rajsingh.info_garagebuckets.yaml");
    let released = Offer::of_crds(std::slice::from_ref(&crd));
    let open = "x-kubernetes-preserve-unknown-fields";
    let new_field = json!({"type": "object", "required": ["a"], "properties": {"a": {"type": "string"}}});
    // `~` stands for the schema of the spec, and `.` for the step to a field.
    #[rustfmt::skip]
    let rows = [
        ("/spec/names/shortNames", json!(["bucket"]), "lost `shortNames gb`"),
        ("/spec/scope", json!("Cluster"), "lost `Namespaced`"),
        ("/spec/versions/0/served", json!(false), "GarageBucket/v1beta1: is gone"),
        ("~.globalAlias", Value::Null, "spec.globalAlias: is gone"),
        ("~.globalAlias/type", json!("integer"), "spec.globalAlias: type was"),
        ("~.globalAlias/maxLength", json!(62), "maxLength was 63 and is 62"),
        ("~.globalAlias/minLength", json!(3), "minLength was null and is 3"),
        ("~.globalAlias/pattern", json!("^a"), "pattern was null"),
        ("~.globalAlias/default", json!("a"), "default was null"),
        ("~.globalAlias/x-kubernetes-validations", json!([{"rule": "self != 'a'"}]), "x-kubernetes-validations was null"),
        ("~.clusterRef/x-kubernetes-validations/0/rule", json!("false"), "x-kubernetes-validations was ["),
        ("~.clusterRef.name/minLength", json!(2), "minLength was 1 and is 2"),
        ("~.deletionPolicy/enum", json!(["Delete"]), "enum was"),
        ("~/required", json!(["clusterRef", "globalAlias"]), "spec: required was"),
        (&format!("~/{open}"), Value::Null, "preserve-unknown-fields was true"),
        ("~.keyPermissions/maxItems", json!(256), "maxItems was null and is 256"),
        ("~.keyPermissions/x-kubernetes-list-type", json!("set"), "list-type was null"),
        ("~.keyPermissions/items/required", json!(["keyRef"]), "keyPermissions[]: required was null"),
        ("~.keyPermissions/items.keyRef/properties", json!({"name": {"type": "string"}}), "keyRef.name: type was null"),
        ("/spec/names/shortNames", json!(["bucket", "gb"]), ""),
        ("~.new", new_field.clone(), ""),
        ("~.clusterRef.new", new_field, ""),
        ("~.clusterRef", json!({open: true}), ""),
        ("~.globalAlias/maxLength", json!(64), ""),
        ("~.globalAlias/description", json!("New words."), ""),
        ("~.deletionPolicy/enum", json!(["Archive", "Delete", "Retain"]), ""),
        ("~.clusterRef/x-kubernetes-validations/0/message", json!("new words"), ""),
        ("~/required", Value::Null, ""),
    ];
    for (place, value, expected) in rows {
        let pointer = place
            .replace('~', "/spec/versions/0/schema/openAPIV3Schema.spec")
            .replace('.', "/properties/");
        assert_verdict(
            place,
            &released.find_breaks(&Offer::of_crds(&[plant(&crd, &pointer, value)])),
            expected,
        );
    }
}

#[test]
fn a_planted_break_of_the_chart_is_found_and_an_addition_passes() {
    let (values, schema) = read_chart();
    let released = Offer::of_chart(&values, &schema);
    for (pointer, value, expected) in [
        ("/metrics/port", Value::Null, "values.metrics: lost `port`"),
        ("/metrics/new", json!(1), ""),
    ] {
        let planted = Offer::of_chart(&plant(&values, pointer, value), &schema);
        assert_verdict(pointer, &released.find_breaks(&planted), expected);
    }
    #[rustfmt::skip]
    let rows = [
        ("/properties/fullnameOverride", Value::Null, "values.fullnameOverride: is gone"),
        ("/definitions/port/maximum", json!(9000), "values.metrics.port: maximum was"),
        ("/definitions/objects/items/additionalProperties", json!(false), "values.imagePullSecrets[]: additionalProperties was null"),
        ("/definitions/objects/items/properties", json!({"name": {"type": "string"}}), "values.imagePullSecrets[].name: type was null"),
        ("/allOf/0/required", json!(["new"]), "values: allOf was null"),
        ("/properties/new", json!({"type": "string", "minLength": 1}), ""),
        ("/properties/fullnameOverride/type", json!(["string", "null"]), ""),
        ("/definitions/toggle/additionalProperties", json!(true), ""),
    ];
    for (pointer, value, expected) in rows {
        let planted = Offer::of_chart(&values, &plant(&schema, pointer, value));
        assert_verdict(pointer, &released.find_breaks(&planted), expected);
    }
}
