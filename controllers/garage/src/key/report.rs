//! Turns the end of a reconcile into the condition, phase and requeue of a key. Pure.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use reconcile_kit::{
    Children, Condition, ErrorClass, Outcome, ReconcileError, Report, StatusContract, StatusField,
    status::{StatusMode, progress::OBSERVED_GENERATION},
};
use routewright_crds::GarageKey;
use serde_json::json;

use super::{
    problem::{KeyProblem, KeyReason},
    record::KeyRecord,
    step::ServedKey,
};
use crate::{admin::KeyId, bucket::DRIFT, facts::foreign_key::is_foreign, pause::PAUSED_OUTCOME};

pub(super) const READY: &str = "Ready";
const REQUESTS: &str = "servedRequests";

/// The parts of a key's status that reports write. The effects write the record.
pub(crate) const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-garage-key-status",
    conditions: &[READY],
    fields: &["phase", "expiresAt", "secretRef", REQUESTS, OBSERVED_GENERATION],
    mode: StatusMode::Force,
};

const SHORT_RETRY: Duration = Duration::from_secs(60);
/// The delay before Garage is asked again about a key or alias that it denied.
pub(super) const DOUBT_RETRY: Duration = Duration::from_secs(30);
/// Gives the cache time to show the record before the reconcile that writes the Secret.
const PUBLISH_DELAY: Duration = Duration::from_millis(100);

/// The state of a key after the effects.
#[derive(Debug)]
pub(crate) enum KeyState {
    /// This controller does not manage the object.
    Unmanaged,
    /// The Secret needs other credentials than this reconcile planned with.
    Publishing,
    Served(ServedKey),
    Refused(KeyProblem),
}

/// Reports a failed reconcile. `published` is the key in the Secret.
pub(super) fn report_error(key: &GarageKey, published: Option<&KeyId>, error: &ReconcileError) -> Report {
    if is_foreign(key) {
        return Report::untouched(Outcome::Done);
    }
    let reason = match error.class {
        ErrorClass::Transient | ErrorClass::Timeout | ErrorClass::RateLimited(_) if !error.of_api_server => {
            KeyReason::GarageUnavailable
        }
        _ => KeyReason::ReconcileFailed,
    };
    let report = report_problem(key, &reason.because(&error.message));
    // An outage does not change a key that works. A key that is being created or replaced has confirmed nothing.
    let record = KeyRecord::of(key.status.as_ref());
    let is_changing = record.sweep_after.is_some() || record.current.as_ref() != published;
    let is_lasting = matches!(error.class, ErrorClass::Forbidden | ErrorClass::Invalid);
    match !error.of_api_server && (is_changing || is_lasting) {
        true => report.field(REQUESTS, StatusField::Clear),
        false => report,
    }
}

fn report_problem(key: &GarageKey, problem: &KeyProblem) -> Report {
    use KeyReason as R;
    let waiting = Outcome::Waiting {
        reason: "dependency",
        retry: SHORT_RETRY,
    };
    // An outage does not change a key that works, so its phase stays.
    let is_new = key
        .status
        .as_ref()
        .is_none_or(|status| status.secret_ref.is_none());
    let (mut phase, outcome) = match problem.reason {
        R::ClusterNotReady | R::ClusterNotVisible => (is_new.then_some("Pending"), waiting),
        R::Paused => (is_new.then_some("Pending"), PAUSED_OUTCOME),
        R::GarageUnavailable | R::ReconcileFailed => (is_new.then_some("Creating"), Outcome::Done),
        R::BucketNotFound | R::BucketNotReady | R::CreationUnanswered => (Some("Pending"), waiting),
        R::KeyLost => (Some("Pending"), Outcome::RequeueAfter(SHORT_RETRY)),
        R::ImportFailed => (Some("Failed"), Outcome::RequeueAfter(SHORT_RETRY)),
        R::KeyExpired => (Some("Expired"), Outcome::RequeueAfter(DRIFT)),
        _ => (Some("Failed"), Outcome::RequeueAfter(DRIFT)),
    };
    let mut message = problem.message.clone();
    if key.metadata.deletion_timestamp.is_some() {
        phase = Some("Deleting");
        message.push_str(". Or set spec.deletionPolicy: Retain, which leaves the key valid in Garage");
    }
    let report =
        Report::new(outcome).condition(Condition::new(READY, false, problem.reason.as_str(), message));
    match phase {
        Some(phase) => report.field("phase", StatusField::Set(phase.into())),
        None => report,
    }
}

/// Names a flaw of the Secret of a working key, in the condition and in a Warning.
pub(super) fn report_flaw(mut report: Report, reason: &'static str, message: Option<&str>) -> Report {
    let Some(message) = message else { return report };
    let Some(ready) = report
        .conditions
        .iter_mut()
        .find(|ready| ready.reason == KeyReason::KeyReady.as_str())
    else {
        return report;
    };
    ready.message = format!("{}. {message}", ready.message);
    report.note(true, reason, message)
}

pub(super) fn report_key(key: &GarageKey, state: &KeyState, children: &Children) -> Report {
    let served = match state {
        KeyState::Unmanaged => return Report::untouched(Outcome::Done),
        KeyState::Publishing => return Report::untouched(Outcome::RequeueAfter(PUBLISH_DELAY)),
        // A paused key keeps its permissions, so the buckets that asked for them stay ready.
        KeyState::Refused(problem) if problem.reason == KeyReason::Paused => {
            return report_problem(key, problem);
        }
        KeyState::Refused(problem) => {
            let mut report = report_problem(key, problem).field(REQUESTS, StatusField::Clear);
            // No error schedules the retry of a refusal.
            if report.outcome == Outcome::Done {
                report.outcome = Outcome::RequeueAfter(SHORT_RETRY);
            }
            return report;
        }
        KeyState::Served(served) => served,
    };
    let unwritten = children.problem().map(|(_, why)| {
        KeyReason::SecretNotWritten.because(format!(
            "{why}; remove the obstacle or set another spec.secretTemplate.name"
        ))
    });
    let mut report = match served.problem.as_ref().or(unwritten.as_ref()) {
        Some(problem) => report_problem(key, problem),
        None => {
            let message = "the key has its permissions, and the Secret holds it";
            Report::new(Outcome::RequeueAfter(DRIFT))
                .condition(Condition::new(READY, true, KeyReason::KeyReady.as_str(), message))
                .field("phase", StatusField::Set("Ready".into()))
        }
    };
    if let (None, Some(secret)) = (unwritten, children.0.first()) {
        let reference = json!({"name": secret.name, "namespace": secret.namespace});
        report = report.field("secretRef", StatusField::Set(reference));
    }
    report.outcome = report.outcome.with_deadline(served.due_in);
    let requests = (!served.requests.is_empty()).then(|| StatusField::Set(json!(served.requests)));
    report = report.field(REQUESTS, requests.unwrap_or(StatusField::Clear));
    let expires_at = served.expires_at.map(|time| StatusField::Set(json!(Time(time))));
    report.field("expiresAt", expires_at.unwrap_or(StatusField::Clear))
}
