//! The lifecycle and CORS rules of a `GarageBucket`. Only their shape lives here.
//!
//! A bucket carries both parts as [`Open`](crate::Open) values, so that a malformed rule cannot make it undecodable. The
//! schema keeps unknown fields and these types refuse them: a pruned filter would make a rule expire every object.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The lifecycle rules of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(!deny_unknown_fields, extend("x-kubernetes-preserve-unknown-fields" = true))]
pub struct BucketLifecycle {
    /// The rules, which replace all lifecycle rules in Garage. An empty list removes them all.
    pub rules: Option<Vec<BucketLifecycleRule>>,
}

/// One lifecycle rule. It needs at least one action.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(!deny_unknown_fields, extend("x-kubernetes-preserve-unknown-fields" = true))]
pub struct BucketLifecycleRule {
    /// Name of the rule, unique in the bucket.
    #[schemars(length(min = 1))]
    pub id: String,
    /// Whether Garage applies the rule; Enabled when left out.
    #[schemars(extend("enum" = ["Enabled", "Disabled"]))]
    pub status: Option<String>,
    /// Limits the rule to the objects that meet all conditions. Left out: every object.
    pub filter: Option<LifecycleFilter>,
    /// Deletes objects this many days after they were written.
    #[schemars(range(min = 1))]
    pub expiration_days: Option<i32>,
    /// Deletes objects from this date on, which must be midnight UTC. Not together with expirationDays.
    #[schemars(extend("format" = "date-time"))]
    pub expiration_date: Option<String>,
    /// Aborts unfinished multipart uploads this many days after they began.
    #[schemars(range(min = 1))]
    pub abort_incomplete_multipart_upload_days: Option<i32>,
}

/// The conditions of a lifecycle rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(!deny_unknown_fields, extend("x-kubernetes-preserve-unknown-fields" = true))]
pub struct LifecycleFilter {
    /// The object's key begins with this text.
    pub prefix: Option<String>,
    /// The object has more bytes than this.
    #[schemars(range(min = 0))]
    pub object_size_greater_than: Option<i64>,
    /// The object has fewer bytes than this.
    #[schemars(range(min = 1))]
    pub object_size_less_than: Option<i64>,
}

/// A lifecycle rule that Garage has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LifecycleRuleStatus {
    /// Name of the rule.
    pub id: String,
    /// Enabled or Disabled.
    pub status: String,
}

/// The CORS rules of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(!deny_unknown_fields, extend("x-kubernetes-preserve-unknown-fields" = true))]
pub struct BucketCors {
    /// The rules, which replace all CORS rules in Garage. The first matching rule applies. An empty list removes them all.
    pub rules: Option<Vec<BucketCorsRule>>,
}

/// The methods that a CORS rule can allow.
pub const CORS_METHODS: [&str; 5] = ["GET", "HEAD", "PUT", "POST", "DELETE"];

/// One CORS rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(!deny_unknown_fields, extend("x-kubernetes-preserve-unknown-fields" = true))]
pub struct BucketCorsRule {
    /// Name of the rule.
    pub id: Option<String>,
    /// Origins such as `https://app.example.com`, each with at most one `*`; or `*` for every origin.
    #[schemars(length(min = 1))]
    pub allowed_origins: Vec<String>,
    /// Allowed methods: GET, HEAD, PUT, POST, DELETE.
    #[schemars(length(min = 1), extend("items" = {"type": "string", "enum": CORS_METHODS}))]
    pub allowed_methods: Vec<String>,
    /// Request headers that a script may send, each with at most one `*`.
    pub allowed_headers: Option<Vec<String>>,
    /// Response headers that a script may read.
    pub expose_headers: Option<Vec<String>>,
    /// How long a browser may cache the answer to a preflight request. Garage 2.5 stores the value and does not send it.
    #[schemars(range(min = 0))]
    pub max_age_seconds: Option<i32>,
}
