//! Tells the start of a managed data plane from a fault, so that only a fault raises a Warning event. Changes no condition.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition as LiveCondition;
use reconcile_kit::{Condition, ConditionStatus, Note, Outcome, Report};

use crate::sync::REPLICAS_IN_SYNC;

const ACCEPTED: &str = "Accepted";
const PROGRAMMED: &str = "Programmed";
/// How long after the first ready Pod the other Pods may still be starting.
const FURTHER_PODS: Duration = Duration::from_secs(60);
/// A longer wait is a fault, such as a cluster without load balancers.
const LONGEST_START: Duration = Duration::from_secs(300);

/// How long a new class may lack its context.
const LATE_CONTEXT: Duration = Duration::from_secs(60);

/// The outcome that makes the events of a report Normal ones.
pub(super) const STARTING: Outcome = Outcome::Waiting {
    reason: "data-plane",
    retry: LONGEST_START,
};

/// Whether a condition is False in the way that every start makes it.
fn is_wait(condition: &Condition) -> bool {
    match condition.type_ {
        PROGRAMMED => matches!(condition.reason, "Pending" | "AddressNotAssigned"),
        type_ => type_ == REPLICAS_IN_SYNC,
    }
}

/// Returns how long a live condition has had this status.
pub(super) fn find_age(
    live: &[LiveCondition],
    type_: &str,
    status: ConditionStatus,
    now: Timestamp,
) -> Option<Duration> {
    let found = live
        .iter()
        .find(|one| one.type_ == type_ && one.status == status.as_str())?;
    Some(Duration::try_from(now.duration_since(found.last_transition_time.0)).unwrap_or_default())
}

/// Adjusts the report of a managed Gateway whose status is `live`. A Gateway that was programmed and now waits raises its
/// Warning at once, and any other only after [`LONGEST_START`].
pub(super) fn await_start(report: &mut Report, live: &[LiveCondition], now: Timestamp) {
    let unmet = report.conditions.iter().filter(|one| one.status != true.into());
    let (waits, faults): (Vec<Condition>, Vec<Condition>) = unmet.cloned().partition(is_wait);
    let is_starting = find_age(live, PROGRAMMED, ConditionStatus::True, now)
        .is_none_or(|age| age < FURTHER_PODS && waits.iter().all(|one| one.type_ != PROGRAMMED));
    if is_starting && faults.is_empty() && !waits.is_empty() {
        report.outcome = STARTING.no_later_than(report.outcome.retry());
    }
    for wait in waits {
        let age = find_age(live, wait.type_, ConditionStatus::False, now).unwrap_or_default();
        match LONGEST_START.checked_sub(age) {
            Some(left) => {
                report.outcome = report
                    .outcome
                    .clone()
                    .no_later_than(Some(left + Duration::from_secs(1)))
            }
            None => report.notes.push(Note {
                warning: true,
                reason: wait.reason.into(),
                message: format!("for over five minutes: {}", wait.message),
            }),
        }
    }
}

/// Adjusts the report of a class that lacks its context or Secret. Helm creates those of a first install only after the class, so
/// a class that was never accepted raises its Warning only after [`LATE_CONTEXT`].
pub(super) fn await_context(report: &mut Report, live: &[LiveCondition], now: Timestamp) {
    let Some(missing) = report
        .conditions
        .iter()
        .find(|one| one.type_ == ACCEPTED)
        .cloned()
    else {
        return;
    };
    if find_age(live, ACCEPTED, ConditionStatus::True, now).is_some() {
        return;
    }
    let age = find_age(live, ACCEPTED, ConditionStatus::False, now).unwrap_or_default();
    match LATE_CONTEXT.checked_sub(age) {
        Some(left) => report.outcome = STARTING.no_later_than(Some(left + Duration::from_secs(1))),
        None => report.notes.push(Note {
            warning: true,
            reason: missing.reason.into(),
            message: format!("for over a minute: {}", missing.message),
        }),
    }
}
