//! Gives a member the kept APIs that it lacks. No model has those documents: the route is paused, wrong, or not restored yet.
//! Without the copy, its requests would go to a shorter prefix, perhaps one without authentication.

use std::sync::Arc;

use crate::{
    client::{TykError, TykErrorClass},
    sync::{
        Done, PackedApi, Trouble,
        desired::{Entry, Want},
        document,
        fleet::Fleet,
        member::{Member, WorkingLink},
        roster::Standing,
    },
};

/// The entries of a batch, with copies in place of their kept APIs.
pub(super) struct Borrowed {
    pub(super) entries: Vec<Arc<Entry>>,
    /// The index of the entry, the id and the error of each copy that could not be read.
    pub(super) failures: Vec<(usize, Arc<str>, TykError)>,
}

impl Borrowed {
    pub(super) fn report_failures(self, results: &mut [Done]) {
        for (index, id, error) in self.failures {
            if let Some(done) = results.get_mut(index) {
                let error = TykError::new(TykErrorClass::Failing, error.message);
                done.troubled.insert(id.to_string(), Trouble::Failed(error));
            }
        }
    }
}

/// Reads a document of the route from the first source that has it. Fails if a source that may have it does not answer.
async fn read_copy(sources: &[WorkingLink], id: &str, entry: &Entry) -> Result<Option<PackedApi>, TykError> {
    let mut found = Ok(None);
    for source in sources {
        match source.client.get(id).await {
            Ok(Some(shown)) if document::is_owned_by(&shown, &entry.owner) => {
                return Ok(Some(PackedApi::of_copy(id, shown)));
            }
            Ok(_) => {}
            Err(error) => found = Err(error),
        }
    }
    found
}

fn list_missing(member: &Member, entry: &Entry) -> Vec<Arc<str>> {
    let progress = member.progress();
    let observed = member.shared.observed();
    // Until its own sweep, the member may still prove that an orphan is no part of a restore.
    let may_copy = entry.orphan.is_none() || progress.sweep.is_done;
    let kept = entry.wants().filter(|(_, want)| may_copy && **want == Want::Keep);
    let missing = kept.filter(|(id, _)| member.may_lack(&progress, &observed, id));
    missing.map(|(id, _)| Arc::clone(id)).collect()
}

/// Whether an orphan must not spread: a member came without it, and nothing shows that this member had lost its folder.
fn may_be_deleted(members: &[Arc<Member>], id: &str) -> bool {
    let has_live_routes = |member: &Arc<Member>| member.progress().sweep.has_inherited_live;
    members.iter().any(|member| member.came_without(id)) && !members.iter().any(has_live_routes)
}

pub(super) async fn borrow_copies(fleet: &Fleet, member: &Arc<Member>, entries: &[Arc<Entry>]) -> Borrowed {
    let members = fleet.list_members();
    let serving = members
        .iter()
        .filter(|other| !Arc::ptr_eq(other, member) && other.standing() != Standing::Unready);
    let sources: Vec<WorkingLink> = serving
        .filter_map(|other| other.progress().links.choose(None)?.working())
        .collect();
    let mut borrowed = Borrowed {
        entries: entries.to_vec(),
        failures: Vec::new(),
    };
    for (index, entry) in borrowed.entries.iter_mut().enumerate() {
        for id in list_missing(member, entry) {
            if entry.orphan.is_some() && may_be_deleted(&members, &id) {
                continue;
            }
            match read_copy(&sources, &id, entry).await {
                Ok(Some(copy)) => Arc::make_mut(entry).serve(&Arc::new(copy), &fleet.here),
                Ok(None) => {}
                Err(error) => borrowed.failures.push((index, id, error)),
            }
        }
    }
    borrowed
}
