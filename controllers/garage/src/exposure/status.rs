//! Builds the report of an exposure controller: the condition `WebsiteExposed`, `status.websiteExposure`, events, and when
//! to requeue. A pure function of a bucket, a plan and the settled children.

use std::fmt::Display;

use kube::ResourceExt;
use reconcile_kit::{
    Child, ChildState, Children, Condition, ConditionStatus, ErrorClass, HoldReason, Outcome, ReconcileError,
    Report, StatusField, children::state::SettledChild, status::progress::RECONCILING,
};
use routewright_crds::{GarageBucket, WebsiteExposureStatus};
use serde_json::json;

use super::{
    ExposureKind,
    blocked::{Blocked, ConditionEffect, StatusEffect},
    child::{ChildRef, describe_serving, hostnames_of},
    class::{ClassEvidence, ClassState},
    condition::{CONDITION, FIELD, LONG_RETRY, Reason, SHORT_RETRY, find_condition, recorded_kind},
    contest::describe_lost_spec,
    ingress::read_addresses,
    names::child_name,
    plan::ExposurePlan,
    readiness::{Readiness, judge_readiness, read_live},
    resolved::{Parent, Resolved, Via},
    selection::Selection,
    sharing::SharedHostname,
};
use crate::facts::bucket::complete_exposure;
use crate::phrases::{BEING_DELETED, FOREIGN_CHILD, INSTALL_GATEWAY_API, KEEPS_DELETING};

const CLASS_MISSING: &str = "IngressClassMissing";

/// Tells kstatus that the website is not reachable. `WebsiteExposed` is True for an Ingress that no controller serves.
pub(super) fn add_reconciling(report: Report) -> Report {
    let is_exposed = report
        .conditions
        .iter()
        .all(|one| one.status == ConditionStatus::True);
    let unserved = report
        .notes
        .iter()
        .find(|note| is_exposed && note.reason == CLASS_MISSING);
    match unserved.map(|note| Condition::new(RECONCILING, true, CLASS_MISSING, note.message.clone())) {
        Some(reconciling) => report.condition(reconciling),
        None => report.with_reconciling(),
    }
}

pub(super) fn condition(reason: Reason, message: impl Into<String>) -> Condition {
    Condition::new(CONDITION, reason == Reason::Exposed, reason.as_str(), message)
}

fn set_status(status: WebsiteExposureStatus) -> StatusField {
    StatusField::Set(json!(status))
}

fn set_whole_status(
    status: WebsiteExposureStatus,
    resolved: &Resolved,
    proven_class: Option<&str>,
) -> StatusField {
    StatusField::Set(complete_exposure(
        json!(status),
        Some(resolved.url.as_str()).filter(|url| !url.is_empty()),
        resolved.redirect_hostnames(),
        proven_class,
    ))
}

fn type_only(kind: ExposureKind) -> WebsiteExposureStatus {
    WebsiteExposureStatus {
        type_: Some(kind.as_str().to_owned()),
        ..WebsiteExposureStatus::default()
    }
}

/// Type, and the name only where the bucket's child `exists` or existed when it was last seen: a later removal looks for
/// the name on record, and `LeftBehind` names it.
fn type_and_known_name(kind: ExposureKind, bucket: &GarageBucket, exists: bool) -> WebsiteExposureStatus {
    WebsiteExposureStatus {
        name: (exists || recorded_kind(bucket) == Some(kind)).then(|| child_name(&bucket.name_any())),
        ..type_only(kind)
    }
}

