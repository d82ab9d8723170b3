//! The times of the drift checks of documents and certificates. `checker` sends the requests.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use tokio::time::Instant;

/// After this many consecutive missing documents, assume that Tyk lost them all.
const MISSES_MEAN_LOSS: u32 = 3;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Check {
    Api(Arc<str>),
    Certificate(Arc<str>),
}

#[derive(Debug, Default)]
pub(crate) struct CheckSchedule {
    checks: BTreeSet<(Instant, Check)>,
    api_times: HashMap<Arc<str>, Instant>,
    consecutive_misses: u32,
    /// The number of checks that run before their time.
    early: u32,
}

impl CheckSchedule {
    /// Schedules a check. The check of an API replaces the earlier one.
    pub(super) fn insert(&mut self, check: Check, at: Instant) {
        if let Check::Api(id) = &check {
            self.cancel_api(id);
            self.api_times.insert(Arc::clone(id), at);
        }
        self.checks.insert((at, check));
    }

    pub(crate) fn cancel_api(&mut self, id: &str) {
        if let Some((id, at)) = self.api_times.remove_entry(id) {
            self.checks.remove(&(at, Check::Api(id)));
        }
    }

    pub(super) fn cancel_certificate(&mut self, id: &Arc<str>) {
        let check = Check::Certificate(Arc::clone(id));
        self.checks.retain(|(_, other)| *other != check);
    }

    /// Makes the check of every certificate due: a store that has lost one has usually lost all.
    pub(crate) fn hasten_certificates(&mut self, now: Instant) {
        let is_later = |(at, check): &(Instant, Check)| *at > now && matches!(check, Check::Certificate(_));
        let later: Vec<_> = self.checks.extract_if(.., is_later).collect();
        self.checks
            .extend(later.into_iter().map(|(_, check)| (now, check)));
    }

    pub(crate) fn next_at(&self, now: Instant) -> Option<Instant> {
        let (due, _) = self.checks.first()?;
        Some(if self.early > 0 { now } else { *due })
    }

    /// Takes the next due check off the schedule. With `is_canary`, the next check is due whatever its time.
    pub(crate) fn take_due(&mut self, now: Instant, is_canary: bool) -> Option<Check> {
        if is_canary && self.early == 0 {
            self.early = 1;
        }
        if self.next_at(now).is_none_or(|at| at > now) {
            self.early = 0;
            return None;
        }
        let (_, check) = self.checks.pop_first()?;
        if let Check::Api(id) = &check {
            self.api_times.remove(id);
        }
        Some(check)
    }

    /// Runs enough checks early to notice a Tyk that has lost everything.
    pub(crate) fn check_early(&mut self) {
        self.early = MISSES_MEAN_LOSS;
    }

    pub(super) fn count_early_check(&mut self) {
        self.early = self.early.saturating_sub(1);
    }

    pub(super) fn record_hit(&mut self) {
        self.consecutive_misses = 0;
        self.count_early_check();
    }

    /// Counts a lost document, and returns whether all other documents count as lost too.
    pub(super) fn record_loss(&mut self, has_other_documents: bool) -> bool {
        self.consecutive_misses += 1;
        self.check_early();
        let is_total = self.consecutive_misses >= MISSES_MEAN_LOSS && has_other_documents;
        if is_total {
            (self.consecutive_misses, self.early) = (0, 0);
        }
        is_total
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn an_api_has_one_check_which_only_a_canary_takes_early() {
        let (mut schedule, now, check) = (CheckSchedule::default(), Instant::now(), Check::Api("a".into()));
        schedule.insert(check.clone(), now);
        schedule.insert(check.clone(), now + Duration::from_secs(1));
        assert_eq!(schedule.take_due(now, false), None);
        assert_eq!(schedule.take_due(now, true), Some(check));
        assert_eq!(schedule.next_at(now), None);
    }

    #[test]
    fn only_consecutive_losses_mean_that_everything_is_lost() {
        let mut schedule = CheckSchedule::default();
        schedule.record_loss(true);
        schedule.record_hit();
        assert_eq!([(); 3].map(|()| schedule.record_loss(true)), [false, false, true]);
    }
}
