//! Reads the references from buckets and keys to their clusters, and asks [`Facts`] whether a reference is permitted.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use routewright_crds::{GarageBucket, GarageKey};

use super::{
    Grant,
    grant::{self, Reference},
    lookup::{Facts, NotReady},
    metadata::{name_of, namespace_of},
};

/// Namespace and name of the cluster that the bucket refers to.
pub fn cluster_of(bucket: &GarageBucket) -> (&str, &str) {
    let reference = &bucket.spec.cluster_ref;
    (
        non_empty(&reference.namespace).unwrap_or_else(|| namespace_of(&bucket.metadata)),
        &reference.name,
    )
}

/// Namespace and name of the cluster that the key refers to.
pub fn cluster_of_key(key: &GarageKey) -> (&str, &str) {
    let reference = &key.spec.cluster_ref;
    (
        non_empty(&reference.namespace).unwrap_or_else(|| namespace_of(&key.metadata)),
        &reference.name,
    )
}

/// The lack of a grant.
pub(crate) struct MissingGrant {
    /// Names the grant to create.
    pub message: String,
    /// False if a grant or the labels of the namespace cannot be seen.
    pub is_certain: bool,
}

/// Returns `None` if the reference is permitted.
pub(crate) fn find_missing_grant(
    reference: Reference<'_>,
    facts: &dyn Facts,
) -> Result<Option<MissingGrant>, NotReady> {
    find_missing_among(reference, facts, |_| true)
}

/// Whether the bucket object may adopt the bucket with this id. In its cluster's namespace it always may.
pub(crate) fn may_adopt(bucket: &GarageBucket, id: &str, facts: &dyn Facts) -> Result<bool, NotReady> {
    let reference = build_grant_reference(bucket);
    let consents = |grant: &Grant| grant::covers_adoption(grant, reference, id);
    Ok(facts.has_retained(bucket, id) || find_missing_among(reference, facts, consents)?.is_none())
}

fn find_missing_among(
    reference: Reference<'_>,
    facts: &dyn Facts,
    counts: impl Fn(&Grant) -> bool,
) -> Result<Option<MissingGrant>, NotReady> {
    if reference.from_namespace == reference.to_namespace {
        return Ok(None);
    }
    let grants = facts.grants(reference.to_namespace)?;
    let grants = || grants.iter().map(Arc::as_ref).filter(|grant| counts(grant));
    let needs_labels = grant::depends_on_labels(reference, grants());
    let labels = match needs_labels {
        true => facts.namespace_labels(reference.from_namespace)?,
        false => None,
    };
    Ok(grant::check(reference, grants(), labels.as_ref())
        .err()
        .map(|denied| {
            let unseen = facts.unseen_grants(reference.to_namespace);
            MissingGrant {
                is_certain: unseen.is_none() && (labels.is_some() || !needs_labels),
                message: denied.where_unseen(unseen).to_string(),
            }
        }))
}

/// The reference of a bucket to its cluster, as grants see it.
pub fn build_grant_reference(bucket: &GarageBucket) -> Reference<'_> {
    build_cluster_reference("GarageBucket", &bucket.metadata, cluster_of(bucket))
}

/// The reference of an object to a cluster, as grants see it.
pub(crate) fn build_cluster_reference<'a>(
    from_kind: &'a str,
    from: &'a ObjectMeta,
    (to_namespace, to_name): (&'a str, &'a str),
) -> Reference<'a> {
    Reference {
        from_kind,
        from_namespace: namespace_of(from),
        to_kind: "GarageCluster",
        to_namespace,
        to_name,
    }
}

/// Whether the decision depends on the labels of the bucket's namespace.
pub fn needs_namespace_labels(bucket: &GarageBucket, grants: &[&Grant]) -> bool {
    grant::depends_on_labels(build_grant_reference(bucket), grants.iter().copied())
}

/// An optional text; an empty one counts as left out, as in every client that omits empty fields.
pub(crate) fn non_empty(field: &Option<String>) -> Option<&str> {
    field.as_deref().filter(|text| !text.is_empty())
}

/// Returns `spec.globalAlias`, or else the name of the object.
pub(crate) fn name_wanted_alias(bucket: &GarageBucket) -> &str {
    non_empty(&bucket.spec.global_alias).unwrap_or_else(|| name_of(&bucket.metadata))
}
