//! Orders the writes and deletions of a batch. A Dashboard has its gateways load every single change, and another client may
//! reload an open-source gateway at any time, so each state in between should serve. Sends nothing.

use std::{collections::HashSet, sync::Arc};

use crate::{
    sync::{
        desired::Entry,
        diff::{Removal, Write},
        document::{Placement, Summary},
        observed::Observed,
    },
    translate::limits::FILTER_POLICY,
    verdict::{Mode, ranked::is_hop_path},
};

/// A removal to send, and its document if Tyk shows one.
pub(super) type Going = (Removal, Option<Box<Summary>>);

fn has_heirs(removal: &Removal, batch: &[Arc<Entry>]) -> bool {
    batch
        .get(removal.entry)
        .is_some_and(|entry| entry.heirs().next().is_some())
}

/// Splits off the removals that follow the writes even if one of those needs their place. A gateway that loads both files leaves
/// the path with the old API, so neither a failed write nor a crash opens a gap.
pub(super) fn split_inherited(
    removals: Vec<Going>,
    batch: &[Arc<Entry>],
    mode: Mode,
) -> (Vec<Going>, Vec<Going>) {
    let is_inherited =
        |(removal, shown): &Going| mode == Mode::OpenSource && shown.is_some() && has_heirs(removal, batch);
    removals.into_iter().partition(is_inherited)
}

/// Splits off the removals of hops whose route goes on serving. They follow the reload: a request that has passed the old leaf
/// may be in the script of a mirror, and still needs its hop. The same goes for the policy of a filter, because a reload takes
/// the policies before the APIs.
pub(super) fn split_hops(removals: Vec<Going>, writes: &[Write], mode: Mode) -> (Vec<Going>, Vec<Going>) {
    removals.into_iter().partition(|(removal, shown)| {
        mode == Mode::OpenSource
            && shown
                .as_ref()
                .is_some_and(|shown| is_hop_path(&shown.path) || removal.id.contains(FILTER_POLICY))
            && writes.iter().any(|write| write.entry == removal.entry)
    })
}

/// Splits off the internal APIs between one that goes and one that stays, such as the dispatcher of a selector. They follow the
/// reload: Tyk looks them up after a request has entered the old selector, and that request may be another route's.
pub(super) fn split_passages(removals: Vec<Going>, mode: Mode) -> (Vec<Going>, Vec<Going>) {
    let going: HashSet<Arc<str>> = removals
        .iter()
        .map(|(removal, _)| Arc::clone(&removal.id))
        .collect();
    let documents = removals.iter().filter_map(|(_, shown)| shown.as_ref());
    let named: HashSet<Arc<str>> = documents
        .flat_map(|shown| shown.place.targets.iter().cloned())
        .collect();
    removals.into_iter().partition(|(removal, shown)| {
        mode == Mode::OpenSource
            && named.contains(&removal.id)
            && shown.as_ref().is_some_and(|shown| {
                shown.is_internal && shown.place.targets.iter().any(|id| !going.contains(id))
            })
    })
}

/// Splits removals into those to send before the writes, and those to send afterwards. A removal comes afterwards only if a
/// write may replace its document, and no write needs its place.
pub(super) fn split_removals(
    removals: Vec<Going>,
    writes: &[Write],
    batch: &[Arc<Entry>],
    observed: &Observed,
) -> (Vec<Going>, Vec<Going>) {
    let entries: HashSet<usize> = writes.iter().map(|write| write.entry).collect();
    let slots: HashSet<u64> = writes.iter().map(|write| write.api.place.slot).collect();
    let paths = writes.iter().map(|write| write.api.path.trim_end_matches('/'));
    let paths: HashSet<&str> = paths.collect();
    let changes_targets = |write: &Write| write.exists && !write.api.place.targets.is_empty();
    let has_new_targets = writes.iter().any(changes_targets);
    let is_in_the_way = |removal: &Removal, shown: &Summary| {
        let record = observed.documents.get(&removal.id);
        // Without `enable_duplicate_slugs`, a Dashboard refuses a path that another host has. Internal APIs need that setting.
        let has_path = observed.mode == Mode::Dashboard
            && !shown.is_internal
            && paths.contains(shown.path.trim_end_matches('/'));
        has_path
            || slots.contains(&shown.place.slot)
            || record.is_some_and(|record| slots.contains(&record.place.slot))
    };
    removals.into_iter().partition(|(removal, shown)| {
        let may_be_replaced =
            has_new_targets || has_heirs(removal, batch) || entries.contains(&removal.entry);
        !may_be_replaced || shown.as_ref().is_none_or(|shown| is_in_the_way(removal, shown))
    })
}

/// Groups writes so that a document comes after its targets.
pub(super) fn layer_writes(writes: Vec<Write>) -> Vec<Vec<Write>> {
    build_layers(writes, |write| (&write.id, Some(&write.api.place)))
}

/// Groups removals so that a document goes before its targets.
pub(super) fn layer_removals(removals: Vec<Going>) -> Vec<Vec<Removal>> {
    let layers = build_layers(removals, |(removal, shown)| {
        (&removal.id, shown.as_ref().map(|shown| &shown.place))
    });
    let strip = |layer: Vec<Going>| layer.into_iter().map(|(removal, _)| removal).collect();
    layers.into_iter().rev().map(strip).collect()
}

/// Puts each item into a later layer than its targets. Items that name each other share the last layer.
fn build_layers<T>(mut items: Vec<T>, describe: fn(&T) -> (&Arc<str>, Option<&Placement>)) -> Vec<Vec<T>> {
    let mut layers = Vec::new();
    while !items.is_empty() {
        let left: HashSet<Arc<str>> = items.iter().map(|item| Arc::clone(describe(item).0)).collect();
        let waits = |item: &T| {
            let (_, place) = describe(item);
            place.is_some_and(|place| place.targets.iter().any(|id| left.contains(id)))
        };
        let (later, ready): (Vec<T>, Vec<T>) = items.into_iter().partition(waits);
        if ready.is_empty() {
            layers.push(later);
            break;
        }
        layers.push(ready);
        items = later;
    }
    layers
}
