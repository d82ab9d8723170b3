//! The fields of a `GarageBucket` for redirects, filters, a fallback page and the public URL. Only their shape lives here.
//!
//! The structs of [`bucket`](crate::bucket) cannot gain a field, because that would break the programs that build one. Each
//! `…Additions` therefore adds its fields to the schema of one of them, and is read from the same JSON object.

use std::collections::BTreeMap;

use gateway_api::httproutes::HttpRouteParentRefs as ParentReference;
use schemars::{JsonSchema, Schema, generate::SchemaSettings};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::common::add_field;
use crate::parent::ParentReferenceSchema;

/// Adds the fields of `T` to the schema of an object.
pub(crate) fn add_fields<T: JsonSchema>(schema: &mut Schema) {
    let settings = SchemaSettings::openapi3().with(|settings| settings.inline_subschemas = true);
    let additions = settings.into_generator().into_root_schema_for::<T>();
    let fields = additions.get("properties").and_then(Value::as_object);
    for (name, field) in fields.into_iter().flatten() {
        add_field(schema, name, field.clone());
    }
}

/// The additions to `spec.website`. That object is open, so a stored bucket can hold values of any type for them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct WebsiteAdditions {
    /// Redirects of single paths, which replace all routing rules in Garage. The first matching rule applies. Removing
    /// the field removes its rules. Needs Garage 2.3 or newer.
    pub routing_rules: Option<Vec<RoutingRule>>,
    /// Document served with status 200 in place of a missing object, for a single-page application. Needs Garage 2.3 or
    /// newer.
    pub fallback_document: Option<String>,
}

/// One routing rule, with the names of S3.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(!deny_unknown_fields, extend("x-kubernetes-preserve-unknown-fields" = true))]
#[non_exhaustive]
pub struct RoutingRule {
    /// Limits the rule to the requests that meet all conditions. Left out: every request.
    pub condition: Option<RoutingCondition>,
    /// The answer.
    pub redirect: RoutingRedirect,
}

/// The conditions of a routing rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(!deny_unknown_fields, extend("x-kubernetes-preserve-unknown-fields" = true))]
#[non_exhaustive]
pub struct RoutingCondition {
    /// The path begins with this text, which has no leading `/`.
    pub key_prefix_equals: Option<String>,
    /// 404: the path leads to no object.
    pub http_error_code_returned_equals: Option<i32>,
}

/// The answer of a routing rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(!deny_unknown_fields, extend("x-kubernetes-preserve-unknown-fields" = true))]
#[non_exhaustive]
pub struct RoutingRedirect {
    /// 301, 302, 303, 307 or 308 redirects; 200 or 404 serves the other object with that status. 302 when left out.
    pub http_redirect_code: Option<i32>,
    /// The new path, without the leading `/`.
    pub replace_key_with: Option<String>,
    /// Replaces keyPrefixEquals in the path. Only with the code 200 or 404.
    pub replace_key_prefix_with: Option<String>,
    /// Another host to redirect to, with a port if needed.
    pub host_name: Option<String>,
    /// `http` or `https`; that of the request when left out. Needs hostName.
    pub protocol: Option<String>,
}

/// The additions to `spec.websiteExposure`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ExposureAdditions {
    /// Hostnames that redirect to the same path and query on the first of hostnames. Needs gateway.
    #[schemars(
        length(max = 16),
        inner(length(max = 253), pattern(r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$")),
        extend("x-kubernetes-list-type" = "atomic")
    )]
    pub redirect_hostnames: Option<Vec<String>>,
    /// The scheme that visitors use, for status.websiteExposure.url and the redirect of hostnames. Left out: `https` with
    /// tlsSecretName, httpsRedirect, or a parent on port 443 or with `https` in its sectionName, and otherwise `http`.
    #[schemars(extend("enum" = ["http", "https"]))]
    pub scheme: Option<String>,
    /// The status of the redirects of redirectHostnames and gateway.httpsRedirect; 301 when left out. Browsers remember a 301
    /// or 308 without a time limit, so use 302 while the hostnames may still change.
    #[schemars(extend("enum" = [301, 302, 303, 307, 308]))]
    pub redirect_status_code: Option<i32>,
    /// Says that backendRef, with its port, is a login. Routewright then refuses a backend that leads straight to Garage.
    /// To open the website again, write `false`: leaving the field out is refused.
    pub private: Option<bool>,
}

/// The additions to `spec.websiteExposure.gateway`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct GatewayAdditions {
    /// Redirects plain HTTP to the same URL in HTTPS. parentRefs must then name only HTTPS listeners.
    pub https_redirect: Option<HttpsRedirect>,
}

/// The redirect from HTTP to HTTPS.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct HttpsRedirect {
    /// The listeners for plain HTTP.
    #[schemars(length(min = 1, max = 32), extend("x-kubernetes-list-type" = "atomic"))]
    #[schemars(with = "Vec<ParentReferenceSchema>")]
    pub parent_refs: Vec<ParentReference>,
    /// The port on which visitors reach HTTPS; 443 when left out.
    #[schemars(range(min = 1, max = 65535))]
    pub port: Option<i32>,
}

/// The additions to `status`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct StatusAdditions {
    /// A copy of the annotations in which Routewright records aliases, rules, kept settings and the privacy of the
    /// website. It restores them after `kubectl replace`. Absent if globalAlias says everything.
    #[schemars(extend("x-kubernetes-map-type" = "atomic"))]
    pub records: Option<BTreeMap<String, String>>,
}

/// The additions to `status.websiteExposure`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ExposureStatusAdditions {
    /// The public address of the website: the scheme and the first hostname.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// Hostnames that redirect to that address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub redirect_hostnames: Option<Vec<String>>,
    /// The class of an Ingress that got an address although no IngressClass describes it; empty if it names none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proven_class: Option<String>,
}
