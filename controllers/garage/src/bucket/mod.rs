//! The controller `garage-bucket`: keeps one bucket in Garage per GarageBucket.
//!
//! `plan` checks the preconditions, `effects` runs the state machine, and `report` describes the result. In the state
//! machine, `decide` picks the next step and `drive` performs it. The process may stop between any two steps: a bucket in
//! Garage is always either recorded in `status.bucketId` or carries the reservation alias that the next run looks for.

mod adoption;
mod alias_binds;
mod alias_moves;
mod controller;
mod decide;
mod departure;
mod doubts;
mod drive;
mod effects;
mod emptying;
mod emptying_consent;
mod emptying_notice;
mod emptying_run;
mod hazards;
mod inputs;
mod kept;
mod key_check;
pub(crate) mod key_requests;
pub(crate) mod metrics;
mod old_aliases;
pub(crate) mod ownership;
mod pending_creates;
mod plan;
pub(crate) mod progress;
mod records;
mod report;
mod restore;
mod routing;
mod rule_values;
mod rules;
mod status;
mod step;
mod values;
mod way_back;

pub(crate) use alias_moves::{on_alias_move, on_alias_release};
pub use controller::BucketController;
pub use drive::{DriveError, Recorder, drive};
pub use effects::BucketEffects;
pub use inputs::{
    ALIASES_ANNOTATION, Creation, Deletion, Doubt, FINALIZER, Known, RESERVATION_ANNOTATION, Size,
    Unsupported, WantedBucket, parse_aliases, website_documents,
};
pub use kept::{KEPT_ANNOTATION, KeptSettings};
pub(crate) use key_check::KeyCheck;
pub use key_check::{UnservedEntry, UnservedReason};
pub(crate) use old_aliases::OldAliases;
pub use plan::{BlockReason, BucketPlan, FOREIGN_FINALIZER, Work, find_own_fault, plan};
pub use report::{
    BucketState, CONTRACT, DRIFT, FAILED_REASON, READY_REASON, UNAVAILABLE_REASON, report, report_error,
};
pub use rules::{RULES_ANNOTATION, RuleRecord, RulesOutcome, WantedRules};
pub use status::{Phase, QuotaState, StatusProjection, Usage};
pub use step::{End, Refusal, RefusalReason};
pub use values::{check_alias, reservation_alias};
pub use way_back::OFFLINE;

#[cfg(test)]
mod tests;
