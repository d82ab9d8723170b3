//! `LimitFilter`: the clients that a rule of a route admits, and how often. Only its shape lives here.
//!
//! The schema keeps unknown fields, and the operator refuses them: a pruned, misspelt list would admit everyone.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::common::conditions;

/// Desired state of a LimitFilter. It needs at least one field.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, CustomResource, JsonSchema)]
#[kube(
    group = "routewright.dev",
    version = "v1alpha1",
    kind = "LimitFilter",
    plural = "limitfilters",
    category = "routewright",
    namespaced,
    status = "LimitFilterStatus",
    derive = "Default",
    derive = "PartialEq",
    doc = "The networks and the rate that a rule of a route admits. A rule names it in a filter of type ExtensionRef.",
    printcolumn(
        name = "Accepted",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Accepted")].status"#
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Accepted")].reason"#
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true))]
#[non_exhaustive]
pub struct LimitFilterSpec {
    /// The addresses or CIDR ranges, of either family, that may send requests. Other clients get 403. All when left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256), inner(length(max = 64)))]
    pub allow: Option<Vec<String>>,
    /// The addresses or CIDR ranges that get 403, even if `allow` has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256), inner(length(max = 64)))]
    pub deny: Option<Vec<String>>,
    /// Further requests get 429. The rules of one route that name the filter count together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<RequestRate>,
}

/// A number of requests in a period.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true))]
#[non_exhaustive]
pub struct RequestRate {
    /// The requests that pass in each period.
    #[schemars(range(min = 1))]
    pub requests: i32,
    /// The period in seconds, minutes or hours, such as `1s` or `5m`; at most `24h`.
    #[schemars(regex(pattern = "^[1-9][0-9]{0,4}[smh]$"))]
    pub per: String,
    /// `Address` counts for each client address, and `Route` for all clients together.
    #[schemars(extend("enum" = ["Address", "Route"]))]
    pub by: String,
}

/// Observed state of a LimitFilter.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct LimitFilterStatus {
    /// metadata.generation that the status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Latest observations, one per type. `Accepted` tells whether routes can use the filter. Each route reports its traffic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "conditions")]
    pub conditions: Option<Vec<Condition>>,
}
