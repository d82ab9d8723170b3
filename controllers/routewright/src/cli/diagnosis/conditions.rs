//! Turns the conditions of an object into links. Works for any type of condition, also one that this build does not know.

use reconcile_kit::status::progress::RECONCILING;
use routewright_tyk::{
    access::demands::AUTHENTICATION,
    controllers::{last_served::RECONCILED, vitals::REDIS_CONNECTED},
    model::MEMORY_LOW,
    objects::managed::DATA_PLANE_READY,
};
use serde_json::Value;

use super::{
    link::{Health, Link},
    remedies::add_step,
};
use crate::cli::snapshot::Fields;

/// The reason of an object that no controller has reported on.
pub const NO_STATUS: &str = "NoStatus";
/// The reason of an object whose status describes an older spec.
pub const OUTDATED: &str = "StatusOutdated";

/// Judges one condition.
pub fn judge(condition: &Value) -> Health {
    match (condition.text("type"), condition.text("status")) {
        ("Conflicted" | "PartiallyInvalid", "True") => Health::Broken,
        ("OverlappingTLSConfig" | "Degraded" | "Stalled" | MEMORY_LOW, "True") => Health::Warning,
        ("Conflicted" | "PartiallyInvalid" | "OverlappingTLSConfig" | "Degraded" | "Stalled", _)
        | (_, "True") => Health::Ok,
        ("Ready" | "WebsiteExposed" | "Accepted" | "Programmed" | "ResolvedRefs", _)
        | ("Connected" | RECONCILED | REDIS_CONNECTED, "False") => Health::Broken,
        _ => Health::Warning,
    }
}

/// Whether no controller has written a condition. The CRDs of Gateway API default theirs to Unknown and Pending.
pub fn is_unreported(conditions: &[Value]) -> bool {
    conditions
        .iter()
        .all(|c| c.text("status") == "Unknown" && matches!(c.text("reason"), "Pending" | "Waiting"))
}

/// Finds a condition by its type.
pub fn find_condition<'a>(conditions: &'a [Value], type_: &str) -> Option<&'a Value> {
    conditions
        .iter()
        .find(|condition| condition.text("type") == type_)
}

/// Returns the newest generation that a condition describes.
pub fn find_observed_generation(conditions: &[Value]) -> Option<i64> {
    conditions
        .iter()
        .filter_map(|c| c.at("observedGeneration").as_i64())
        .max()
}

/// Like [`summarize`], but conditions that describe an older spec of the object count as broken.
pub fn summarize_current<'a>(object: &Value, conditions: &'a [Value]) -> (Health, &'a str) {
    let generation = object.at("metadata.generation").as_i64().unwrap_or_default();
    match find_observed_generation(conditions) {
        Some(observed) if observed < generation => (Health::Broken, OUTDATED),
        _ => summarize(conditions),
    }
}

/// Returns the health and the reason of the worst condition; of the most telling one if all are healthy.
pub fn summarize(conditions: &[Value]) -> (Health, &str) {
    if is_unreported(conditions) {
        return (Health::Broken, NO_STATUS);
    }
    let telling = ["WebsiteExposed", "Programmed", "Accepted"]
        .into_iter()
        .find_map(|type_| find_condition(conditions, type_));
    let worst = sort_causes_first(conditions)
        .into_iter()
        .rev()
        .max_by_key(|condition| judge(condition));
    let chosen = worst
        .filter(|worst| judge(worst) != Health::Ok)
        .or(telling)
        .or(worst);
    chosen.map_or((Health::Ok, ""), |condition| {
        (
            judge(condition),
            find_origin(conditions, condition).text("reason"),
        )
    })
}

/// Returns the condition of the data plane if `condition` only repeats its fault, and otherwise `condition`.
fn find_origin<'a>(conditions: &'a [Value], condition: &'a Value) -> &'a Value {
    let is_repeated = |plane: &&Value| {
        plane.text("status") == "False" && condition.text("message").contains(plane.text("message"))
    };
    find_condition(conditions, DATA_PLANE_READY)
        .filter(|_| condition.text("reason") == "Pending")
        .filter(is_repeated)
        .unwrap_or(condition)
}

