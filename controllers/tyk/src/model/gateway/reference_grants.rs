//! ReferenceGrants: whether a reference into another namespace is allowed.

use crate::{
    model::engine::{facts::Fault, view::View},
    objects::{GATEWAY_GROUP, Key, ReferenceGrant},
};

/// Whether a Gateway API object may refer to a target: always within its namespace, otherwise by a grant in the target's
/// namespace. The core group is the empty string.
pub(in crate::model) fn is_permitted(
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

/// Like [`is_permitted`], with the fault to report. Callers ask this before a message reveals anything about the target.
pub(in crate::model) fn require_grant(
    view: &View<'_>,
    from: (&str, &str),
    to: (&str, &str, &Key),
) -> Result<(), Fault> {
    if is_permitted(view, from, to) {
        return Ok(());
    }
    let ((from_kind, own), (_, kind, key)) = (from, to);
    let message = format!(
        "no ReferenceGrant in namespace {} allows {from_kind}s of namespace {own} to use {kind} {key}",
        key.namespace
    );
    Err(("RefNotPermitted", message))
}
