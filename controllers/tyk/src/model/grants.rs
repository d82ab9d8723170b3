//! ReferenceGrants: whether a reference into another namespace is allowed.

use super::view::View;
use crate::objects::{GATEWAY_GROUP, Key, ReferenceGrant};

/// Whether a Gateway API object may refer to a target: always within its namespace, otherwise by a grant in the target's
/// namespace. The core group is the empty string.
pub(super) fn is_permitted(
    view: &View<'_>,
    (from_kind, from_namespace): (&str, &str),
    (to_group, to_kind, to): (&str, &str, &Key),
) -> bool {
    let allows = |grant: &ReferenceGrant| {
        let from = grant.from.iter().any(|(group, kind, namespace)| {
            group == GATEWAY_GROUP && kind == from_kind && namespace == from_namespace
        });
        from && grant.to.iter().any(|(group, kind, name)| {
            group == to_group && kind == to_kind && name.as_ref().is_none_or(|name| *name == to.name)
        })
    };
    to.namespace == from_namespace || view.grants(&to.namespace).any(allows)
}
