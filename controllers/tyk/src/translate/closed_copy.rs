//! Turns a document that Tyk shows into one that takes the same requests and answers 500. Needs no plan.

use serde_json::{Map, Value, json};

use super::{
    api::{EXTENSION, OasApi},
    observe::copy_observation,
    upstream::{UNRESOLVED, build_dead_proxy},
};

/// The fields that decide which gateways load an API, and which requests reach it.
const INFO: [&str; 4] = ["id", "name", "orgId", "state"];
const SERVER: [&str; 6] = [
    "listenPath",
    "customDomain",
    "gatewayTags",
    "port",
    "protocol",
    "clientCertificates",
];

fn select_fields(shown: &Value, part: &str, names: &[&str]) -> Map<String, Value> {
    let read = |name: &&str| {
        Some((
            (*name).to_owned(),
            shown.get(EXTENSION)?.get(part)?.get(*name)?.clone(),
        ))
    };
    names.iter().filter_map(read).collect()
}

/// Returns the closed copy of a document. The copy of that copy is equal to it.
pub(crate) fn close_copy(id: &str, shown: &Value) -> OasApi {
    let mut document = json!({
        "openapi": "3.0.3", "info": {"title": id, "version": "1.0.0"}, "paths": {},
        EXTENSION: {
            "info": select_fields(shown, "info", &INFO),
            "server": select_fields(shown, "server", &SERVER),
            "upstream": {"url": UNRESOLVED, "proxy": build_dead_proxy()},
        },
    });
    if let (Some(Value::Object(extension)), Some(shown)) = (document.get_mut(EXTENSION), shown.get(EXTENSION))
    {
        // Only a field of another type is refused, and the copy has none.
        let _ = copy_observation(extension, shown);
    }
    OasApi {
        id: id.to_owned(),
        document,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_copy_of_an_observed_document_is_counted_under_its_route() {
        let data = json!({"enabled": true, "value": {"routewright.dev/route": "shop", "theirs": 1}});
        let shown = json!({EXTENSION: {"middleware": {"global": {"pluginConfig": {"data": data}}}}});
        let copy = close_copy("id", &shown);
        let global = &copy.document[EXTENSION]["middleware"]["global"];
        assert_eq!(global["trafficLogs"]["enabled"], true);
        assert_eq!(
            global["pluginConfig"]["data"]["value"],
            json!({"routewright.dev/route": "shop"})
        );
        assert_eq!(close_copy("id", &copy.document), copy);
        let plain = close_copy("id", &json!({EXTENSION: {}})).document;
        assert_eq!(plain[EXTENSION].get("middleware"), None);
    }
}
