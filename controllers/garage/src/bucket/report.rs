//! Turns the end of a reconcile into the condition, phase, events and requeue of a bucket. Pure.

use std::time::Duration;

use reconcile_kit::status::{StatusContract, StatusMode, progress::OBSERVED_GENERATION};
use reconcile_kit::{Condition, ErrorClass, Outcome, ReconcileError, Report, StatusField};
use routewright_crds::GarageBucket;

use super::{
    BlockReason, Phase, Refusal, RefusalReason, StatusProjection,
    inputs::recorded_id,
    pending_creates::GRACE,
    plan::{READY, is_foreign},
    rules::RuleProblem,
};
use crate::{
    facts::{bucket::RECORDS, reference::name_wanted_alias},
    pause::PAUSED_OUTCOME,
};

/// The parts of a bucket's status that this controller owns.
pub const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-garage-bucket",
    conditions: &[READY],
    fields: &[
        "bucketId",
        "phase",
        "globalAlias",
        "createdAt",
        "websiteEnabled",
        "websiteUrl",
        "websiteConfig",
        "lifecycleRules",
        "quotaUsage",
        "size",
        RECORDS,
        OBSERVED_GENERATION,
    ],
    mode: StatusMode::Force,
};

const SHORT_RETRY: Duration = Duration::from_secs(60);
/// With its jitter still longer than [`GRACE`].
const AFTER_GRACE: Duration = Duration::from_secs(GRACE.as_secs() * 7 / 6);
/// The interval between checks for drift in Garage.
pub const DRIFT: Duration = Duration::from_secs(300);

/// The bucket matches the spec.
pub const READY_REASON: &str = "BucketReady";
/// Garage does not answer, or not in time.
pub const UNAVAILABLE_REASON: &str = "GarageUnavailable";
/// Anything else that went wrong.
pub const FAILED_REASON: &str = "ReconcileFailed";

/// The state of a bucket after the effects.
#[derive(Clone, Debug, PartialEq)]
pub enum BucketState {
    /// This controller does not manage the object.
    Unmanaged,
    /// A precondition fails, or the cluster has no usable endpoint and token.
    Blocked(BlockReason, String),
    /// The bucket matches the spec.
    Ready(Box<StatusProjection>),
    /// The user must change something first.
    Refused(Refusal),
    /// The object is deleted, and the bucket has to stay for now.
    Kept(Refusal),
}

/// Builds the report of a failed reconcile.
pub fn report_error(bucket: &GarageBucket, error: &ReconcileError) -> Report {
    if is_foreign(bucket) {
        return Report::untouched(Outcome::Done);
    }
    let reason = match error.class {
        ErrorClass::Transient | ErrorClass::Timeout | ErrorClass::RateLimited(_) => UNAVAILABLE_REASON,
        _ => FAILED_REASON,
    };
    let deleting = bucket.metadata.deletion_timestamp.is_some();
    let mut message = error.message.clone();
    if deleting && error.class == ErrorClass::Forbidden {
        message.push_str(". Or set spec.deletionPolicy: Retain, which leaves the bucket in Garage");
    }
    // A recorded bucket keeps its phase through a failure.
    let phase = recorded_id(bucket).is_none().then_some(Phase::Creating);
    report_not_ready(bucket, Outcome::Done, phase, reason, &message)
}

/// `phase` applies unless the object is deleted; `None` keeps the phase.
fn report_not_ready(
    bucket: &GarageBucket,
    outcome: Outcome,
    phase: Option<Phase>,
    reason: &'static str,
    message: &str,
) -> Report {
    let rules = bucket
        .status
        .as_ref()
        .and_then(|status| status.lifecycle_rules.as_ref());
    // A user who has just removed a rule must learn that objects still expire.
    let message = match rules.is_some_and(|rules| !rules.is_empty()) {
        true => format!("{message}. Garage still applies the rules in status.lifecycleRules"),
        false => message.to_owned(),
    };
    let report = Report::new(outcome).condition(Condition::new(READY, false, reason, message));
    let deleting = bucket.metadata.deletion_timestamp.is_some();
    match deleting.then_some(Phase::Deleting).or(phase) {
        Some(phase) => report.field("phase", StatusField::Set(phase.as_str().into())),
        None => report,
    }
}

