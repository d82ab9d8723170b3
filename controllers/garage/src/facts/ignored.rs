//! Reports the fields of a bucket, key or cluster that have no effect.

use reconcile_kit::{Note, Report};
use routewright_crds::unknown_fields::UNKNOWN_FIELD;

/// Names the ignored fields in a Warning, and in the report's conditions, which outlast an event.
pub(crate) fn note_ignored(mut report: Report, ignored: Option<&str>) -> Report {
    let Some(ignored) = ignored else {
        return report;
    };
    let note = warn_of_ignored(ignored);
    for condition in &mut report.conditions {
        condition.message = format!("{}. {}", condition.message, note.message);
    }
    report.notes.push(note);
    report
}

pub(crate) fn warn_of_ignored(ignored: &str) -> Note {
    Note {
        warning: true,
        reason: UNKNOWN_FIELD.into(),
        message: format!("Routewright ignores a part of the spec: {ignored}"),
    }
}
