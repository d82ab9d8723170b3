//! Tells the start of a managed data plane from a fault, so that only a fault raises a Warning event. Changes no condition.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition as LiveCondition;
use reconcile_kit::{Condition, ConditionStatus, Note, Outcome, Report};

use crate::sync::REPLICAS_IN_SYNC;

const PROGRAMMED: &str = "Programmed";
/// How long after the first ready Pod the other Pods may still be starting.
const FURTHER_PODS: Duration = Duration::from_secs(60);
/// A longer wait is a fault, such as a cluster without load balancers.
const LONGEST_START: Duration = Duration::from_secs(300);

/// How long after its creation a class may still lack its context.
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
fn find_age(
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

/// Adjusts the report of a class. Helm creates the context of a first install only after the class.
pub(super) fn await_context(report: &mut Report, created: Option<Timestamp>, now: Timestamp) {
    let age = created.and_then(|created| Duration::try_from(now.duration_since(created)).ok());
    let mut conditions = report.conditions.iter();
    if age.is_some_and(|age| age < LATE_CONTEXT) && conditions.any(|one| one.reason == "InvalidParameters") {
        report.outcome = STARTING;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_class_waits_for_its_context_without_a_warning() {
        for (age, reason, outcome) in [
            (5, "InvalidParameters", STARTING),
            (61, "InvalidParameters", Outcome::Done),
            (5, "UnsupportedVersion", Outcome::Done),
        ] {
            let mut report =
                Report::new(Outcome::Done).condition(Condition::new("Accepted", false, reason, ""));
            await_context(
                &mut report,
                Some(Timestamp::UNIX_EPOCH),
                Timestamp::from_second(age).unwrap(),
            );
            assert_eq!(report.outcome, outcome, "{age} {reason}");
        }
    }
}
