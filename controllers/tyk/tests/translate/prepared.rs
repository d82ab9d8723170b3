//! The preparation of a document: whatever its references are, Tyk gets a finite one that admits each valid request.

use proptest::{prelude::*, test_runner::RngSeed};
use routewright_tyk::{
    objects::definition::OpenApiOptions,
    openapi::{Detail, Mount, is_hazardous, prepare},
};
use serde_json::{Value, json};

const BODY: &str = "/paths/~1a/post/requestBody/content/application~1json/schema";

fn refer(pointer: &str) -> Value {
    json!({"$ref": format!("#/{pointer}")})
}

fn refer_to(n: usize) -> Value {
    refer(&format!("components/schemas/s{n}"))
}

fn post(schema: Value) -> Value {
    json!({"post": {"requestBody": {"content": {"application/json": {"schema": schema}}}}})
}

/// `POST /a` takes the first schema.
fn build_document(schemas: impl IntoIterator<Item = Value>) -> Value {
    let schemas: Value = schemas
        .into_iter()
        .enumerate()
        .map(|(n, schema)| (format!("s{n}"), schema))
        .collect();
    json!({"openapi": "3.1.0", "paths": {"/a": post(refer_to(0))}, "components": {"schemas": schemas}, "x-tyk-api-gateway": {}})
}

struct Fitted {
    document: Value,
    weaknesses: String,
}

fn fit(written: &Value, path: &str, detail: Detail) -> Result<Fitted, String> {
    let options = OpenApiOptions {
        validates: true,
        base_path: None,
    };
    let prepared = prepare(written, Some(&options), detail)?;
    let mut document = prepared.outline.value();
    if let Some(contract) = prepared.contract {
        contract.fit(
            document.as_object_mut().unwrap(),
            Mount {
                path,
                replacement: None,
            },
            &[],
        );
    }
    Ok(Fitted {
        document,
        weaknesses: prepared.weaknesses.join("; "),
    })
}

/// Counts the objects as Tyk copies them. Fails for a cycle, and for a reference without a target.
fn expand(root: &Value, value: &Value, depth: usize) -> usize {
    assert!(depth < 400, "a cycle");
    match (value, value["$ref"].as_str()) {
        (_, Some(reference)) => expand(root, root.pointer(&reference[1..]).unwrap(), depth + 1),
        (Value::Object(fields), _) => {
            1 + fields
                .values()
                .map(|inner| expand(root, inner, depth + 1))
                .sum::<usize>()
        }
        (Value::Array(items), _) => items.iter().map(|inner| expand(root, inner, depth + 1)).sum(),
        _ => 0,
    }
}

/// Validates by JSON Schema, or as Tyk does. Returns `None` for a schema that refers to itself without end, or to nothing.
fn admits(root: &Value, schema: &Value, value: &Value, as_tyk: bool, depth: usize) -> Option<bool> {
    let inner = |schema: &Value, value: &Value| admits(root, schema, value, as_tyk, depth.checked_sub(1)?);
    let Some(keywords) = schema.as_object() else {
        return schema.as_bool();
    };
    if as_tyk && value.is_null() {
        if schema["nullable"] == true {
            return Some(true);
        }
        if ["$ref", "allOf", "anyOf", "oneOf"]
            .iter()
            .all(|key| !keywords.contains_key(*key))
        {
            return Some(false);
        }
    }
    let mut is_valid = true;
    for (keyword, argument) in keywords {
        let listed = argument
            .as_array()
            .map_or(std::slice::from_ref(argument), Vec::as_slice);
        let count = || {
            listed
                .iter()
                .map(|one| inner(one, value).map(usize::from))
                .sum::<Option<usize>>()
        };
        is_valid &= match keyword.as_str() {
            "$ref" => inner(root.pointer(argument.as_str()?.strip_prefix('#')?)?, value)?,
            "type" => listed.iter().any(|name| match name.as_str().unwrap() {
                "null" => value.is_null(),
                "integer" => value.is_number(),
                "array" => value.is_array(),
                _ => value.is_object(),
            }),
            "const" | "enum" => listed.contains(value),
            "allOf" => count()? == listed.len(),
            "anyOf" => count()? > 0,
            "oneOf" => count()? == 1,
            "not" => count()? == 0,
            "items" if value.is_array() => inner(argument, &value[0])?,
            "contains" if value.is_array() && !as_tyk => inner(argument, &value[0])?,
            "properties" if value.is_object() => inner(&argument["default"], &value["default"])?,
            "default" => !as_tyk,
            _ => true,
        };
    }
    Some(is_valid)
}

