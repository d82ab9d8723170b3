//! Decides whether the answer to a check shows drift. The route is notified and repairs the drift with its next job.

use std::sync::Arc;

use serde_json::Value;
use tokio::time::Instant;
use tracing::warn;

use super::{
    compare, document,
    shared::Shared,
    state::{DocumentRecord, DocumentState},
};
use crate::verdict::Mode;

/// Records the check of a document, unless its record has changed since `version`.
pub(super) fn record_document(shared: &Shared, id: &Arc<str>, version: u64, document: Option<&Value>) {
    let (settings, mode) = (shared.settings(), shared.mode);
    let mut state = shared.state();
    let current = |record: &&DocumentRecord| record.version == version;
    if document.is_none()
        && mode == Mode::OpenSource
        && state.documents.get(id).filter(current).is_some()
        && !state.record_miss(id, Instant::now(), settings)
    {
        return;
    }
    let Some(record) = state.documents.get(id).filter(current) else {
        return;
    };
    let route = record.owner.route.clone();
    let trusted = record.state == DocumentState::Trusted;
    let drift = match document {
        None => Some("lost"),
        Some(document) if !document::is_owned_by(document, &record.owner) => Some("foreign"),
        Some(document) if document::nonce(document) != record.nonce && trusted => {
            // An earlier process changed the document for a path that Tyk had renamed, and the mark covers both. Only
            // the reconcile that submits the document knows whether this is the wanted version.
            state.record_hit();
            state.mark_unsure(id, false);
            return;
        }
        Some(document) if document::mark(document) != Some(record.hash) => Some("changed"),
        Some(document) if trusted && compare::normal_digest(document) != record.normal => {
            // Edited while no process looked, or changed by Tyk in a way that is not known here.
            state.record_hit();
            state.mark_unsure(id, false);
            return;
        }
        Some(document) => {
            let digest = document::shown_digest(document);
            match record.state {
                DocumentState::Served(old) if old != digest && record.should_revert_edits() => {
                    Some("changed")
                }
                _ => None,
            }
        }
    };
    let Some(drift) = drift else {
        let digest = document.map(document::shown_digest).unwrap_or_default();
        state.record_hit();
        state.record_unchanged(id, digest, settings.next_check_at());
        settings.meter.record_sync(mode);
        return;
    };
    settings.meter.drifted(mode, drift);
    warn!(api = &**id, %route, tyk = %shared.url, "Tyk API {drift}: its route is looked at again");
    state.record_drift(id);
    if drift == "lost" {
        if state.record_loss() {
            warn!(tyk = %shared.url, "Tyk has lost its APIs; all of them are written again");
        }
    } else {
        state.record_hit();
    }
}

pub(super) fn record_certificate(shared: &Shared, id: &Arc<str>, is_stored: bool) {
    let mut state = shared.state();
    if is_stored {
        state.record_certificate_stored(id, shared.settings());
    } else {
        shared.settings().meter.drifted(shared.mode, "lost");
        state.schedule.hasten_certificates(Instant::now());
        for route in state.record_certificate_missing(id) {
            state.notifications.enqueue_route(&route);
        }
    }
}
