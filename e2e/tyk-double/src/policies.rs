//! The policies of an open-source gateway. Like APIs, they are files that count after a reload.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::{document, reply::Reply};

#[derive(Default)]
pub(crate) struct Policies {
    pub(crate) files: BTreeMap<String, Value>,
    pub(crate) loaded: BTreeMap<String, Value>,
}

impl Policies {
    /// Answers a request below `/tyk/policies`.
    pub(crate) fn answer(&mut self, method: &str, id: Option<&str>, body: &[u8]) -> Reply {
        let done =
            |id: &str, action: &str| Reply::json(200, json!({"key": id, "status": "ok", "action": action}));
        match (method, id) {
            ("GET", None) => Reply::json(200, self.loaded.values().cloned().collect()),
            ("GET", Some(id)) => match self.loaded.get(id) {
                Some(policy) => Reply::json(200, policy.clone()),
                None => Reply::error(404, "Policy not found"),
            },
            ("POST", None) => {
                let policy: Value = serde_json::from_slice(body).unwrap_or_default();
                let id = document::text(&policy, "/id").to_owned();
                if !document::usable_id(&id) {
                    return Reply::error(400, "Request malformed");
                }
                self.files.insert(id.clone(), policy);
                done(&id, "added")
            }
            ("DELETE", Some(id)) => match self.files.remove(id) {
                Some(_) => done(id, "deleted"),
                None => Reply::error(500, "Delete failed"),
            },
            _ => Reply::error(405, "Method not supported"),
        }
    }
}
