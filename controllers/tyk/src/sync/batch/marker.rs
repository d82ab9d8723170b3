//! Ties the readiness marker to one folder. A gateway can restart with an empty folder between any two calls. The guard is
//! written before all routes, so a gateway that still shows the guard has lost none of them.

use std::collections::BTreeSet;

use super::Batch;
use crate::{
    client::{TykError, TykErrorClass},
    sync::{
        Trouble,
        state::{DocumentState, Write},
    },
};

/// The ids lack the prefix of a route's API, so no sweep takes them for orphans.
pub(in crate::sync) const GUARD_ID: &str = "routewright-not-ready";
pub(in crate::sync) const MARKER_ID: &str = "routewright-ready";

pub(super) fn is_guard(write: &Write) -> bool {
    *write.id == *GUARD_ID
}

fn lost_error() -> TykError {
    TykError::new(TykErrorClass::Failing, "the Pod of Tyk has lost its APIs")
}

impl Batch<'_> {
    /// Takes the marker out of `writes`. If the guard is missing, the folder is new, and nothing that is known about it holds.
    pub(super) fn set_marker_aside(&mut self, writes: &mut Vec<Write>) {
        let creates = |write: &Write, id: &str| *write.id == *id && !write.exists;
        if let Some(at) = writes.iter().position(|write| creates(write, MARKER_ID)) {
            self.marker = Some(writes.remove(at));
        }
        if writes.iter().any(|write| creates(write, GUARD_ID)) {
            self.creates_guard = true;
            self.shared.state().doubt_documents();
        }
    }

    /// Fails unless the gateway shows the guard.
    async fn find_guard(&self) -> Result<(), TykError> {
        let guard = self.session.call(|api| async move { api.get(GUARD_ID).await });
        guard.await?.map(drop).ok_or_else(|| {
            self.shared.state().doubt_documents();
            lost_error()
        })
    }

    /// Fails if a reload would let the routes of a Pod that is not ready answer its probe.
    pub(super) async fn check_guard(&self) -> Result<(), TykError> {
        let needs_guard = self.shared.state().fill.needs_guard;
        match needs_guard && !self.creates_guard {
            true => self.find_guard().await,
            false => Ok(()),
        }
    }

    /// Whether Tyk has accepted every route that the marker waits for, in this batch or before.
    fn has_filled(&self) -> bool {
        let jobs = self.jobs.iter().zip(self.done.iter().skip(self.orphans.len()));
        let accepted = jobs.filter(|(queued, done)| !queued.reply.is_closed() && done.is_clean());
        let routes: BTreeSet<_> = accepted.map(|(queued, _)| &queued.job.owner.route).collect();
        self.shared.state().fill.is_complete_with(&routes)
    }

    /// Writes the marker, if the batch has one, as the last document before the reload. Returns the write if Tyk accepted it.
    pub(super) async fn write_marker(&mut self) -> Vec<Write> {
        let Some(marker) = self.marker.take() else {
            return Vec::new();
        };
        if !self.has_filled() {
            // This is no failure: the member sends the marker again once it has every answer.
            let unsure = DocumentState::Unsure { lost: false };
            self.shared.state().documents.set_state(MARKER_ID, unsure);
            return Vec::new();
        }
        let guard = match self.creates_guard {
            true => Err(lost_error()),
            false => self.find_guard().await,
        };
        match guard {
            Ok(()) => return self.write_documents(vec![marker], &BTreeSet::new()).await,
            Err(error) => self.report_trouble(&marker, Trouble::Failed(error)),
        }
        Vec::new()
    }
}
