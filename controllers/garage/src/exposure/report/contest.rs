//! Judges the children that another client keeps changing. The framework leaves that client's version in place for minutes.

use json_patch::PatchOperation;
use reconcile_kit::{Child, ChildState, Children, Desired};

use crate::exposure::{
    decide::plan::build_desired, httproute::build::build_redirect, site::resolved::Resolved,
};
use crate::phrases::KEEPS_CHANGING;

/// Describes the first contested child that lacks a part of its wanted spec. A contest about metadata does not count.
pub(super) fn describe_lost_spec(resolved: &Resolved, children: &Children) -> Option<String> {
    children.0.iter().find_map(|child| {
        let ChildState::Contested { manager, .. } = &child.state else {
            return None;
        };
        let desired = if child.name == resolved.name {
            build_desired(resolved, "")
        } else {
            let redirect = resolved.find_redirect(&child.name)?;
            build_redirect(resolved, redirect)
        };
        let field = find_lost_field(&desired, child.live.as_deref()?)?;
        Some(format!(
            "{manager} {KEEPS_CHANGING} {field} of {} {}/{}; it is set again every 5 minutes: stop that client",
            child.kind.kind, child.namespace, child.name
        ))
    })
}

/// Returns a JSON pointer. Additions may be defaults of the API server.
fn find_lost_field(desired: &Desired, live: &Child) -> Option<String> {
    let mut live = live.rest();
    if let Some(tolerate) = desired.options.tolerate {
        tolerate(&mut live, &desired.body);
    }
    let changes = json_patch::diff(desired.body.get("spec")?, live.get("spec")?);
    let loss = changes
        .iter()
        .find(|change| !matches!(change, PatchOperation::Add(_)))?;
    Some(format!("/spec{}", loss.path()))
}
