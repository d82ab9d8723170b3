//! A loaded document as GET shows it: filled with what Tyk adds, without what it does not know.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::{
    document::{Definition, EXTENSION, METHODS, duration, flag, text},
    pattern::variables,
    url,
};

/// Middleware that Tyk keeps in lists of its own; an operation with one comes back a second time if the key of its path is
/// a regular expression.
const CLASSIC: [&str; 14] = [
    "allow",
    "block",
    "ignoreAuthentication",
    "internal",
    "transformRequestMethod",
    "transformRequestBody",
    "transformResponseBody",
    "transformRequestHeaders",
    "transformResponseHeaders",
    "urlRewrite",
    "cache",
    "enforceTimeout",
    "virtualEndpoint",
    "requestSizeLimit",
];

/// `path`: where it listens now, which may not be what was sent.
pub(crate) fn shown(document: &Value, definition: &Definition, path: &str, listen: &str) -> Value {
    let mut shown = document.as_object().cloned().unwrap_or_default();
    let mut extension = definition.extension.clone();
    tidy(&mut extension);
    if let Some(value) = extension.pointer_mut("/server/listenPath/value") {
        *value = json!(path);
    }
    regex_paths(&mut shown, &mut extension);
    shown.entry("components").or_insert_with(|| json!({}));
    let mut servers = tyk_servers(definition, path, listen);
    for own in shown
        .get("servers")
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
    {
        if !servers.contains(own) {
            servers.push(own.clone());
        }
    }
    shown.insert("servers".to_owned(), servers.into());
    shown.insert(EXTENSION.to_owned(), extension);
    Value::Object(shown)
}

/// Returns the URLs that Tyk lists for an API: for its own version first, if it has versions.
fn tyk_servers(definition: &Definition, path: &str, listen: &str) -> Vec<Value> {
    let path = url::shortest(path);
    let bases = if definition.domain.is_empty() {
        vec![format!("http://{listen}{path}"), path]
    } else {
        vec![format!("http://{}{path}", definition.domain)]
    };
    let versioning = definition
        .extension
        .pointer("/info/versioning")
        .unwrap_or(&Value::Null);
    let (name, location) = (text(versioning, "/name"), text(versioning, "/location"));
    let mut urls = Vec::new();
    if flag(versioning, "/enabled") && !name.is_empty() && location != "header" {
        urls.extend(bases.iter().map(|base| match location {
            "url-param" => format!("{base}?{}={name}", text(versioning, "/key")),
            _ => format!("{}/{name}", base.trim_end_matches('/')),
        }));
    }
    let is_default = [name, "self"].contains(&text(versioning, "/default"));
    if urls.is_empty() || (is_default && flag(versioning, "/fallbackToDefault")) {
        urls.extend(bases);
    }
    urls.iter().map(|url| server(url)).collect()
}

/// Writes the variables of a URL without their patterns, and lists them.
fn server(url: &str) -> Value {
    let (mut plain, mut names) = (url.to_owned(), Map::new());
    for variable in variables(url).unwrap_or_default() {
        let name = variable.split(':').next().unwrap_or_default();
        plain = plain.replacen(&format!("{{{variable}}}"), &format!("{{{name}}}"), 1);
        names.insert(
            name.to_owned(),
            json!({"default": format!("pathParam{}", names.len() + 1)}),
        );
    }
    if names.is_empty() {
        json!({"url": plain})
    } else {
        json!({"url": plain, "variables": names})
    }
}

/// Spells the duration of a timeout in whole units, `1500ms` as `1s500ms`, and drops a zero.
fn spell_duration(timeout: Option<&mut Value>) {
    let Some(timeout) = timeout.and_then(Value::as_object_mut) else {
        return;
    };
    let given = timeout
        .remove("duration")
        .and_then(|given| duration(given.as_str()?));
    let mut rest = given.unwrap_or_default().as_millis();
    let mut spelled = String::new();
    for (unit, millis) in [("h", 3_600_000), ("m", 60_000), ("s", 1000), ("ms", 1)] {
        if rest >= millis {
            spelled.push_str(&format!("{}{unit}", rest / millis));
            rest %= millis;
        }
    }
    if !spelled.is_empty() {
        timeout.insert("duration".to_owned(), spelled.into());
    }
}

/// Changes an operation as the way through Tyk's own lists does: one rule per source and name, rules in order, no trigger
/// without rules, and a timeout in whole seconds too.
fn through_lists(operation: &mut Value) {
    const ORDER: [&str; 6] = [
        "query",
        "path",
        "header",
        "sessionMetadata",
        "requestBody",
        "requestContext",
    ];
    if let Some(Value::Array(triggers)) = operation.pointer_mut("/urlRewrite/triggers") {
        triggers.retain_mut(|trigger| {
            let Some(Value::Array(rules)) = trigger.get_mut("rules") else {
                return false;
            };
            let keyed = rules.drain(..).map(|rule| {
                let source = ORDER.iter().position(|source| *source == text(&rule, "/in"));
                ((source, text(&rule, "/name").to_owned()), rule)
            });
            *rules = keyed.collect::<BTreeMap<_, _>>().into_values().collect();
            true
        });
    }
    let limit = duration(text(operation, "/enforceTimeout/duration")).filter(|limit| !limit.is_zero());
    if let (Some(limit), Some(Value::Object(timeout))) = (limit, operation.get_mut("enforceTimeout")) {
        timeout.insert("value".to_owned(), json!(limit.as_millis().div_ceil(1000)));
    }
}