/// Reports a plan that the framework carried out.
pub fn report(kind: ExposureKind, bucket: &GarageBucket, plan: &ExposurePlan, children: &Children) -> Report {
    let untouched = Report::untouched(Outcome::Done);
    match plan {
        ExposurePlan::Silent => untouched,
        ExposurePlan::Aside { leftover } => note_removal(kind, untouched, leftover.as_deref(), children),
        ExposurePlan::Unset { leftover } => {
            let report = Report::new(Outcome::Done).field(FIELD, StatusField::Clear);
            note_removal(kind, report, leftover.as_deref(), children)
        }
        ExposurePlan::Blocked { blocked, serving } => {
            let is_removed = (children.0.iter()).any(|child| child.name == child_name(&bucket.name_any()));
            let report = report_blocked(kind, bucket, blocked, serving, is_removed);
            record_failed_removal(kind, bucket, note_removal(kind, report, None, children), children)
        }
        ExposurePlan::Probing { parents, serving } => report_probe(bucket, parents, serving, children),
        ExposurePlan::Exposed {
            resolved,
            classes,
            proven_class,
            dead_end,
            shared,
            held,
        } => {
            let shown = (bucket.status.as_ref())
                .and_then(|status| status.website_exposure.as_ref()?.addresses.as_deref());
            let evidence = ClassEvidence {
                classes,
                shown: shown.unwrap_or_default(),
                proven: proven_class.as_deref(),
            };
            let report = report_exposed(kind, bucket, resolved, &evidence, held.as_deref(), children);
            let report = dead_end.as_deref().into_iter().fold(report, note_dead_end);
            let mut report = judge_redirects(report, resolved, children);
            if let Some(message) = describe_lost_spec(resolved, children)
                && let Some(own) = report.conditions.first_mut()
                && implies_child(own.reason)
            {
                *own = condition(Reason::NotReady, message);
            }
            note_shared(report, shared, &resolved.namespace)
        }
    }
}

/// Reports a failed reconcile. The retry layer decides when to retry.
pub(super) fn report_error(kind: ExposureKind, bucket: &GarageBucket, error: &ReconcileError) -> Report {
    let (selection, untouched) = (Selection::of(bucket), Report::untouched(Outcome::Done));
    if let Err(Blocked::Orphaning | Blocked::NoBucket | Blocked::Paused) = selection.wanted {
        return untouched;
    }
    if selection.reporter() != kind || matches!(selection.wanted, Err(Blocked::Unset | Blocked::Deleting)) {
        // This controller has no condition that could carry the message.
        return untouched.note(true, "CleanupFailed", error.message.clone());
    }
    let report = Report::new(Outcome::Done).condition(condition(Reason::ReconcileFailed, &error.message));
    match (error.class, selection.kind) {
        (ErrorClass::Forbidden, Some(_)) => {
            report.field(FIELD, set_status(type_and_known_name(kind, bucket, false)))
        }
        _ => report,
    }
}

/// Reports that a flag is off or an API is not served.
pub(super) fn report_hold(kind: ExposureKind, bucket: &GarageBucket, reason: &HoldReason) -> Report {
    let (reason, message) = match (kind, reason) {
        // Not known yet: nothing may be concluded. Discovery enqueues the bucket.
        (_, HoldReason::ApiUnknown(_)) => {
            return Report::untouched(Outcome::Waiting {
                reason: "api presence",
                retry: SHORT_RETRY,
            });
        }
        (_, HoldReason::Terminating) => return Report::untouched(Outcome::Done),
        (ExposureKind::Ingress, HoldReason::FeatureOff(_)) => (
            Reason::IngressDisabled,
            "Ingress support is switched off: start the operator with --enable-ingress (chart value ingress.enabled), \
             or use spec.websiteExposure.gateway",
        ),
        (ExposureKind::Ingress, HoldReason::ApiAbsent(_)) => (
            Reason::ReconcileFailed,
            "the API server does not serve networking.k8s.io/v1 Ingress",
        ),
        (ExposureKind::HttpRoute, HoldReason::FeatureOff(_)) => (
            Reason::GatewayAPIUnavailable,
            "Gateway API support is switched off: start the operator with --enable-gateway-api (chart value \
             gatewayAPI.enabled), or use spec.websiteExposure.ingress",
        ),
        (ExposureKind::HttpRoute, HoldReason::ApiAbsent(_)) => {
            (Reason::GatewayAPIUnavailable, INSTALL_GATEWAY_API)
        }
    };
    Report::new(Outcome::RequeueAfter(LONG_RETRY))
        .condition(condition(reason, message))
        .field(FIELD, set_status(type_and_known_name(kind, bucket, false)))
}

