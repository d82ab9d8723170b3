//! Reads the reference from a bucket to its cluster. Looks nothing up.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use routewright_crds::{GarageBucket, GarageReferenceGrant};

use super::grant::{self, Reference};

/// Namespace and name of the cluster that the bucket refers to.
pub fn cluster_of(bucket: &GarageBucket) -> (&str, &str) {
    let reference = &bucket.spec.cluster_ref;
    (
        non_empty(&reference.namespace).unwrap_or_else(|| namespace_of(&bucket.metadata)),
        &reference.name,
    )
}

/// The reference of a bucket to its cluster, as grants see it.
pub fn build_grant_reference(bucket: &GarageBucket) -> Reference<'_> {
    let (to_namespace, to_name) = cluster_of(bucket);
    Reference {
        from_kind: "GarageBucket",
        from_namespace: namespace_of(&bucket.metadata),
        to_kind: "GarageCluster",
        to_namespace,
        to_name,
    }
}

/// Whether the decision depends on the labels of the bucket's namespace.
pub fn needs_namespace_labels(bucket: &GarageBucket, grants: &[&GarageReferenceGrant]) -> bool {
    grant::depends_on_labels(build_grant_reference(bucket), grants.iter().copied())
}

pub(crate) fn name_of(metadata: &ObjectMeta) -> &str {
    metadata.name.as_deref().unwrap_or_default()
}

pub(crate) fn namespace_of(metadata: &ObjectMeta) -> &str {
    metadata.namespace.as_deref().unwrap_or_default()
}

/// An optional text; an empty one counts as left out, as in every client that omits empty fields.
pub(crate) fn non_empty(field: &Option<String>) -> Option<&str> {
    field.as_deref().filter(|text| !text.is_empty())
}
