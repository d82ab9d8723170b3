//! The reports and events that all controllers share. No condition is decided here.

use std::time::Duration;

use reconcile_kit::{Controller, End, Note, Outcome, ReconcileError, Report};

use crate::{index::Answer, verdict::Notice};

/// Requeue delay for an object that waits for a read. Only a safety net: the finished read triggers a reconcile.
const PENDING_REQUEUE: Duration = Duration::from_secs(300);

/// A failure becomes an event: conditions hold only the model's verdicts.
pub(super) fn report_failure(error: &ReconcileError) -> Report {
    Report::untouched(Outcome::Done).note(true, "ReconcileFailed", error.message.clone())
}

/// Reports an end without a verdict.
pub(super) fn report_without_status<V, C: Controller<Plan = Answer<V>>>(end: End<'_, C>) -> Report {
    match end {
        End::Failed(error) => report_failure(error),
        End::Settled {
            plan: Answer::Pending(..),
            ..
        } => Report::untouched(Outcome::Waiting {
            reason: "content",
            retry: PENDING_REQUEUE,
        }),
        _ => Report::untouched(Outcome::Done),
    }
}

pub(super) fn to_note(notice: &Notice) -> Note {
    Note {
        warning: notice.warning,
        reason: notice.reason.into(),
        message: notice.message.clone(),
    }
}
