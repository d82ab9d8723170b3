//! API types of Routewright and the CRDs generated from them.
//!
//! Only the shape of objects lives here: fields, schema, admission rules, printer columns. The *meaning* of an object
//! (defaults that need another object, host resolution, readiness) belongs to the controllers.
//!
//! Three rules hold for every type:
//!
//! * **Strict where we look, open where we do not.** A field that a controller reads is typed and validated; everything
//!   else is kept as the user wrote it (`x-kubernetes-preserve-unknown-fields`), so that objects written for another
//!   operator of the group survive.
//! * **No nulls.** Every optional field is left out when unset, so a type can be sent by server-side apply as it is.
//!   The schema has `nullable` only for `allow` of a LimitFilter: see [`generate`].
//! * **Types read, patches write.** A decoded object does not hold the open parts, so it must never be sent back whole
//!   (PUT). Controllers apply the fields that they own.
//!
//! `cargo crds` writes `crds/yaml`; `cargo crds --check` and a unit test fail when it is out of date.
// `KubeSchema` writes a twin of each struct inside a function body and keeps its `pub`.
#![allow(unreachable_pub)]
// Columns of one table look like repeated attributes to clippy.
#![allow(clippy::duplicated_attributes)]

pub mod access;
pub mod authentication;
pub mod bucket;
pub mod cluster;
pub mod common;
mod deletion;
#[doc(hidden)]
pub mod extended;
pub mod generate;
pub mod grant;
pub mod key;
pub mod limit_filter;
mod managed;
mod object;
mod openapi;
mod parent;
pub mod reference;
pub mod rules;
pub mod site;
pub mod site_filter;
pub mod tyk;
pub mod tyk_access;
#[doc(hidden)]
pub mod unknown_fields;

pub use authentication::{AuthenticationFilter, ROUTEWRIGHT_GROUP};
pub use bucket::{
    BackendReference, BucketQuotas, BucketWebsite, DeletionPolicy, ExposureParentStatus, GarageBucket,
    GarageBucketSpec, GarageBucketStatus, GatewayExposure, IngressExposure, ParentReference,
    WebsiteConfigStatus, WebsiteExposure, WebsiteExposureStatus,
};
pub use cluster::{
    AdminApi, ConnectTo, GarageCluster, GarageClusterSpec, GarageClusterStatus, S3Api, WebApi,
};
pub use common::{ClusterReference, Open, Quantity, SecretKeyReference};
pub use generate::{all, crd};
pub use grant::{GarageReferenceGrant, GarageReferenceGrantSpec, GrantFrom, GrantTo};
pub use key::{GarageKey, GarageKeySpec, GarageKeyStatus};
pub use limit_filter::LimitFilter;
pub use tyk::{
    OperatorContext, OperatorContextSpec, TYK_GROUP, TykOasApiDefinition, TykOasApiDefinitionSpec,
};
pub use tyk_access::{SecurityPolicy, TykSession};

/// API group of the kinds for Garage. Users of Garage on Kubernetes already have it.
pub const GROUP: &str = "garage.rajsingh.info";

/// Prefix of the annotations and finalizers that Routewright writes.
pub const PREFIX: &str = "routewright.dev";

/// Annotation that pauses a GarageBucket, a GarageKey or an HTTPRoute when it is [`RECONCILE_PAUSED`].
pub const RECONCILE_ANNOTATION: &str = "routewright.dev/reconcile";

/// Value of [`RECONCILE_ANNOTATION`] that pauses.
pub const RECONCILE_PAUSED: &str = "paused";

/// Value of `app.kubernetes.io/managed-by` on every object that Routewright creates.
pub const MANAGED_BY: &str = "routewright";
