//! `AuthenticationFilter`: the credential that a rule of a route demands. Only its shape lives here.
//!
//! The schema keeps unknown fields, and the operator refuses them: a pruned, misspelt field would switch a check off.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::common::conditions;

/// API group of the kinds that Routewright defines itself.
pub const ROUTEWRIGHT_GROUP: &str = "routewright.dev";

const HEADER: &str = "^[A-Za-z0-9][A-Za-z0-9_-]*$";
const COOKIE: &str = "^[A-Za-z0-9_-]+$";

/// Desired state of an AuthenticationFilter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, CustomResource, KubeSchema)]
#[kube(
    group = "routewright.dev",
    version = "v1alpha1",
    kind = "AuthenticationFilter",
    plural = "authenticationfilters",
    shortname = "authfilter",
    category = "routewright",
    namespaced,
    status = "AuthenticationFilterStatus",
    derive = "Default",
    derive = "PartialEq",
    doc = "The JWT or API key that a rule of a route demands. A rule names it in a filter of type ExtensionRef.",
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
    printcolumn(
        name = "Keys",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="KeysAvailable")].reason"#
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true))]
#[x_kube(validation = (
    "(has(self.jwt) ? 1 : 0) + (has(self.apiKey) ? 1 : 0) + (has(self.anonymous) ? 1 : 0) == 1",
    "spec needs exactly one of jwt, apiKey and anonymous",
))]
#[non_exhaustive]
pub struct AuthenticationFilterSpec {
    /// Admits requests with a valid JSON Web Token in the header `Authorization`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwt: Option<JwtAuthentication>,
    /// Admits requests with the key of a TykSession whose SecurityPolicy names the route.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api_key: Option<ApiKeyAuthentication>,
    /// Admits every request: the rule is open on purpose. A Gateway that demands authentication must allow that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anonymous: Option<AnonymousAccess>,
    /// Passes the token or the key on to the backend. Tyk removes it when left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_credential: Option<bool>,
}

/// Marks rules as open on purpose. It has no fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
// Unless the object is atomic, a server-side apply that removes its last unknown field leaves an invalid null.
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true, "x-kubernetes-map-type" = "atomic"))]
#[non_exhaustive]
pub struct AnonymousAccess {}

/// The checks of a JSON Web Token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true))]
#[non_exhaustive]
pub struct JwtAuthentication {
    /// The claim `iss` must equal this text.
    #[schemars(length(min = 1, max = 2048))]
    pub issuer: String,
    /// The claim `aud` must hold one of these. Leave it out only if `requiredClaims` names the client, by `oneOf` on `azp`,
    /// `client_id`, `appid` or `cid`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 16), inner(length(min = 1, max = 2048)))]
    pub audiences: Vec<String>,
    /// The URL of the issuer's public keys, which Tyk fetches.
    #[serde(rename = "jwksURI")]
    #[schemars(length(max = 2048), regex(pattern = "^https?://[^ ]+$"))]
    pub jwks_uri: String,
    /// How long Tyk keeps the public keys; 45 when left out. A new key works after this time, and an outage of the issuer rejects
    /// all tokens after it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 86400))]
    pub jwks_cache_seconds: Option<i32>,
    /// The kind of the issuer's keys; RSA when left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("enum" = ["RSA", "ECDSA"]))]
    pub signing_method: Option<String>,
    /// A query parameter that may hold the token in place of the header, as a browser's WebSocket needs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256), regex(pattern = HEADER))]
    pub query: Option<String>,
    /// A cookie that may hold the token in place of the header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256), regex(pattern = COOKIE))]
    pub cookie: Option<String>,
    /// The scopes that admit a token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scopes: Option<RequiredScopes>,
    /// A token must pass every entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub required_claims: Option<Vec<RequiredClaim>>,
    /// Claims that the backend gets as headers. They replace the client's own headers of these names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub claims_to_headers: Option<Vec<ClaimHeader>>,
    /// The most requests of one subject to the rules of one route that name this filter. Tyk answers 429 above it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<SubjectLimit>,
}

/// The scopes that admit a token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true))]
#[non_exhaustive]
pub struct RequiredScopes {
    /// The claim `scope`, or else `scp`, must hold at least one of these.
    #[schemars(length(min = 1, max = 16), inner(length(min = 1, max = 256)))]
    pub any_of: Vec<String>,
}

/// One claim that a token must have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true))]
#[x_kube(validation = (
    "!(has(self.oneOf) && has(self.contains))",
    "spec.jwt.requiredClaims: an entry takes oneOf or contains, not both",
))]
#[non_exhaustive]
pub struct RequiredClaim {
    /// The name of the claim. Dots lead into an object, as in `realm_access.roles`, and `\.` is a dot of a name. A URL is one name.
    #[schemars(length(max = 256), regex(pattern = r"^([A-Za-z0-9_:/.-]|\\\.)+$"))]
    pub name: String,
    /// The claim must equal one of these. `"true"` and `"7"` also stand for the Boolean and the number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 16), inner(length(max = 256)))]
    pub one_of: Option<Vec<String>>,
    /// The claim must be a list that holds one of these.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 16), inner(length(max = 256)))]
    pub contains: Option<Vec<String>>,
}

/// One claim that the backend gets as a header.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true))]
#[non_exhaustive]
pub struct ClaimHeader {
    /// The name of a claim at the top of the token.
    #[schemars(length(max = 256), regex(pattern = "^[A-Za-z0-9_-]+$"))]
    pub claim: String,
    /// The name of the header. It is empty if the token lacks the claim.
    #[schemars(length(max = 256), regex(pattern = HEADER))]
    pub header: String,
}

/// A number of requests in a period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true))]
#[non_exhaustive]
pub struct SubjectLimit {
    /// The number of requests.
    #[schemars(range(min = 1))]
    pub rate: i32,
    /// The period, in seconds.
    #[schemars(range(min = 1))]
    pub per: i32,
}

/// The place of an API key. Without `header`, `query` and `cookie`, it is the header `Authorization`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true))]
#[x_kube(validation = (
    "(has(self.header) ? 1 : 0) + (has(self.query) ? 1 : 0) + (has(self.cookie) ? 1 : 0) <= 1",
    "spec.apiKey takes one of header, query and cookie",
))]
#[non_exhaustive]
pub struct ApiKeyAuthentication {
    /// The header that holds the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256), regex(pattern = HEADER))]
    pub header: Option<String>,
    /// The query parameter that holds the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256), regex(pattern = HEADER))]
    pub query: Option<String>,
    /// The cookie that holds the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256), regex(pattern = HEADER))]
    pub cookie: Option<String>,
    /// The header in which the backend gets `namespace/name` of the key's TykSession. It replaces the client's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256), regex(pattern = HEADER))]
    pub owner_header: Option<String>,
}

/// Observed state of an AuthenticationFilter.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct AuthenticationFilterStatus {
    /// metadata.generation that the status describes.
    #[serde(
        default,
        rename = "observedGeneration",
        skip_serializing_if = "Option::is_none"
    )]
    pub observed_generation: Option<i64>,
    /// Latest observations, one per type. `Accepted` tells whether routes can use the filter, and `KeysAvailable` whether Tyk can
    /// read the issuer's keys. Each route reports its traffic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "conditions")]
    pub conditions: Option<Vec<Condition>>,
}
