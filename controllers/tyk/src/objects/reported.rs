//! Reads what earlier reconciles have written into a status. That tells what was served before a fault, also after a restart.

use serde_json::Value;

/// Begins the message of `Programmed` while a listener serves in spite of a fault. Later reconciles read it, so it must not change.
pub(crate) const KEPT: &str = "Tyk keeps what it had for this listener until you repair this: ";

/// Precedes the port in the message of `Accepted`, for a listener of `spec.dataPlanes`. It must not change either.
pub(crate) const TYK_PORT: &str = "Tyk listens on port ";

fn list(value: Option<&Value>) -> impl Iterator<Item = &Value> {
    value.and_then(Value::as_array).into_iter().flatten()
}

fn read_text<'a>(value: &'a Value, field: &str) -> &'a str {
    value.get(field).and_then(Value::as_str).unwrap_or_default()
}

fn find_condition<'a>(entry: &'a Value, type_: &str) -> Option<&'a Value> {
    list(entry.get("conditions")).find(|one| read_text(one, "type") == type_)
}

fn is_true(condition: &Value, generation: Option<i64>) -> bool {
    read_text(condition, "status") == "True"
        && condition.get("observedGeneration").and_then(Value::as_i64) == generation
}

fn read_generation(object: &Value) -> Option<i64> {
    object.pointer("/metadata/generation")?.as_i64()
}

/// Whether a list in a status has an entry with this field and value, in which a condition is True at this generation.
pub(crate) fn was_true(
    entries: Option<&Value>,
    key: (&str, &str),
    type_: &str,
    generation: Option<i64>,
) -> bool {
    find_entry_condition(entries, key, type_).is_some_and(|condition| is_true(condition, generation))
}

fn find_entry_condition<'a>(
    entries: Option<&'a Value>,
    (field, value): (&str, &str),
    type_: &str,
) -> Option<&'a Value> {
    find_condition(
        list(entries).find(|entry| read_text(entry, field) == value)?,
        type_,
    )
}

fn find_listener_condition<'a>(owner: &'a Value, listener: &str, type_: &str) -> Option<&'a Value> {
    find_entry_condition(owner.pointer("/status/listeners"), ("name", listener), type_)
}

/// Returns the port of Tyk that `spec.dataPlanes` last gave a listener of a Gateway or ListenerSet.
pub(super) fn read_tyk_port(owner: &Value, listener: &str) -> Option<u16> {
    let accepted = find_listener_condition(owner, listener, "Accepted")?;
    read_text(accepted, "message")
        .strip_prefix(TYK_PORT)?
        .parse()
        .ok()
}

/// Whether a listener of a Gateway or ListenerSet has served as it is now, or is kept already.
pub(super) fn was_served(owner: &Value, listener: &str) -> bool {
    let programmed = find_listener_condition(owner, listener, "Programmed");
    programmed.is_some_and(|one| {
        is_true(one, read_generation(owner)) || read_text(one, "message").starts_with(KEPT)
    })
}

/// Whether the references of a listener in `status.listeners` were resolved at some time since it was accepted.
pub(crate) fn was_resolved(listeners: Option<&Value>, listener: &str) -> bool {
    let [accepted, resolved] =
        ["Accepted", "ResolvedRefs"].map(|type_| find_entry_condition(listeners, ("name", listener), type_));
    accepted.zip(resolved).is_some_and(|(accepted, resolved)| {
        // Both times are in UTC, so their texts sort as they do.
        let has_changed =
            read_text(resolved, "lastTransitionTime") > read_text(accepted, "lastTransitionTime");
        read_text(accepted, "status") == "True" && (read_text(resolved, "status") == "True" || has_changed)
    })
}

/// Lists the controllers that have accepted the present generation of a policy.
pub(super) fn list_acceptors(policy: &Value) -> Vec<String> {
    let accepted = list(policy.pointer("/status/ancestors")).filter(|entry| {
        find_condition(entry, "Accepted").is_some_and(|one| is_true(one, read_generation(policy)))
    });
    let mut names: Vec<String> = accepted
        .map(|entry| read_text(entry, "controllerName").to_owned())
        .collect();
    names.dedup();
    names
}
