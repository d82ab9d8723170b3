//! The contract that the author of a controller implements: plan, effects, report. Nothing here runs or writes.
//!
//! A reconcile is level-based: it sees the cached object, and never the change that triggered it. It has four steps.
//!
//! 1. [`Controller::plan`] computes the desired state from caches.
//! 2. The framework applies the children of the plan.
//! 3. [`Effects`], if there are any, bring an external system in line with the plan.
//! 4. [`Controller::report`] turns the [`End`] into status and events, and the framework writes the difference.
//!
//! A controller with effects and a finalizer:
//!
//! ```
//! # mod example {
#![doc = include_str!("../examples/effects.rs")]
//! # }
//! # include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/examples/in_docs.rs"));
//! # fn main() { assert_eq!(run_with_page(|api, stop| example::run(api, std::env::temp_dir(), stop))["conditions"][0]["reason"], "Written"); }
//! ```

use std::fmt::Debug;

use crate::children::Children;
use crate::error::ReconcileError;
use crate::kind::ApiKind;
use crate::object::Object;
use crate::outcome::HoldReason;
use crate::owner::OwnerPatch;
use crate::plan::Plan;
use crate::request::Request;
use crate::status::Report;

/// The decisions of one controller.
pub trait Controller: Sized + Send + Sync + 'static {
    /// A DNS label that is unique in the operator. It names the controller in logs and metrics, and in the field manager
    /// and the label `app.kubernetes.io/component` of children. Do not change it after the first release.
    const NAME: &'static str;
    /// The reconciled kind.
    type Object: Object;
    /// The result of planning, apart from the children. Tests can compare it.
    type Plan: Debug + PartialEq + Send + Sync + 'static;
    /// The result of the [`Effects`]; `()` without effects.
    type Done: Debug + Send + 'static;

    /// Returns the features and APIs that this object needs; by default none. While one is missing, the reconcile ends
    /// as [`End::Held`] without a plan. The clean-up behind a finalizer has no requirements.
    fn requirements(&self, _object: &Self::Object) -> Requirements {
        Requirements::default()
    }

    /// Computes the desired state. Reads caches and sends no request.
    ///
    /// With `request.deleting`, the plan must succeed even if the spec is invalid or a referenced object is gone: a failed or
    /// held plan keeps the finalizer.
    fn plan(
        &self,
        request: &Request<Self::Object>,
    ) -> impl Future<Output = Result<Plan<Self::Plan>, ReconcileError>> + Send;

    /// Describes the end of a reconcile. Must be pure: a message that varies causes a status write at each retry.
    fn report(&self, object: &Self::Object, end: End<'_, Self>) -> Report;
}

/// The features and APIs that an object needs. The lists are static, so the check allocates nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Requirements {
    /// Features that must be enabled.
    pub features: &'static [&'static str],
    /// Kinds that the API server must serve.
    pub apis: &'static [ApiKind],
}

/// The end of a reconcile.
#[derive(Debug)]
pub enum End<'a, C: Controller> {
    /// A requirement is missing, or the plan holds. No child changed and no effect ran.
    Held(&'a HoldReason),
    /// The framework carried out the plan. Single children can still have failed: see [`Children::problem`].
    Settled {
        /// The result of planning.
        plan: &'a C::Plan,
        /// The state of each planned child.
        children: &'a Children,
        /// The result of the effects.
        done: &'a C::Done,
    },
    /// Planning or an effect failed. The error's class decides the retry, not the report's outcome. Conditions that the
    /// report does not name keep their values.
    Failed(&'a ReconcileError),
}

/// The calls of a controller to an external system. They run after the children, unless the plan holds.
///
/// The process can stop at any `await`, so each method must be safe to repeat. Record an intention through the
/// [`OwnerPatch`] before a call that is not idempotent.
pub trait Effects<C: Controller>: Send + Sync + 'static {
    /// Returns the finalizer that keeps a deleted object until [`undo`](Self::undo) releases it. With `None`, the effects
    /// leave nothing behind, `undo` never runs, and `perform` also sees objects that are being deleted.
    fn finalizer(&self) -> Option<&str>;

    /// Whether the framework adds the finalizer to this object before the first effect; by default it does.
    fn wants_finalizer(_object: &C::Object) -> bool {
        true
    }

    /// Brings the external system in line with the plan.
    fn perform(
        &self,
        request: &Request<C::Object>,
        plan: &C::Plan,
        owner: &OwnerPatch,
    ) -> impl Future<Output = Result<C::Done, ReconcileError>> + Send;

    /// Cleans up after a deleted object that still has the finalizer.
    fn undo(
        &self,
        request: &Request<C::Object>,
        plan: &C::Plan,
        owner: &OwnerPatch,
    ) -> impl Future<Output = Result<Undone<C::Done>, ReconcileError>> + Send;

    /// Learns that an object is gone. If a user removed the finalizer by hand, `undo` has not run.
    fn on_gone(&self, _namespace: &str, _name: &str) {}
}

/// The result of [`Effects::undo`].
#[derive(Debug, PartialEq, Eq)]
pub enum Undone<D> {
    /// Nothing is left. The framework removes the finalizer and reports nothing.
    Released,
    /// The finalizer stays. The report explains why, and its outcome schedules the next try.
    Pending(D),
}
