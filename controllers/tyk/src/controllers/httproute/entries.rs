//! Builds this controller's entries of `status.parents`, and reads the live ones as evidence of earlier writes. Pure.

use reconcile_kit::{Condition, Entries, Entry, Limits};
use serde_json::{Map, Value, json};

use crate::{controllers::last_served::RECONCILED, objects::route::ParentRef, verdict::ParentVerdict};

pub(super) const FIELD: &str = "parents";
const CONTROLLER: &str = "controllerName";
const PARENT: &str = "parentRef";

/// The schema's limits: entries of all controllers together, and conditions per entry.
const LIMITS: Limits = Limits {
    entries: 32,
    conditions: 8,
};

pub(super) fn build_entries(controller: &str, parents: Vec<(ParentRef, Vec<Condition>)>) -> Entries {
    Entries {
        ours: Some((CONTROLLER, controller.to_owned())),
        identity: PARENT,
        entries: parents
            .into_iter()
            .map(|(parent, conditions)| Entry {
                identity: format_parent_ref(&parent),
                rest: Map::new(),
                conditions,
            })
            .collect(),
        limits: LIMITS,
    }
}

/// Formats a parentRef as the API server stores it: with group and kind, and the rest as the user wrote it.
pub fn format_parent_ref(parent: &ParentRef) -> Value {
    let mut value = json!({"group": parent.group, "kind": parent.kind, "name": parent.name});
    let optional = [
        ("namespace", parent.namespace.as_deref().map(Value::from)),
        ("sectionName", parent.section_name.as_deref().map(Value::from)),
        ("port", parent.port.map(Value::from)),
    ];
    if let Some(map) = value.as_object_mut() {
        map.extend(
            optional
                .into_iter()
                .filter_map(|(key, v)| Some((key.to_owned(), v?))),
        );
    }
    value
}

/// Whether the live entries equal the model's verdict for every accepted parent. If so, Tyk has confirmed the APIs of this
/// generation. `live`: `status.parents`.
pub(super) fn is_confirmed(
    live: Option<&Value>,
    controller: &str,
    parents: &[ParentVerdict],
    generation: Option<i64>,
) -> bool {
    let accepted = |parent: &&ParentVerdict| {
        let mut conditions = parent.conditions.iter();
        conditions.any(|c| c.type_ == "Accepted" && c.status == true.into())
    };
    let mut served = parents.iter().filter(accepted).peekable();
    served.peek().is_some()
        && served.all(|parent| {
            let written = list_conditions(live, controller, &parent.parent);
            let has_fault = written
                .iter()
                .any(|one| one.get("type").is_some_and(|type_| type_ == RECONCILED));
            !has_fault
                && parent
                    .conditions
                    .iter()
                    .all(|c| has_condition(written, c, generation))
        })
}

/// Returns the conditions of this controller's entry for a parent. `live`: `status.parents`.
pub(super) fn list_conditions<'a>(
    live: Option<&'a Value>,
    controller: &str,
    parent: &ParentRef,
) -> &'a [Value] {
    let identity = format_parent_ref(parent);
    let mut entries = live.and_then(Value::as_array).into_iter().flatten();
    let entry = entries.find(|entry| {
        entry.get(CONTROLLER).and_then(Value::as_str) == Some(controller)
            && entry.get(PARENT) == Some(&identity)
    });
    let conditions = entry.and_then(|entry| entry.get("conditions")?.as_array());
    conditions.map_or(&[], Vec::as_slice)
}

/// Whether an entry of this controller reports on this generation, whatever it says. `live`: `status.parents`.
pub(super) fn is_observed(live: Option<&Value>, controller: &str, generation: Option<i64>) -> bool {
    let entries = live.and_then(Value::as_array).into_iter().flatten();
    entries
        .filter(|entry| entry.get(CONTROLLER).and_then(Value::as_str) == Some(controller))
        .filter_map(|entry| entry.get("conditions")?.as_array())
        .flatten()
        .any(|condition| condition.get("observedGeneration").and_then(Value::as_i64) == generation)
}

fn has_condition(conditions: &[Value], wanted: &Condition, generation: Option<i64>) -> bool {
    conditions.iter().any(|condition| {
        let text = |key: &str| condition.get(key).and_then(Value::as_str).unwrap_or_default();
        text("type") == wanted.type_
            && text("status") == wanted.status.as_str()
            && text("reason") == wanted.reason
            && text("message") == wanted.message
            && condition.get("observedGeneration").and_then(Value::as_i64) == generation
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::{GATEWAY_GROUP, Key};

    fn parent(name: &str) -> ParentRef {
        ParentRef {
            group: GATEWAY_GROUP.into(),
            kind: "Gateway".into(),
            name: name.into(),
            ..ParentRef::default()
        }
    }

    fn verdict(name: &str, accepted: bool, message: &str) -> ParentVerdict {
        ParentVerdict {
            may_stay_accepted: false,
            has_login: false,
            parent: parent(name),
            gateway: Key::new("infra", name),
            conditions: vec![Condition::new(
                "Accepted",
                accepted,
                if accepted { "Accepted" } else { "UnsupportedValue" },
                message,
            )],
        }
    }

    fn live(controller: &str, name: &str, generation: i64) -> Value {
        json!({"controllerName": controller, "parentRef": format_parent_ref(&parent(name)), "conditions": [
            {"type": "Other"},
            {"type": "Accepted", "status": "True", "reason": "Accepted", "message": "1 API",
             "observedGeneration": generation}]})
    }

    #[test]
    fn a_reference_is_spelled_as_the_api_server_stores_it() {
        let mut full = parent("edge");
        full.namespace = Some("infra".into());
        full.section_name = Some("web".into());
        full.port = Some(80);
        let entries = build_entries("c", vec![(parent("edge"), vec![]), (full, vec![])]);
        let identities: Vec<&Value> = entries.entries.iter().map(|e| &e.identity).collect();
        let plain = json!({"group": GATEWAY_GROUP, "kind": "Gateway", "name": "edge"});
        let whole = json!({"group": GATEWAY_GROUP, "kind": "Gateway", "namespace": "infra", "name": "edge",
                           "sectionName": "web", "port": 80});
        assert_eq!(identities, [&plain, &whole]);
    }

    #[test]
    fn only_own_entries_of_this_generation_that_say_the_same_confirm() {
        let parents = [verdict("edge", true, "1 API"), verdict("other", false, "no")];
        let confirms = |live: Value| is_confirmed(Some(&live), "ours", &parents, Some(3));
        assert!(confirms(json!([
            live("theirs", "edge", 1),
            live("ours", "edge", 3)
        ])));
        for live in [
            json!([]),
            json!("garbage"),
            json!([live("ours", "edge", 2)]),
            json!([live("theirs", "edge", 3)]),
            json!([live("ours", "other", 3)]),
        ] {
            assert!(!confirms(live.clone()), "{live}");
        }
        let mut kept = live("ours", "edge", 3);
        kept["conditions"][0]["type"] = json!(RECONCILED);
        assert!(
            !confirms(json!([kept])),
            "accepted only for its earlier documents"
        );
        let more = [verdict("edge", true, "2 APIs")];
        let live = json!([live("ours", "edge", 3)]);
        assert!(
            !is_confirmed(Some(&live), "ours", &more, Some(3)),
            "another count"
        );
        assert!(
            !is_confirmed(Some(&live), "ours", &[], Some(3)),
            "nothing is served"
        );
        assert!(!is_confirmed(None, "ours", &parents, Some(3)));
    }
}
