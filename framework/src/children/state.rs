//! The state of each child after applying, and its consequences for the report. Sends no request.

use std::{sync::Arc, time::Duration};

use kube::Resource;
use serde::de::DeserializeOwned;

use crate::cache::Child;
use crate::error::ErrorClass;
use crate::events::Note;
use crate::kind::ApiKind;
use crate::outcome::HoldReason;
use crate::status::Report;

/// The requeue for a child that waits for another object, in case no watch reports that object's change.
pub(crate) const BLOCKED_RETRY: Duration = Duration::from_secs(300);

/// The results for the children of a plan, in the plan's order.
#[derive(Clone, Debug, Default)]
pub struct Children(pub Vec<SettledChild>);

/// One child after applying.
#[derive(Clone, Debug)]
pub struct SettledChild {
    /// Kind of the child.
    pub kind: ApiKind,
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// The result.
    pub state: ChildState,
    /// The live object, if known.
    pub live: Option<Arc<Child>>,
}

/// The result of applying or removing one child.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChildState {
    /// The child matched the plan and needed no request.
    Unchanged,
    /// The child was created.
    Created,
    /// The child was updated.
    Updated,
    /// The previous child is terminating; the creation waits for its end.
    Waiting,
    /// The child does not exist, as planned.
    Absent,
    /// The child's deletion was requested.
    Removed,
    /// A foreign object has the name; it was not touched.
    Foreign {
        /// The object's controller as `Kind name`, or a note that it has no controller.
        owner: String,
    },
    /// Another client keeps reverting our fields.
    Contested {
        /// The other field manager, if known.
        manager: String,
        /// Look again after this time.
        retry: Duration,
    },
    /// The call failed.
    Failed(ErrorClass, String),
    /// The child is untouched for this reason.
    Held(HoldReason),
    /// The child is untouched: it waits for this earlier child (`Kind name`). See [`Plan::after`](crate::Plan::after).
    Deferred(String),
}

impl ChildState {
    /// Stable label for metrics.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Unchanged => "unchanged",
            Self::Created => "created",
            Self::Updated => "updated",
            Self::Waiting => "waiting",
            Self::Absent => "absent",
            Self::Removed => "removed",
            Self::Foreign { .. } => "foreign",
            Self::Contested { .. } => "contested",
            Self::Failed(..) => "failed",
            Self::Held(_) => "held",
            Self::Deferred(_) => "deferred",
        }
    }
}

impl Children {
    /// Returns a reason and a message for the first child that differs from the plan; `None` if all match it.
    pub fn problem(&self) -> Option<(&'static str, String)> {
        self.0.iter().find_map(|child| {
            let (reason, detail) = match &child.state {
                ChildState::Failed(_, message) => return Some(("Failed", message.clone())),
                ChildState::Foreign { owner } => ("NameTaken", format!("exists and is owned by {owner}")),
                ChildState::Contested { manager, .. } => {
                    ("Contested", format!("is changed again and again by {manager}"))
                }
                ChildState::Waiting => ("Terminating", "is still being deleted".into()),
                ChildState::Held(reason) => ("Waiting", format!("is left as it is: {reason}")),
                ChildState::Deferred(earlier) => ("Waiting", format!("waits for {earlier}")),
                ChildState::Unchanged
                | ChildState::Created
                | ChildState::Updated
                | ChildState::Absent
                | ChildState::Removed => return None,
            };
            Some((reason, format!("{} {} {detail}", child.kind.kind, child.name)))
        })
    }

    /// Adds the requeue and the event for each blocked child. The framework finds these obstacles, so it also retries.
    pub(crate) fn add_retries(&self, report: &mut Report) {
        for child in &self.0 {
            let retry = match &child.state {
                ChildState::Contested { retry, .. } => *retry,
                ChildState::Foreign { .. } | ChildState::Waiting | ChildState::Deferred(_) => BLOCKED_RETRY,
                _ => continue,
            };
            report.outcome = report.outcome.clone().no_later_than(Some(retry));
            if let ChildState::Contested { manager, .. } = &child.state {
                let text = format!(
                    "{} {}/{}: {manager} keeps undoing what this operator sets; it is set again every 5 minutes",
                    child.kind.kind, child.namespace, child.name
                );
                report.notes.push(Note::warning("ContestedField", text));
            }
        }
    }

    /// The child of this kind and name, if the plan named it.
    pub fn find(&self, kind: &ApiKind, name: &str) -> Option<&SettledChild> {
        self.0.iter().find(|c| c.kind == *kind && c.name == name)
    }

    /// Returns the live child of this type and name, with its status. `None` if the plan has no such child, or if the
    /// object is missing, foreign or does not fit the type.
    pub fn get<K: Resource<DynamicType = ()> + DeserializeOwned>(&self, name: &str) -> Option<K> {
        let child = self.find(&ApiKind::of::<K>(), name)?;
        if matches!(child.state, ChildState::Foreign { .. }) {
            return None;
        }
        child.live.as_ref()?.decode().ok()
    }
}