/// Orders conditions so that one comes before those that it can cause.
fn sort_causes_first(conditions: &[Value]) -> Vec<&Value> {
    let mut sorted: Vec<&Value> = conditions.iter().collect();
    sorted.sort_by_key(|condition| match condition.text("type") {
        "Ready" | "Accepted" | RECONCILED => 0,
        "Programmed" | "WebsiteExposed" => 2,
        MEMORY_LOW => 3,
        _ => 1,
    });
    sorted
}

/// A ready data plane has a message only about settings that it lacks.
fn has_remark(condition: &Value) -> bool {
    condition.text("type") == DATA_PLANE_READY && !condition.text("message").is_empty()
}

/// Returns one link for the healthy conditions and one for each other. `table` names the steps, and `object` holds the spec.
pub fn explain_conditions(subject: &str, table: &str, object: &Value, conditions: &[Value]) -> Vec<Link> {
    let mut links: Vec<Link> = Vec::new();
    let (healthy, failed): (Vec<_>, Vec<_>) = sort_causes_first(conditions)
        .into_iter()
        .partition(|c| judge(c) == Health::Ok);
    let (remarks, healthy): (Vec<_>, Vec<_>) = healthy.into_iter().partition(|c| has_remark(c));
    let describe = |condition: &&Value| match (condition.text("type"), condition.text("message")) {
        (type_, "") => type_.to_owned(),
        (type_, message) => format!("{type_} ({message})"),
    };
    let fulfilled: Vec<String> = healthy
        .iter()
        // The walk of a route gives each rule's demand a line of its own, and Reconciling repeats a fault.
        .filter(|c| c.text("status") == "True" && ![AUTHENTICATION, RECONCILING].contains(&c.text("type")))
        .map(describe)
        .collect();
    if !fulfilled.is_empty() {
        links.push(Link::ok(subject, fulfilled.join(", ")));
    }
    links.extend(
        remarks
            .iter()
            .map(|c| Link::warning(subject, "SettingNotInEffect", c.text("message"))),
    );
    let generation = object.at("metadata.generation").as_i64().unwrap_or_default();
    let outdated = find_observed_generation(conditions).filter(|observed| *observed < generation);
    if let Some(observed) = outdated {
        let message =
            format!("the status describes generation {observed}, and the spec is at generation {generation}");
        let link = Link::broken(subject, OUTDATED, message);
        links.push(
            link.with_remedy("Wait a few seconds. If the status stays, check that its controller runs.")
                .into_symptom(),
        );
    }
    for condition in failed {
        let mut link = Link::new(
            judge(condition),
            subject,
            find_origin(conditions, condition).text("reason"),
            condition.text("message"),
        );
        link.condition = format!("{}={}", condition.text("type"), condition.text("status"));
        // Accepted, Programmed and Conflicted of a listener repeat one another.
        if let Some(known) = links
            .iter_mut()
            .find(|known| known.reason == link.reason && known.message == link.message)
        {
            known.state = known.state.max(link.state);
            continue;
        }
        let mut link = add_step(link, table, object);
        link.is_symptom |= outdated.is_some();
        links.push(link);
    }
    links
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_remark_of_a_ready_data_plane_is_a_warning() {
        for (message, health) in [("", Health::Ok), ("a field is ignored", Health::Warning)] {
            let ready =
                json!({"type": "routewright.dev/DataPlaneReady", "status": "True", "message": message});
            let links = explain_conditions("g", "Gateway", &Value::Null, &[ready]);
            assert_eq!(Vec::from_iter(links.iter().map(|link| link.state)), [health]);
        }
    }

    #[test]
    fn the_fault_of_a_route_that_stays_accepted_counts_as_before() {
        let fault =
            |type_: &str| json!({"type": type_, "status": "False", "reason": "BaseDocumentUnresolved"});
        let accepted = json!({"type": "Accepted", "status": "True", "reason": "Accepted"});
        let (refused, kept) = ([fault("Accepted")], [accepted, fault(RECONCILED)]);
        assert_eq!(summarize(&kept), (Health::Broken, "BaseDocumentUnresolved"));
        let [before, now] = [&refused[..], &kept[..]].map(|conditions| {
            let link = explain_conditions("r", "HTTPRoute", &Value::Null, conditions).pop();
            format!("{:?}", link.unwrap().remedy.unwrap())
        });
        assert_eq!(now, before);
    }
}
