//! Computes the status body that a report requires, if any. Pure: no request, no clock, no memory.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition as MetaCondition, Time};
use serde_json::{Map, Value, json};

use super::{
    condition::{Transition, find},
    contract::{StatusContract, StatusMode},
    shared_list::{EntryTransition, patch_of},
};
use crate::object::Object;
use crate::status::report::{Report, StatusField};

/// The part of an object's status that a contract covers, as the cache (or a later own write) knows it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct LiveStatus {
    /// All conditions, foreign types included.
    pub conditions: Vec<MetaCondition>,
    /// Contract fields that are there.
    pub fields: BTreeMap<&'static str, Value>,
}

impl LiveStatus {
    pub(super) fn of(contract: &StatusContract, object: &impl Object) -> Self {
        // A patch has to carry the conditions of all controllers.
        let is_needed = |c: &&MetaCondition| {
            contract.mode == StatusMode::Patch || contract.conditions.contains(&c.type_.as_str())
        };
        let read = |name: &&'static str| Some((*name, object.status_field(name)?));
        Self {
            conditions: object.conditions().iter().filter(is_needed).cloned().collect(),
            fields: contract.fields.iter().filter_map(read).collect(),
        }
    }
}

/// A status that has to be written.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct StatusChange {
    /// `status` of the body: everything that the contract owns for an apply, the difference for a patch.
    pub body: Value,
    /// The conditions of the contract after the write.
    pub conditions: Vec<MetaCondition>,
    /// The fields of the contract after the write.
    pub fields: BTreeMap<&'static str, Value>,
    /// Condition types whose status or reason is new, or that are gone.
    pub transitions: Vec<Transition>,
    /// The same for conditions of entries in lists.
    pub entry_transitions: Vec<EntryTransition>,
}

/// Whether the object certainly matches the report already. Spares most reconciles the copies of [`compute_change`].
pub(super) fn is_current(contract: &StatusContract, report: &Report, object: &impl Object) -> bool {
    let matches = |(name, field): &(&str, StatusField)| match field {
        StatusField::Set(value) => object.status_field(name).as_ref() == Some(value),
        StatusField::Clear => object.status_field(name).is_none(),
        StatusField::Entries(_) => false,
    };
    has_conditions(contract, report, object.meta().generation, object.conditions())
        && report.fields.iter().all(matches)
}

fn has_conditions(
    contract: &StatusContract,
    report: &Report,
    generation: Option<i64>,
    live: &[MetaCondition],
) -> bool {
    contract.conditions.iter().all(|type_| {
        let before = find(live, type_);
        match report.conditions.iter().find(|c| c.type_ == *type_) {
            Some(condition) => before.is_some_and(|before| condition.matches(before, generation)),
            None => report.keep_conditions || before.is_none(),
        }
    })
}

/// Computes the write that makes the status match `report`; `None` if no write is needed.
pub(super) fn compute_change(
    contract: &StatusContract,
    report: &Report,
    generation: Option<i64>,
    live: &LiveStatus,
    now: &Time,
) -> Option<StatusChange> {
    if report.untouched {
        return None;
    }
    let mut changed = !has_conditions(contract, report, generation, &live.conditions);
    let mut conditions = Vec::new();
    let mut transitions = Vec::new();
    for type_ in contract.conditions {
        let before = find(&live.conditions, type_);
        let after = match report.conditions.iter().find(|c| c.type_ == *type_) {
            Some(condition) => Some(condition.stamped(before, generation, now)),
            None if report.keep_conditions => before.cloned(),
            None => None,
        };
        transitions.extend(find_transition(type_, before, after.as_ref()));
        conditions.extend(after);
    }
    let conditions_changed = changed;
    let mut fields = live.fields.clone();
    fields.retain(|name, _| contract.fields.contains(name));
    let mut entry_transitions = Vec::new();
    for (name, field) in &report.fields {
        match field {
            StatusField::Set(value) if fields.get(name) == Some(value) => {}
            StatusField::Set(value) => {
                changed = true;
                fields.insert(*name, value.clone());
            }
            StatusField::Clear => changed |= fields.remove(name).is_some(),
            StatusField::Entries(entries) => {
                let before = fields.get(name);
                let merged = entries.merge(name, before, contract.conditions, generation, now);
                if merged.changed {
                    changed = true;
                    entry_transitions.extend(merged.transitions);
                    fields.insert(*name, Value::Array(merged.list));
                }
            }
        }
    }
    changed.then(|| {
        let body = match contract.mode {
            StatusMode::Apply | StatusMode::Force => build_apply_body(contract, report, &conditions, &fields),
            StatusMode::Patch => {
                let list = conditions_changed.then(|| with_foreign(contract, live, &conditions));
                build_merge_patch(live, list, &fields)
            }
        };
        StatusChange {
            body,
            conditions,
            fields,
            transitions,
            entry_transitions,
        }
    })
}

