//! The material of a report, before `render` makes conditions of it.

use std::fmt::Display;

use reconcile_kit::{ConditionStatus, Note, Outcome, StatusField};
use serde_json::json;

use super::fault::{Fault, FaultKind};
use crate::exposure::{observe::live_site::LiveSite, site::condition::Reason};

/// Everything that a reconcile has found out about a site.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(super) statement: Statement,
    /// In any order.
    pub(super) faults: Vec<Fault>,
    /// The message without a fault.
    pub(super) summary: String,
    /// Ends the message, whichever fault wins.
    pub(super) remark: Option<String>,
    /// Why no controller serves an Ingress. That is no fault, but kstatus waits for it.
    pub(super) unserved: Option<String>,
    /// `status.websiteExposure`; `None` keeps it.
    pub(super) block: Option<StatusField>,
    /// When to look again. `None` leaves that to the faults.
    pub(super) outcome: Option<Outcome>,
    pub(super) notes: Vec<Note>,
}

/// The effect of the findings on `WebsiteExposed`.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Statement {
    /// The controller writes no status at all.
    #[default]
    Silent,
    Kept,
    Removed,
    /// The condition keeps this status and reason, and gets the summary as its message.
    Reworded(ConditionStatus, Reason),
    /// The faults decide.
    Judged,
}

impl Findings {
    pub(super) fn new(statement: Statement) -> Self {
        Self {
            statement,
            ..Self::default()
        }
    }

    pub(super) fn of_fault(fault: Fault, block: Option<StatusField>) -> Self {
        Self {
            faults: vec![fault],
            block,
            ..Self::new(Statement::Judged)
        }
    }

    pub(super) fn has_failure(&self) -> bool {
        self.faults.iter().any(|fault| fault.kind == FaultKind::Failed)
    }

    pub(super) fn warn(&mut self, reason: &'static str, message: String) {
        self.notes.push(Note {
            warning: true,
            reason: reason.into(),
            message,
        });
    }
}

pub(super) fn type_only(site: &LiveSite) -> StatusField {
    StatusField::Set(json!({"type": site.kind.as_str()}))
}

/// Type, and the name only where the bucket's child `exists` or existed when it was last seen: a later removal looks for
/// the name on record, and `LeftBehind` names it.
pub(super) fn type_and_known_name(site: &LiveSite, exists: bool) -> StatusField {
    if exists || site.is_recorded {
        return StatusField::Set(json!({"type": site.kind.as_str(), "name": site.name}));
    }
    type_only(site)
}

/// Returns the remark about a child that stays.
pub(super) fn describe_serving(child: &dyn Display, hostnames: &[String]) -> String {
    format!("until then {child} goes on serving {}", hostnames.join(", "))
}
