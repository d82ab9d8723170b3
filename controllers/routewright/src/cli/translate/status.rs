//! Formats the verdicts of classes, Gateways, ListenerSets and policies as the API server would store their status. Decides nothing.

use reconcile_kit::Condition;
use routewright_tyk::{
    controllers::{
        backend_tls::format_ancestor,
        gateway::{build_listener_entry, format_addresses},
        gatewayclass::format_features,
    },
    verdict::{ClassVerdict, GatewayVerdict, ListenerSetVerdict, ListenerVerdict, PolicyVerdict},
};
use serde_json::{Value, json};

/// Conditions as the API server stores them, without the time, which depends on when they are written.
pub(super) fn format_conditions<'a>(list: impl IntoIterator<Item = &'a Condition>, generation: i64) -> Value {
    list.into_iter()
        .map(|condition| {
            json!({
                "type": condition.type_,
                "status": condition.status.as_str(),
                "reason": condition.reason,
                "message": condition.message,
                "observedGeneration": generation,
            })
        })
        .collect()
}

pub(super) fn format_class(verdict: &ClassVerdict, generation: i64) -> Value {
    json!({
        "conditions": format_conditions(&verdict.conditions, generation),
        "supportedFeatures": format_features(verdict),
    })
}

pub(super) fn format_gateway(verdict: &GatewayVerdict, generation: i64) -> Value {
    let mut status = json!({
        "addresses": format_addresses(verdict),
        "conditions": format_conditions(&verdict.conditions, generation),
        "listeners": format_listeners(&verdict.listeners, generation),
    });
    if let (Some(fields), count @ 1..) = (status.as_object_mut(), verdict.count_attached_sets()) {
        fields.insert("attachedListenerSets".into(), json!(count));
    }
    status
}

pub(super) fn format_listener_set(verdict: &ListenerSetVerdict, generation: i64) -> Value {
    json!({
        "conditions": format_conditions(&verdict.conditions, generation),
        "listeners": format_listeners(&verdict.listeners, generation),
    })
}

pub(super) fn format_policy(verdict: &PolicyVerdict, generation: i64, controller: &str) -> Value {
    let conditions = format_conditions(&verdict.conditions, generation);
    let entry = |gateway| json!({"ancestorRef": format_ancestor(gateway), "controllerName": controller, "conditions": conditions});
    json!({"ancestors": verdict.gateways.iter().map(entry).collect::<Value>()})
}

fn format_listeners(verdicts: &[ListenerVerdict], generation: i64) -> Value {
    verdicts
        .iter()
        .map(|one| format_listener(one, generation))
        .collect()
}

fn format_listener(verdict: &ListenerVerdict, generation: i64) -> Value {
    let mut fields = build_listener_entry(verdict).rest;
    fields.insert("name".into(), json!(verdict.name));
    fields.insert(
        "conditions".into(),
        format_conditions(&verdict.conditions, generation),
    );
    fields.into()
}
