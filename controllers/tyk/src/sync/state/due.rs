//! Compares a job with the state, and lists the writes, removals and uploads that are due. `batch` performs them.

use std::{collections::BTreeSet, sync::Arc};

use tokio::time::Instant;

use super::{
    SyncState,
    documents::{DocumentState, LastServed},
    interner::{intern_id, intern_owner},
    schedule::Check,
};
use crate::{
    client::TykError,
    sync::{
        Done, Job, Trouble, compare,
        document::{self, PackedApi, WantedVersion},
        dropped,
    },
    translate::{Owner, certificate_id},
    verdict::CertificateUse,
};

#[derive(Debug)]
pub(crate) struct Write {
    pub(crate) id: Arc<str>,
    /// The index of the job in its batch.
    pub(crate) job: usize,
    pub(crate) owner: Arc<Owner>,
    pub(crate) api: Arc<PackedApi>,
    pub(crate) wanted: WantedVersion,
    /// Tyk served the document for this owner before, so the batch checks only that the owner is the same.
    pub(crate) known: bool,
    /// How often Tyk has renamed this version.
    pub(crate) attempts: u32,
    /// The write repairs drift.
    pub(crate) lost: bool,
    pub(crate) last_served: Option<LastServed>,
    /// Tyk is known to have no document under this id.
    pub(crate) lacking: bool,
    pub(crate) exists: bool,
    /// The write turns a public API into an internal one.
    pub(crate) hides: bool,
}

#[derive(Debug)]
pub(crate) struct Removal {
    pub(crate) id: Arc<str>,
    pub(crate) job: usize,
    pub(crate) owner: Arc<Owner>,
    /// The gateway has the file but has not loaded it.
    pub(crate) unloadable: bool,
}

/// The id of a certificate to upload, and its source.
pub(crate) type DueCertificate = (Arc<str>, CertificateUse);

/// The work for one job, and the part of the result that needs no request.
#[derive(Debug, Default)]
pub(crate) struct Due {
    pub(crate) done: Done,
    pub(crate) writes: Vec<Write>,
    pub(crate) removals: Vec<Removal>,
    pub(crate) certificates: Vec<DueCertificate>,
}

impl Due {
    pub(crate) fn is_empty(&self) -> bool {
        self.writes.is_empty() && self.removals.is_empty() && self.certificates.is_empty()
    }

