//! Keeps a route's APIs while the write of the route that takes over has failed. Without either, their requests would fall through
//! to a shorter path, perhaps one without authentication.

use super::{Batch, order::Going};
use crate::{
    client::{TykError, TykErrorClass},
    sync::{Trouble, diff::Write},
};

impl Batch<'_> {
    fn has_failed_heir(&self, entry: usize) -> bool {
        let heirs = self
            .entries
            .get(entry)
            .into_iter()
            .flat_map(|entry| entry.heirs());
        let mut results = heirs.flat_map(|heir| {
            let all = self.entries.iter().zip(&self.done);
            all.filter(move |(entry, _)| entry.route() == heir)
        });
        results.any(|(_, done)| {
            done.troubled
                .values()
                .any(|one| matches!(one, Trouble::Failed(_)))
        })
    }

    /// Takes out the removals of routes with a failed heir, unless an accepted write has their host and path.
    pub(super) fn spare_for_heirs(&mut self, mut removals: Vec<Going>, written: &[Write]) -> Vec<Going> {
        let is_spared = |(removal, shown): &mut Going| {
            let slot = shown.as_ref().map(|shown| shown.place.slot);
            self.has_failed_heir(removal.entry)
                && written.iter().all(|write| Some(write.api.place.slot) != slot)
        };
        let spared: Vec<Going> = removals.extract_if(.., is_spared).collect();
        for (removal, _) in spared {
            let message =
                "another route takes over its requests, and Tyk has not accepted that route's API yet";
            self.report_remaining(
                &removal,
                Trouble::Failed(TykError::new(TykErrorClass::Failing, message)),
            );
        }
        removals
    }
}
