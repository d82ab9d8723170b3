//! Whether a bucket's website is private. An ExtensionRef counts as protection, because its meaning is unknown here. Pure.

use kube::ResourceExt as _;
use serde_json::Value;

use super::Bucket;

/// Marks a bucket whose spec had an ExtensionRef. It outlasts the route, and an older CRD that drops the filters.
pub(crate) const PRIVATE_ANNOTATION: &str = "routewright.dev/private-website";
/// Marks a bucket whose spec had `websiteExposure.private: true`, in the same way.
pub(crate) const LOGIN_ANNOTATION: &str = "routewright.dev/login-website";

/// An invalid entry counts too.
pub(crate) fn is_extension(filter: &Value) -> bool {
    filter.get("type").is_some_and(|type_| type_ == "ExtensionRef") || filter.get("extensionRef").is_some()
}

/// Counts the ExtensionRefs of the spec. Returns `None` if it lacks the field `filters`.
pub(crate) fn count_extensions(bucket: &Bucket) -> Option<usize> {
    let filters = Value::from(bucket.extra.additions().filters.clone()?);
    Some(
        filters
            .as_array()
            .into_iter()
            .flatten()
            .filter(|one| is_extension(one))
            .count(),
    )
}

/// The copy in the status counts too, because exposure may see a replaced object before the annotation is back.
pub(crate) fn is_marked(bucket: &Bucket, mark: &str) -> bool {
    bucket.annotations().contains_key(mark) || bucket.extra.additions().shown_records.contains_key(mark)
}

/// Whether the website belongs behind a login. Only `private: false` ends that.
pub(crate) fn needs_login(bucket: &Bucket) -> bool {
    let private = bucket.extra.additions().private;
    private.unwrap_or_else(|| is_marked(bucket, LOGIN_ANNOTATION))
}

/// Whether the bucket should have [`PRIVATE_ANNOTATION`]. Only a list of filters, or the end of the route, removes it.
pub(crate) fn needs_mark(bucket: &Bucket) -> bool {
    let has_route =
        (bucket.spec.website_exposure.as_ref()).is_some_and(|exposure| exposure.gateway.is_some());
    count_extensions(bucket).map_or_else(
        || has_route && is_marked(bucket, PRIVATE_ANNOTATION),
        |count| count > 0,
    )
}
