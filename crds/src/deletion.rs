//! The fields about the deletion of a `GarageBucket`. They are only in the schemas, as those of [`site`](crate::site) are.
#![allow(dead_code, reason = "only the schemas of these types are used")]

use std::collections::BTreeMap;

use schemars::JsonSchema;

#[derive(JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct EmptyingAdditions {
    /// With deletionPolicy Delete, deleting this object destroys all objects and unfinished uploads of the bucket, a minute
    /// after a Warning. Applies only to a bucket that this object created, and not while a bucketId names that bucket.
    empty_on_delete: Option<bool>,
}

#[derive(JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CreationAdditions {
    /// The uid of this object and the ID of the bucket that it created. Absent for an adopted bucket.
    creation_record: Option<String>,
}

#[derive(JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RetentionAdditions {
    /// The websites that other namespaces have retained and may adopt again, by a digest of the bucket's ID.
    retained_sites: Option<BTreeMap<String, String>>,
}