fn any_schema() -> impl Strategy<Value = Value> {
    let fixed = json!([
        {}, true, false, {"type": "integer", "default": 1}, {"type": "null"}, {"type": ["array", "integer", "null"]}, {"const": 1},
        {"type": "object"}, {"$ref": "other.yaml#/a"}, refer("components/schemas/s0/items"), refer(&BODY[1..]),
    ]);
    let leaf = prop_oneof![2 => prop::sample::select(fixed.as_array().unwrap().clone()), 1 => (0..3_usize).prop_map(refer_to)];
    leaf.prop_recursive(3, 12, 2, |inner| {
        let keywords = prop::sample::select(
            &[
                "allOf",
                "anyOf",
                "oneOf",
                "not",
                "items",
                "contains",
                "properties",
            ][..],
        );
        let entry = (keywords, inner.clone(), inner).prop_map(|(keyword, one, other)| match keyword {
            "properties" => (keyword, json!({"default": one})),
            _ if keyword.ends_with("Of") => (keyword, json!([one, other])),
            _ => (keyword, one),
        });
        prop::collection::vec(entry, 1..3).prop_map(Value::from_iter)
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1_000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_schemas_become_finite_and_only_a_reported_weakness_changes_a_verdict(schemas in prop::collection::vec(any_schema(), 3)) {
        let written = build_document(schemas);
        for detail in [Detail::Lean, Detail::Described] {
            let Fitted { document, weaknesses } = fit(&written, "/", detail).unwrap();
            prop_assert!(expand(&document, &document, 0) <= 16_000 && !is_hazardous(&document));
            let values = json!([null, 1, 2, [null], [1], [[2]], {"default": null}, {"default": [1]}, {"default": {"default": 2}}]);
            for value in values.as_array().unwrap() {
                let passes = admits(&document, document.pointer(BODY).unwrap(), value, true, 200).unwrap();
                if let Some(is_valid) = admits(&written, written.pointer(BODY).unwrap(), value, false, 16) {
                    prop_assert!(passes == is_valid || (passes && !weaknesses.is_empty()), "{value}: {written} became {document}");
                }
            }
        }
    }
}

#[test]
fn cycles_through_every_kind_of_component_are_cut() {
    let mut written = build_document([
        json!({"$defs": {"a": {"items": refer_to(0)}}, "$ref": "#/components/schemas/s0/$defs/a"}),
    ]);
    let own = |kind: &str| refer(&format!("components/{kind}/a"));
    for kind in [
        "parameters",
        "requestBodies",
        "responses",
        "headers",
        "examples",
        "links",
        "pathItems",
        "securitySchemes",
    ] {
        written["components"][kind] = json!({"a": own(kind)});
    }
    written["components"]["callbacks"] = json!({"a": {"{$url}": refer("paths/~1b")}});
    written["webhooks"] = json!({"a": refer("paths/~1b")});
    written["paths"]["/c"] = own("pathItems");
    written["paths"]["/b"] = json!({"put": {
        "parameters": [own("parameters")], "requestBody": own("requestBodies"), "callbacks": {"a": own("callbacks")},
        "responses": {"404": own("responses"), "200": {
            "headers": {"a": own("headers")}, "links": {"a": own("links")}, "content": {"*/*": {"examples": {"a": own("examples")}}}}},
    }});
    assert!(is_hazardous(&written));
    for detail in [Detail::Lean, Detail::Described] {
        let Fitted { document, weaknesses } = fit(&written, "/", detail).unwrap();
        assert!(expand(&document, &document, 0) < 100);
        assert!(
            weaknesses.contains("PUT /b: a $ref") && weaknesses.contains("recursive"),
            "{weaknesses}"
        );
    }
}

#[test]
fn references_that_multiply_or_never_end_are_bounded() {
    let doubling = (0..18).map(|n| json!({"properties": {"a": refer_to(n + 1), "b": refer_to(n + 1)}}));
    let chain = (0..10_000).map(|n| json!({"items": refer_to(n + 1)}));
    for (written, note) in [
        (build_document(doubling), "multiply"),
        (build_document(chain), "levels deep"),
    ] {
        assert!(is_hazardous(&written));
        let Fitted { document, weaknesses } = fit(&written, "/", Detail::Lean).unwrap();
        assert!(
            expand(&document, &document, 0) <= 16_000 && weaknesses.contains(note),
            "{weaknesses}"
        );
    }
}

#[test]
fn a_document_that_stays_too_costly_is_refused_with_the_limit() {
    let wide: Value = (0..500).map(|n| (n.to_string(), json!({}))).collect();
    for (schema, operations, limit) in [
        (json!({"enum": ["x".repeat(300_000)]}), 1, "262144 are the most"),
        (
            json!({"enum": ["x".repeat(300_000)]}),
            100,
            "far more than 262144 bytes",
        ),
        (refer_to(0), 100, "more than 16000 objects"),
        (refer_to(0), 2_000, "more than 2000 operations"),
    ] {
        let mut written = build_document([json!({"properties": wide})]);
        written["components"]["pathItems"]["a"] = post(schema);
        for n in 0..operations {
            written["paths"][format!("/{n}")] = refer("components/pathItems/a");
        }
        let refusal = fit(&written, "/", Detail::Lean).err().unwrap();
        assert!(refusal.contains(limit), "{refusal}");
    }
}

#[test]
fn an_api_gets_only_what_it_uses_and_a_dashboard_the_descriptions_too() {
    let mut written = build_document(
        ["first", "second", "unused"].map(|word| json!({"const": word, "description": "prose"})),
    );
    written["paths"]["/b"] = post(refer_to(1));
    written["paths"]["/b"]["get"] =
        json!({"summary": "idle", "responses": {"200": {"description": "answer"}}});
    let words = ["first", "second", "unused", "prose", "idle", "answer"];
    for (detail, wanted) in [(Detail::Lean, &["second"][..]), (Detail::Described, &words)] {
        let text = fit(&written, "/b", detail).unwrap().document.to_string();
        assert_eq!(
            Vec::from_iter(words.into_iter().filter(|word| text.contains(word))),
            wanted
        );
    }
}

#[test]
fn a_pattern_is_respelled_for_go_or_left_out() {
    for (pattern, wanted) in [
        (r"^\p{L}{1,255}$", json!(r"^\p{L}{1,255}$")),
        (r"[\w-.[]{a}\u00e4\Z", json!(r"[\w\-.\[]\{a}\x{000e4}\z")),
        ("[[:alpha:]]", json!("[[:alpha:]]")),
        ("(?=a)", Value::Null),
        (r"(a)\1", Value::Null),
        ("a++", Value::Null),
        ("(a{40}){40}", Value::Null),
        (r"\p{Alpha}", Value::Null),
    ] {
        let fitted = fit(&build_document([json!({"pattern": pattern})]), "/", Detail::Lean).unwrap();
        assert_eq!(fitted.document["components"]["schemas"]["s0"]["pattern"], wanted);
        assert_eq!(fitted.weaknesses.is_empty(), !wanted.is_null());
    }
}
