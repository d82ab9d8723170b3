//! Writes documents and verifies that Tyk serves them. `inspect` has checked the owner of their ids before.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::{StreamExt as _, stream};
use reconcile_kit::backoff::doubled;
use tokio::time::Instant;

use super::{
    Batch,
    read::{Occupant, SummaryResult},
    reload::Witness,
};
use crate::{
    client::{TykError, TykErrorClass},
    sync::{
        PackedApi, Trouble,
        diff::Write,
        document,
        observed::{DocumentState, Renaming},
    },
    verdict::Mode,
};

/// First and longest wait before a document that Tyk renamed is written again.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(600));

impl Batch<'_> {
    /// Sends the writes whose host and path are free, and returns those that Tyk accepted.
    pub(super) async fn write_documents(
        &mut self,
        writes: Vec<Write>,
        going: &BTreeSet<Arc<str>>,
    ) -> Vec<Write> {
        let mut free = Vec::new();
        for write in writes {
            let (id, place) = (&*write.id, &write.api.place);
            let mut observed = self.shared.observed();
            let held = observed
                .documents
                .find_holder(self.mode, id, place, |other| going.contains(other));
            let Some((holder, theirs)) = held else {
                if !write.exists {
                    observed.documents.record_creation(id);
                }
                free.push(write);
                continue;
            };
            drop(observed);
            let message = format!(
                "host and path still belong to {holder} of {}, which has to go first; tried again then",
                theirs.route_title()
            );
            self.report_trouble(
                &write,
                Trouble::Failed(TykError::new(TykErrorClass::Failing, message)),
            );
        }
        let answers: Vec<_> = stream::iter(free)
            .map(|write| async {
                let (id, exists) = (&*write.id, write.exists);
                // The document lives only for this call: all documents of a batch together may not fit in memory.
                let document =
                    &document::render(&write.api, &write.owner, &self.shared.here, write.wanted.nonce);
                let put = self
                    .session
                    .call(|api| async move { api.write_document(id, document, exists).await });
                self.record_sending(&write.id);
                let answer = put.await;
                self.record_doubt(&write.id, Some(write.wanted.hash));
                (write, answer)
            })
            .buffer_unordered(self.settings.parallel)
            .collect()
            .await;
        let mut written = Vec::new();
        for (write, answer) in answers {
            match answer {
                Ok(()) if write.repeats => written.push(write),
                Ok(()) => {
                    self.changes += 1;
                    self.writes += 1;
                    self.wrote = true;
                    self.shared.observed().loading.record_write();
                    // A repair writes the mark that Tyk shows already, and so does the second write of an altered document.
                    if self.altered.is_some() && (write.known || !write.exists) {
                        let (id, mark) = (Arc::clone(&write.id), write.wanted.hash);
                        self.witness = Some(Witness { id, mark });
                    }
                    let change = if write.exists { "updated" } else { "created" };
                    self.log_change(change, write.entry, &write.id, &write.owner.route);
                    written.push(write);
                }
                Err(error) => {
                    self.record_possible_write(&error);
                    self.fail_write(&write, error);
                }
            }
        }
        written
    }

    /// Makes public APIs internal or narrower, once Tyk has accepted the APIs that take their place. Without those, their requests
    /// would fall through to a shorter path, perhaps one without authentication.
    pub(super) async fn hide_documents(
        &mut self,
        writes: Vec<Write>,
        going: &BTreeSet<Arc<str>>,
    ) -> Vec<Write> {
        let mut free = Vec::new();
        for write in writes {
            let apis = || {
                self.entries
                    .get(write.entry)
                    .into_iter()
                    .flat_map(|entry| entry.present())
            };
            let leads_here = |api: &&Arc<PackedApi>| {
                let is_step = |next: &Arc<PackedApi>| {
                    api.place.has_target(&next.id) && next.place.has_target(&write.id)
                };
                write.released.contains(&api.id) || api.place.has_target(&write.id) || apis().any(is_step)
            };
            let failure = apis()
                .filter(leads_here)
                .find_map(|api| self.find_failure(write.entry, &api.id));
            match failure {
                Some(trouble) => self.report_trouble(&write, trouble),
                None => free.push(write),
            }
        }
        self.write_documents(free, going).await
    }

    /// Checks that Tyk serves each written document under its path.
    pub(super) async fn verify_writes(&mut self, writes: Vec<Write>) {
        let mut left = writes;
        // Another node of several may answer, which reloads within its own tick.
        let waits = self.settings.settle.iter().copied().map(Some).chain([None]);
        for wait in waits.collect::<Vec<_>>() {
            let answers = self.read_and_compare(left).await;
            left = Vec::new();
            for (write, answer) in answers {
                left.extend(self.verify_write(write, answer, wait.is_none()));
            }
            match wait {
                Some(wait) if !left.is_empty() => tokio::time::sleep(wait).await,
                _ => return,
            }
        }
    }

    /// Writes altered documents once more. Later checks compare with the first read after a write, so an edit by another client
    /// right before that read would stay. A difference that comes back is Tyk's own spelling, or a `dropped` field.
    pub(super) async fn rewrite_altered(&mut self, going: &BTreeSet<Arc<str>>) {
        let altered = self.altered.take().unwrap_or_default();
        let written = self.write_documents(altered, going).await;
        if written.is_empty() {
            return;
        }
        match self.reload().await {
            Ok(()) => self.verify_writes(written).await,
            Err(error) => {
                for write in &written {
                    self.report_trouble(write, Trouble::Failed(error.clone()));
                }
            }
        }
    }

    /// Records one answer. Returns the write if another read is worthwhile.
    fn verify_write(&mut self, write: Write, answer: SummaryResult, last: bool) -> Option<Write> {
        match Occupant::of(answer, &write.owner) {
            Err(error) => self.fail_write(&write, error),
            Ok(Occupant::Foreign(owner)) => self.report_trouble(&write, Trouble::Foreign { owner }),
            Ok(Occupant::Nothing) if !last => return Some(write),
            Ok(Occupant::Nothing) => {
                self.report_trouble(&write, Trouble::NotLoaded);
                self.shared
                    .observed()
                    .documents
                    .set_state(&write.id, DocumentState::NotLoaded);
            }
            Ok(Occupant::Own(document)) if document.mark != Some(write.wanted.hash) => {
                if !last {
                    return Some(write);
                }
                let message = format!(
                    "{}: Tyk shows another version than was written a moment ago",
                    write.id
                );
                let error = TykError::new(TykErrorClass::Failing, message);
                self.report_trouble(&write, Trouble::Failed(error));
            }
            Ok(Occupant::Own(document)) => {
                if self.mode == Mode::Dashboard || *document.path == *write.api.path {
                    if !document.is_as_sent
                        && let Some(altered) = &mut self.altered
                    {
                        altered.push(Write {
                            exists: true,
                            repeats: false,
                            ..write
                        });
                        return None;
                    }
                    // It was lost or edited, and was written again.
                    if write.lost
                        && let Some(done) = self.done.get_mut(write.entry)
                    {
                        done.repaired.insert(write.id.to_string());
                    }
                    self.record_served(&write, &document);
                } else {
                    self.record_renamed(&write, document.path);
                }
            }
        }
        None
    }

    fn record_renamed(&mut self, write: &Write, path: String) {
        self.settings.meter.drifted(self.mode, "renamed");
        self.report_trouble(write, Trouble::Renamed { path: path.clone() });
        let wait = doubled(BACKOFF.0, BACKOFF.1, write.attempts);
        let renamed = DocumentState::Renamed(Box::new(Renaming {
            path,
            attempts: write.attempts + 1,
            again: Instant::now() + wait,
        }));
        let mut observed = self.shared.observed();
        observed
            .documents
            .record_version(&write.id, write.wanted, renamed);
    }
}
