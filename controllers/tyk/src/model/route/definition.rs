//! TykOasApiDefinition: its document, which definition counts for a target, and the answer for each definition.

use std::sync::Arc;

use reconcile_kit::{Condition, ConditionStatus};
use serde_json::Value;

use crate::{
    access::{
        authentication::{Authentication, limit_key_caches, set_jwt_policies},
        policy::identify_jwt_policy,
        slips::{self, Inspection},
        standby::mark_definition,
    },
    installation::extension::Extension,
    model::{
        common::messages,
        engine::{
            facts::{Attached, DocumentFault},
            graph::TargetKind,
            store,
            view::View,
        },
    },
    objects::{Key, Kind, TykOasApiDefinition, document::Document},
    translate::{self, needs::DefinitionNeeds},
    verdict::{BaseDocument, DefinitionVerdict, Notice},
};

/// Warns of a definition's IP lists, in the status of the definition and of its routes.
pub(in crate::model) const CHOSEN_ADDRESS: &str = "a client can pass the definition's ipAccessControl, because Tyk takes its address from \
    X-Real-IP or X-Forwarded-For (let a proxy in front overwrite X-Real-IP, or restrict the sources at the load balancer)";

/// Chooses the definition that applies to a target.
pub(in crate::model) fn choose(view: &View<'_>, target: TargetKind, key: &Key) -> Option<Attached> {
    Some(read(view, view.definitions_of(target, key).into_iter().next()?))
}

/// A document as its author wrote it.
struct WrittenDocument<'a> {
    document: &'a Document,
    /// The ConfigMap and the key, for messages.
    place: String,
}

/// Finds the document of a definition in its ConfigMap.
fn find_document<'a>(
    view: &View<'a>,
    definition: &TykOasApiDefinition,
) -> Result<WrittenDocument<'a>, DocumentFault> {
    let own = &definition.meta.key;
    if !definition.problems.is_empty() {
        let problems = messages::list(definition.problems.iter().map(ToString::to_string));
        return Err(DocumentFault::Invalid(problems));
    }
    if !definition.route_owned.is_empty() {
        return Err(DocumentFault::Invalid(format!(
            "{}: comes from the route; remove it",
            messages::list(definition.route_owned.iter().cloned())
        )));
    }
    let invalid = |why: &str| DocumentFault::Invalid(why.to_owned());
    let reference = definition
        .config_map
        .as_ref()
        .ok_or_else(|| invalid("spec.tykOAS.configmapRef: missing"))?;
    let key = reference
        .key
        .as_ref()
        .filter(|key| !key.is_empty())
        .ok_or_else(|| invalid("spec.tykOAS.configmapRef.keyName: missing"))?;
    if reference.namespace.as_ref().is_some_and(|n| *n != own.namespace) {
        return Err(invalid(
            "spec.tykOAS.configmapRef.namespace: an attached definition reads ConfigMaps of its own namespace only",
        ));
    }
    let name = Key::new(&own.namespace, &reference.name);
    let config_map = view.config_map(&name).ok_or_else(|| {
        let why = view.absence(Kind::ConfigMap, &name);
        DocumentFault::Unresolved(format!("spec.tykOAS.configmapRef: ConfigMap {name} {why}"))
    })?;
    let document = match config_map.documents.get(key) {
        None => {
            return Err(DocumentFault::Invalid(format!(
                "spec.tykOAS.configmapRef.keyName: ConfigMap {name} has no key {key}"
            )));
        }
        Some(Err(why)) => {
            return Err(DocumentFault::Invalid(format!(
                "ConfigMap {name}, key {key}: {why}"
            )));
        }
        Some(Ok(document)) => document,
    };
    let place = format!("ConfigMap {name}, key {key}");
    Ok(WrittenDocument { document, place })
}

