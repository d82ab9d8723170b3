//! TykOasApiDefinition: which definition counts for a target, and the answer for each definition.

use reconcile_kit::{Condition, ConditionStatus};

use super::document::read;
use crate::{
    model::{
        common::messages,
        engine::{
            facts::{Attached, DocumentFault},
            graph::TargetKind,
            store,
            view::View,
        },
    },
    objects::{Key, TykOasApiDefinition},
    translate::needs::DefinitionNeeds,
    verdict::{DefinitionVerdict, Notice},
};

/// Warns of a definition's IP lists, in the status of the definition and of its routes.
pub(in crate::model) const CHOSEN_ADDRESS: &str = "a client can pass the definition's ipAccessControl, because Tyk takes its address from \
    X-Real-IP or X-Forwarded-For (use a LimitFilter, or set spec.clientAddress in the class's OperatorContext)";

/// Chooses the definition that applies to a target.
pub(in crate::model) fn choose(view: &View<'_>, target: TargetKind, key: &Key) -> Option<Attached> {
    Some(read(view, view.definitions_of(target, key).into_iter().next()?))
}

/// Reasons, the one that is reported first when targets differ.
const SEVERITY: [&str; 6] = [
    "UnsupportedTarget",
    "DocumentInvalid",
    "BaseDocumentUnresolved",
    "NotAttached",
    "AttachmentConflict",
    "Attached",
];

/// Computes the verdict of a definition; `None` without targetRefs. With several installations in a cluster, the first target
/// that belongs to any of them decides which installation reports; the rest get `None`.
pub(in crate::model) fn evaluate(
    view: &View<'_>,
    definition: &TykOasApiDefinition,
) -> Option<DefinitionVerdict> {
    if definition.targets.is_empty() {
        return None;
    }
    let own = &definition.meta.key;
    let mut ours = false;
    let mut is_reporter = None;
    let mut messages: Vec<(&'static str, String)> = Vec::new();
    let attached = read(view, definition);
    match attached.document.clone() {
        Ok(_) => {}
        Err(DocumentFault::Unresolved(why)) => messages.push(("BaseDocumentUnresolved", why)),
        Err(DocumentFault::Invalid(why) | DocumentFault::Slip(why)) => {
            messages.push(("DocumentInvalid", why));
        }
    }
    for (index, reference) in definition.targets.iter().enumerate() {
        let place = format!("spec.targetRefs[{index}]");
        let Some((target, key)) = store::target(own, reference) else {
            let why = format!(
                "{place}: kind {} of group {} is not supported; use HTTPRoute, GRPCRoute or Gateway of gateway.networking.k8s.io",
                reference.kind, reference.group
            );
            messages.push(("UnsupportedTarget", why));
            continue;
        };
        let name = format!("{} {key}", reference.kind);
        let (exists, is_ours) = match target {
            TargetKind::Gateway => {
                let facts = view.gateway(&key);
                (facts.is_some() || view.gateway_exists(&key), facts.is_some())
            }
            TargetKind::Route => (view.route_object(&key).is_some(), view.is_route_ours(&key)),
        };
        ours |= is_ours;
        is_reporter = is_reporter.or_else(|| is_target_ours(view, target, &key));
        if !exists {
            messages.push(("NotAttached", format!("{place}: {name} does not exist")));
        } else if !is_ours {
            let why = match target {
                TargetKind::Gateway => "is not of a GatewayClass of this operator",
                TargetKind::Route => "has no parent Gateway of this operator",
            };
            messages.push(("NotAttached", format!("{place}: {name} {why}")));
        } else {
            match view.attached(target, &key) {
                Some(attached) if attached.definition != *own => {
                    let why = format!(
                        "{place}: {name} has TykOasApiDefinition {}, which comes first (the oldest, then by name)",
                        attached.definition
                    );
                    messages.push(("AttachmentConflict", why));
                }
                _ => messages.push(("Attached", format!("{place}: applies to {name}"))),
            }
        }
    }
    (is_reporter != Some(false)).then(|| build_verdict(summarize(messages), attached, ours))
}

/// Adds the notes about a document to its condition.
fn build_verdict(mut condition: Condition, attached: Attached, ours: bool) -> DefinitionVerdict {
    let mut notes = vec![condition.message];
    if condition.status == true.into() {
        notes.extend(attached.validation);
    }
    if attached
        .document
        .is_ok_and(|base| DefinitionNeeds::of(&base.document.value()).has_address_lists)
    {
        notes.push(format!(
            "on a route that reports the limit ClientAddress, {CHOSEN_ADDRESS}"
        ));
    }
    let ignored = (!attached.warnings.is_empty()).then(|| messages::list(attached.warnings));
    notes.extend(ignored.clone());
    condition.message = notes.join("; ");
    let notices = Vec::from_iter(ignored.map(|message| Notice::warning("FieldsIgnored", message)));
    DefinitionVerdict {
        condition,
        ours,
        notices,
    }
}

/// Builds Accepted from the reason and the message of each finding.
fn summarize(mut findings: Vec<(&'static str, String)>) -> Condition {
    // Most severe first; within one reason, in the order of the spec.
    findings.sort_by_key(|(found, _)| SEVERITY.iter().position(|reason| reason == found));
    let reason = findings.first().map_or("NotAttached", |(reason, _)| reason);
    let is_accepted = reason == "Attached";
    findings.retain(|(found, _)| is_accepted || *found != "Attached");
    let message = messages::list(findings.into_iter().map(|(_, message)| message));
    Condition::new("Accepted", is_accepted, reason, message)
}

/// Whether a target belongs to this installation (`true`), to another (`false`) or to no installation (`None`). A route
/// shared by several belongs to the installation of its first parent, so that all installations agree.
fn is_target_ours(view: &View<'_>, target: TargetKind, key: &Key) -> Option<bool> {
    let of = |gateway: &Key| match view.gateway(gateway) {
        Some(_) => Some(true),
        None => view.is_of_other_installation(gateway).then_some(false),
    };
    match target {
        TargetKind::Gateway => of(key),
        TargetKind::Route => view
            .route_object(key)?
            .parents
            .iter()
            .filter_map(|parent| parent.gateway(key))
            .find_map(|gateway| of(&gateway)),
    }
}

/// Returns the condition for a definition with targetRefs while the feature is off or Gateway API is not served.
pub fn unavailable(why: &str) -> Condition {
    Condition::new("Accepted", ConditionStatus::Unknown, "GatewayAPIUnavailable", why)
}