/// Builds the report of a finished reconcile.
pub fn report(bucket: &GarageBucket, state: &BucketState) -> Report {
    let waiting = |reason, retry| Outcome::Waiting { reason, retry };
    match state {
        BucketState::Unmanaged => Report::untouched(Outcome::Done),
        BucketState::Ready(status) => report_ready(status),
        BucketState::Blocked(reason, message) => {
            let phase = reason.phase(recorded_id(bucket).is_some());
            let outcome = match reason {
                BlockReason::Paused => PAUSED_OUTCOME,
                _ => waiting("cluster", SHORT_RETRY),
            };
            let report = report_not_ready(bucket, outcome, phase, reason.as_str(), message);
            if bucket.metadata.deletion_timestamp.is_some() && *reason == BlockReason::ClusterNotVisible {
                return report.note(true, "DeletionHeld", message.clone());
            }
            report
        }
        BucketState::Refused(Refusal { reason, message, .. }) => {
            // A bucket that was never ready may be too new for the node that answered.
            let is_new = bucket
                .status
                .as_ref()
                .is_none_or(|status| status.created_at.is_none());
            let outcome = Outcome::RequeueAfter(match reason {
                RefusalReason::BucketLost if is_new => AFTER_GRACE,
                _ => DRIFT,
            });
            let report = report_not_ready(bucket, outcome, Some(Phase::Failed), reason.as_str(), message);
            // Exposure and keys read the alias from the status, and it now leads to another tenant's bucket, or is free for one.
            let is_taken = *reason == RefusalReason::AliasTaken && shows_wanted_alias(bucket);
            match is_taken || *reason == RefusalReason::BucketLost {
                true => report
                    .field("globalAlias", StatusField::Clear)
                    .field("websiteUrl", StatusField::Clear),
                false => report,
            }
        }
        BucketState::Kept(Refusal { reason, message, .. }) => {
            let retry = match reason {
                RefusalReason::EmptyingScheduled => Duration::from_secs(5),
                RefusalReason::Emptying | RefusalReason::BucketDeleted => Duration::from_secs(1),
                RefusalReason::BucketNotEmpty | RefusalReason::SuccessorUnprotected => SHORT_RETRY,
                RefusalReason::CreationUnanswered | RefusalReason::DeletionUnconfirmed => AFTER_GRACE,
                _ => DRIFT,
            };
            let outcome = match reason {
                RefusalReason::EmptyingFailed => Outcome::Failed {
                    class: ErrorClass::Transient,
                    retry: None,
                },
                _ => waiting("bucket contents", retry),
            };
            report_not_ready(bucket, outcome, Some(Phase::Deleting), reason.as_str(), message)
        }
    }
}

fn shows_wanted_alias(bucket: &GarageBucket) -> bool {
    let wanted = name_wanted_alias(bucket);
    bucket
        .status
        .as_ref()
        .and_then(|status| status.global_alias.as_deref())
        == Some(wanted)
}

fn report_ready(status: &StatusProjection) -> Report {
    let rules = &status.rules;
    let refuse = |reason: RefusalReason, message| Condition::new(READY, false, reason.as_str(), message);
    let mut ready = match &rules.problem {
        None => Condition::new(READY, true, READY_REASON, "Garage holds what is wanted"),
        Some(RuleProblem::Invalid(message)) => refuse(RefusalReason::InvalidRules, message),
        Some(RuleProblem::NotKept(message)) => refuse(RefusalReason::RulesNotKept, message),
    };
    let mut report = Report::new(Outcome::RequeueAfter(DRIFT));
    if let Some(kept) = status.kept.describe() {
        ready.message = format!("{}. {kept}", ready.message);
        report = report.note(false, "SettingsKept", kept);
    }
    if let Some(state) = status.usage.judge_quotas() {
        report = report.note(true, state.as_str(), state.describe());
    }
    report = report.condition(ready);
    for (name, value) in status.fields() {
        report = report.field(name, value);
    }
    match rules.lifecycle.as_slice() {
        _ if rules.is_lifecycle_pending => report,
        [] => report.field("lifecycleRules", StatusField::Clear),
        listed => report.field("lifecycleRules", StatusField::Set(serde_json::json!(listed))),
    }
}
