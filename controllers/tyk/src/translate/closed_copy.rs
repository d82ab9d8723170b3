//! Turns a document that Tyk shows into one that takes the same requests and answers 500. Needs no plan.

use serde_json::{Map, Value, json};

use super::{
    api::{EXTENSION, OasApi},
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
    let document = json!({
        "openapi": "3.0.3", "info": {"title": id, "version": "1.0.0"}, "paths": {},
        EXTENSION: {
            "info": select_fields(shown, "info", &INFO),
            "server": select_fields(shown, "server", &SERVER),
            "upstream": {"url": UNRESOLVED, "proxy": build_dead_proxy()},
        },
    });
    OasApi {
        id: id.to_owned(),
        document,
    }
}
