//! The parts of a bucket's status that exposure owns, and their readers. `report` decides their values.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use reconcile_kit::status::{StatusContract, StatusMode, condition::find, progress::RECONCILING};
use routewright_crds::GarageBucket;

use crate::{exposure::ExposureKind, facts::bucket::EXPOSED};

/// The condition type.
pub const CONDITION: &str = EXPOSED;

/// The status field.
pub const FIELD: &str = "websiteExposure";

/// The status that both exposure controllers own, under one field manager.
pub const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-website-exposure",
    conditions: &[CONDITION, RECONCILING],
    fields: &[FIELD],
    mode: StatusMode::Apply,
};

pub(crate) const SHORT_RETRY: Duration = Duration::from_secs(60);
pub(crate) const LONG_RETRY: Duration = Duration::from_secs(300);

reconcile_kit::named_enum! {
    /// Reasons of `WebsiteExposed`, in their published spelling.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Reason {
        /// The object exists; for an HTTPRoute every parent serves it too.
        Exposed,
        /// The object waits for its Gateway or its backend, or is being deleted.
        NotReady,
        /// Garage has not recorded the bucket's alias yet.
        WaitingForAlias,
        /// Another namespace has a hostname on the same Gateway or IngressClass.
        HostnameTaken,
        /// An Ingress is wanted and `--enable-ingress` is off.
        IngressDisabled,
        /// An HTTPRoute is wanted and `--enable-gateway-api` is off or the Gateway API is not served.
        GatewayAPIUnavailable,
        /// Anything else; the message says what.
        ReconcileFailed,
    }
}

impl Reason {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|reason| reason.as_str() == text)
    }
}

/// The kind that status says was exposed last.
pub(crate) fn recorded_kind(bucket: &GarageBucket) -> Option<ExposureKind> {
    let exposure = bucket.status.as_ref()?.website_exposure.as_ref()?;
    [ExposureKind::Ingress, ExposureKind::HttpRoute]
        .into_iter()
        .find(|kind| exposure.type_.as_deref() == Some(kind.as_str()) && exposure.name.is_some())
}

pub(crate) fn find_condition(bucket: &GarageBucket) -> Option<&Condition> {
    find(bucket.status.as_ref()?.conditions.as_deref()?, CONDITION)
}

/// Whether the condition has this reason for the bucket's present spec.
pub(crate) fn has_reason_now(bucket: &GarageBucket, reason: Reason) -> bool {
    find_condition(bucket).is_some_and(|condition| {
        condition.reason == reason.as_str() && condition.observed_generation == bucket.metadata.generation
    })
}

/// Returns the load-balancer addresses in the status.
pub(crate) fn find_shown_addresses(bucket: &GarageBucket) -> Option<&[String]> {
    bucket
        .status
        .as_ref()?
        .website_exposure
        .as_ref()?
        .addresses
        .as_deref()
}