/// Adds the events about an unwanted child.
fn note_removal(kind: ExposureKind, report: Report, leftover: Option<&str>, children: &Children) -> Report {
    let report = match leftover {
        Some(object) => {
            let flag = match kind {
                ExposureKind::Ingress => "--enable-ingress",
                ExposureKind::HttpRoute => "--enable-gateway-api",
            };
            let text = format!(
                "{object} is no longer wanted and stays, because {flag} is off: delete it by hand, or switch the flag on"
            );
            report.note(true, "LeftBehind", text)
        }
        None => report,
    };
    children
        .0
        .iter()
        .fold(report, |report, child| match &child.state {
            ChildState::Failed(class, message)
                if !matches!(class, ErrorClass::Conflict | ErrorClass::NotReady) =>
            {
                report.note(true, "CleanupFailed", message.clone())
            }
            _ => report,
        })
}

/// Keeps the child in the status if its removal failed.
fn record_failed_removal(
    kind: ExposureKind,
    bucket: &GarageBucket,
    report: Report,
    children: &Children,
) -> Report {
    let mut all = children.0.iter();
    match all.find(|child| matches!(child.state, ChildState::Failed(..))) {
        // The name stays on record, so that the next reconcile looks for the child.
        Some(child) => {
            let block = type_and_known_name(kind, bucket, child.live.is_some());
            Report {
                fields: vec![(FIELD, set_status(block))],
                ..report
            }
        }
        None => report,
    }
}

fn report_blocked(
    kind: ExposureKind,
    bucket: &GarageBucket,
    blocked: &Blocked,
    serving: &[String],
    is_removed: bool,
) -> Report {
    let effect = blocked.effect();
    let mut message = blocked.to_string();
    if !serving.is_empty() {
        message += &describe_serving(&ChildRef::new(kind, bucket), serving);
    }
    let wait_for = |reason, retry| Outcome::Waiting { reason, retry };
    let outcome = effect.retry.map_or(Outcome::Done, |retry| match blocked {
        Blocked::WaitingForAlias | Blocked::AliasTaken | Blocked::AliasLost => wait_for("alias", retry),
        Blocked::ClusterUnavailable { .. } => wait_for("cluster", retry),
        _ => Outcome::RequeueAfter(retry),
    });
    let live = find_condition(bucket);
    // The message of a pause must not outlast the pause.
    let current = live.filter(|live| !live.message.starts_with(&Blocked::Paused.to_string()));
    let has_child = current.is_some_and(|live| implies_child(&live.reason))
        && recorded_kind(bucket) == Some(kind)
        && !is_removed;
    let (kept, changed) = match effect.condition {
        ConditionEffect::Untouched => (true, None),
        ConditionEffect::Removed => (false, None),
        ConditionEffect::False(reason) => (false, Some(condition(reason, message))),
        // An existing child keeps serving while the cluster is away. Any other condition would go stale: about a flag that is
        // on by now, the other kind, or what was wrong with the cluster before.
        ConditionEffect::FalseUnlessPresent(_) if has_child => (true, None),
        ConditionEffect::FalseUnlessPresent(reason) => (false, Some(condition(reason, message))),
        ConditionEffect::MessageOnly => match live {
            Some(live) => (false, Some(replace_message(live, message))),
            None => (true, None),
        },
    };
    let mut report = Report::new(outcome);
    report.keep_conditions = kept;
    report.conditions.extend(changed);
    match effect.status {
        // No kind is selected, so no child is removed: the record stays for the day when one is.
        StatusEffect::Kept if matches!(blocked, Blocked::Ambiguous { .. }) => report,
        // The status describes only the selected kind.
        StatusEffect::Kept if !kept && recorded_kind(bucket).is_some_and(|other| other != kind) => {
            report.field(FIELD, set_status(type_only(kind)))
        }
        StatusEffect::Kept => report,
        StatusEffect::Cleared => report.field(FIELD, StatusField::Clear),
        StatusEffect::TypeOnly => report.field(FIELD, set_status(type_only(kind))),
        StatusEffect::TypeAndName => report.field(
            FIELD,
            set_status(type_and_known_name(kind, bucket, !serving.is_empty())),
        ),
    }
}