    /// Returns the result of the job if all its work fails with one error.
    pub(crate) fn fail_all(self, error: &TykError) -> Done {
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

impl SyncState {
    /// Returns the work that a job still needs.
    ///
    /// `org` is the organisation of the job's connection, for the ids of certificates: several organisations may share one
    /// open-source gateway. `in_batch` is the job's index if a batch does the work now; its documents then count as touched.
    pub(crate) fn plan_job(&mut self, job: &Job, org: &str, in_batch: Option<usize>, now: Instant) -> Due {
        let mut due = Due::default();
        let owner = intern_owner(&job.owner);
        let route = &owner.route;
        let mut named = self.plan_writes(job, &owner, in_batch, now, &mut due);
        let mut asked = self.plan_removals(job, &named, in_batch, now, &mut due);
        // An id that a job wants removed is the route's own only if a record says so: a read has found the route's owner
        // key on the document, or the route wrote it. Any user can write an id into an annotation.
        asked.retain(|id| self.documents.belongs_to(id, route));
        named.extend(asked);
        let certificates = self.plan_certificates(job, org, now, &mut due);
        for id in self.documents.replace_ids(route, named) {
            // An id that the route no longer names is remembered until its document is confirmed to be gone.
            match self.documents.state(&id) {
                Some(DocumentState::Gone) => self.forget_document(&id),
                _ => self.documents.attach(&id, route),
            }
        }
        self.replace_certificates(route, certificates);
        due
    }

    /// Returns the ids of all APIs of the job.
    fn plan_writes(
        &mut self,
        job: &Job,
        owner: &Arc<Owner>,
        in_batch: Option<usize>,
        now: Instant,
        due: &mut Due,
    ) -> BTreeSet<Arc<str>> {
        for api in &job.apis {
            let id = intern_id(&api.id);
            let old = self.documents.get(&id);
            let nonce = old.map_or(0, |old| old.nonce);
            let document = document::render(api, &job.owner, &self.here, nonce);
            let wanted = WantedVersion::read(&document, nonce);
            let hash = wanted.hash;
            let mut write = Write {
                id: Arc::clone(&id),
                job: in_batch.unwrap_or_default(),
                owner: Arc::clone(owner),
                api: Arc::clone(api),
                wanted,
                known: false,
                attempts: 0,
                lost: false,
                last_served: old.and_then(|old| old.last_served.as_deref().copied()),
                lacking: false,
                exists: false,
                hides: false,
            };
            match old.map(|old| (&old.state, old.hash == write.wanted.hash)) {
                Some((DocumentState::Served(_) | DocumentState::Trusted, true)) => {
                    match old.and_then(|old| old.dropped.as_deref()) {
                        Some((field, again)) if now < *again => {
                            due.done.troubled.insert(api.id.clone(), dropped::explain(field));
                            continue;
                        }
                        Some(_) => {}
                        None => continue,
                    }
                }
                None if job.trusted => {
                    let normal = compare::normal_digest(&document);
                    self.documents
                        .record_wanted(&id, owner, &write.wanted, DocumentState::Trusted, normal);
                    self.schedule.insert_trusted(Check::Api(id), now);
                    continue;
                }
                Some((DocumentState::Renamed(renaming), true)) if now < renaming.again => {
                    let path = renaming.path.clone();
                    due.done
                        .troubled
                        .insert(api.id.clone(), Trouble::Renamed { path });
                    continue;
                }
                Some((DocumentState::Renamed(renaming), true)) => {
                    (write.attempts, write.known) = (renaming.attempts, true);
                    write.wanted =
                        WantedVersion::of(api, &job.owner, &self.here, write.wanted.nonce.wrapping_add(1));
                }
                Some((DocumentState::Served(_), false)) => write.known = true,
                Some((DocumentState::Unsure { lost } | DocumentState::Touched { lost }, _)) => {
                    write.lost = *lost
                }
                Some((DocumentState::Gone | DocumentState::NotLoaded, _)) => write.lacking = true,
                _ => {}
            }
            if let Some(error) = self.documents.backoff_error(&id, Some(hash), now) {
                due.done.troubled.insert(api.id.clone(), Trouble::Failed(error));
                continue;
            }
            write.exists = write.known;
            if in_batch.is_some() {
                let state = DocumentState::Touched { lost: write.lost };
                self.documents.record_wanted(&id, owner, &write.wanted, state, 0);
                self.schedule.cancel_api(&id);
            }
            due.writes.push(write);
        }
        job.apis.iter().map(|api| intern_id(&api.id)).collect()
    }

    /// Returns the ids that the job may ask to remove.
    fn plan_removals(
        &mut self,
        job: &Job,
        named: &BTreeSet<Arc<str>>,
        in_batch: Option<usize>,
        now: Instant,
        due: &mut Due,
    ) -> BTreeSet<Arc<str>> {
        let route = &job.owner.route;
        let mut asked: BTreeSet<Arc<str>> = BTreeSet::new();
        for id in &job.remove {
            let id = intern_id(id);
            // An id that this process knows to be another route's is neither asked for nor taken for this one's.
            let other = self.documents.get(&id).map(|record| Arc::clone(&record.owner));
            if let Some(other) = other.filter(|other| other.route != *route) {
                let owner = document::owner_name(&other);
                due.done
                    .remaining
                    .insert(id.to_string(), Trouble::Foreign { owner });
                continue;
            }
            if named.contains(&id) || !asked.insert(Arc::clone(&id)) {
                continue;
            }
            if let Some(error) = self.documents.backoff_error(&id, None, now) {
                due.done.remaining.insert(id.to_string(), Trouble::Failed(error));
                continue;
            }
            due.removals.extend(self.plan_removal(id, &job.owner, in_batch));
        }
        asked
    }

    /// Returns `None` if the document is known to be gone.
    fn plan_removal(&mut self, id: Arc<str>, owner: &Owner, in_batch: Option<usize>) -> Option<Removal> {
        let state = self.documents.state(&id);
        if state == Some(&DocumentState::Gone) {
            return None;
        }
        let unloadable = state == Some(&DocumentState::NotLoaded);
        if in_batch.is_some() && state.is_some() {
            self.documents
                .set_state(&id, DocumentState::Touched { lost: false });
            self.schedule.cancel_api(&id);
        }
        Some(Removal {
            id,
            job: in_batch.unwrap_or_default(),
            owner: intern_owner(owner),
            unloadable,
        })
    }

    /// Returns the ids of all certificates of the job.
    fn plan_certificates(&mut self, job: &Job, org: &str, now: Instant, due: &mut Due) -> BTreeSet<Arc<str>> {
        let mut certificates = BTreeSet::new();
        for used in &job.certificates {
            let id: Arc<str> = certificate_id(org, &used.certificate).into();
            certificates.insert(Arc::clone(&id));
            match self.certificates.is_stored(&id) {
                _ if self.certificates.is_outdated(&id, used) => {}
                Some(true) => continue,
                None if job.trusted => {
                    self.certificates.record_chain(&id, used, false);
                    self.certificates.record_stored(&id);
                    self.schedule.insert_trusted(Check::Certificate(id), now);
                    continue;
                }
                Some(false) | None => {}
            }
            due.certificates.push((id, used.clone()));
        }
        certificates
    }

    /// Returns the work for an orphan job, without recording its route again.
    pub(crate) fn plan_orphan_job(&mut self, job: &Job, index: usize) -> Due {
        let mut due = Due::default();
        for id in &job.remove {
            let id: Arc<str> = id.as_str().into();
            // A route may have claimed the id since the job was built.
            if self.orphans.contains(&id) {
                due.removals
                    .extend(self.plan_removal(id, &job.owner, Some(index)));
            }
        }
        due
    }
}
