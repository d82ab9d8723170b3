//! The filters of a website's HTTPRoute: those of Gateway API that leave the request as it is. Only their shape lives here.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The field that [`add_fields`](crate::site::add_fields) adds to `spec.websiteExposure.gateway`.
#[derive(JsonSchema)]
#[allow(dead_code, reason = "only a schema")]
pub(crate) struct FilterAdditions {
    /// Filters for every request to the website, as in an HTTPRoute. To remove the last ExtensionRef, keep the field, at
    /// least as an empty list.
    #[schemars(length(max = 15), extend("x-kubernetes-list-type" = "atomic"))]
    filters: Option<Vec<SiteFilter>>,
}

/// One filter. It has exactly the field that its type names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(!deny_unknown_fields)]
#[non_exhaustive]
pub struct SiteFilter {
    /// The kind of filter.
    #[serde(rename = "type")]
    #[schemars(extend("enum" = ["ResponseHeaderModifier", "CORS", "ExtensionRef"]))]
    pub type_: String,
    /// Changes the headers of each response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub response_header_modifier: Option<HeaderModifier>,
    /// Lets pages of other origins read the website.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cors: Option<CorsFilter>,
    /// A filter of the Gateway's controller in the bucket's namespace, such as an AuthenticationFilter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extension_ref: Option<FilterReference>,
}

/// Changes to headers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(!deny_unknown_fields)]
#[non_exhaustive]
pub struct HeaderModifier {
    /// Headers that replace those of the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub set: Option<Vec<Header>>,
    /// Headers that follow those of the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub add: Option<Vec<Header>>,
    /// The names of the headers to remove.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16), inner(length(max = 256)))]
    pub remove: Option<Vec<String>>,
}

/// One header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(!deny_unknown_fields)]
#[non_exhaustive]
pub struct Header {
    /// Its name, in any case.
    #[schemars(length(min = 1, max = 256), pattern(r"^[-A-Za-z0-9!#$%&'*+.^_\x60|~]+$"))]
    pub name: String,
    /// Its value.
    #[schemars(length(min = 1, max = 4096))]
    pub value: String,
}

/// The answers to requests from other origins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(!deny_unknown_fields)]
#[non_exhaustive]
pub struct CorsFilter {
    /// The origins that may read, such as `https://app.example.com`, or `*`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64), inner(length(max = 253)))]
    pub allow_origins: Option<Vec<String>>,
    /// Whether a request may carry cookies or other credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_credentials: Option<bool>,
    /// The methods that a request may have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 9), inner(length(max = 16)))]
    pub allow_methods: Option<Vec<String>>,
    /// The headers that a request may have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64), inner(length(max = 256)))]
    pub allow_headers: Option<Vec<String>>,
    /// The headers of a response that a script may read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64), inner(length(max = 256)))]
    pub expose_headers: Option<Vec<String>>,
    /// The seconds for which a browser keeps the answer to a preflight request; 5 when left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub max_age: Option<i32>,
}

/// An object in the bucket's namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(!deny_unknown_fields)]
#[non_exhaustive]
pub struct FilterReference {
    /// Its API group, such as `routewright.dev`.
    #[schemars(length(max = 253))]
    pub group: String,
    /// Its kind, such as AuthenticationFilter.
    #[schemars(length(min = 1, max = 63))]
    pub kind: String,
    /// Its name.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}
