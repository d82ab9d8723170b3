//! Kinds of `tyk.tyk.io` that let clients in: `SecurityPolicy`, the routes and limits of a group of clients, and `TykSession`,
//! one API key.
//!
//! The fields have the names and types of Tyk Operator's CRDs. Its further fields are stored, and Routewright refuses them by
//! name on the objects that it manages.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    common::{Open, conditions},
    tyk::TykReference,
};

/// Desired state of a SecurityPolicy.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, CustomResource, KubeSchema)]
#[kube(
    group = "tyk.tyk.io",
    version = "v1alpha1",
    kind = "SecurityPolicy",
    plural = "securitypolicies",
    shortname = "tykpolicies",
    category = "tyk",
    namespaced,
    status = "SecurityPolicyStatus",
    derive = "Default",
    derive = "PartialEq",
    doc = "The routes that a key or a token opens, with the limits of each client.",
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Ready")].status"#
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Ready")].reason"#
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true))]
#[non_exhaustive]
pub struct SecurityPolicySpec {
    /// The name that Tyk shows; that of the object when left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// `deny` rejects every client of the policy. `active` and `draft` admit them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("enum" = ["active", "draft", "deny"]))]
    pub state: Option<String>,
    /// `false` rejects every client of the policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub active: Option<bool>,
    /// `true` rejects every client of the policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_inactive: Option<bool>,
    /// The routes that the policy opens, in its own namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access_rights_array: Option<Vec<AccessRight>>,
    /// The requests of one client in `per` seconds, over all routes and Pods. Unlimited when left out, 0 or -1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<i64>,
    /// The period of `rate`, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub per: Option<i64>,
    /// The requests of one client in `quota_renewal_rate` seconds. Unlimited when left out, 0 or -1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_max: Option<i64>,
    /// The period of `quota_max`, in seconds. The quota is never renewed when left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_renewal_rate: Option<i64>,
    /// The seconds that a request over the rate waits before Tyk tries it again. With the fixed-window limiter, which every managed data plane has, each try counts as two requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub throttle_interval: Option<i64>,
    /// How often Tyk tries such a request again before it answers 429. With the fixed-window limiter, no try passes at a `rate` of 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub throttle_retry_limit: Option<i64>,
    /// Tags for Tyk's analytics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tags: Option<Vec<String>>,
    /// Values that Tyk adds to the metadata of each client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub meta_data: Option<BTreeMap<String, String>>,
    /// The fields that Routewright does not know.
    #[serde(flatten)]
    #[schemars(skip)]
    pub other: BTreeMap<String, Open>,
}

/// One route of a policy.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true))]
#[non_exhaustive]
pub struct AccessRight {
    /// `HTTPRoute` or `GRPCRoute`. A policy that names no route is left to Tyk Operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// The name of the route.
    pub name: String,
    /// The namespace of the policy, if set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// `Default` alone, if set: a route has no versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub versions: Option<Vec<String>>,
    /// The fields that Routewright does not know.
    #[serde(flatten)]
    #[schemars(skip)]
    pub other: BTreeMap<String, Open>,
}

/// Observed state of a SecurityPolicy.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true))]
#[non_exhaustive]
pub struct SecurityPolicyStatus {
    /// The id of the policy in Tyk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pol_id: Option<String>,
    /// The routes that the policy opens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub linked_apis: Option<Vec<Open>>,
    /// The result of the last reconcile, as Tyk Operator shows it.
    #[serde(
        default,
        rename = "latestTransaction",
        skip_serializing_if = "Option::is_none"
    )]
    pub latest_transaction: Option<Open>,
    /// metadata.generation that the status describes.
    #[serde(
        default,
        rename = "observedGeneration",
        skip_serializing_if = "Option::is_none"
    )]
    pub observed_generation: Option<i64>,
    /// Latest observations, one per type. `Ready` tells whether every ready Pod of Tyk enforces the policy as it stands.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "conditions")]
    pub conditions: Option<Vec<Condition>>,
}

/// Desired state of a TykSession.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, CustomResource, KubeSchema)]
#[kube(
    group = "tyk.tyk.io",
    version = "v1alpha1",
    kind = "TykSession",
    plural = "tyksessions",
    category = "tyk",
    namespaced,
    status = "TykSessionStatus",
    derive = "Default",
    derive = "PartialEq",
    doc = "An API key of Tyk, whose value is in a Secret.",
    printcolumn(name = "Secret", type_ = "string", json_path = ".status.secretName"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Ready")].status"#
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Ready")].reason"#
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true))]
#[non_exhaustive]
pub struct TykSessionSpec {
    /// `token`, if set.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub type_: Option<String>,
    /// The SecurityPolicies of the key, in its own namespace. A key without policies is left to Tyk Operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policies: Option<Vec<TykReference>>,
    /// The Secret that holds a value of your choice. Routewright generates the value when left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credential_secret_ref: Option<CredentialReference>,
    /// The Secret for a generated value, in its entry `token`; `NAME-tyk-key` when left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_to_secret_ref: Option<TykReference>,
    /// The name of the key in Tyk's logs and analytics; `namespace/name` when left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alias: Option<String>,
    /// The end of the key, in seconds since 1970. It never ends when left out or 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<i64>,
    /// The fields that Routewright does not know.
    #[serde(flatten)]
    #[schemars(skip)]
    pub other: BTreeMap<String, Open>,
}

/// One entry of a Secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct CredentialReference {
    /// The name of the Secret.
    pub name: String,
    /// The namespace of the TykSession, if set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The entry with the value.
    pub key_name: String,
}

/// Observed state of a TykSession.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true))]
#[non_exhaustive]
pub struct TykSessionStatus {
    /// The hash under which Tyk stores the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_hash: Option<String>,
    /// The Secret that holds the value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_name: Option<String>,
    /// The result of the last reconcile, as Tyk Operator shows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latest_transaction: Option<Open>,
    /// metadata.generation that the status describes.
    #[serde(
        default,
        rename = "observedGeneration",
        skip_serializing_if = "Option::is_none"
    )]
    pub observed_generation: Option<i64>,
    /// Latest observations, one per type. `Ready` tells whether the value in the Secret opens the routes of all policies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "conditions")]
    pub conditions: Option<Vec<Condition>>,
}