fn build_apply_body(
    contract: &StatusContract,
    report: &Report,
    conditions: &[MetaCondition],
    fields: &BTreeMap<&'static str, Value>,
) -> Value {
    let mut body = Map::new();
    if !conditions.is_empty() {
        body.insert("conditions".into(), json!(conditions));
    }
    for (name, value) in fields {
        let entries = report.lists().find(|(field, _)| field == name);
        let own = match (entries, value.as_array()) {
            (Some((_, entries)), Some(list)) => entries.share(list, contract.conditions),
            _ => value.clone(),
        };
        body.insert((*name).to_owned(), own);
    }
    Value::Object(body)
}

/// Returns the whole list of conditions in its order, including those of other controllers.
fn with_foreign(contract: &StatusContract, live: &LiveStatus, ours: &[MetaCondition]) -> Vec<MetaCondition> {
    let kept = live.conditions.iter().filter_map(|before| {
        match contract.conditions.contains(&before.type_.as_str()) {
            true => find(ours, &before.type_).cloned(),
            false => Some(before.clone()),
        }
    });
    let new = ours.iter().filter(|c| find(&live.conditions, &c.type_).is_none());
    kept.chain(new.cloned()).collect()
}

/// The merge patch from the live fields to `fields`.
fn build_merge_patch(
    live: &LiveStatus,
    conditions: Option<Vec<MetaCondition>>,
    fields: &BTreeMap<&'static str, Value>,
) -> Value {
    let mut body = Map::new();
    if let Some(conditions) = conditions {
        body.insert("conditions".into(), json!(conditions));
    }
    for name in live.fields.keys().filter(|name| !fields.contains_key(*name)) {
        body.insert((*name).to_owned(), Value::Null);
    }
    for (name, value) in fields {
        let before = live.fields.get(name);
        if before != Some(value) {
            body.insert((*name).to_owned(), patch_of(before, value));
        }
    }
    Value::Object(body)
}

/// Whether `live` was reported on at a later generation than `generation`. Where `live` is an own write that the cache has
/// not shown yet, the object in hand is older than what we said already. In one version of an object it says nothing: a
/// restore may bring the status of another cluster along.
pub(crate) fn is_stale(
    contract: &StatusContract,
    report: &Report,
    generation: Option<i64>,
    live: &LiveStatus,
) -> bool {
    let Some(generation) = generation else {
        return false;
    };
    let mut conditions = contract
        .conditions
        .iter()
        .filter_map(|type_| find(&live.conditions, type_));
    conditions.any(|c| c.observed_generation > Some(generation))
        || report
            .lists()
            .any(|(name, entries)| entries.is_newer(live.fields.get(name), generation))
}

/// Describes the first part of a report that its contract does not cover, which is a bug of the controller.
pub(crate) fn find_outside_contract(contract: &StatusContract, report: &Report) -> Option<String> {
    let mut conditions = report.conditions.iter();
    if let Some(condition) = conditions.find(|c| !contract.conditions.contains(&c.type_)) {
        return Some(format!(
            "the condition {}: add it to StatusContract::conditions of {}",
            condition.type_, contract.manager
        ));
    }
    let (name, _) = report
        .fields
        .iter()
        .find(|(name, _)| !contract.fields.contains(name))?;
    Some(format!(
        "the field status.{name}: add it to StatusContract::fields of {}",
        contract.manager
    ))
}

