//! Renders findings as a report. No other file of exposure builds or edits a condition.

use reconcile_kit::{Condition, ConditionStatus, Outcome, Report, status::progress::RECONCILING};

use super::{
    fault::describe_faults,
    findings::{Findings, Statement, describe_serving},
};
use crate::exposure::{
    observe::live_child::LiveChild,
    site::condition::{CONDITION, FIELD, Reason},
};

/// `former` is the child of the other kind, if it still serves.
pub(crate) fn render(findings: Findings, former: Option<&LiveChild>) -> Report {
    let Findings {
        statement,
        mut faults,
        summary,
        remark,
        unserved,
        block,
        outcome,
        notes,
    } = findings;
    faults.sort_by_key(|fault| fault.kind);
    let outcome = outcome
        .or_else(|| faults.iter().find_map(|fault| fault.outcome.clone()))
        .unwrap_or(Outcome::Done);
    let mut report = if statement == Statement::Silent {
        Report::untouched(outcome)
    } else {
        Report::new(outcome)
    };
    report.keep_conditions |= statement == Statement::Kept;
    report.fields.extend(block.map(|block| (FIELD, block)));
    report.notes = notes;

    let (status, reason) = match (statement, faults.first()) {
        (Statement::Silent | Statement::Kept | Statement::Removed, _) => return report,
        (Statement::Reworded(status, reason), _) => (status, reason),
        (Statement::Judged, Some(gravest)) => (ConditionStatus::False, gravest.kind.reason()),
        (Statement::Judged, None) => (ConditionStatus::True, Reason::Exposed),
    };
    let mut message = describe_faults(&faults, summary);
    if let Some(remark) = remark {
        message = format!("{message}; {remark}");
    }
    report = report.condition(Condition::new(CONDITION, status, reason.as_str(), message));
    report = match unserved {
        Some(why) if status == ConditionStatus::True => {
            report.condition(Condition::new(RECONCILING, true, "IngressClassMissing", why))
        }
        _ => report.with_reconciling(),
    };
    // `Reconciling` speaks only of the new child.
    if let (Some(former), [exposed, _reconciling]) = (former, report.conditions.as_mut_slice()) {
        exposed.message = format!(
            "{}; {}",
            exposed.message,
            describe_serving(former, former.hostnames())
        );
    }
    report
}
