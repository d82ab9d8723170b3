//! The observations, steps and ends of the state machine. Data only.

use super::{KeptSettings, StatusProjection, hazards::HazardRemoval, rules::RuleKinds};
use crate::admin::{BucketId, BucketInfo, BucketUpdate};

/// The answer to a [`Question`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "a run holds three lookups")]
pub(super) enum Lookup {
    /// Not asked yet.
    #[default]
    Unknown,
    /// Garage reports that the bucket does not exist.
    Absent,
    Found(BucketInfo),
}

/// The answers of Garage during one run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Observed {
    /// The bucket with the recorded id, or with the id to adopt.
    pub by_id: Lookup,
    /// The bucket with this object's reservation alias.
    pub by_reservation: Lookup,
    /// The bucket that the wanted alias leads to. A bucket's own list of aliases does not prove that.
    pub by_alias: Lookup,
    /// Garage refused the wanted alias because another bucket has it.
    pub alias_taken: bool,
    /// Aliases that the bucket lists and that lead to another bucket. Garage cannot remove them.
    pub lost_aliases: Vec<String>,
    /// Aliases that the bucket lists and that lead nowhere, perhaps only on a node that is behind.
    pub dangling_aliases: Vec<String>,
    /// This run wrote the rules.
    pub has_written_rules: bool,
    /// Garage refused to delete because the bucket holds objects.
    pub not_empty: bool,
    /// This run deleted the recorded bucket.
    pub has_deleted: bool,
}

/// A lookup in Garage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Question {
    /// Answered in [`Observed::by_id`].
    Id(BucketId),
    /// Answered in [`Observed::by_reservation`].
    Reservation(String),
    /// Answered in [`Observed::by_alias`].
    Alias(String),
}

/// The next action of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Look(Question),
    /// Write the reservation alias into its annotation.
    PersistReservation(String),
    /// Create the bucket with the reservation alias.
    Create(String),
    /// Delete a bucket that an earlier run created and whose object has, or now adopts, another one.
    DiscardReserved(BucketId),
    /// Write the settings from before the adoption into their annotation.
    PersistKept(KeptSettings),
    /// Write `status.bucketId`.
    PersistBucketId(BucketId),
    /// Write the managed aliases into their annotation.
    PersistAliases(Vec<String>),
    /// Bind the wanted alias.
    AddAlias(BucketId, String),
    /// Remove the reservation alias.
    DropReservation(BucketId, String),
    /// Remove an alias that this object bound earlier and no longer wants.
    RemoveOldAlias(BucketId, String),
    /// Change the website and the quotas where they differ.
    Update(BucketId, BucketUpdate),
    /// Remove the settings that would stop Garage.
    RemoveHazards(BucketId, HazardRemoval),
    /// Write the managed kinds of rules into their annotation.
    PersistRuleKinds(RuleKinds),
    /// Replace the rules where they differ.
    UpdateRules(BucketId, BucketUpdate),
    Delete(BucketId),
    End(End),
}

/// How a run ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// The bucket matches the spec.
    Done(Box<StatusProjection>),
    /// The work cannot proceed until the user changes something.
    Refuse(Refusal),
    /// Being deleted, and the bucket has to stay for now.
    Stay(Refusal),
    /// Being deleted, and nothing is left to do in Garage.
    Gone,
}

/// Why something is not done. The message holds no times and no ids of other buckets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// Stable name of the reason.
    pub reason: RefusalReason,
    /// The field that has to change.
    pub field: &'static str,
    /// The field, the cause and the remedy.
    pub message: String,
}

impl Refusal {
    pub(super) fn new(reason: RefusalReason, field: &'static str, detail: &str) -> Self {
        Self {
            reason,
            field,
            message: format!("{field}: {detail}"),
        }
    }
}

reconcile_kit::named_enum! {
    /// The reason of a refusal in the condition `Ready`.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum RefusalReason {
        /// Garage does not accept the wanted alias.
        InvalidAlias,
        /// Another bucket has the wanted alias.
        AliasTaken,
        /// An id that is no bucket id.
        InvalidBucketId,
        /// spec.bucketId names another bucket than the recorded one.
        BucketIdChanged,
        /// The bucket to adopt does not exist.
        BucketNotFound,
        /// The recorded bucket no longer exists.
        BucketLost,
        /// Another GarageBucket has the bucket to adopt.
        BucketClaimed,
        /// Another GarageBucket would adopt the retained bucket, and publish its private website.
        SuccessorUnprotected,
        /// A quota that is no size or is negative.
        InvalidQuota,
        /// A lifecycle, CORS or routing rule, the fallback or the error document is unusable.
        InvalidRules,
        /// Garage accepts the rules and does not return them.
        RulesNotKept,
        /// The bucket still holds objects.
        BucketNotEmpty,
        /// The deletion of the objects is announced, and can still be stopped.
        EmptyingScheduled,
        /// The objects of the bucket are being deleted.
        Emptying,
        /// The objects of the bucket cannot be deleted now.
        EmptyingFailed,
        /// The bucket and its objects are gone, and the finalizer of another client holds the object.
        BucketDeleted,
        /// A creation was not answered, and its bucket may still appear.
        CreationUnanswered,
        /// Garage must repeat an answer before it ends the deletion.
        DeletionUnconfirmed,
        /// The spec has an unsupported field.
        Unsupported,
    }
}