/// Whether a condition with this reason describes an existing child.
fn implies_child(reason: &str) -> bool {
    matches!(Reason::parse(reason), Some(Reason::Exposed | Reason::NotReady))
}

/// The live condition with another message.
fn replace_message(
    live: &k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition,
    message: String,
) -> Condition {
    let known = ConditionStatus::ALL
        .into_iter()
        .find(|status| status.as_str() == live.status);
    let status = known.unwrap_or(ConditionStatus::Unknown);
    let reason = Reason::parse(&live.reason).unwrap_or(Reason::ReconcileFailed);
    Condition::new(CONDITION, status, reason.as_str(), message)
}

fn report_exposed(
    kind: ExposureKind,
    bucket: &GarageBucket,
    resolved: &Resolved,
    evidence: &ClassEvidence<'_>,
    held: Option<&[String]>,
    children: &Children,
) -> Report {
    let Some(child) = children.find(&kind.api(), &resolved.name) else {
        // A plan that wants a child always settles it.
        return Report::untouched(Outcome::Done);
    };
    match &child.state {
        ChildState::Contested { .. } if child.live.is_none() => {
            let message = format!(
                "another client {KEEPS_DELETING} {resolved}, or removing its labels; it is restored every 5 minutes: find and stop that client"
            );
            Report::new(Outcome::Done)
                .condition(condition(Reason::NotReady, message))
                .field(FIELD, set_status(type_only(kind)))
        }
        ChildState::Unchanged | ChildState::Created | ChildState::Updated | ChildState::Contested { .. } => {
            report_applied(kind, resolved, evidence, held, child)
        }
        ChildState::Foreign { owner } => Report::new(Outcome::RequeueAfter(LONG_RETRY))
            .condition(describe_foreign(resolved, owner))
            .field(FIELD, set_status(type_only(kind))),
        ChildState::Waiting => {
            let live = child.live.as_deref();
            let status = observe_child(kind, resolved, held, live).block;
            Report::new(Outcome::Waiting {
                reason: "terminating child",
                retry: SHORT_RETRY,
            })
            .condition(describe_terminating(resolved, live))
            .field(FIELD, set_whole_status(status, resolved, None))
        }
        ChildState::Failed(class, message) => {
            let report =
                Report::new(Outcome::Done).condition(condition(Reason::ReconcileFailed, message.clone()));
            match class {
                ErrorClass::Forbidden => {
                    let block = type_and_known_name(kind, bucket, child.live.is_some());
                    report.field(FIELD, set_status(block))
                }
                _ => report,
            }
        }
        ChildState::Absent | ChildState::Removed | ChildState::Held(_) | ChildState::Deferred(_) => {
            Report::untouched(Outcome::Done)
        }
    }
}

/// Names the finalizers of an object that is being deleted: `the finalizer a` or `the finalizers a, b`.
fn describe_finalizers(live: Option<&Child>) -> String {
    let list = live.and_then(|live| live.metadata.finalizers.as_deref());
    match list.unwrap_or_default() {
        [] => "a finalizer".to_owned(),
        [one] => format!("the finalizer {one}"),
        more => format!("the finalizers {}", more.join(", ")),
    }
}

/// Adds that another bucket exposes the same hostname: which of the two is served is the controller's choice. On the
/// condition too, so that it is seen for as long as it lasts, and the event is sent once however often the operator starts.
fn note_shared(mut report: Report, shared: &[SharedHostname], namespace: &str) -> Report {
    let message = shared
        .iter()
        .map(|shared| shared.describe(namespace))
        .collect::<Vec<_>>()
        .join(", ");
    match report.conditions.first_mut() {
        Some(condition) if !message.is_empty() && implies_child(condition.reason) => {
            condition.message = format!("{}; {message}", condition.message);
            report.note(true, "HostnameShared", message)
        }
        _ => report,
    }
}

