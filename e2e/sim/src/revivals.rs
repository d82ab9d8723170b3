//! The one accepted limit of Tyk: a write that its caller has given up lands between the operator's removal of that API and
//! the reload. Tyk has no conditional write, and shows no file before it loads it, so the API is served until the next reload.

use std::{collections::BTreeMap, time::Duration};

use serde_json::Value;

/// One tick of the gateway until the revived API is loaded, one until it is gone again, and one look of the kubelet.
const EXCUSED: Duration = Duration::from_secs(3);

/// Whether a document is the inactive and internal placeholder that precedes a deletion.
pub(crate) fn is_placeholder(document: &Value) -> bool {
    let state = &document["x-tyk-api-gateway"]["info"]["state"];
    state["active"] != true && state["internal"] == true
}

/// The removals in one Tyk, and the late writes that have undone them.
#[derive(Default)]
pub(crate) struct Revivals {
    /// The gateway's count of loads at each id's last change, if that was a removal.
    removed: BTreeMap<String, u64>,
    revived_at: BTreeMap<String, Duration>,
}

impl Revivals {
    /// Notes a change whose caller still waits. `document` is null for a deletion.
    pub(crate) fn record_change(&mut self, id: &str, document: &Value, loads: u64) {
        if document.is_null() || is_placeholder(document) {
            self.removed.insert(id.to_owned(), loads);
        } else {
            self.removed.remove(id);
        }
    }

    /// Notes a write that arrives late. After a reload, the operator has had the chance to repeat the removal.
    pub(crate) fn record_late_write(&mut self, id: &str, loads: u64, now: Duration) {
        if self.removed.get(id) == Some(&loads) {
            self.revived_at.insert(id.to_owned(), now);
        }
    }

    pub(crate) fn is_excused(&self, id: &str, now: Duration) -> bool {
        self.revived_at.get(id).is_some_and(|at| now <= *at + EXCUSED)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_write_between_a_removal_and_its_reload_is_excused_and_only_for_a_moment() {
        let at = Duration::from_secs;
        let mut revivals = Revivals::default();
        for id in ["unloaded", "loaded", "rewritten"] {
            revivals.record_change(id, &Value::Null, u64::from(id != "loaded"));
        }
        revivals.record_change("rewritten", &json!({"openapi": "3.0.3"}), 1);
        let ids = ["unloaded", "loaded", "rewritten", "never removed"];
        for id in ids {
            revivals.record_late_write(id, 1, at(10));
        }
        assert_eq!(
            ids.map(|id| revivals.is_excused(id, at(12))),
            [true, false, false, false]
        );
        assert!(!revivals.is_excused("unloaded", at(14)));
    }
}
