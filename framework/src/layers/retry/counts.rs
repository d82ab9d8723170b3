//! Counts the failures of each object, and turns them into the delay of its retry. Calls no service.

use std::{
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
    time::Duration,
};

use tokio::time::Instant;

use super::delays::{delay, hold_off};
use crate::{error::ReconcileError, outcome::Outcome, per_object::PerObject, request::ObjectId};

/// The consecutive failures of each object of one controller. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub struct FailureCounts(PerObject<ObjectFailures>);

#[derive(Debug, Default)]
struct ObjectFailures {
    /// Reports with [`Outcome::Failed`] since the last success. They delay no trigger.
    reported: u32,
    errors: Option<ErrorStreak>,
    /// The hash of the detail that was logged last.
    detail: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct ErrorStreak {
    pub generation: Option<i64>,
    pub failures: u32,
    /// When the first failure in a row began.
    pub since: Instant,
    /// Triggers wait until then.
    pub not_before: Instant,
    /// The timer does not fire before this.
    timer: Instant,
    /// Failures in a row of reconciles that a trigger asked for, before the timer was due.
    triggered: u32,
}

impl FailureCounts {
    /// Drops the failures of an object.
    pub fn forget(&self, namespace: &str, name: &str) {
        self.0.remove(namespace, name);
    }

    /// Counts the objects that are failing now.
    pub fn failing(&self) -> usize {
        self.0.count()
    }

    pub(super) fn find_streak(&self, id: ObjectId<'_>) -> Option<ErrorStreak> {
        id.find(&self.0, |known| known.errors).flatten()
    }

    /// Records the end of the reconcile that started at `begun`, and returns its outcome with the delay of the retry.
    pub(super) fn record_result(
        &self,
        id: ObjectId<'_>,
        begun: Instant,
        result: Result<Outcome, ReconcileError>,
    ) -> Outcome {
        match result {
            // A skipped reconcile is no success.
            Ok(outcome @ Outcome::Skipped(_)) => outcome,
            Ok(outcome @ Outcome::Failed { class, .. }) => id.update(&self.0, |known| {
                // The reconcile ran to its end, so the errors before it are over.
                known.errors = None;
                known.reported = known.reported.saturating_add(1);
                outcome.no_later_than(delay(class, known.reported))
            }),
            Ok(outcome) => {
                self.forget(id.namespace, id.name);
                outcome
            }
            Err(error) => {
                let retry = self.record_error(id, begun, &error);
                if let Some(detail) = error.detail.as_ref().filter(|detail| self.is_news(id, detail)) {
                    tracing::info!(error = %error, "the cause of the error: {detail}");
                }
                tracing::debug!(class = error.class.label(), retry = ?retry, error = %error, "reconcile failed");
                tracing::Span::current().record("error.message", error.message.as_str());
                Outcome::Failed {
                    class: error.class,
                    retry,
                }
            }
        }
    }

    /// Whether the detail of an error differs from the last one of this object.
    fn is_news(&self, id: ObjectId<'_>, detail: &str) -> bool {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(detail);
        id.find(&self.0, |known| std::mem::replace(&mut known.detail, hash)) != Some(hash)
    }

    /// Counts an error of the reconcile that started at `begun`, and returns the delay of the retry.
    fn record_error(&self, id: ObjectId<'_>, begun: Instant, error: &ReconcileError) -> Option<Duration> {
        let known = self.find_streak(id);
        let failures = known.map_or(0, |e| e.failures).saturating_add(1);
        let triggered = known
            .filter(|e| begun < e.timer)
            .map_or(0, |e| e.triggered.saturating_add(1));
        let wait = delay(error.class, failures)?.min(error.no_later_than.unwrap_or(Duration::MAX));
        // Timers have a jitter of their own: one that fires a little early is not sent back to wait.
        let early = |wait: Duration| Instant::now() + wait * 85 / 100;
        let streak = ErrorStreak {
            generation: id.generation,
            failures,
            since: known.map_or(begun, |e| e.since),
            not_before: early(wait.min(hold_off(error.class, failures, triggered)?)),
            timer: early(wait),
            triggered,
        };
        id.update(&self.0, |known| known.errors = Some(streak));
        Some(wait)
    }
}
