//! The causes that block an exposure, their messages, and their effect on condition, child and status. No check lives here.

use std::{fmt, time::Duration};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use routewright_crds::{GarageBucket, GarageCluster};

use super::condition::{LONG_RETRY, Reason, SHORT_RETRY};
use crate::facts::{
    grant::Denied,
    reference::{name_of, namespace_of},
};

/// Annotation on a bucket that stops every write for its exposure when it is [`RECONCILE_PAUSED`].
pub(super) const RECONCILE_ANNOTATION: &str = "routewright.dev/reconcile";

/// Value of [`RECONCILE_ANNOTATION`] that pauses.
pub(super) const RECONCILE_PAUSED: &str = "paused";

/// A field with an unusable value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidField {
    /// The object that holds it, `Kind ns/name`.
    pub object: String,
    pub field: String,
    /// The problem and its remedy.
    pub reason: String,
}

impl fmt::Display for InvalidField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} {}", self.object, self.field, self.reason)
    }
}

/// Why nothing can be exposed: one variant for each row of the table of conditions that needs no flag and no live child.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Blocked {
    /// The bucket is being deleted. Garbage collection takes the object.
    Deleting,
    /// `status.bucketId` is empty: there is no bucket yet.
    NoBucket,
    Paused,
    /// The bucket asks for no exposure.
    Unset,
    Ambiguous {
        both: bool,
    },
    WebsiteOff,
    /// A field has an unusable value.
    Invalid(InvalidField),
    /// The bucket may not use the cluster.
    GrantDenied(Box<Denied>),
    /// The cluster cannot be used now.
    ClusterUnavailable {
        namespace: String,
        name: String,
        problem: String,
    },
    /// `spec.webApi.enabled` of the cluster is false.
    WebApiOff {
        namespace: String,
        name: String,
    },
    /// Garage has recorded no alias yet, or only a reservation.
    WaitingForAlias,
}

impl fmt::Display for Blocked {
    /// Stable: the same inputs give the same text.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Deleting => f.write_str("the bucket is being deleted"),
            Self::NoBucket => f.write_str("status.bucketId is empty: waiting for the bucket to be created in Garage"),
            Self::Paused => write!(
                f,
                "paused: remove the annotation {RECONCILE_ANNOTATION}: {RECONCILE_PAUSED} from the bucket to go on"
            ),
            Self::Unset => f.write_str("spec.websiteExposure is not set"),
            Self::Ambiguous { both } => write!(
                f,
                "spec.websiteExposure sets {} ingress {} gateway: set exactly one",
                if *both { "both" } else { "neither" },
                if *both { "and" } else { "nor" },
            ),
            Self::WebsiteOff => {
                f.write_str("spec.websiteExposure needs spec.website.enabled: true: switch the website on or remove the exposure")
            }
            Self::Invalid(invalid) => invalid.fmt(f),
            Self::GrantDenied(denied) => denied.fmt(f),
            Self::ClusterUnavailable { namespace, name, problem } => {
                write!(f, "GarageCluster {namespace}/{name}: {problem}")
            }
            Self::WebApiOff { namespace, name } => write!(
                f,
                "GarageCluster {namespace}/{name}: spec.webApi.enabled is false, so it serves no websites: switch it \
                 on or remove spec.websiteExposure"
            ),
            Self::WaitingForAlias => f.write_str(
                "status.globalAlias holds no alias of the bucket yet: the hostnames that Garage resolves are not known",
            ),
        }
    }
}

/// The effect of a block on the condition `WebsiteExposed`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConditionEffect {
    Untouched,
    Removed,
    /// False with this reason and the block's message.
    False(Reason),
    /// Left as it is if it reports an existing object, else False with this reason and the block's message.
    FalseUnlessPresent(Reason),
    /// Status and reason stay, the block's message is written.
    MessageOnly,
}

/// The effect of a block on the generated object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChildEffect {
    Untouched,
    /// Kept if it is there, not created.
    Kept,
    Removed,
}

/// The effect of a block on `status.websiteExposure`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StatusEffect {
    Kept,
    Cleared,
    TypeOnly,
    TypeAndName,
}

/// One row of the table of conditions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Effect {
    pub condition: ConditionEffect,
    pub child: ChildEffect,
    pub status: StatusEffect,
    /// When to look again without any change; `None`: on change only.
    pub retry: Option<Duration>,
}

impl Blocked {
    pub(super) fn effect(&self) -> Effect {
        use {ChildEffect as Child, ConditionEffect as Condition, StatusEffect as Status};
        let failed = Condition::False(Reason::ReconcileFailed);
        let (condition, child, status, retry) = match self {
            Self::Deleting | Self::NoBucket => (Condition::Untouched, Child::Untouched, Status::Kept, None),
            Self::Paused => (Condition::MessageOnly, Child::Untouched, Status::Kept, None),
            Self::Unset => (Condition::Removed, Child::Removed, Status::Cleared, None),
            Self::ClusterUnavailable { .. } => {
                let condition = Condition::FalseUnlessPresent(Reason::ReconcileFailed);
                (condition, Child::Kept, Status::Kept, Some(SHORT_RETRY))
            }
            Self::WaitingForAlias => {
                let condition = Condition::False(Reason::WaitingForAlias);
                (condition, Child::Kept, Status::TypeAndName, Some(SHORT_RETRY))
            }
            Self::WebsiteOff | Self::WebApiOff { .. } => {
                (failed, Child::Removed, Status::TypeOnly, Some(LONG_RETRY))
            }
            Self::Ambiguous { .. } | Self::Invalid(_) | Self::GrantDenied(_) => {
                (failed, Child::Kept, Status::Kept, Some(LONG_RETRY))
            }
        };
        Effect {
            condition,
            child,
            status,
            retry,
        }
    }
}

pub(super) fn blame_bucket(bucket: &GarageBucket, field: &str, reason: String) -> Blocked {
    blame_field("GarageBucket", &bucket.metadata, field, reason)
}

pub(super) fn blame_cluster(cluster: &GarageCluster, field: &str, reason: String) -> Blocked {
    blame_field("GarageCluster", &cluster.metadata, field, reason)
}

fn blame_field(kind: &str, metadata: &ObjectMeta, field: &str, reason: String) -> Blocked {
    Blocked::Invalid(InvalidField {
        object: format!("{kind} {}/{}", namespace_of(metadata), name_of(metadata)),
        field: field.to_owned(),
        reason,
    })
}
