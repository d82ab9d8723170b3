//! The sweep: lists a Tyk once and finds the owner of each document that no job has named. Only a batch removes documents.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use super::shared::Shared;
use crate::{
    client::{Signed, TykClient, TykError},
    translate::{ID, Owner},
};

/// Returns every document of this installation (cluster and controllerName) that has no record, with its owner. If the list
/// shows no owners, reads each document at the rate of the drift checks.
pub(super) async fn find_unknown(
    shared: &Shared,
    api: &Arc<dyn TykClient>,
    (cluster, controller): (&str, &str),
) -> Result<Vec<(String, Owner)>, TykError> {
    let unknown = |id: &str| shared.state().documents.get(id).is_none();
    let mut found = Vec::new();
    let pause = Duration::from_secs(1) / shared.settings().checks_per_second.max(1);
    // A gateway lists only what it has loaded: it may be starting, or an earlier process may have crashed between a write
    // and its reload.
    api.reload().await?;
    for listed in api.list().await? {
        // Our ids have this prefix. A document without it is foreign, even if it names us as its owner.
        if !listed.id.starts_with(ID) || !unknown(&listed.id) {
            continue;
        }
        let owner = match listed.signed {
            Signed::By(owner) => Some(owner),
            Signed::Not => None,
            Signed::NotShown => {
                tokio::time::sleep(pause).await;
                let document = api.get(&listed.id).await?;
                document.and_then(|document| Owner::of(&document))
            }
        };
        if let Some(owner) = owner.filter(|owner| owner.cluster == cluster && owner.controller == controller)
        {
            found.push((listed.id, owner));
        }
    }
    Ok(found)
}

/// Records the result of a sweep. A document becomes an orphan only if its route is known not to exist.
pub(super) fn record_found(shared: &Shared, found: Vec<(String, Owner)>) {
    let Some(routes) = shared.seams.routes.get() else {
        return;
    };
    let now = Instant::now();
    let mut is_complete = true;
    for (id, owner) in found {
        match routes.exists(&owner.route) {
            Some(exists) => shared.state().record_swept(&id, owner, exists, now),
            None => is_complete = false,
        }
    }
    shared.state().sweep.finish(is_complete, now);
}
