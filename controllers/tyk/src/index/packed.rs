//! Keeps the status of a cached object as short text. Knows the words that most statuses have, but not their meaning.

use std::fmt;

use serde_json::Value;

/// Each phrase is stored as one control character, its position here. JSON text holds no unescaped control character.
const PHRASES: [&str; 14] = [
    r#"{"lastTransitionTime":""#,
    r#"","message":""#,
    r#"","observedGeneration":"#,
    r#","reason":"Accepted","status":"True","type":"Accepted"}"#,
    r#","reason":"ResolvedRefs","status":"True","type":"ResolvedRefs"}"#,
    r#","reason":""#,
    r#"","status":""#,
    r#"","type":""#,
    r#"{"conditions":["#,
    r#"],"controllerName":""#,
    r#"","parentRef":{"group":"gateway.networking.k8s.io","kind":"Gateway","name":""#,
    r#"","namespace":""#,
    r#"{"parents":["#,
    "routewright.dev/tyk",
];

/// A status in a fraction of the memory of its tree. Equal statuses have equal text.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct PackedStatus(Box<str>);

impl PackedStatus {
    pub(super) fn pack(status: &Value) -> Self {
        let mut text = status.to_string();
        for (code, phrase) in (0_u8..).zip(PHRASES) {
            text = text.replace(phrase, char::from(code).encode_utf8(&mut [0; 4]));
        }
        Self(text.into())
    }

    /// Returns the status as JSON.
    pub(super) fn unpack(&self) -> String {
        let mut text = String::with_capacity(4 * self.0.len());
        for character in self.0.chars() {
            match PHRASES.get(character as usize) {
                Some(phrase) => text.push_str(phrase),
                None => text.push(character),
            }
        }
        text
    }
}

impl fmt::Debug for PackedStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.unpack())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn status(message: &str) -> Value {
        let condition = |type_: &str| {
            json!({"lastTransitionTime": "2026-12-25T00:00:00Z", "message": message, "observedGeneration": 1,
                   "reason": type_, "status": "True", "type": type_})
        };
        json!({"parents": [{"conditions": [condition("Accepted"), condition("ResolvedRefs")],
            "controllerName": "routewright.dev/tyk",
            "parentRef": {"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "edge", "namespace": "infra"}}]})
    }

    #[test]
    fn the_status_of_an_accepted_route_takes_a_quarter_of_its_text() {
        let status = status("1 API");
        assert!(4 * PackedStatus::pack(&status).0.len() < status.to_string().len());
    }

    proptest! {
        #[test]
        fn any_message_comes_back(before in "[\\x00-\\x7fé]{0,20}", phrase in 0..PHRASES.len()) {
            let status = status(&format!("{before}{}", PHRASES[phrase]));
            prop_assert_eq!(PackedStatus::pack(&status).unpack(), status.to_string());
        }
    }
}
