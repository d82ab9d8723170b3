//! What stands after applying: one state per child, with the live object. Data only.

use std::{sync::Arc, time::Duration};

use crate::{ApiKind, Child, ErrorClass, HoldReason};

/// What became of the children of a plan.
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
    /// What became of it.
    pub state: ChildState,
    /// As it stands, where known.
    pub live: Option<Arc<Child>>,
}

/// What became of one child.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChildState {
    /// It stood as wanted; nothing was called.
    Unchanged,
    /// It was created.
    Created,
    /// It was changed.
    Updated,
    /// It is ours and on its way out; creation waits for its end.
    Waiting,
    /// It does not stand, as wanted.
    Absent,
    /// It was ours, was not wanted, and its removal was asked for.
    Removed,
    /// A foreign object has the name; it was not touched.
    Foreign {
        /// The object's controller as `Kind name`, or a note that it has no controller.
        owner: String,
    },
    /// Another client keeps reverting our fields.
    Contested {
        /// The other field manager, where it could be told.
        manager: String,
        /// Look again after this time.
        retry: Duration,
    },
    /// The call failed.
    Failed(ErrorClass, String),
    /// It was left alone.
    Held(HoldReason),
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
                ChildState::Unchanged
                | ChildState::Created
                | ChildState::Updated
                | ChildState::Absent
                | ChildState::Removed => return None,
            };
            Some((reason, format!("{} {} {detail}", child.kind.kind, child.name)))
        })
    }

    /// The child of this kind and name, if the plan named it.
    pub fn find(&self, kind: &ApiKind, name: &str) -> Option<&SettledChild> {
        self.0.iter().find(|c| c.kind == *kind && c.name == name)
    }
}
