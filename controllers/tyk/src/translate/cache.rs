//! Keeps a cached answer from other clients and hosts. Tyk's own key has only the method, the path, the query, and the
//! client's verified credential or else its address. Tyk ignores `Vary` and `Cache-Control`.

use serde_json::{Value, json};

use super::{
    api::{EXTENSION, REQUEST_HEADERS},
    base,
    edit::JsonMap,
};
use crate::{objects::document::fold_key, openapi::read_field, verdict::ApiPlan};

/// The headers by which backends commonly tell clients apart, or choose a form of the answer.
#[rustfmt::skip]
const HEADERS: [&str; 8] = [
    "Authorization", "Cookie", "X-Api-Key", "Origin", "Accept", "Accept-Encoding", "Accept-Language", "Range",
];
/// The statuses that are cached unless the definition lists others. An outage, or a 304, must not outlast its request.
const STATUSES: [u16; 8] = [200, 203, 204, 300, 301, 308, 404, 410];

pub(super) fn separate_clients(root: &mut JsonMap, plan: &ApiPlan) {
    let Some(base) = plan.base.as_ref().filter(|base| base.caches) else {
        return;
    };
    // An added header may hold a claim, in which two tokens of one subject differ.
    let (added, _) = base::global(root, REQUEST_HEADERS);
    let declared = base.contract.iter().flat_map(|contract| contract.list_headers());
    let names = HEADERS
        .into_iter()
        .chain(declared)
        .chain(added.iter().filter_map(base::header));
    let global = root
        .get_mut(EXTENSION)
        .and_then(|own| own.pointer_mut("/middleware/global")?.as_object_mut());
    for (_, cache) in global
        .into_iter()
        .flatten()
        .filter(|(key, _)| fold_key(key) == "cache")
    {
        let [mut headers, statuses] = ["cacheByHeaders", "cacheResponseCodes"].map(|key| {
            read_field(cache, key)
                .and_then(Value::as_array)
                .cloned()
                .unwrap_or_default()
        });
        for name in names.clone() {
            if !headers
                .iter()
                .filter_map(Value::as_str)
                .any(|known| known.eq_ignore_ascii_case(name))
            {
                headers.push(name.into());
            }
        }
        if let Some(cache) = cache.as_object_mut() {
            let statuses = if statuses.is_empty() {
                json!(STATUSES)
            } else {
                statuses.into()
            };
            set_field(cache, "enabled", plan.caches().into());
            set_field(cache, "cacheByHeaders", headers.into());
            set_field(cache, "cacheResponseCodes", statuses);
        }
    }
}

/// Replaces each spelling of a key.
fn set_field(object: &mut JsonMap, name: &str, value: Value) {
    object.retain(|key, _| fold_key(key) != fold_key(name));
    object.insert(name.to_owned(), value);
}