fn find_transition(
    type_: &str,
    before: Option<&MetaCondition>,
    after: Option<&MetaCondition>,
) -> Option<Transition> {
    match (before, after) {
        (Some(b), Some(a)) if a.status == b.status && a.reason == b.reason => None,
        (None, None) => None,
        (_, Some(a)) => Some(Transition {
            type_: type_.to_owned(),
            status: Some(a.status.clone()),
            reason: a.reason.clone(),
            message: a.message.clone(),
        }),
        (Some(_), None) => Some(Transition::removal(type_)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outcome::Outcome;
    use crate::status::condition::Condition;
    use k8s_openapi::jiff::Timestamp;

    const CONTRACT: StatusContract = StatusContract {
        manager: "kit",
        conditions: &["Exposed"],
        fields: &["where", "what"],
        mode: StatusMode::Apply,
    };

    fn now() -> Time {
        Time(Timestamp::from_second(100).unwrap())
    }
    fn exposed(yes: bool) -> Report {
        Report::new(Outcome::Done).condition(Condition::new("Exposed", yes, "R", "m"))
    }
    fn after(live: &LiveStatus, report: &Report) -> LiveStatus {
        let change = compute_change(&CONTRACT, report, Some(1), live, &now()).expect("a write");
        let foreign = live.conditions.iter().filter(|c| c.type_ != "Exposed").cloned();
        LiveStatus {
            conditions: foreign.chain(change.conditions).collect(),
            fields: change.fields,
        }
    }

    #[test]
    fn saying_it_twice_writes_once() {
        let report = exposed(true).field("where", StatusField::Set(json!("here")));
        let live = after(&LiveStatus::default(), &report);
        assert_eq!(live.fields["where"], json!("here"));
        let later = Time(Timestamp::from_second(999).unwrap());
        assert_eq!(compute_change(&CONTRACT, &report, Some(1), &live, &later), None);
    }

    #[test]
    fn foreign_conditions_and_fields_are_never_in_the_body() {
        let mut live = LiveStatus::default();
        live.conditions
            .push(Condition::new("Ready", true, "Theirs", "").stamped(None, Some(1), &now()));
        let body = compute_change(&CONTRACT, &exposed(true), Some(1), &live, &now())
            .unwrap()
            .body;
        assert_eq!(body["conditions"].as_array().unwrap().len(), 1);
        assert_eq!(body["conditions"][0]["type"], "Exposed");
        assert_eq!(body.as_object().unwrap().len(), 1);
    }

    #[test]
    fn what_a_report_does_not_name_is_dropped_among_conditions_and_kept_among_fields() {
        let full = exposed(true)
            .field("where", StatusField::Set(json!(1)))
            .field("what", StatusField::Set(json!(2)));
        let live = after(&LiveStatus::default(), &full);
        let cleared = after(
            &live,
            &Report::new(Outcome::Done).field("where", StatusField::Clear),
        );
        assert!(cleared.conditions.is_empty());
        assert_eq!(cleared.fields, BTreeMap::from([("what", json!(2))]));
        let mut kept = Report::new(Outcome::Done).field("what", StatusField::Set(json!(3)));
        kept.keep_conditions = true;
        assert_eq!(after(&live, &kept).conditions, live.conditions);
    }

    #[test]
    fn a_later_generation_is_seen_and_an_untouched_report_writes_nothing() {
        let live = after(&LiveStatus::default(), &exposed(true));
        let is_stale = |generation| is_stale(&CONTRACT, &exposed(false), generation, &live);
        assert!(is_stale(Some(0)), "observed 1 > known 0");
        assert!(!is_stale(Some(1)) && !is_stale(None));
        assert!(compute_change(&CONTRACT, &exposed(false), Some(2), &live, &now()).is_some());
        assert_eq!(
            compute_change(
                &CONTRACT,
                &Report::untouched(Outcome::Done),
                Some(1),
                &live,
                &now()
            ),
            None
        );
    }

    #[test]
    fn a_transition_is_a_new_status_or_reason_not_a_new_message() {
        let live = after(&LiveStatus::default(), &exposed(true));
        let transitions = |report: &Report| {
            compute_change(&CONTRACT, report, Some(1), &live, &now())
                .unwrap()
                .transitions
        };
        let say = |yes, reason, message| {
            Report::new(Outcome::Done).condition(Condition::new("Exposed", yes, reason, message))
        };
        assert_eq!(transitions(&say(true, "R", "other words")), []);
        assert_eq!(transitions(&say(true, "Q", "m")).len(), 1);
        assert_eq!(transitions(&say(false, "R", "m")).len(), 1);
        assert_eq!(transitions(&Report::new(Outcome::Done))[0].status, None);
    }

    #[test]
    fn what_a_report_sets_outside_of_its_contract_is_named() {
        assert_eq!(find_outside_contract(&CONTRACT, &exposed(true)), None);
        let condition = exposed(true).condition(Condition::new("Ready", true, "R", ""));
        assert!(
            find_outside_contract(&CONTRACT, &condition)
                .unwrap()
                .starts_with("the condition Ready:")
        );
        let field = exposed(true).field("who", StatusField::Clear);
        assert!(
            find_outside_contract(&CONTRACT, &field)
                .unwrap()
                .starts_with("the field status.who:")
        );
    }

    const PATCHED: StatusContract = StatusContract {
        mode: StatusMode::Patch,
        ..CONTRACT
    };

    fn condition(type_: &'static str, yes: bool) -> MetaCondition {
        Condition::new(type_, yes, "R", "m").stamped(None, Some(1), &now())
    }

    #[test]
    fn a_patch_says_what_changes_and_nothing_else() {
        let live = LiveStatus {
            conditions: vec![condition("Exposed", true)],
            fields: BTreeMap::from([("where", json!({"a": 1, "b": 2})), ("what", json!(1))]),
        };
        let report = exposed(true)
            .field("where", StatusField::Set(json!({"b": 2})))
            .field("what", StatusField::Clear);
        let patch = compute_change(&PATCHED, &report, Some(1), &live, &now())
            .unwrap()
            .body;
        assert_eq!(patch, json!({"where": {"a": null}, "what": null}));
        let full = compute_change(&CONTRACT, &report, Some(1), &live, &now())
            .unwrap()
            .body;
        assert_eq!((&full["where"], full.get("what")), (&json!({"b": 2}), None));
    }

    #[test]
    fn a_patch_of_conditions_carries_everybody_elses_in_their_places() {
        let live = LiveStatus {
            conditions: vec![
                condition("Before", true),
                condition("Exposed", true),
                condition("After", true),
            ],
            fields: BTreeMap::new(),
        };
        let types = |report: &Report| {
            let body = compute_change(&PATCHED, report, Some(1), &live, &now())
                .unwrap()
                .body;
            let list = body["conditions"].as_array().unwrap().clone();
            list.iter()
                .map(|c| format!("{}={}", c["type"], c["status"]).replace('"', ""))
                .collect::<Vec<_>>()
        };
        assert_eq!(
            types(&exposed(false)),
            ["Before=True", "Exposed=False", "After=True"]
        );
        assert_eq!(types(&Report::new(Outcome::Done)), ["Before=True", "After=True"]);
    }

    #[test]
    fn an_entry_of_a_later_generation_is_seen_and_written_over() {
        let entries = |generation: i64| json!([{"name": "x", "conditions": [{"type": "Exposed", "observedGeneration": generation}]}]);
        let report = exposed(false).field(
            "where",
            StatusField::Entries(crate::Entries {
                ours: None,
                identity: "name",
                entries: vec![],
                limits: crate::Limits::default(),
            }),
        );
        let live = |generation| LiveStatus {
            conditions: vec![],
            fields: BTreeMap::from([("where", entries(generation))]),
        };
        for contract in [CONTRACT, PATCHED] {
            assert!(is_stale(&contract, &report, Some(1), &live(2)));
            assert!(!is_stale(&contract, &report, Some(1), &live(1)));
            for observed in [1, 2] {
                let body = compute_change(&contract, &report, Some(1), &live(observed), &now())
                    .unwrap()
                    .body;
                assert_eq!(body["where"], json!([]), "an empty list, not none");
            }
        }
    }
}
