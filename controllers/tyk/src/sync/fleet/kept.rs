//! Copies the APIs that a route keeps to the members that have joined since. No model has those documents: the route is
//! paused, or is wrong now. Without the copy, its requests would go to a shorter prefix, perhaps one without authentication.

use std::sync::Arc;

use super::{member::Member, roster::Standing};
use crate::{
    sync::{Job, PackedApi, Untouched, document},
    translate::Owner,
};

/// Reads a document of the route from the first member that has it. Fails if a member that may have it does not answer.
async fn read_kept(sources: &[&Arc<Member>], id: &str, owner: &Owner) -> Result<Option<PackedApi>, ()> {
    let mut found = Ok(None);
    for source in sources {
        match source.read(id).await {
            Ok(Some(shown)) if document::is_owned_by(&shown, owner) => {
                return Ok(Some(document::repack(id, shown)));
            }
            Ok(_) => {}
            Err(_) => found = Err(()),
        }
    }
    found
}

/// Brings one member up to date with what a reconcile leaves alone. `members` is its fleet.
pub(super) async fn catch_up(member: &Arc<Member>, members: &[Arc<Member>], untouched: &Untouched) {
    let Untouched { owner, kept, busy } = untouched;
    let is_source = |other: &&Arc<Member>| {
        !Arc::ptr_eq(other, member) && other.standing() != Standing::Unready && other.is_up()
    };
    let (mut apis, mut is_complete) = (Vec::new(), true);
    for (_, id) in kept
        .iter()
        .filter(|(tyk, id)| tyk == member.tyk() && member.may_lack(id))
    {
        let sources: Vec<_> = members.iter().filter(is_source).collect();
        match read_kept(&sources, id, owner).await {
            Ok(api) => apis.extend(api.map(Arc::new)),
            Err(()) => is_complete = false,
        }
    }
    if !apis.is_empty() {
        let job = Job {
            apis,
            ..Job::new(owner.clone())
        };
        is_complete &= member.write_copies(job).await;
    }
    if is_complete && !busy.iter().any(|tyk| tyk == member.tyk()) {
        member.settle(&owner.route);
    }
}
