//! The sweep: lists a member, and finds the owner of each document that is not known. Only a batch removes documents.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::time::Instant;

use crate::{
    client::{Signed, TykClient, TykError},
    objects::Key,
    sync::{
        desired::Want,
        fleet::Fleet,
        member::Member,
        observed::{Check, DocumentState},
        shared::Shared,
    },
    translate::{ID, Owner},
    verdict::Mode,
};

/// Returns the documents of an installation (cluster and controllerName) with their owners. If the list shows no owners, reads
/// each unknown document at the rate of the drift checks.
pub(super) async fn list_own(
    shared: &Shared,
    api: &dyn TykClient,
    (cluster, controller): &(String, String),
) -> Result<BTreeMap<String, Owner>, TykError> {
    let settings = shared.settings();
    let pause = Duration::from_secs(1) / settings.checks_per_second.max(1);
    // A gateway lists only what it has loaded: it may be starting, or an earlier process may have crashed between a write
    // and its reload.
    if !shared.observed().loading.is_reloaded_within(settings.proof) {
        api.reload().await?;
    }
    let mut found = BTreeMap::new();
    let mut all = api.list().await?;
    if shared.seams.routes().is_none_or(|routes| routes.has_policies()) {
        all.extend(api.list_policies().await?);
    }
    // Our ids have this prefix. A document without it is foreign, even if it names us as its owner.
    for listed in all.into_iter().filter(|listed| listed.id.starts_with(ID)) {
        let is_known = shared.observed().documents.get(&listed.id).is_some();
        let owner = match listed.signed {
            Signed::By(owner) => Some(owner),
            Signed::NotShown if !is_known => {
                tokio::time::sleep(pause).await;
                api.get(&listed.id)
                    .await?
                    .and_then(|document| Owner::of(&document))
            }
            Signed::Not | Signed::NotShown => None,
        };
        let own = owner.filter(|owner| owner.cluster == *cluster && owner.controller == *controller);
        found.extend(own.map(|owner| (listed.id, owner)));
    }
    Ok(found)
}

/// Records the result of a sweep. Returns the routes that must decide about a document.
pub(super) fn record_found(fleet: &Fleet, member: &Member, found: BTreeMap<String, Owner>) -> Vec<Key> {
    let now = Instant::now();
    let mut state = fleet.state();
    let mut progress = member.progress();
    let mut observed = member.shared.observed();
    // The sweep's reload may have loaded a late deletion of an earlier leader. A Dashboard's list does not show all owners.
    let is_missing = |id: &&Arc<str>| id.starts_with(ID) && !found.contains_key(&***id);
    let served = observed
        .documents
        .served_ids()
        .filter(|_| observed.mode == Mode::OpenSource);
    for id in Vec::from_iter(served.filter(is_missing).cloned()) {
        observed.schedule_check(Check::Api(id), now);
    }
    let mut finds = Vec::new();
    for (id, owner) in found {
        let record = observed.documents.get(&id);
        if record.is_none_or(|record| !record.was_created) {
            progress.sweep.has_inherited = true;
            progress.sweep.has_inherited_live |= fleet
                .seams
                .routes()
                .and_then(|routes| routes.exists(&owner.route))
                == Some(true);
        }
        if record.is_none() {
            let entry = state.desired.get(&owner.route);
            let known_id = entry.and_then(|entry| entry.wants().find(|(other, _)| ***other == *id));
            let id = known_id.map_or_else(|| id.as_str().into(), |(id, _)| Arc::clone(id));
            let owner = Arc::new(owner);
            observed
                .documents
                .record_unread(&id, &owner, DocumentState::Found);
            finds.push((id, owner));
        }
    }
    progress.sweep.record_success(now);
    drop((observed, progress));
    let routes = fleet.record_finds(&mut state, finds);
    // Copies of the orphans that are spared have waited for this sweep.
    for entry in state
        .desired
        .list_unfinished()
        .iter()
        .filter(|entry| entry.has(&Want::Keep))
    {
        member.take_up(entry, true, now);
    }
    routes.into_iter().collect()
}
