//! Compares what a route wants with what one member is known to have. `apply` does the work that results. Pure.

use std::sync::Arc;

use tokio::time::Instant;

use super::{
    Done, PackedApi, Trouble,
    desired::{Entry, Want},
    document::{self, WantedVersion},
    dropped,
    observed::{DocumentState, LastServed, Observed},
};
use crate::{
    client::TykError,
    translate::Owner,
    verdict::{CertificateUse, Mode},
};

#[derive(Debug)]
pub(super) struct Write {
    pub(super) id: Arc<str>,
    /// The index of the entry in its batch.
    pub(super) entry: usize,
    pub(super) owner: Arc<Owner>,
    pub(super) api: Arc<PackedApi>,
    pub(super) wanted: WantedVersion,
    /// Tyk served the document for this owner before, so the batch checks only that the owner is the same.
    pub(super) known: bool,
    /// How often Tyk has renamed this version.
    pub(super) attempts: u32,
    /// The write repairs drift.
    pub(super) lost: bool,
    pub(super) last_served: Option<LastServed>,
    /// Tyk is known to have no document under this id.
    pub(super) lacking: bool,
    pub(super) exists: bool,
    /// The write turns a public API into an internal one.
    pub(super) hides: bool,
    /// The targets of a forwarder that the write turns into a leaf with another listen path. They take the rest of its requests.
    pub(super) released: Box<[Arc<str>]>,
    /// The gateway has loaded this version, so the write only replaces a file and needs no reload.
    pub(super) repeats: bool,
}

#[derive(Debug)]
pub(super) struct Removal {
    pub(super) id: Arc<str>,
    pub(super) entry: usize,
    pub(super) owner: Arc<Owner>,
    /// The gateway may have the file without having loaded it.
    pub(super) unloadable: bool,
    /// The gateway serves nothing under the id, so a placeholder only replaces a file. It stays until the doubt ends.
    pub(super) repeats: bool,
}

/// The id of a certificate to upload, and its source.
pub(super) type DueCertificate = (Arc<str>, CertificateUse);

/// The work for one entry, and the part of the result that needs no request.
#[derive(Debug, Default)]
pub(super) struct Due {
    pub(super) done: Done,
    pub(super) writes: Vec<Write>,
    pub(super) removals: Vec<Removal>,
    pub(super) certificates: Vec<DueCertificate>,
}

impl Due {
    pub(super) fn is_empty(&self) -> bool {
        self.writes.is_empty() && self.removals.is_empty() && self.certificates.is_empty()
    }

    /// Returns the result if all the work fails with one error.
    pub(super) fn fail_all(self, error: &TykError) -> Done {
        let mut done = self.done;
        let failed = |id: &str| (id.to_owned(), Trouble::Failed(error.clone()));
        done.troubled
            .extend(self.writes.iter().map(|due| failed(&due.id)));
        done.remaining
            .extend(self.removals.iter().map(|due| failed(&due.id)));
        for (id, _) in self.certificates {
            done.certificates.insert(id.to_string(), error.clone());
        }
        done
    }
}

/// What the difference is needed for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// To know whether the member serves the entry.
    Answer,
    /// For the entry with this index in a batch. Adds the changes that a late request may have undone.
    Batch(usize),
}

/// Returns the work that an entry needs on one member.
pub(super) fn diff(entry: &Entry, observed: &Observed, purpose: Purpose, now: Instant) -> Due {
    let comparison = Comparison {
        entry,
        observed,
        purpose,
        now,
    };
    let mut due = Due::default();
    for (id, want) in entry.wants() {
        match want {
            Want::Present { api, mark } => match comparison.plan_write(api, *mark) {
                Ok(write) => due.writes.extend(write),
                Err(trouble) => drop(due.done.troubled.insert(id.to_string(), trouble)),
            },
            Want::Absent | Want::Owed => match comparison.plan_removal(id) {
                Ok(removal) => due.removals.extend(removal),
                Err(trouble) => drop(due.done.remaining.insert(id.to_string(), trouble)),
            },
            Want::Keep | Want::Found | Want::Gone => {}
        }
    }
    let store = &observed.certificates;
    let is_due =
        |(id, used): &&DueCertificate| store.is_stored(id) != Some(true) || store.is_outdated(id, used);
    due.certificates = entry.certificates.iter().filter(is_due).cloned().collect();
    due
}

