//! The faults that make `WebsiteExposed` False, and their order.

use reconcile_kit::Outcome;

use crate::exposure::site::condition::{Reason, SHORT_RETRY};

/// The kinds of fault, **the gravest first**. The gravest fault gives the condition its reason and its message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FaultKind {
    /// The cluster is away, so the children cannot follow the spec. The text precedes that of the next fault.
    Outage,
    /// A flag, an API or the spec forbids any child.
    Blocked(Reason),
    /// A child cannot be written or removed, or belongs to another owner.
    Failed,
    /// Another client keeps changing the spec of a child.
    Contested,
    /// The backend leads nowhere. The text follows that of the next fault.
    DeadEnd,
    /// A child waits for a Gateway, or for its own deletion or return.
    Unready,
}

impl FaultKind {
    pub(super) fn reason(self) -> Reason {
        match self {
            Self::Blocked(reason) => reason,
            Self::Outage | Self::Failed => Reason::ReconcileFailed,
            Self::Contested | Self::DeadEnd | Self::Unready => Reason::NotReady,
        }
    }

    pub(super) fn because(self, text: impl Into<String>) -> Fault {
        Fault {
            kind: self,
            text: text.into(),
            outcome: None,
        }
    }
}

#[derive(Debug)]
pub(super) struct Fault {
    pub kind: FaultKind,
    pub text: String,
    /// When to look again. `None` leaves that to the next fault.
    pub outcome: Option<Outcome>,
}

impl Fault {
    pub(super) fn waiting_for(self, reason: &'static str) -> Self {
        Self {
            outcome: Some(Outcome::Waiting {
                reason,
                retry: SHORT_RETRY,
            }),
            ..self
        }
    }
}

/// Builds the message of sorted faults. `summary` describes the site without them.
pub(super) fn describe_faults(faults: &[Fault], summary: String) -> String {
    let Some((Fault { kind, text, .. }, lesser)) = faults.split_first() else {
        return summary;
    };
    match kind {
        FaultKind::Outage => format!("{text}; {}", describe_faults(lesser, summary)),
        FaultKind::DeadEnd => format!("{}; {text}", describe_faults(lesser, summary)),
        _ => text.clone(),
    }
}
