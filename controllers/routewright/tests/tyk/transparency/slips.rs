//! Makes single slips in the manual's documents: a key is misspelt, moved, dropped or of another type. Judges nothing.

use serde_json::{Value, json};

use super::{site::yaml, wire::digest};

const SEED: u32 = 1;
pub(super) const AUTHENTICATION: &str = "/x-tyk-api-gateway/server/authentication";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SlipKind {
    Misspelt,
    Moved,
    Dropped,
    Mistyped,
}

pub(super) struct Slip {
    /// The number of the sound document.
    pub(super) origin: usize,
    pub(super) kind: SlipKind,
    pub(super) title: String,
    pub(super) document: Value,
}

/// Lists the documents with authentication that the manual prints, by themselves or in a ConfigMap.
pub(super) fn list_documents() -> Vec<Value> {
    let mut found = Vec::new();
    for name in ["definitions", "documents"] {
        let path = format!("{}/../../docs/src/tyk/{name}.md", env!("CARGO_MANIFEST_DIR"));
        let page = std::fs::read_to_string(path).unwrap();
        let blocks = page.split("```yaml\n").skip(1);
        let blocks = blocks.map(|rest| rest.split_once("```").unwrap().0);
        for object in blocks.flat_map(|block| block.split("\n---\n")).map(yaml) {
            found.push(
                object["data"]["oas.yaml"]
                    .as_str()
                    .map_or_else(|| object.clone(), yaml),
            );
        }
    }
    found.retain(|document| document.pointer(AUTHENTICATION).is_some());
    found
}

/// Lists the JSON pointers of all objects in a value.
fn list_objects(value: &Value, pointer: &str) -> Vec<String> {
    let mut found = Vec::from_iter(value.is_object().then(|| pointer.to_owned()));
    for (key, below) in value.as_object().into_iter().flatten() {
        let key = key.replace('~', "~0").replace('/', "~1");
        found.extend(list_objects(below, &format!("{pointer}/{key}")));
    }
    for (index, below) in value.as_array().into_iter().flatten().enumerate() {
        found.extend(list_objects(below, &format!("{pointer}/{index}")));
    }
    found
}

fn list_spellings(key: &str) -> Vec<String> {
    let (head, tail) = key.split_at(key.len() / 2);
    let mut swapped = key.as_bytes().to_vec();
    swapped.swap(key.len() - 2, key.len() - 1);
    let snake = key.chars().map(|c| match c {
        'A'..='Z' => format!("_{}", c.to_ascii_lowercase()),
        _ => c.to_string(),
    });
    vec![
        key[..key.len() - 1].to_owned(),
        format!("{key}s"),
        format!("{head}{}", &tail[1..]),
        format!("{head}x{}", &tail[1..]),
        String::from_utf8(swapped).unwrap(),
        snake.collect(),
        key[..1].to_uppercase() + &key[1..],
    ]
}

fn list_types(value: &Value) -> Vec<Value> {
    let inner = match value {
        Value::Array(items) => items.first().cloned().unwrap_or_default(),
        Value::Object(fields) => fields.keys().next().cloned().into(),
        other => other.to_string().into(),
    };
    let mut others = vec![
        inner,
        json!([value]),
        json!({"value": value}),
        json!(true),
        json!(1),
        Value::Null,
    ];
    others.retain(|other| std::mem::discriminant(other) != std::mem::discriminant(value));
    others
}

/// Lists every slip of the key `key` in the object at `parent`.
fn list_slips_of_key(origin: usize, sound: &Value, parent: &str, key: &str) -> Vec<Slip> {
    let mut without = sound.clone();
    let object = without.pointer_mut(parent).unwrap().as_object_mut().unwrap();
    let value = object.remove(key).unwrap();
    let build = |kind, detail: &str, document| Slip {
        origin,
        kind,
        title: format!("document {origin}, {parent}/{key}: {kind:?} {detail}"),
        document,
    };
    let put = |kind, place: &str, key: &str, value: &Value| {
        let mut document = without.clone();
        document.pointer_mut(place).unwrap()[key] = value.clone();
        build(
            kind,
            &format!("to {place}/{key} = {:.30}", value.to_string()),
            document,
        )
    };
    let mut slips = vec![build(SlipKind::Dropped, "", without.clone())];
    slips.extend(
        list_spellings(key)
            .iter()
            .map(|other| put(SlipKind::Misspelt, parent, other, &value)),
    );
    slips.extend(
        list_types(&value)
            .iter()
            .map(|other| put(SlipKind::Mistyped, parent, key, other)),
    );
    // A key that lands on its namesake would be two slips.
    let mut places = list_objects(&without, "");
    places.retain(|place| without.pointer(place).unwrap().get(key).is_none());
    slips.extend(
        places
            .iter()
            .map(|place| put(SlipKind::Moved, place, key, &value)),
    );
    slips.retain(|slip| slip.document != *sound);
    slips
}

/// Chooses at most `each` slips of each kind, by the seed.
pub(super) fn choose_slips(documents: &[Value], each: usize) -> Vec<Slip> {
    let mut slips = Vec::new();
    for (origin, sound) in documents.iter().enumerate() {
        for parent in list_objects(sound, "") {
            for key in sound.pointer(&parent).unwrap().as_object().unwrap().keys() {
                slips.extend(list_slips_of_key(origin, sound, &parent, key));
            }
        }
    }
    slips.sort_by_cached_key(|slip| digest(format!("{SEED} {}", slip.title).as_bytes()));
    let mut counts = [0; 4];
    slips.retain(|slip| {
        counts[slip.kind as usize] += 1;
        counts[slip.kind as usize] <= each
    });
    slips
}
