//! The reports and events that all controllers share. No condition is decided here.

use std::time::Duration;

use reconcile_kit::{Controller, End, ErrorClass, Note, Outcome, ReconcileError, Report};
use routewright_crds::unknown_fields::UNKNOWN_FIELD;

use crate::{index::Answer, objects::unknown_fields::UnknownFields, verdict::Notice};

/// Requeue delay for an object that waits for a read. Only a safety net: the finished read triggers a reconcile.
const PENDING_REQUEUE: Duration = Duration::from_secs(300);

/// The outcome of an object whose condition waits for the APIs of routes.
pub(super) const AWAIT_ROUTES: Outcome = Outcome::Waiting {
    reason: "routes",
    retry: Duration::from_secs(1),
};

/// Ends a reconcile whose verdict has changed while it waited for Tyk. The object is queued already.
pub(super) fn outdated_error() -> ReconcileError {
    ReconcileError::new(
        ErrorClass::NotReady,
        "the object has changed while Tyk was awaited",
    )
}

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

/// Adds the Warning that names the unknown fields of a spec.
pub(super) fn note_unknown(report: Report, unknown: Option<&UnknownFields>, is_ours: bool) -> Report {
    match unknown.and_then(|unknown| unknown.describe(is_ours)) {
        Some(fields) => report.note(
            true,
            UNKNOWN_FIELD,
            format!("{fields}: correct, move or remove the field"),
        ),
        None => report,
    }
}
