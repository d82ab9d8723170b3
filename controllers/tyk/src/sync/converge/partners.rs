//! Keeps the routes between which a host and path change hands in one batch. Pure.

use std::{collections::BTreeSet, sync::Arc};

use crate::{
    objects::Key,
    sync::desired::{Desired, Entry},
    verdict::partner::Partner,
};

/// Whether a partner has handed in its part of the change.
fn has_arrived(partner: &Partner, desired: &Desired) -> bool {
    desired
        .get(&partner.route)
        .is_some_and(|entry| match &partner.wanted {
            Some(wanted) => {
                let verdict = entry.present().find_map(|api| api.verdict());
                verdict.is_some_and(|own| Arc::ptr_eq(own, wanted) || own.has_same_apis(wanted))
            }
            None => entry.is_empty() || entry.removals().next().is_some(),
        })
}

/// Whether an entry waits for the job of a partner.
pub(super) fn lacks_partner(entry: &Entry, desired: &Desired) -> bool {
    !entry.partners().iter().all(|one| has_arrived(one, desired))
}

/// Adds all routes that these entries link to a waiting one, in either direction. Two routes may swap their paths, and an heir
/// may have an heir of its own.
pub(super) fn spread_wait(mut waiting: BTreeSet<Key>, entries: &[&Entry]) -> BTreeSet<Key> {
    let mut count = 0;
    while std::mem::replace(&mut count, waiting.len()) < waiting.len() {
        for entry in entries.iter().filter(|entry| !entry.partners().is_empty()) {
            let partners = entry.partners().iter().map(|one| &one.route);
            let group = partners.chain([entry.route()]);
            if group.clone().any(|route| waiting.contains(route)) {
                waiting.extend(group.cloned());
            }
        }
    }
    waiting
}

/// Adds the partners of a batch's entries to the batch, even those that back off or use another context.
pub(super) fn add_partners(entries: &mut Vec<Arc<Entry>>, desired: &Desired) {
    let mut next = 0;
    while let Some(entry) = entries.get(next).cloned() {
        for partner in entry.partners() {
            if entries.iter().all(|other| *other.route() != partner.route) {
                entries.extend(desired.get(&partner.route).cloned());
            }
        }
        next += 1;
    }
}