/// Header lists and versions by name, equal targets as one, durations in whole units.
fn tidy(extension: &mut Value) {
    if let Some(targets) = extension
        .pointer_mut("/upstream/loadBalancing/targets")
        .and_then(Value::as_array_mut)
    {
        let mut merged: Vec<(String, i64)> = Vec::new();
        for target in targets.iter() {
            let url = text(target, "/url");
            let weight = target.get("weight").and_then(Value::as_i64).unwrap_or(0);
            match merged.iter_mut().find(|(known, _)| known == url) {
                Some((_, sum)) => *sum += weight,
                None => merged.push((url.to_owned(), weight)),
            }
        }
        *targets = merged
            .into_iter()
            .map(|(url, weight)| json!({"url": url, "weight": weight}))
            .collect();
    }
    sort_headers(extension);
    spell_duration(extension.pointer_mut("/upstream/enforceTimeout"));
    if let Some(Value::Object(operations)) = extension.pointer_mut("/middleware/operations") {
        for timeout in operations
            .values_mut()
            .filter_map(|one| one.get_mut("enforceTimeout"))
        {
            spell_duration(Some(timeout));
            if let Some(timeout) = timeout.as_object_mut() {
                timeout.entry("value").or_insert(json!(0));
            }
        }
    }
    if let Some(Value::Array(versions)) = extension.pointer_mut("/info/versioning/versions") {
        versions.sort_by(|a, b| text(a, "/name").cmp(text(b, "/name")));
    }
}

fn sort_headers(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            for (name, inner) in fields.iter_mut() {
                if name == "add"
                    && let Value::Array(list) = inner
                {
                    list.sort_by(|a, b| text(a, "/name").cmp(text(b, "/name")));
                }
                sort_headers(inner);
            }
        }
        Value::Array(items) => items.iter_mut().for_each(sort_headers),
        _ => {}
    }
}

/// Whether a segment is more than text.
fn pattern(segment: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    !(segment.chars().all(is_plain) || (segment.starts_with('{') && segment.ends_with('}')))
}

/// Passes operations through Tyk's lists: in place under a plain key, as a second item under a regular expression.
fn regex_paths(document: &mut Map<String, Value>, extension: &mut Value) {
    let Some(paths) = document.get_mut("paths").and_then(Value::as_object_mut) else {
        return;
    };
    let Some(operations) = extension
        .pointer_mut("/middleware/operations")
        .and_then(Value::as_object_mut)
    else {
        return;
    };
    let mut more = Map::new();
    for (key, item) in paths.iter() {
        let mut names = Vec::new();
        let again: Vec<String> = key
            .split('/')
            .map(|segment| {
                if pattern(segment) {
                    names.push(segment.to_owned());
                    format!("{{customRegex{}}}", names.len())
                } else {
                    segment.to_owned()
                }
            })
            .collect();
        let mut second = Map::new();
        for method in METHODS {
            let Some(id) = item
                .pointer(&format!("/{method}/operationId"))
                .and_then(Value::as_str)
            else {
                continue;
            };
            if names.is_empty() {
                operations.get_mut(id).into_iter().for_each(through_lists);
                continue;
            }
            let classic: Map<String, Value> = operations
                .get(id)
                .and_then(Value::as_object)
                .into_iter()
                .flatten()
                .filter(|(name, value)| CLASSIC.contains(&name.as_str()) && flag(value, "/enabled"))
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect();
            if classic.is_empty() {
                continue;
            }
            let id = format!("{}{}", key.trim_start_matches('/'), method.to_uppercase());
            second.insert(
                method.to_owned(),
                json!({"operationId": id, "responses": {"default": {"description": ""}}}),
            );
            let mut classic = Value::Object(classic);
            through_lists(&mut classic);
            operations.insert(id, classic);
        }
        if second.is_empty() {
            continue;
        }
        let parameters: Vec<Value> = names
            .iter()
            .enumerate()
            .map(|(n, name)| {
                json!({
                    "in": "path", "name": format!("customRegex{}", n + 1), "required": true,
                    "schema": {"pattern": name, "type": "string"},
                })
            })
            .collect();
        second.insert("parameters".to_owned(), parameters.into());
        more.insert(again.join("/"), Value::Object(second));
    }
    paths.extend(more);
}
