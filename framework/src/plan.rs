//! A plan before and after the framework carries it out. Data only.

use std::time::Duration;

use crate::cache::Child;
use crate::children::plan::Barrier;
use crate::children::{ChildPlan, Children};
use crate::outcome::HoldReason;

/// The desired state for one object.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan<P> {
    /// The children to apply or to remove, in this order. A held plan touches none.
    pub children: Vec<ChildPlan>,
    /// The conditions on single children; see [`after`](Self::after) and [`based_on`](Self::based_on).
    pub barriers: Vec<Barrier>,
    /// The controller's result, or the reason to hold.
    pub verdict: Verdict<P>,
    /// Reconcile again after this time even if nothing changes. For a held plan, only the report's outcome counts.
    pub requeue: Option<Duration>,
}

impl<P> Plan<P> {
    /// Creates a plan without children. The effects and the report receive `result`.
    pub fn new(result: P) -> Self {
        Self {
            children: Vec::new(),
            barriers: Vec::new(),
            verdict: Verdict::Planned(result),
            requeue: None,
        }
    }

    /// Creates a plan that touches no child and runs no effect.
    pub fn hold(reason: HoldReason) -> Self {
        Self {
            children: Vec::new(),
            barriers: Vec::new(),
            verdict: Verdict::Hold(reason),
            requeue: None,
        }
    }

    /// Adds a child. A child that later plans do not name stays until its owner goes; [`ChildPlan::Gone`] removes it.
    #[must_use]
    pub fn with(mut self, child: impl Into<ChildPlan>) -> Self {
        self.children.push(child.into());
        self
    }

    /// Makes all later children wait until the child that was added last matches the plan and `is_ready`. Until then they are
    /// untouched and [`Deferred`](crate::ChildState::Deferred). A [`ChildPlan::Gone`] only has to be absent.
    ///
    /// Right after an update, a child still has the status of its previous spec: check the observed generation.
    #[must_use]
    pub fn after(mut self, is_ready: fn(&Child) -> bool) -> Self {
        self.barriers
            .push(Barrier::until_ready(self.children.len(), is_ready));
        self
    }

    /// Writes or deletes the child that was added last only while it is `live`, the version that the plan has read from the
    /// cache. With `None`, the child is only created. Call this if the plan copies a value from the live child, or that copy
    /// could overwrite a later edit.
    ///
    /// On any other version, the child fails with [`Conflict`](crate::ErrorClass::Conflict), and the object is planned again.
    /// A child that has lost its labels first gets only those back, so that the next plan can read it.
    #[must_use]
    pub fn based_on(mut self, live: Option<&Child>) -> Self {
        self.barriers.push(Barrier::on_version(self.children.len(), live));
        self
    }

    /// Like [`after`](Self::after), without a test of readiness.
    #[must_use]
    pub fn then(self) -> Self {
        self.after(|_| true)
    }
}

/// Whether a plan goes ahead.
#[derive(Clone, Debug, PartialEq)]
pub enum Verdict<P> {
    /// The plan holds.
    Hold(HoldReason),
    /// The plan goes ahead with this result.
    Planned(P),
}

/// A plan on its way from the children layer to the report layer. `D` is `()` until the effects have run.
#[derive(Debug)]
pub enum Settled<P, D = ()> {
    /// The plan holds.
    Held(HoldReason),
    /// The framework carried out the plan.
    Applied(Applied<P>, D),
    /// The object is deleted and needs no more clean-up.
    Released,
}

/// A plan whose children are applied.
#[derive(Debug)]
pub struct Applied<P> {
    /// The result of planning.
    pub plan: P,
    /// The state of each child.
    pub children: Children,
    /// See [`Plan::requeue`].
    pub requeue: Option<Duration>,
}