/// Withdraws `Exposed` from a child whose backend leads nowhere. No ingress controller reports that, and not every Gateway.
fn note_dead_end(mut report: Report, dead_end: &str) -> Report {
    match report.conditions.first_mut() {
        Some(own) if implies_child(own.reason) => {
            *own = condition(Reason::NotReady, format!("{}; {dead_end}", own.message));
            report.outcome = Outcome::Waiting {
                reason: "backend",
                retry: SHORT_RETRY,
            };
            report.note(true, "BackendMissing", dead_end)
        }
        _ => report,
    }
}

/// Reports an applied child by its class or its parents.
fn report_applied(
    kind: ExposureKind,
    resolved: &Resolved,
    evidence: &ClassEvidence<'_>,
    held: Option<&[String]>,
    child: &SettledChild,
) -> Report {
    let live = child.live.as_deref();
    // A contested object changes back and forth: the condition names that, and the other fields follow neither side.
    let judged = live.filter(|_| !matches!(child.state, ChildState::Contested { .. }));
    let ObservedChild { mut block, readiness } = observe_child(kind, resolved, held, live);
    if judged.is_none() {
        block.hostnames = Some(resolved.hostnames.clone());
    }
    let changed = describe_changed_hosts(resolved, &block);
    let state = match &resolved.via {
        Via::Ingress(settings) => ClassState::of(judged, settings.class.as_deref(), evidence.classes),
        Via::HttpRoute(_) => ClassState::Fine,
    };
    let proof = live.and_then(|live| evidence.find_proof(&state, live));
    let mut report = Report::new(Outcome::Done).field(FIELD, set_whole_status(block, resolved, proof));
    match &resolved.via {
        Via::Ingress(_) => {
            let state = if proof.is_some() { ClassState::Fine } else { state };
            let message = match &state {
                ClassState::Fine => resolved.to_string(),
                state => format!("{resolved}; {state}"),
            };
            report = report.condition(condition(Reason::Exposed, message + &changed));
            if state.is_certain() {
                report = report.note(true, "IngressClassMissing", format!("{resolved}: {state}"));
            }
            report
        }
        Via::HttpRoute(_) => {
            if readiness.ready() {
                let message = resolved.to_string() + &changed;
                return report.condition(condition(Reason::Exposed, message));
            }
            let mut report = report.condition(condition(
                Reason::NotReady,
                format!("{resolved}: {}{changed}", readiness.message()),
            ));
            report.outcome = Outcome::Waiting {
                reason: "route parents",
                retry: SHORT_RETRY,
            };
            report
        }
    }
}

/// Returns the suffix for a message when the live object has other hostnames than those that were applied; empty if it has not.
/// Admission may change an object while it is written, and nothing is written again over that.
fn describe_changed_hosts(resolved: &Resolved, block: &WebsiteExposureStatus) -> String {
    let live = block.hostnames.as_deref().unwrap_or_default();
    let same = live.len() == resolved.hostnames.len() && resolved.hostnames.iter().all(|h| live.contains(h));
    if same {
        return String::new();
    }
    format!(
        "; it serves {} in place of {}: an admission webhook or policy, or another client, changes its hostnames",
        live.join(", "),
        resolved.hostnames.join(", ")
    )
}

/// What a live child shows.
struct ObservedChild {
    block: WebsiteExposureStatus,
    /// An Ingress has no parents.
    readiness: Readiness,
}

