//! Keeps a generation that Tyk serves accepted during a fault, because other controllers withdraw the DNS records of a route that
//! is not. The live status is the evidence, so it outlasts a restart. Pure; the callers decide which faults count.

use reconcile_kit::{Condition, Object};
use serde_json::Value;

use crate::{
    access::demands::{AUTHENTICATION, LIMIT_FILTER},
    model::LIMITED,
};

/// The condition that takes the reason and the message of `Accepted=False` meanwhile. It is absent otherwise.
pub const RECONCILED: &str = "routewright.dev/Reconciled";

/// The types and reasons of the True conditions that describe what Tyk serves. A paused generation may never have been served.
const SERVED: [(&str, &str); 7] = [
    ("Accepted", "Accepted"),
    ("Accepted", "ListenersNotValid"),
    ("PartiallyInvalid", "UnsupportedValue"),
    (AUTHENTICATION, "Enforced"),
    (AUTHENTICATION, "Delegated"),
    (LIMIT_FILTER, "Enforced"),
    (LIMITED, "TykLimit"),
];

fn recall(live: &Value, generation: Option<i64>) -> Option<Condition> {
    let text = |field: &str| live.get(field).and_then(Value::as_str).unwrap_or_default();
    let (type_, reason) = SERVED
        .into_iter()
        .find(|known| *known == (text("type"), text("reason")))?;
    let is_current = live.get("observedGeneration").and_then(Value::as_i64) == generation;
    (is_current && text("status") == "True").then(|| Condition::new(type_, true, reason, text("message")))
}

/// Moves the fault of Accepted into [`RECONCILED`], if the `live` conditions say that this generation is served.
pub(super) fn keep_accepted(conditions: &mut Vec<Condition>, live: &[Value], generation: Option<i64>) {
    let is_accepted = |one: &Condition| one.type_ == "Accepted";
    let fault = conditions
        .iter()
        .find(|one| is_accepted(one) && one.status == false.into());
    let served: Vec<Condition> = live.iter().filter_map(|one| recall(one, generation)).collect();
    let Some(fault) = fault.filter(|_| served.iter().any(is_accepted)) else {
        return;
    };
    let fault = Condition::new(RECONCILED, false, fault.reason, fault.message.clone());
    conditions.retain(|one| SERVED.iter().all(|(type_, _)| *type_ != one.type_));
    conditions.splice(..0, served);
    conditions.push(fault);
}

/// The same for an object with one list of conditions.
pub(super) fn keep_object_accepted(conditions: &mut Vec<Condition>, object: &impl Object) {
    let live = object.conditions().iter();
    let live: Vec<Value> = live.filter_map(|one| serde_json::to_value(one).ok()).collect();
    keep_accepted(conditions, &live, object.meta().generation);
}
