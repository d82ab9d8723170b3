//! Decides whether the answer to a check shows drift. The next batch repairs it.

use std::sync::Arc;

use serde_json::Value;
use tokio::time::Instant;
use tracing::warn;

use crate::{
    sync::{
        compare,
        desired::Want,
        document,
        fleet::Fleet,
        observed::{DocumentRecord, DocumentState},
        shared::Shared,
    },
    verdict::Mode,
};

/// Whether a document that a status vouched for still holds all that its route wants.
fn is_as_wanted(fleet: &Fleet, record: &DocumentRecord, id: &str, shown: &Value) -> bool {
    let entry = fleet.state().desired.get(&record.owner.route).cloned();
    match entry.as_ref().and_then(|entry| entry.get(id)) {
        Some(Want::Present { api, .. }) => {
            compare::contains_sent(shown, &document::render(api, &record.owner, &fleet.here, 0))
        }
        _ => true,
    }
}

/// Records the check of a document, unless its record has changed since `version`.
pub(super) fn record_document(
    fleet: &Fleet,
    shared: &Shared,
    id: &Arc<str>,
    version: u64,
    shown: Option<&Value>,
) {
    let settings = shared.settings();
    let record = shared.observed().documents.get(id).cloned();
    let Some(record) = record.filter(|record| record.version == version) else {
        return;
    };
    let is_trusted = record.state == DocumentState::Trusted;
    // An earlier process may have changed the nonce for a path that Tyk had renamed, or someone edited the document while no
    // process looked. Only a batch can tell.
    let is_unclear = |shown: &Value| {
        let has_mark = document::mark(shown) == Some(record.hash);
        document::nonce(shown) != record.nonce || (has_mark && !is_as_wanted(fleet, &record, id, shown))
    };
    let is_edited = |shown: &Value| {
        let has_changed =
            matches!(record.state, DocumentState::Served(old) if old != document::shown_digest(shown));
        document::mark(shown) != Some(record.hash) || (has_changed && record.should_revert_edits())
    };
    let drift = match shown {
        None => Some("lost"),
        Some(shown) if !document::is_owned_by(shown, &record.owner) => Some("foreign"),
        Some(shown) if is_trusted && is_unclear(shown) => {
            let mut observed = shared.observed();
            observed.record_hit();
            return observed.mark_unsure(id, false);
        }
        Some(shown) => is_edited(shown).then_some("changed"),
    };
    let mut observed = shared.observed();
    let mode = observed.mode;
    if shown.is_some() {
        observed.record_hit();
    } else if mode == Mode::OpenSource && !observed.record_miss(id, Instant::now(), settings) {
        return;
    }
    let Some(drift) = drift else {
        let digest = shown.map(document::shown_digest).unwrap_or_default();
        observed.record_unchanged(id, digest, settings.next_check_at());
        return settings.meter.record_sync(mode);
    };
    settings.meter.drifted(mode, drift);
    warn!(api = &**id, route = %record.owner.route, tyk = %shared.url, "Tyk API {drift}: its route is looked at again");
    observed.record_drift(id);
    if shown.is_none() && observed.record_loss() {
        warn!(tyk = %shared.url, "Tyk has lost its APIs; all of them are written again");
    }
}

pub(super) fn record_certificate(shared: &Shared, id: &Arc<str>, is_stored: bool) {
    let mut observed = shared.observed();
    if is_stored {
        observed.record_certificate_stored(id, shared.settings());
    } else {
        shared.settings().meter.drifted(observed.mode, "lost");
        observed.schedule.hasten_certificates(Instant::now());
        let routes = observed.record_certificate_missing(id);
        observed.stale.extend(routes);
    }
}
