//! Reads every id before the batch changes it, and drops the work that is needless or would touch another owner's document.

use std::{collections::BTreeSet, sync::Arc};

use super::{
    Batch,
    order::Going,
    read::{Occupant, SummaryResult},
    remove::is_placeholder,
};
use crate::{
    sync::{
        Trouble,
        desired::{Entry, OrphanOrigin},
        diff::{Removal, Write},
        document::{Summary, WantedVersion},
        observed::DocumentState,
    },
    verdict::Mode,
};

impl Batch<'_> {
    /// Returns the writes to send.
    pub(super) async fn inspect_writes(&mut self, writes: Vec<Write>) -> Vec<Write> {
        let mut left = Vec::new();
        for (mut write, answer) in self.read_before_writes(writes).await {
            match Occupant::of(answer, &write.owner) {
                Err(error) => self.fail_write(&write, error),
                Ok(Occupant::Nothing) => left.push(Write {
                    exists: false,
                    repeats: false,
                    ..write
                }),
                Ok(Occupant::Foreign(owner)) => {
                    self.report_trouble(&write, Trouble::Foreign { owner });
                }
                Ok(Occupant::Own(document)) => {
                    self.shared.observed().record_alias(&document);
                    write.repeats &= document.mark == Some(write.wanted.hash);
                    write.hides = write.api.is_internal && !document.is_internal;
                    if write.api.place.targets.is_empty() && *write.api.path != *document.path {
                        write.released = document.place.targets.clone();
                    }
                    if let Some(api) = self.find_fallback(&write, &document) {
                        left.extend(self.write_fallback(write, api, &document));
                        continue;
                    }
                    match write.known {
                        // Tyk served an earlier version, so this write is an update.
                        true => left.push(write),
                        false => left.extend(self.skip_if_current(write, &document)),
                    }
                }
            }
        }
        left
    }

    /// Returns the removals to send.
    pub(super) async fn inspect_removals(&mut self, removals: Vec<Removal>) -> Vec<Going> {
        let mut going = Vec::new();
        let answers = self.read_ids(removals, |removal| &removal.id).await;
        let answers = self.reread_missing(answers).await;
        for (mut removal, answer) in self.confirm_missing(answers).await {
            match Occupant::of(answer, &removal.owner) {
                Err(error) => self.fail_removal(&removal, error),
                Ok(Occupant::Foreign(owner)) => self.report_remaining(&removal, Trouble::Foreign { owner }),
                // The route wants it by another name of this Tyk: the removal asks for nothing.
                Ok(Occupant::Own(document)) if self.is_wanted_elsewhere(&removal, &document) => {
                    self.shared.observed().record_gone(&removal.id, &removal.owner);
                }
                Ok(Occupant::Nothing) if !removal.unloadable => {
                    self.shared.observed().record_gone(&removal.id, &removal.owner);
                }
                Ok(found) => {
                    let touched = DocumentState::Touched { lost: false };
                    let mut observed = self.shared.observed();
                    observed
                        .documents
                        .record_unread(&removal.id, &removal.owner, touched);
                    if let Occupant::Own(document) = found {
                        observed.record_alias(&document);
                        removal.repeats &= is_placeholder(&removal.id, &document);
                        going.push((removal, Some(document)));
                    } else {
                        going.push((removal, None));
                    }
                }
            }
        }
        going
    }

    /// Whether the latest version of a document could spare it from removal. Otherwise any loaded version of the route is
    /// reason enough to delete the id, and an id that Tyk does not show is read again after a reload.
    pub(super) fn depends_on_version(&self, removal: &Removal) -> bool {
        let entry = self.entries.get(removal.entry);
        let may_be_spared = |entry: &Arc<Entry>| entry.orphan.is_some() || !entry.wanted_elsewhere.is_empty();
        !removal.repeats && (removal.unloadable || entry.is_some_and(may_be_spared))
    }

    /// Whether a document that is to go from this Tyk was written by another name of it, and is wanted by that name.
    fn is_wanted_elsewhere(&self, removal: &Removal, document: &Summary) -> bool {
        let Some(there) = document.other_name(&self.shared.here) else {
            return false;
        };
        match self.orphan_origin(removal.entry) {
            // Its route is gone and wants nothing.
            Some(OrphanOrigin::Swept) => false,
            // A new route of the same name may want it by the other name, and this Tyk cannot know.
            Some(OrphanOrigin::Forgotten(_)) => true,
            None => self.entries.get(removal.entry).is_some_and(|entry| {
                let here = |(tyk, id): &(String, String)| tyk == there && **id == *removal.id;
                entry.wanted_elsewhere.iter().any(here)
            }),
        }
    }

    /// Reads the ids of writes. A gateway that is starting answers before it has loaded its files, so unless the gateway is
    /// known to have loaded them, the missing ids are read again after a reload.
    async fn read_before_writes(&mut self, writes: Vec<Write>) -> Vec<(Write, SummaryResult)> {
        let loaded = self.loaded || self.mode == Mode::Dashboard;
        let seemed_loaded = loaded || self.has_loaded(&writes).await;
        let answers = self.read_and_compare(writes).await;
        if loaded {
            return answers;
        }
        let is_missing = |answer: &SummaryResult| matches!(answer, Ok(None));
        // A served document that goes missing is a sign of a restart.
        if seemed_loaded
            && !answers
                .iter()
                .any(|(write, answer)| write.known && is_missing(answer))
        {
            return answers;
        }
        let (unseen, mut sure): (Vec<_>, Vec<_>) = answers
            .into_iter()
            .partition(|(write, answer)| is_missing(answer) && !write.lacking);
        if unseen.is_empty() {
            return sure;
        }
        let unseen = unseen.into_iter().map(|(write, _)| write);
        match self.reload().await {
            Ok(()) => sure.extend(self.read_and_compare(unseen.collect()).await),
            Err(error) => sure.extend(unseen.map(|write| (write, Err(error.clone())))),
        }
        sure
    }

    /// Whether the gateway has loaded its files, as far as new ids among `writes` need to know: it shows another document.
    async fn has_loaded(&self, writes: &[Write]) -> bool {
        let unsure = |write: &Write| !write.known && !write.lacking;
        if !writes.iter().any(unsure) {
            return true;
        }
        let neighbour = {
            let observed = self.shared.observed();
            if observed.loading.has_shown_within(self.settings.proof) {
                return true;
            }
            let written: BTreeSet<&str> = writes.iter().map(|write| &*write.id).collect();
            let mut served = observed.documents.served_ids();
            served.find(|&id| !written.contains(&**id)).cloned()
        };
        let Some(neighbour) = neighbour else {
            return false;
        };
        let answers = self.read_ids(vec![neighbour], |id| id).await;
        answers.iter().any(|(_, answer)| matches!(answer, Ok(Some(_))))
    }

    /// Reads missing ids again after a reload: a gateway that is starting does not show documents that it still has.
    async fn reread_missing(
        &mut self,
        answers: Vec<(Removal, SummaryResult)>,
    ) -> Vec<(Removal, SummaryResult)> {
        if self.loaded || self.mode == Mode::Dashboard {
            return answers;
        }
        let (unseen, mut sure): (Vec<_>, Vec<_>) = answers
            .into_iter()
            .partition(|(removal, answer)| matches!(answer, Ok(None)) && !removal.unloadable);
        if unseen.is_empty() {
            return sure;
        }
        let unseen = unseen.into_iter().map(|(removal, _)| removal);
        match self.reload().await {
            Ok(()) => sure.extend(self.read_ids(unseen.collect(), |removal| &removal.id).await),
            Err(error) => sure.extend(unseen.map(|removal| (removal, Err(error.clone())))),
        }
        sure
    }

    /// Compares a write with the route's document in Tyk. Returns `None` if Tyk already has the wanted version.
    fn skip_if_current(&mut self, mut write: Write, document: &Summary) -> Option<Write> {
        write.exists = true;
        let nonce = document.nonce;
        let with_nonce = |nonce| WantedVersion::of(&write.api, &write.owner, &self.shared.here, nonce);
        if nonce != write.wanted.nonce {
            write.wanted = with_nonce(nonce);
        }
        let mark = document.mark;
        let last_served = write.last_served.filter(|last| Some(last.hash) == mark);
        if mark != Some(write.wanted.hash) {
            // The last version is back, as after the start of a gateway: this write is an update, not a repair.
            if last_served.is_some_and(|last| last.digest.is_none_or(|digest| digest == document.digest)) {
                write.lost = false;
            }
            return Some(write);
        }
        if self.mode == Mode::OpenSource && *document.path != *write.api.path {
            // Renamed once: the path comes back with a changed document only.
            write.wanted = with_nonce(nonce.wrapping_add(1));
            return Some(write);
        }
        let same = match last_served.and_then(|last| last.digest) {
            // Found edited since it was written: it is written again, unless it is what it was before.
            Some(digest) => document.digest == digest,
            // An edit in Tyk leaves the mark as it is.
            None => document.is_as_sent,
        };
        if !same {
            write.lost = true;
            return Some(write);
        }
        self.record_served(&write, document);
        None
    }
}
