//! The lost requests that one leader hands to the next: they may still reach Tyk after their sender has ended.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use tokio::time::Instant;

use super::{
    apply::build_placeholder,
    desired::Want,
    fleet::{Fleet, FleetState},
    lost::LostRequest,
    marker::is_route,
    observed::PLACEHOLDER_MARK,
    shared::Shared,
};
use crate::{
    client::{TykClient, TykError},
    objects::Key,
    verdict::Connection,
};

impl Fleet {
    /// Includes the requests that have waited for their answer for `patience`.
    pub(super) fn list_lost(&self, patience: Duration) -> Vec<LostRequest> {
        let mut lost = Vec::new();
        for member in self.list_members() {
            let observed = member.shared.observed();
            let overdue = observed
                .sending
                .iter()
                .filter(|(_, began)| began.elapsed() >= patience);
            for id in observed.doubts.ids().chain(overdue.map(|(id, _)| id)) {
                let owner = observed.documents.get(id).map(|record| &record.owner);
                let owner = owner.filter(|owner| is_route(&owner.route));
                lost.extend(owner.map(|owner| LostRequest {
                    tyk: self.here.clone(),
                    id: Arc::clone(id),
                    owner: Arc::clone(owner),
                }));
            }
        }
        lost
    }

    /// Treats the previous leader's lost requests as those of every member. Returns the routes that must decide about a document.
    pub(super) fn inherit_lost(&self, state: &mut FleetState, now: Instant) -> BTreeSet<Key> {
        let mut inherited = self.seams.outside.inherited.lock();
        let here: Vec<_> = inherited.extract_if(.., |lost| lost.tyk == self.here).collect();
        drop(inherited);
        if here.is_empty() {
            return BTreeSet::new();
        }
        let look_at = now + self.seams.settings.canary;
        for member in &state.members {
            let mut observed = member.shared.observed();
            observed.uncovered.clone_from(&here);
            for lost in &here {
                observed.doubts.record(&lost.id, Some(PLACEHOLDER_MARK), look_at);
            }
        }
        let finds = here.into_iter().map(|lost| (lost.id, lost.owner));
        self.record_finds(state, finds.collect())
    }
}

/// Overwrites the files that the previous leader's lost writes may have left. Runs before the member's first reload.
pub(super) async fn cover_inherited(
    fleet: &Fleet,
    shared: &Shared,
    connection: &Connection,
    client: &dyn TykClient,
) -> Result<(), TykError> {
    let uncovered = shared.observed().uncovered.clone();
    for lost in uncovered {
        // The placeholder may arrive late too, and must not replace a wanted document.
        let entry = fleet.state().desired.get(&lost.owner.route).cloned();
        let is_wanted = entry.is_some_and(|entry| matches!(entry.get(&lost.id), Some(Want::Present { .. })));
        let is_unknown = shared.observed().documents.get(&lost.id).is_none();
        if let Some(placeholder) = build_placeholder(connection, &lost.id, &lost.owner)
            && is_unknown
            && !is_wanted
            && client.get(&lost.id).await?.is_none()
        {
            shared.observed().loading.record_write();
            client.write_document(&lost.id, &placeholder, true).await?;
        }
    }
    shared.observed().uncovered.clear();
    Ok(())
}
