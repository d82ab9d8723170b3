//! Gives a member the kept APIs that it lacks. No model has those documents: the route is paused, wrong, or not restored yet.
//! Without the copy, its requests would go to a shorter prefix, perhaps one without authentication.

use std::sync::Arc;

use crate::{
    client::{TykError, TykErrorClass},
    sync::{
        Done, PackedApi, Trouble,
        desired::{Entry, Want},
        document::{self, Summary},
        fleet::Fleet,
        marker::MARKER_ID,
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
                let error = match error.class {
                    TykErrorClass::NoConnection => error,
                    _ => TykError::new(TykErrorClass::Failing, error.message),
                };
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

/// Whether a held route would get 404 from a new Pod. A Pod with the marker shows that the missing API was never served.
async fn would_stay_empty(member: &Member, sources: &[WorkingLink], entry: &Entry) -> bool {
    if !entry.is_held || !member.wants_marker || member.shared.observed().serves(MARKER_ID) {
        return false;
    }
    for source in sources {
        if matches!(source.client.get(MARKER_ID).await, Ok(Some(_))) {
            return false;
        }
    }
    true
}

/// Gives the APIs of a new Pod the stored certificates that a sibling serves in place of those without a key.
async fn borrow_certificates(
    fleet: &Fleet,
    member: &Member,
    sources: &[WorkingLink],
    entry: &mut Arc<Entry>,
) {
    let keyless = entry
        .certificates
        .iter()
        .filter(|(_, used)| !used.certificate.has_key());
    let keyless: Vec<Arc<str>> = keyless.map(|(id, _)| Arc::clone(id)).collect();
    let is_new = |api: &&Arc<PackedApi>| !keyless.is_empty() && !member.shared.observed().serves(&api.id);
    let new: Vec<Arc<PackedApi>> = entry.present().filter(is_new).cloned().collect();
    for api in new {
        let Ok(Some(copy)) = read_copy(sources, &api.id, entry).await else {
            continue;
        };
        let shown = Summary::of(&copy.unpack().document);
        let is_keyless = |id: &str| keyless.iter().any(|other| **other == *id);
        if let Some(api) = document::keep_certificates(&api, &shown, is_keyless) {
            Arc::make_mut(entry).serve(&Arc::new(api), &fleet.here);
        }
    }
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
                Ok(None) if would_stay_empty(member, &sources, entry).await => {
                    let why = "no ready Pod has a copy, and its OperatorContext is missing or invalid";
                    let error = TykError::new(TykErrorClass::NoConnection, why);
                    borrowed.failures.push((index, id, error));
                }
                Ok(None) => {}
                Err(error) => borrowed.failures.push((index, id, error)),
            }
        }
        borrow_certificates(fleet, member, &sources, entry).await;
    }
    borrowed
}
