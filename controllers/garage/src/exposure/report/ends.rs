//! Gathers the findings for each way in which a reconcile can end: held, failed, or with a fate that was carried out. Pure.

use reconcile_kit::{ChildState, Children, ErrorClass, HoldReason, Outcome, ReconcileError, StatusField};

use super::{
    blocked::judge_blocked,
    fault::FaultKind,
    findings::{Findings, Statement, describe_serving, type_and_known_name},
    outage::judge_outage,
    served::{JudgedChild, PARENTS, judge_served},
};
use crate::{
    exposure::{
        ExposureKind,
        decide::fate::{Cause, Decision, Fate},
        httproute::gates::ROUTE_GATES,
        ingress::gates::INGRESS_GATES,
        observe::{live_child::LiveChild, live_site::LiveSite},
        site::{
            blocked::Blocked,
            condition::{LONG_RETRY, SHORT_RETRY},
            gates::{ClosedGate, Gates},
            resolved::Parent,
            selection::Selection,
        },
    },
    facts::Bucket,
};

fn find_gates(kind: ExposureKind) -> Gates {
    match kind {
        ExposureKind::Ingress => INGRESS_GATES,
        ExposureKind::HttpRoute => ROUTE_GATES,
    }
}

/// Judges a bucket whose flag is off, or whose API is not served.
pub(crate) fn judge_hold(site: &LiveSite, reason: &HoldReason) -> Findings {
    let ClosedGate { reason, message } = match reason {
        HoldReason::FeatureOff(_) => find_gates(site.kind).flag_off,
        HoldReason::ApiAbsent(_) => find_gates(site.kind).api_absent,
        // Not known yet: nothing may be concluded. Discovery enqueues the bucket.
        HoldReason::ApiUnknown(_) => {
            let outcome = Some(Outcome::Waiting {
                reason: "api presence",
                retry: SHORT_RETRY,
            });
            return Findings {
                outcome,
                ..Findings::new(Statement::Silent)
            };
        }
        HoldReason::Terminating => return Findings::new(Statement::Silent),
    };
    let fault = FaultKind::Blocked(reason).because(message);
    Findings {
        outcome: Some(Outcome::RequeueAfter(LONG_RETRY)),
        ..Findings::of_fault(fault, Some(type_and_known_name(site, false)))
    }
}

/// Judges a failed reconcile. The retry layer decides when to retry.
pub(crate) fn judge_error(bucket: &Bucket, site: &LiveSite, error: &ReconcileError) -> Findings {
    let (selection, mut silent) = (Selection::of(bucket), Findings::new(Statement::Silent));
    if let Err(Blocked::Orphaning | Blocked::NoBucket | Blocked::Paused) = selection.wanted {
        return silent;
    }
    if selection.reporter() != site.kind
        || matches!(selection.wanted, Err(Blocked::Unset | Blocked::Deleting))
    {
        // This controller has no condition that could carry the message.
        silent.warn("CleanupFailed", error.message.clone());
        return silent;
    }
    let lacks_right = error.class == ErrorClass::Forbidden && selection.kind.is_some();
    Findings::of_fault(
        FaultKind::Failed.because(&error.message),
        lacks_right.then(|| type_and_known_name(site, false)),
    )
}

/// Judges a plan that the framework has carried out.
pub(crate) fn judge_decision(
    bucket: &Bucket,
    Decision { site, fate }: &Decision,
    children: &Children,
) -> Findings {
    let cause = match fate {
        Fate::Serve(serving) => return judge_served(bucket, site, serving, children),
        Fate::Probe { parents, .. } => return judge_probe(site, parents, children),
        Fate::Keep { cause, .. } | Fate::Remove { cause, .. } => cause,
    };
    let (mut findings, is_left_behind) = match cause {
        Cause::SetAside | Cause::Unprotected => return Findings::new(Statement::Silent),
        Cause::OtherKind { is_left_behind } => (Findings::new(Statement::Silent), *is_left_behind),
        Cause::Unwanted { is_left_behind } => {
            let cleared = Findings {
                block: Some(StatusField::Clear),
                ..Findings::new(Statement::Removed)
            };
            (cleared, *is_left_behind)
        }
        Cause::Blocked(blockage) => {
            let outage = judge_outage(bucket, site, blockage, children);
            (
                outage.unwrap_or_else(|| judge_blocked(bucket, site, blockage, children)),
                false,
            )
        }
    };
    if is_left_behind {
        let flag = find_gates(site.kind).flag;
        let text = format!(
            "{site} is no longer wanted and stays, because --{flag} is off: delete it by hand, or switch the flag on"
        );
        findings.warn("LeftBehind", text);
    }
    for child in &children.0 {
        if let ChildState::Failed(class, message) = &child.state
            && !matches!(class, ErrorClass::Conflict | ErrorClass::NotReady)
        {
            findings.warn("CleanupFailed", message.clone());
        }
    }
    findings
}

/// Finds out why the probe is not accepted yet.
fn judge_probe(site: &LiveSite, parents: &[Parent], children: &Children) -> Findings {
    let fault = (children.0.iter())
        .find_map(|probe| JudgedChild::of_settled(site, probe).judge_side_route(Some(parents)))
        .unwrap_or_else(|| {
            FaultKind::Unready
                .because("the route is about to change")
                .waiting_for(PARENTS)
        });
    let serving = site.child.as_ref().map(LiveChild::hostnames);
    Findings {
        remark: Some(describe_serving(site, serving.unwrap_or_default())),
        ..Findings::of_fault(
            fault,
            (!site.is_recorded).then(|| type_and_known_name(site, true)),
        )
    }
}
