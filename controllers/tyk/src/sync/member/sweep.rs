//! When a member is searched for documents that no entry names, and what the search has shown. `converge` sends the requests.

use tokio::time::Instant;

use crate::sync::{SyncSettings, observed::LATE_WRITE};

#[derive(Debug, Default)]
pub(in crate::sync) struct SweepProgress {
    /// `None` while a sweep runs, and after the last one.
    due_at: Option<Instant>,
    pub(in crate::sync) is_running: bool,
    failures: u32,
    /// The member has been listed since it last lost its folder.
    pub(in crate::sync) is_done: bool,
    /// The member had documents of this installation that this process did not write.
    pub(in crate::sync) has_inherited: bool,
    /// Some of those belong to a route that exists.
    pub(in crate::sync) has_inherited_live: bool,
    /// No lost request of an earlier leader arrives after this time, so a last sweep finds what those have left.
    last_at: Option<Instant>,
}

impl SweepProgress {
    pub(super) fn new(first_at: Instant, term_began: Instant) -> Self {
        Self {
            due_at: Some(first_at),
            last_at: Some(term_began + LATE_WRITE),
            ..Self::default()
        }
    }

    pub(in crate::sync) fn due_at(&self) -> Option<Instant> {
        self.due_at.filter(|_| !self.is_running)
    }

    /// Whether a first sweep runs or is due. A failed one backs off, and does not count meanwhile.
    pub(in crate::sync) fn is_under_way(&self, now: Instant) -> bool {
        !self.is_done && (self.is_running || self.due_at.is_some_and(|at| at <= now))
    }

    /// Makes a first sweep due now.
    pub(in crate::sync) fn hasten(&mut self, now: Instant) {
        self.due_at = self.due_at.map(|at| if self.is_done { at } else { at.min(now) });
    }

    pub(in crate::sync) fn end_backoff(&mut self, now: Instant) {
        if self.failures > 0 {
            self.due_at = self.due_at.map(|at| at.min(now));
        }
    }

    pub(super) fn start_over(&mut self, now: Instant) {
        if self.last_at.is_some() {
            (self.due_at, self.is_done) = (Some(now), false);
        }
    }

    pub(in crate::sync) fn begin(&mut self) {
        (self.due_at, self.is_running) = (None, true);
    }

    pub(in crate::sync) fn record_success(&mut self, now: Instant) {
        (self.is_running, self.failures) = (false, 0);
        // A sweep that became due meanwhile is about another folder.
        self.is_done = self.due_at.is_none();
        self.due_at = self.due_at.or(self.last_at.filter(|at| *at > now));
    }

    /// Returns whether this is the first failure in a row.
    pub(in crate::sync) fn record_failure(
        &mut self,
        is_lasting: bool,
        settings: &SyncSettings,
        now: Instant,
    ) -> bool {
        let wait = match is_lasting {
            true => LATE_WRITE,
            false => settings.retry_wait(self.failures),
        };
        (self.due_at, self.is_running) = (Some(now + wait), false);
        self.failures = self.failures.saturating_add(1);
        self.failures == 1
    }
}
