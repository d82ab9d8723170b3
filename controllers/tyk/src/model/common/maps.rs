//! Edits of the maps that the stages keep their results in.

use std::collections::{BTreeMap, BTreeSet};

use crate::objects::Key;

/// Moves `key` from its `old` groups to its `new` ones, and returns both.
pub(in crate::model) fn regroup<G: Ord + Clone>(
    groups: &mut BTreeMap<G, BTreeSet<Key>>,
    key: &Key,
    old: impl IntoIterator<Item = G>,
    new: impl IntoIterator<Item = G>,
) -> Vec<G> {
    let mut affected: Vec<G> = old.into_iter().collect();
    for group in &affected {
        if let Some(members) = groups.get_mut(group) {
            members.remove(key);
            if members.is_empty() {
                groups.remove(group);
            }
        }
    }
    for group in new {
        groups.entry(group.clone()).or_default().insert(key.clone());
        affected.push(group);
    }
    affected
}

/// Inserts a value, or removes the entry for `None`. Returns the old value.
pub(in crate::model) fn set_entry<K: Ord, T>(map: &mut BTreeMap<K, T>, key: K, new: Option<T>) -> Option<T> {
    match new {
        Some(new) => map.insert(key, new),
        None => map.remove(&key),
    }
}
