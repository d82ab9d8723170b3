//! The files of the folder `records`.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use routewright_e2e::base::env::repository;
use routewright_e2e::install::garage::is_prebuilt;
use routewright_e2e::install::tyk::Which;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::upgrade::state::{State, drop_empty_rules};

/// A value that is shorter than this stays on one line.
const WIDTH: usize = 200;

/// The state that one operator left.
#[derive(Serialize, Deserialize)]
pub(crate) struct Record {
    /// The programs that took part.
    pub(crate) about: String,
    /// The operator's chart values.
    pub(crate) values: Value,
    pub(crate) stored: State,
}

fn folder() -> PathBuf {
    repository().join("e2e/tests/upgrade/records")
}

pub(crate) fn list_names() -> BTreeSet<String> {
    let files = fs::read_dir(folder())
        .unwrap()
        .map(|entry| entry.unwrap().file_name());
    files
        .filter_map(|file| Some(file.to_str()?.strip_suffix(".json")?.to_owned()))
        .collect()
}

/// Returns the lines of `NAME.announced` that apply to this Tyk and Garage. A record without that file announces nothing.
pub(crate) fn read_announced(name: &str, tyk: &Which) -> BTreeSet<String> {
    let text = fs::read_to_string(folder().join(format!("{name}.announced"))).unwrap_or_default();
    text.lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .filter_map(|line| select_effect(line, *tyk == Which::Double))
        .map(str::to_owned)
        .collect()
}

/// Returns a line without its condition, if that holds.
fn select_effect(line: &str, is_stand_in: bool) -> Option<&str> {
    match line.split_once(' ') {
        Some(("[rules]", effect)) => (!is_prebuilt().unwrap()).then_some(effect),
        Some(("[gateway]", effect)) => (!is_stand_in).then_some(effect),
        Some(("[stand-in]", effect)) => is_stand_in.then_some(effect),
        // Tyk Gateway logs no writes. The comparison of its documents remains.
        _ => (is_stand_in || !line.starts_with("writes Tyk")).then_some(line),
    }
}

impl Record {
    /// Reads a record. For the prebuilt Garage, which keeps no lifecycle, CORS or routing rules, the buckets lose those.
    pub(crate) fn read(name: &str) -> Self {
        let mut record: Self =
            serde_json::from_slice(&fs::read(folder().join(format!("{name}.json"))).unwrap()).unwrap();
        record.stored.values_mut().for_each(drop_empty_rules);
        if is_prebuilt().unwrap() {
            record.stored.values_mut().for_each(remove_rules);
        }
        record
    }

    pub(crate) fn write(&self, name: &str) {
        let text = format_json(&serde_json::to_value(self).unwrap(), "");
        fs::write(folder().join(format!("{name}.json")), text + "\n").unwrap();
    }
}

/// Removes the rules from a bucket in Garage, or from a GarageBucket.
pub(crate) fn remove_rules(stored: &mut Value) {
    for (parent, field) in [
        ("", "lifecycleRules"),
        ("", "corsRules"),
        ("/websiteConfig", "routingRules"),
        ("/spec", "lifecycle"),
        ("/spec", "cors"),
        ("/spec/website", "routingRules"),
        ("/spec/website", "fallbackDocument"),
        ("/status", "lifecycleRules"),
        ("/metadata/annotations", "routewright.dev/bucket-rules"),
    ] {
        if let Some(Value::Object(fields)) = stored.pointer_mut(parent) {
            fields.remove(field);
        }
    }
}

/// Formats JSON with short values, and each entry of managedFields, on one line.
fn format_json(value: &Value, indent: &str) -> String {
    let (line, inner) = (value.to_string(), format!("{indent} "));
    let format = |value| format_json(value, &inner);
    let (open, parts, close): (_, Vec<String>, _) = match value {
        _ if line.len() < WIDTH || value.get("fieldsV1").is_some() => return line,
        Value::Array(items) => ('[', items.iter().map(format).collect(), ']'),
        Value::Object(fields) => {
            let field = |(key, value): (&String, _)| format!("{}: {}", Value::from(&**key), format(value));
            ('{', fields.iter().map(field).collect(), '}')
        }
        _ => return line,
    };
    format!(
        "{open}\n{inner}{}\n{indent}{close}",
        parts.join(&format!(",\n{inner}"))
    )
}

/// Describes how the effects of an upgrade differ from the announced ones.
pub(crate) fn list_surprises(effects: &BTreeSet<String>, announced: &BTreeSet<String>) -> Vec<String> {
    let unannounced = effects
        .difference(announced)
        .map(|line| format!("not announced: {line}"));
    let missing = announced
        .difference(effects)
        .map(|line| format!("did not happen: {line}"));
    unannounced.chain(missing).collect()
}
