//! Ties the readiness marker to one folder. A gateway can restart with an empty folder between any two calls. The guard is
//! written before all routes, so a gateway that still shows the guard has lost none of them.

use std::collections::BTreeSet;

use serde_json::Value;

use super::Batch;
use crate::{
    client::{TykError, TykErrorClass},
    sync::{
        Done, Trouble,
        diff::Write,
        document,
        marker::{GATE_ID, GUARD_ID, MARKER_ID},
        observed::DocumentState,
    },
};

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
            let mut observed = self.shared.observed();
            if observed.documents.served_ids().next().is_some() {
                observed.distrust_folder();
            }
        }
    }

    /// Fails unless the gateway shows the guard.
    async fn find_guard(&self) -> Result<(), TykError> {
        let guard = self.session.call(|api| async move { api.get(GUARD_ID).await });
        guard.await?.map(drop).ok_or_else(|| {
            self.shared.observed().distrust_folder();
            lost_error()
        })
    }

    /// Fails if a reload would let the routes of a Pod answer its probe.
    pub(super) async fn check_guard(&self) -> Result<(), TykError> {
        match self.readiness.needs_guard {
            true => self.find_guard().await,
            false => Ok(()),
        }
    }

    async fn write_gate(&self, gate: &Value) -> Result<(), TykError> {
        let write = self
            .session
            .call(|api| async move { api.write_document(GATE_ID, gate, true).await });
        write.await
    }

    /// Closes the gate for the next process of the Pod. The running one has passed it, so no reload is needed.
    pub(super) async fn close_gate(&mut self) {
        let Some(closed) = &self.readiness.closed_gate else {
            return;
        };
        let result = match self
            .session
            .call(|api| async move { api.get(GATE_ID).await })
            .await
        {
            Ok(Some(shown)) if document::mark(&shown) != document::mark(closed) => {
                self.write_gate(closed).await
            }
            answer => answer.map(drop),
        };
        match result {
            Ok(()) => self.readiness.closed_gate = None,
            Err(error) => self.readiness.error = Some(error),
        }
    }

    /// Opens the gate and writes the marker, as the last documents before the reload. Returns the marker if Tyk accepted it.
    pub(super) async fn write_marker(&mut self) -> Vec<Write> {
        let marker = self.marker.take();
        if marker.is_none() && self.readiness.open_gate.is_none() {
            return Vec::new();
        }
        if self.done.iter().any(Done::may_pass) || self.shared.observed().losses != self.readiness.losses {
            // This is no failure: the member plans the marker again once it has the results.
            let unsure = DocumentState::Unsure { lost: false };
            self.shared.observed().documents.set_state(MARKER_ID, unsure);
            return Vec::new();
        }
        let mut result = self.find_guard().await;
        if let (Ok(()), Some(open)) = (&result, &self.readiness.open_gate) {
            result = self.write_gate(open).await;
            self.wrote = true;
        }
        match result {
            Ok(()) => {
                self.readiness.open_gate = None;
                return self
                    .write_documents(Vec::from_iter(marker), &BTreeSet::new())
                    .await;
            }
            Err(error) => {
                marker.inspect(|marker| self.report_trouble(marker, Trouble::Failed(error.clone())));
                self.readiness.error = Some(error);
            }
        }
        Vec::new()
    }
}
