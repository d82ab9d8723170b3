//! Gathers the findings about a blocked site, by the table in `site::blocked`. Pure.

use reconcile_kit::{ChildState, Children, ConditionStatus, Outcome, StatusField};

use super::{
    fault::FaultKind,
    findings::{Findings, Statement, describe_serving, type_and_known_name, type_only},
};
use crate::{
    exposure::{
        decide::fate::Blockage,
        observe::live_site::LiveSite,
        site::{
            blocked::{Blocked, ConditionEffect, StatusEffect},
            condition::{Reason, find_condition, recorded_kind},
        },
    },
    facts::Bucket,
};

pub(super) fn judge_blocked(
    bucket: &Bucket,
    site: &LiveSite,
    blockage: &Blockage,
    children: &Children,
) -> Findings {
    let Blockage { blocked, serving, .. } = blockage;
    let findings = match blocked.effect().condition {
        ConditionEffect::Untouched => Findings::new(Statement::Kept),
        ConditionEffect::Removed => Findings::new(Statement::Removed),
        // An existing child keeps serving while the cluster is away. Any other condition would go stale: about a flag that is
        // on by now, the other kind, or what was wrong with the cluster before.
        ConditionEffect::FalseUnlessPresent(_) if reports_kept_child(bucket, site, children) => {
            Findings::new(Statement::Kept)
        }
        ConditionEffect::False(reason) | ConditionEffect::FalseUnlessPresent(reason) => {
            Findings::of_fault(FaultKind::Blocked(reason).because(blocked.to_string()), None)
        }
        ConditionEffect::MessageOnly => Findings {
            summary: blocked.to_string(),
            ..Findings::new(repeat_verdict(bucket))
        },
    };
    let failed_removal = children
        .0
        .iter()
        .find(|child| matches!(child.state, ChildState::Failed(..)));
    let block = match (failed_removal, blocked.effect().status) {
        // The name stays on record, so that the next reconcile looks for the child.
        (Some(child), _) => Some(type_and_known_name(site, child.live.is_some())),
        // No kind is selected, so no child is removed: the record stays for the day when one is.
        (None, StatusEffect::Kept) if matches!(blocked, Blocked::Ambiguous { .. }) => None,
        // The status describes only the selected kind.
        (None, StatusEffect::Kept) => {
            let names_other_kind = recorded_kind(bucket).is_some_and(|kind| kind != site.kind);
            (names_other_kind && findings.statement != Statement::Kept).then(|| type_only(site))
        }
        (None, StatusEffect::Cleared) => Some(StatusField::Clear),
        (None, StatusEffect::TypeOnly) => Some(type_only(site)),
        (None, StatusEffect::TypeAndName) => Some(type_and_known_name(site, !serving.is_empty())),
    };
    Findings {
        block,
        remark: (!serving.is_empty()).then(|| describe_serving(site, serving)),
        outcome: choose_retry(blocked),
        ..findings
    }
}

pub(super) fn choose_retry(blocked: &Blocked) -> Option<Outcome> {
    let retry = blocked.effect().retry?;
    let reason = match blocked {
        Blocked::WaitingForAlias | Blocked::AliasTaken | Blocked::AliasLost => "alias",
        Blocked::ClusterUnavailable { .. } => "cluster",
        _ => return Some(Outcome::RequeueAfter(retry)),
    };
    Some(Outcome::Waiting { reason, retry })
}

/// Whether the present condition describes a child that this reconcile has left alone.
pub(super) fn reports_kept_child(bucket: &Bucket, site: &LiveSite, children: &Children) -> bool {
    let describes_child = find_condition(bucket).is_some_and(|last| {
        // The message of a pause must not outlast the pause.
        matches!(
            Reason::parse(&last.reason),
            Some(Reason::Exposed | Reason::NotReady)
        ) && !last.message.starts_with(&Blocked::Paused.to_string())
    });
    describes_child && site.is_recorded && children.find(&site.kind.api(), &site.name).is_none()
}

fn repeat_verdict(bucket: &Bucket) -> Statement {
    let Some(last) = find_condition(bucket) else {
        return Statement::Kept;
    };
    let status = ConditionStatus::ALL
        .into_iter()
        .find(|status| status.as_str() == last.status);
    Statement::Reworded(
        status.unwrap_or(ConditionStatus::Unknown),
        Reason::parse(&last.reason).unwrap_or(Reason::ReconcileFailed),
    )
}
