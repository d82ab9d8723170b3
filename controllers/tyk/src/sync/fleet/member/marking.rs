//! Decides when a member gets the guard and the marker. `batch` writes them.

use std::collections::BTreeSet;

use tokio::time::Instant;

use super::{Member, Progress};
use crate::sync::{
    fleet::{
        marker::{MarkerPart, is_route},
        roster::Standing,
    },
    state::DocumentRecord,
};

impl Member {
    pub(super) fn serves(&self, part: MarkerPart) -> bool {
        let state = self.shared.state();
        state
            .documents
            .get(part.id())
            .is_some_and(DocumentRecord::is_served)
    }

    /// Has the batches of a Pod that is not ready look for the guard before each reload, once the Pod has had it.
    pub(super) fn require_guard(&self) {
        if self.standing() == Standing::Unready && self.serves(MarkerPart::Guard) {
            self.shared.state().fill.needs_guard = true;
        }
    }

    fn may_send(&self, progress: &mut Progress, part: MarkerPart) -> bool {
        if !self.wants_marker || self.serves(part) || Instant::now() < progress.marker_retry_at {
            return false;
        }
        self.collect_answer(progress, &part.key());
        !progress.detached.contains_key(&part.key())
    }

    pub(super) fn send_marker(&self, progress: &mut Progress, part: MarkerPart) {
        if !self.may_send(progress, part) {
            return;
        }
        let routes = self.shared.seams.routes.get();
        let Some(installation) = routes.and_then(|routes| routes.installation()) else {
            return;
        };
        let connection = self.shared.latest();
        let job = part.build_job(installation, &connection.org);
        match self.hand(progress, &connection, job.clone()) {
            Ok(handed) => progress.detach(&part.key(), handed),
            Err(done) => self.record(progress, &job.owner, &done),
        }
    }

    /// Has everything confirmed again before the marker is, since the process may have restarted with an empty folder.
    pub(super) fn doubt_folder(&self, progress: &mut Progress) {
        if self.wants_marker {
            self.shared.state().doubt_documents();
            self.follow_doubts(progress);
        }
    }

    /// Renews the backlog if the documents were doubted, here or by a batch that missed the guard.
    pub(super) fn follow_doubts(&self, progress: &mut Progress) {
        let doubts = self.shared.state().count_doubts();
        if std::mem::replace(&mut progress.doubts, doubts) != doubts {
            (progress.has_routes, progress.has_marker, progress.has_sent_early) = (false, false, false);
            progress.withdraw(&MarkerPart::Marker.key());
        }
    }

    /// Writes the guard, and the marker once every route is confirmed and every known orphan is gone. If the actor has the
    /// jobs of all remaining routes, the marker follows them at once and shares their reload.
    pub(super) fn advance_marker(&self, progress: &mut Progress, now: Instant) {
        self.send_marker(progress, MarkerPart::Guard);
        // No route waits for a terminating Pod, so it must not begin to pass its probe.
        let is_due = self.standing() < Standing::Leaving
            && progress.has_routes
            && self.serves(MarkerPart::Guard)
            && self.shared.state().is_tidy(now)
            && self.may_send(progress, MarkerPart::Marker);
        if !is_due {
            return;
        }
        let is_filled = progress.backlog.is_empty();
        let mut awaited = BTreeSet::new();
        if !is_filled {
            let is_handed = |route| progress.detached.contains_key(route);
            let may_be_early = self.standing() == Standing::Unready && !progress.has_sent_early;
            if !(may_be_early && progress.backlog.routes().all(is_handed)) {
                return;
            }
            progress.has_sent_early = true;
            awaited.extend(progress.detached.keys().filter(|key| is_route(key)).cloned());
        }
        self.shared.state().fill.await_routes(awaited);
        self.send_marker(progress, MarkerPart::Marker);
    }
}
