//! Ties the readiness marker to one folder. A gateway can restart with an empty folder between any two calls. The guard is
//! written before all routes, so a gateway that still shows the guard has lost none of them.

use std::collections::BTreeSet;

use super::Batch;
use crate::{
    client::{TykError, TykErrorClass},
    sync::{Trouble, state::Write},
};

/// The ids lack the prefix of a route's API, so no sweep takes them for orphans.
pub(in crate::sync) const GUARD_ID: &str = "routewright-not-ready";
pub(in crate::sync) const MARKER_ID: &str = "routewright-ready";

impl Batch<'_> {
    /// Takes the marker out of `writes`. If the guard is missing, the folder is new, and nothing that is known about it holds.
    pub(super) fn set_marker_aside(&mut self, writes: &mut Vec<Write>) -> Option<Write> {
        let creates = |write: &Write, id: &str| *write.id == *id && !write.exists;
        let marker = writes.iter().position(|write| creates(write, MARKER_ID));
        let marker = marker.map(|at| writes.remove(at));
        if !writes.iter().any(|write| creates(write, GUARD_ID)) {
            return marker;
        }
        self.shared.state().doubt_documents();
        self.hold_back(&marker?);
        None
    }

    /// Writes the marker if the gateway still shows the guard. Returns the write if Tyk accepted it.
    pub(super) async fn write_marker(&mut self, marker: Write) -> Vec<Write> {
        let guard = self.session.call(|api| async move { api.get(GUARD_ID).await });
        match guard.await {
            Ok(Some(_)) => return self.write_documents(vec![marker], &BTreeSet::new()).await,
            Ok(None) => {
                self.shared.state().doubt_documents();
                self.hold_back(&marker);
            }
            Err(error) => self.fail_write(&marker, error),
        }
        Vec::new()
    }

    fn hold_back(&mut self, marker: &Write) {
        let error = TykError::new(TykErrorClass::Failing, "the Pod of Tyk has lost its APIs");
        self.report_trouble(marker, Trouble::Failed(error));
    }
}
