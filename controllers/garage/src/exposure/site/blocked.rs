//! The causes that block an exposure, their messages, and their effect on condition, child and status. No check lives here.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use routewright_crds::{GarageBucket, GarageCluster, RECONCILE_ANNOTATION, RECONCILE_PAUSED};

use super::condition::{LONG_RETRY, Reason, SHORT_RETRY};
use crate::facts::{
    grant::Denied,
    metadata::{name_of, namespace_of},
};

/// A field with an unusable value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{object}: {field} {reason}")]
pub(crate) struct InvalidField {
    /// The object that holds it, `Kind ns/name`.
    pub object: String,
    pub field: String,
    /// The problem and its remedy.
    pub reason: String,
}

/// Why nothing can be exposed: one variant for each row of the table of conditions that needs no flag and no live child.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Blocked {
    /// The bucket is being deleted. Its objects may hold that up, so the child does not wait for garbage collection.
    #[error("the bucket is being deleted")]
    Deleting,
    /// The bucket is being deleted with `--cascade=orphan`, which asks for the child to stay.
    #[error("the bucket is being deleted without its children")]
    Orphaning,
    /// `status.bucketId` is empty: there is no bucket yet.
    #[error("status.bucketId is empty: waiting for the bucket to be created in Garage")]
    NoBucket,
    #[error(
        "paused: remove the annotation {RECONCILE_ANNOTATION}: {RECONCILE_PAUSED} from the bucket to go on"
    )]
    Paused,
    /// The bucket asks for no exposure.
    #[error("spec.websiteExposure is not set")]
    Unset,
    #[error("spec.websiteExposure sets {}: set exactly one", if *both { "both ingress and gateway" } else { "neither ingress nor gateway" })]
    Ambiguous { both: bool },
    #[error(
        "spec.websiteExposure needs spec.website.enabled: true: switch the website on or remove the exposure"
    )]
    WebsiteOff,
    /// A field has an unusable value.
    #[error("{0}")]
    Invalid(InvalidField),
    /// The bucket may not use the cluster.
    #[error("{0}")]
    GrantDenied(Denied),
    /// The cluster cannot be used now.
    #[error("GarageCluster {namespace}/{name}: {problem}")]
    ClusterUnavailable {
        namespace: String,
        name: String,
        problem: String,
    },
    /// `spec.webApi.enabled` of the cluster is false.
    #[error(
        "GarageCluster {namespace}/{name}: spec.webApi.enabled is false, so it serves no websites: switch it \
         on or remove spec.websiteExposure"
    )]
    WebApiOff { namespace: String, name: String },
    /// Garage has recorded no alias yet, or only a reservation.
    #[error(
        "status.globalAlias holds no alias of the bucket yet: the hostnames that Garage resolves are not known"
    )]
    WaitingForAlias,
    /// The bucket has no alias, because the wanted one leads to another bucket. A kept object would serve that bucket.
    #[error(
        "status.globalAlias holds no alias of the bucket: another bucket has it, see the condition Ready"
    )]
    AliasTaken,
    /// The bucket had an alias, which any other bucket can take now.
    #[error(
        "status.globalAlias holds no alias of the bucket: the bucket or its alias is lost, see the condition Ready"
    )]
    AliasLost,
    /// Another namespace has this hostname. The message names none, because any hostname can be tried.
    #[error(
        "spec.websiteExposure: another namespace has the hostname {0} on the same Gateway or IngressClass: choose another \
         hostname, or wait until that one is given up"
    )]
    HostnameTaken(String),
}

/// The effect of a block on the condition `WebsiteExposed`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConditionEffect {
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
pub(crate) enum ChildEffect {
    Untouched,
    /// Kept if it is there, not created.
    Kept,
    Removed,
}

/// The effect of a block on `status.websiteExposure`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StatusEffect {
    Kept,
    Cleared,
    TypeOnly,
    TypeAndName,
}

/// One row of the table of conditions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Effect {
    pub condition: ConditionEffect,
    pub child: ChildEffect,
    pub status: StatusEffect,
    /// When to look again without any change; `None`: on change only.
    pub retry: Option<Duration>,
}

impl Blocked {
    pub(crate) fn effect(&self) -> Effect {
        use {ChildEffect as Child, ConditionEffect as Condition, StatusEffect as Status};
        let failed = Condition::False(Reason::ReconcileFailed);
        let (condition, child, status, retry) = match self {
            Self::Orphaning | Self::NoBucket => (Condition::Untouched, Child::Untouched, Status::Kept, None),
            Self::Paused => (Condition::MessageOnly, Child::Untouched, Status::Kept, None),
            Self::Unset | Self::Deleting => (Condition::Removed, Child::Removed, Status::Cleared, None),
            Self::ClusterUnavailable { .. } => {
                let condition = Condition::FalseUnlessPresent(Reason::ReconcileFailed);
                (condition, Child::Kept, Status::Kept, Some(SHORT_RETRY))
            }
            Self::WaitingForAlias => {
                let condition = Condition::False(Reason::WaitingForAlias);
                (condition, Child::Kept, Status::TypeAndName, Some(SHORT_RETRY))
            }
            Self::AliasTaken | Self::AliasLost => {
                let condition = Condition::False(Reason::WaitingForAlias);
                (condition, Child::Removed, Status::TypeAndName, Some(SHORT_RETRY))
            }
            Self::HostnameTaken(_) => {
                let condition = Condition::False(Reason::HostnameTaken);
                (condition, Child::Kept, Status::Kept, Some(LONG_RETRY))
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

pub(crate) fn blame_bucket(bucket: &GarageBucket, field: &str, reason: String) -> Blocked {
    blame_field("GarageBucket", &bucket.metadata, field, reason)
}

pub(crate) fn blame_cluster(cluster: &GarageCluster, field: &str, reason: String) -> Blocked {
    blame_field("GarageCluster", &cluster.metadata, field, reason)
}

fn blame_field(kind: &str, metadata: &ObjectMeta, field: &str, reason: String) -> Blocked {
    Blocked::Invalid(InvalidField {
        object: format!("{kind} {}/{}", namespace_of(metadata), name_of(metadata)),
        field: field.to_owned(),
        reason,
    })
}
