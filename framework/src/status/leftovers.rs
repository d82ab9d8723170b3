//! Finds obsolete parts of a status that an apply cannot remove, because an older field manager shares them. Pure.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition as MetaCondition;
use serde_json::Value;

use super::{
    change::StatusChange,
    condition::find,
    contract::{StatusContract, StatusMode},
    writer::StatusAnswer,
};
use crate::status::report::Report;

/// Returns the paths that remain after our write. Later list items come first, so that removing one moves no other.
pub(crate) fn find_leftovers(
    contract: &StatusContract,
    report: &Report,
    change: &StatusChange,
    answer: &StatusAnswer,
) -> Vec<String> {
    // A patch leaves nothing of what it replaces.
    if contract.mode == StatusMode::Patch {
        return Vec::new();
    }
    let is_obsolete = |c: &MetaCondition| {
        contract.conditions.contains(&c.type_.as_str()) && find(&change.conditions, &c.type_).is_none()
    };
    let conditions = answer.conditions.iter().enumerate().rev();
    let conditions = conditions
        .filter(|(_, c)| is_obsolete(c))
        .map(|(index, _)| format!("conditions/{index}"));
    let fields = answer.fields.keys().filter(|name| {
        contract.fields.contains(&name.as_str()) && !change.fields.contains_key(name.as_str())
    });
    let entries = find_obsolete_entries(report, |name| answer.fields.get(name), contract.conditions);
    conditions.chain(fields.cloned()).chain(entries).collect()
}

pub(super) fn find_obsolete_entries<'a>(
    report: &Report,
    list: impl Fn(&str) -> Option<&'a Value>,
    types: &[&str],
) -> Vec<String> {
    let paths = report
        .lists()
        .filter_map(|(name, entries)| Some(entries.leftovers(name, list(name)?, types)));
    paths.flatten().collect()
}
