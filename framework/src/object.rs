//! The reconciled kind as the framework reads it. Nothing here belongs to one controller.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::Resource;
use serde_json::Value;

use crate::cache::Cached;

/// A kind that controllers reconcile: a resource with read access to its cached status.
///
/// The framework compares each report with these values and writes only a difference. Return them as the API server
/// stores them, including the entries of other controllers.
///
/// To reconcile a kind from another crate, declare a struct with the fields that you read, and derive
/// [`kube::Resource`] for it with `#[resource(inherit = ThatKind)]`.
pub trait Object: Cached + Resource<DynamicType = (), Scope: 'static> {
    /// Returns `status.conditions`; empty if there is no status.
    fn conditions(&self) -> &[Condition];

    /// Returns a top-level field of `status`; `None` if it is absent. The framework asks only for the fields of a
    /// [`StatusContract`](crate::StatusContract).
    fn status_field(&self, field: &str) -> Option<Value>;
}