fn read(view: &View<'_>, definition: &TykOasApiDefinition) -> Attached {
    let own = &definition.meta.key;
    let unread = |fault| Attached {
        definition: own.clone(),
        document: Err(fault),
        asks_authentication: false,
        warnings: Vec::new(),
        policies: None,
    };
    let WrittenDocument { document, place } = match find_document(view, definition) {
        Ok(written) => written,
        Err(fault) => return unread(fault),
    };
    let value = document.value();
    let Inspection { slips, warnings } = slips::inspect(&value);
    if !slips.is_empty() {
        return unread(DocumentFault::Slip(format!("{place}: {}", messages::list(slips))));
    }
    let names = &definition.jwt_policies;
    Attached {
        definition: own.clone(),
        document: check(view, &value, &place, names)
            .and_then(|()| build_base(own, document, names, &own.namespace)),
        asks_authentication: Authentication::of(&value) != Authentication::Open,
        warnings,
        policies: (!names.is_empty()).then(|| (names.clone(), document.clone())),
    }
}

fn refuse_policies(why: &str) -> DocumentFault {
    DocumentFault::Invalid(format!("spec.jwtAuth.defaultPoliciesRef: {why}"))
}

fn check(view: &View<'_>, document: &Value, place: &str, policies: &[String]) -> Result<(), DocumentFault> {
    translate::base::check(document)
        .map_err(|faults| DocumentFault::Invalid(format!("{place}: {}", messages::list(faults))))?;
    // With any extension, every API of a definition is internal.
    if view.settings.extensions.has(Extension::Precedence)
        && let Some(field) = translate::needs::find_oauth_server(document)
    {
        return Err(DocumentFault::Invalid(format!(
            "{place}: {field}: Tyk neither issues nor accepts OAuth tokens of its own while extensions are enabled; use JWT \
             with another issuer, or disable all extensions"
        )));
    }
    if !policies.is_empty() && !view.settings.has_policies {
        return Err(refuse_policies(
            "SecurityPolicies are off in this operator; set tyk.policies.enabled of its chart, or put defaultPolicies into the document",
        ));
    }
    Ok(())
}

/// Completes a document with the ids that its SecurityPolicies have in a namespace.
fn build_base(
    definition: &Key,
    written: &Document,
    policies: &[String],
    namespace: &str,
) -> Result<Arc<BaseDocument>, DocumentFault> {
    let mut value = written.value();
    if !policies.is_empty() {
        let ids: Vec<String> = policies
            .iter()
            .map(|name| identify_jwt_policy(&Key::new(namespace, name)))
            .collect();
        set_jwt_policies(&mut value, &ids).map_err(refuse_policies)?;
    }
    limit_key_caches(&mut value);
    mark_definition(&mut value, definition);
    // An unchanged document shares its text with the ConfigMap.
    let document = Some(Document::from(value)).filter(|completed| completed != written);
    Ok(Arc::new(BaseDocument {
        definition: definition.clone(),
        document: document.unwrap_or_else(|| written.clone()),
        filter: None,
    }))
}

/// Returns the document for a route of this namespace. A policy opens only routes of its own namespace, so the definition of a
/// shared Gateway names the policies beside each route.
pub(in crate::model) fn bind(
    attached: &Attached,
    namespace: &str,
) -> Result<Arc<BaseDocument>, DocumentFault> {
    let own = attached.document.clone()?;
    match &attached.policies {
        Some((names, written)) if attached.definition.namespace != namespace => {
            build_base(&attached.definition, written, names, namespace)
        }
        _ => Ok(own),
    }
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
    let mut has_address_lists = false;
    let Attached {
        document, warnings, ..
    } = read(view, definition);
    match document {
        Ok(base) => has_address_lists = DefinitionNeeds::of(&base.document.value()).has_address_lists,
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
    if is_reporter == Some(false) {
        return None;
    }
    let mut condition = summarize(messages);
    let ignored = (!warnings.is_empty()).then(|| messages::list(warnings));
    let address_note = has_address_lists.then_some(CHOSEN_ADDRESS);
    for note in address_note.into_iter().chain(ignored.as_deref()) {
        condition.message = format!("{}; {note}", condition.message);
    }
    let notices = ignored.map(|message| Notice::warning("FieldsIgnored", message));
    Some(DefinitionVerdict {
        condition,
        ours,
        notices: notices.into_iter().collect(),
    })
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