fn observe_child(
    kind: ExposureKind,
    resolved: &Resolved,
    held: Option<&[String]>,
    live: Option<&Child>,
) -> ObservedChild {
    let mut block = type_only(kind);
    let mut readiness = Readiness { parents: Vec::new() };
    match &resolved.via {
        Via::Ingress(_) => {
            let read = || read_addresses(&live.map(Child::rest).unwrap_or_default());
            block.addresses =
                Some(held.map_or_else(read, <[String]>::to_vec)).filter(|list| !list.is_empty());
        }
        Via::HttpRoute(settings) => {
            readiness = judge_readiness(&read_live(live), &settings.parents);
            block.parents = Some(readiness.status());
        }
    }
    // Of a child without hostnames, only the metadata is known.
    let hostnames = live
        .map(|live| hostnames_of(kind, live))
        .filter(|list| !list.is_empty());
    block.hostnames = Some(hostnames.unwrap_or_else(|| resolved.hostnames.clone()));
    block.name = Some(resolved.name.clone());
    ObservedChild { block, readiness }
}

/// Withdraws `Exposed` while a redirect is not served, or one that is no longer wanted stays.
fn judge_redirects(mut report: Report, resolved: &Resolved, children: &Children) -> Report {
    let mut others = children.0.iter().filter(|child| child.name != resolved.name);
    let problem = others.find_map(|child| {
        let wanted = resolved
            .redirects
            .iter()
            .find(|redirect| redirect.name == child.name);
        judge_route(child, wanted.map(|redirect| redirect.parents.as_slice()))
    });
    if let (Some(problem), [own]) = (problem, report.conditions.as_mut_slice())
        && own.reason == Reason::Exposed.as_str()
    {
        *own = problem;
        report.outcome = Outcome::Waiting {
            reason: "route parents",
            retry: SHORT_RETRY,
        };
    }
    report
}

/// Reports that the route stays as it is, and why its probe is not accepted yet.
fn report_probe(
    bucket: &GarageBucket,
    parents: &[Parent],
    serving: &[String],
    children: &Children,
) -> Report {
    let kind = ExposureKind::HttpRoute;
    let problem = children
        .0
        .iter()
        .find_map(|probe| judge_route(probe, Some(parents)));
    let mut own = problem.unwrap_or_else(|| condition(Reason::NotReady, "the route is about to change"));
    own.message += &describe_serving(&ChildRef::new(kind, bucket), serving);
    let report = Report::new(Outcome::Waiting {
        reason: "route parents",
        retry: SHORT_RETRY,
    });
    if recorded_kind(bucket) == Some(kind) {
        return report.condition(own);
    }
    let block = type_and_known_name(kind, bucket, true);
    report.condition(own).field(FIELD, set_status(block))
}

/// Returns the problem of a route beside the website's own. It has no `parents` if it is unwanted.
fn judge_route(child: &SettledChild, parents: Option<&[Parent]>) -> Option<Condition> {
    let title = format!("HTTPRoute {}/{}", child.namespace, child.name);
    match (&child.state, parents) {
        (ChildState::Failed(_, message), _) => Some(condition(Reason::ReconcileFailed, message.clone())),
        (_, None) => None,
        (ChildState::Foreign { owner }, _) => Some(describe_foreign(&title, owner)),
        (ChildState::Waiting, _) => Some(describe_terminating(&title, child.live.as_deref())),
        (_, Some(parents)) => {
            let readiness = judge_readiness(&read_live(child.live.as_deref()), parents);
            (!readiness.ready())
                .then(|| condition(Reason::NotReady, format!("{title}: {}", readiness.message())))
        }
    }
}

fn describe_foreign(child: &dyn Display, owner: &str) -> Condition {
    let message = format!(
        "{child} exists and {FOREIGN_CHILD} (controlled by {owner}), so it is left alone: delete or \
         rename it, or, if it has no controller, hand it over with the annotation routewright.dev/adopt set to \
         the bucket's uid"
    );
    condition(Reason::ReconcileFailed, message)
}

fn describe_terminating(child: &dyn Display, live: Option<&Child>) -> Condition {
    let finalizers = describe_finalizers(live);
    let message =
        format!("{child} {BEING_DELETED} and held back by {finalizers}: it is created anew once it is gone");
    condition(Reason::NotReady, message)
}

#[cfg(test)]
#[path = "status_tests.rs"]
mod tests;
