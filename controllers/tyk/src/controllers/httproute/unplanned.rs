//! Closes the kept APIs that must not stay open while their Gateway has no connection. The route's annotation leads to their Tyk,
//! and Tyk's own documents tell where they listen.

use std::sync::Arc;

use super::{
    standbys::DueStandbys,
    sync_plan::{WantedApi, format_label},
};
use crate::{
    annotation::RecordedIds,
    client::{TykError, TykErrorClass},
    controllers::tyk_finder::{FoundTyk, TykFinder},
    sync::{Fleets, PackedApi},
    translate::{close_copy, is_forwarder},
    verdict::{Connection, Spared, UnplannedLeaf, UnplannedLeaves},
};

/// Whether `wider` gets the requests of `leaf` while that has no API.
fn takes_requests(wider: &UnplannedLeaf, leaf: &UnplannedLeaf) -> bool {
    let rest = leaf.path.strip_prefix(wider.path.trim_end_matches('/'));
    (&wider.gateway, wider.port, &wider.host) == (&leaf.gateway, leaf.port, &leaf.host)
        && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Lists the leaves that must be protected. A new protected rule gets no API now, so the wider rules of its route stand in.
fn list_guarded<'a>(leaves: &'a [UnplannedLeaf], recorded: &RecordedIds) -> Vec<(&'a UnplannedLeaf, Spared)> {
    let protected = leaves.iter().filter(|leaf| leaf.spared.is_some());
    let missing: Vec<&UnplannedLeaf> = protected
        .filter(|leaf| !recorded.has_anywhere(&leaf.id))
        .collect();
    let guard = |leaf: &'a UnplannedLeaf| {
        let stands_in = missing.iter().any(|new| takes_requests(leaf, new));
        let spared = if stands_in {
            Some(
                leaf.spared
                    .clone()
                    .map_or(Spared::Protected, Spared::or_protected),
            )
        } else {
            leaf.spared.clone()
        };
        Some((leaf, spared?))
    };
    leaves.iter().filter_map(guard).collect()
}

/// Whether a later try may succeed while the context stays as it is.
fn may_pass(error: &TykError) -> bool {
    error.class != TykErrorClass::NoConnection
}

/// The ways to the Tyks of one route.
pub(super) struct RecordedTyks<'a> {
    pub(super) recorded: &'a RecordedIds,
    pub(super) sync: &'a Fleets,
    pub(super) finder: &'a TykFinder,
}

impl RecordedTyks<'_> {
    /// Adds a closed copy of each document that must not stay.
    pub(super) async fn add_closed(&self, leaves: &UnplannedLeaves, due: &mut DueStandbys) {
        let guarded = list_guarded(&leaves.0, self.recorded);
        for (place, ids) in self.recorded.places() {
            let here: Vec<_> = guarded
                .iter()
                .filter(|(leaf, _)| ids.contains(&leaf.id))
                .collect();
            if here.is_empty() {
                continue;
            }
            match self.finder.find_tyk(place).await.map(FoundTyk::into_connection) {
                Ok(Some(connection)) => {
                    for (leaf, spared) in here {
                        let others = leaf.others.iter().filter(|id| ids.contains(*id));
                        for id in others.chain([&leaf.id]) {
                            self.close_api(&connection, leaf, id, spared, due).await;
                        }
                    }
                }
                Ok(None) => {}
                Err(error) => due.is_unsure |= may_pass(&error),
            }
        }
    }

    async fn close_api(
        &self,
        connection: &Arc<Connection>,
        leaf: &UnplannedLeaf,
        id: &str,
        spared: &Spared,
        due: &mut DueStandbys,
    ) {
        if due.apis.iter().any(|api| api.id == id) {
            return;
        }
        let answers = self.sync.read_copies(connection, id).await;
        let mut shown = answers
            .iter()
            .flatten()
            .flatten()
            .filter(|document| id == leaf.id || !is_forwarder(document));
        let Some(open) = shown.find(|document| !spared.includes(document)) else {
            due.is_unsure |= answers.iter().any(|answer| answer.as_ref().is_err_and(may_pass));
            return;
        };
        due.apis.push(WantedApi {
            id: id.to_owned(),
            gateway: leaf.gateway.clone(),
            label: format_label(leaf.host.as_deref(), &leaf.path),
            connection: Arc::clone(connection),
            document: Ok(Arc::new(PackedApi::from(close_copy(id, open)))),
            certificates: Vec::new(),
        });
    }
}
