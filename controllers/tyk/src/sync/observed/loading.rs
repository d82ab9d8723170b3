//! Evidence of whether a gateway has loaded its files. A gateway answers before it has, and shows a write only after a reload.

use std::time::Duration;

use tokio::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct LoadEvidence {
    last_shown: Option<Instant>,
    /// Since when every check has missed its document.
    empty_since: Option<Instant>,
    /// The reload that followed the last write. `None` at first: an earlier process may have crashed before its reload.
    reloaded_at: Option<Instant>,
}

impl LoadEvidence {
    pub(crate) fn record_shown(&mut self) {
        (self.last_shown, self.empty_since) = (Some(Instant::now()), None);
    }

    pub(crate) fn has_shown_within(&self, period: Duration) -> bool {
        self.last_shown.is_some_and(|at| at.elapsed() < period)
    }

    /// Returns since when every check has missed its document.
    pub(super) fn record_miss(&mut self, now: Instant) -> Instant {
        *self.empty_since.get_or_insert(now)
    }

    pub(crate) fn record_write(&mut self) {
        self.reloaded_at = None;
    }

    pub(crate) fn record_reload(&mut self) {
        self.reloaded_at = Some(Instant::now());
    }

    pub(crate) fn is_reloaded(&self) -> bool {
        self.reloaded_at.is_some()
    }

    pub(crate) fn is_reloaded_within(&self, period: Duration) -> bool {
        self.reloaded_at.is_some_and(|at| at.elapsed() < period)
    }
}
