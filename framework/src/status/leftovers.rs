//! Finds obsolete parts of a status that an apply cannot remove, because an older field manager shares them. Pure.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition as MetaCondition;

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
    let conditions = answer.conditions.iter().enumerate().rev();
    let conditions = conditions
        .filter(|(_, c)| is_obsolete(contract, change, c))
        .map(|(index, _)| format!("conditions/{index}"));
    let fields = answer.fields.keys().filter(|name| {
        contract.fields.contains(&name.as_str()) && !change.fields.contains_key(name.as_str())
    });
    let entries = report.lists().filter_map(|(name, entries)| {
        Some(entries.leftovers(name, answer.fields.get(name)?, contract.conditions))
    });
    conditions
        .chain(fields.cloned())
        .chain(entries.flatten())
        .collect()
}

/// Whether a condition is ours, and the change drops it.
pub(super) fn is_obsolete(
    contract: &StatusContract,
    change: &StatusChange,
    condition: &MetaCondition,
) -> bool {
    contract.conditions.contains(&condition.type_.as_str())
        && find(&change.conditions, &condition.type_).is_none()
}