struct Comparison<'a> {
    entry: &'a Entry,
    observed: &'a Observed,
    purpose: Purpose,
    now: Instant,
}

impl Comparison<'_> {
    fn index(&self) -> usize {
        match self.purpose {
            Purpose::Answer => 0,
            Purpose::Batch(index) => index,
        }
    }

    /// Whether a late request may have left something else than `wanted` under an id.
    fn must_repeat(&self, id: &str, wanted: Option<u128>) -> bool {
        self.purpose != Purpose::Answer && self.observed.doubts.contradicts(id, wanted)
    }

    /// A gateway keeps a late write in a file that no read shows before the reload, so it is overwritten unseen.
    fn has_hidden_files(&self) -> bool {
        self.observed.mode == Mode::OpenSource
    }

    /// Returns `None` if the member serves the document, and an error while it is too early for another try.
    fn plan_write(&self, api: &Arc<PackedApi>, mark: u128) -> Result<Option<Write>, Trouble> {
        let (documents, owner) = (&self.observed.documents, &self.entry.owner);
        let old = documents.get(&api.id);
        let with_nonce = |nonce| match nonce {
            0 => WantedVersion { hash: mark, nonce },
            _ => WantedVersion::of(api, owner, &self.observed.here, nonce),
        };
        let mut write = Write {
            id: Arc::clone(&api.id),
            entry: self.index(),
            owner: Arc::clone(owner),
            api: Arc::clone(api),
            wanted: with_nonce(old.map_or(0, |old| old.nonce)),
            known: false,
            attempts: 0,
            lost: false,
            last_served: old.and_then(|old| old.last_served.as_deref().copied()),
            lacking: false,
            exists: false,
            hides: false,
            released: Box::default(),
            repeats: false,
        };
        let hash = write.wanted.hash;
        match old.map(|old| (&old.state, old.hash == hash)) {
            Some((DocumentState::Served(_) | DocumentState::Trusted, true)) => {
                match old.and_then(|old| old.dropped.as_deref()) {
                    Some((field, again)) if self.now < *again => return Err(dropped::explain(field)),
                    Some(_) => {}
                    None if self.must_repeat(&api.id, Some(hash)) => {
                        write.repeats = self.has_hidden_files();
                        write.known = write.repeats;
                    }
                    None => return Ok(None),
                }
            }
            Some((DocumentState::Renamed(renaming), true)) if self.now < renaming.again => {
                let path = renaming.path.clone();
                return Err(Trouble::Renamed { path });
            }
            Some((DocumentState::Renamed(renaming), true)) => {
                (write.attempts, write.known) = (renaming.attempts, true);
                write.wanted = with_nonce(write.wanted.nonce.wrapping_add(1));
            }
            Some((DocumentState::Served(_), false)) => write.known = true,
            Some((DocumentState::Unsure { lost } | DocumentState::Touched { lost }, _)) => write.lost = *lost,
            Some((DocumentState::Gone | DocumentState::NotLoaded, _)) => write.lacking = true,
            _ => {}
        }
        if let Some(error) = documents.backoff_error(&api.id, Some(hash), self.now) {
            return Err(Trouble::Failed(error));
        }
        write.exists = write.known;
        Ok(Some(write))
    }

    /// Returns `None` if the document is known to be gone.
    fn plan_removal(&self, id: &Arc<str>) -> Result<Option<Removal>, Trouble> {
        let documents = &self.observed.documents;
        let record = documents.get(id);
        // Any user can write an id into an annotation.
        if let Some(other) = record.filter(|record| record.owner.route != *self.entry.route()) {
            let owner = document::owner_name(&other.owner);
            return Err(Trouble::Foreign { owner });
        }
        let state = record.map(|record| &record.state);
        let repeats = match state {
            Some(DocumentState::Gone) if self.must_repeat(id, None) => self.has_hidden_files(),
            Some(DocumentState::Gone) => return Ok(None),
            _ => false,
        };
        if let Some(error) = documents.backoff_error(id, None, self.now) {
            return Err(Trouble::Failed(error));
        }
        Ok(Some(Removal {
            id: Arc::clone(id),
            entry: self.index(),
            owner: Arc::clone(&self.entry.owner),
            unloadable: repeats || state == Some(&DocumentState::NotLoaded),
            repeats,
        }))
    }
}
