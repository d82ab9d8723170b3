//! `reconcile-kit`: how a controller runs, and nothing about what it decides.
//!
//! A reconcile is a [`tower::Service`] from [`Request`] to [`Outcome`]; every concern (tracing, metrics, back-off,
//! leadership, panics, time-outs, conditions, finalizers, external effects, owned children, metadata, API presence,
//! feature flags) is one layer in one file of [`layers`], usable and tested alone. A [`Controller`] holds the only part
//! that a domain has to write: a pure plan and a pure report.
//!
//! This crate names no product: prefixes, managers and label values are parameters.
//!
//! A whole operator (`examples/operator.rs`, which the tests run against an API server):
//!
//! ```no_run
#![doc = include_str!("../examples/operator.rs")]
//! ```
#![cfg_attr(
    test,
    allow(
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::panic,
        clippy::indexing_slicing
    )
)]

pub mod api;
pub mod backoff;
pub mod cache;
pub mod children;
pub mod concurrency_limit;
pub mod controller;
pub mod error;
pub mod events;
pub mod hex;
#[cfg(feature = "http")]
pub mod http;
pub mod kind;
pub mod layers;
pub mod metrics;
mod object;
pub mod operator;
pub mod outcome;
pub mod owner;
pub mod per_object;
pub mod plan;
pub mod prelude;
pub mod pruned;
pub mod request;
pub mod run;
pub mod stack;
pub mod status;

pub use cache::child::Child;
pub use children::{
    plan::{ChildPlan, Desired},
    state::{ChildState, Children},
};
pub use controller::{Controller, Effects, End, Requirements, Undone};
pub use error::{ErrorClass, ReconcileError};
pub use kind::ApiKind;
pub use object::Object;
pub use operator::{Context, Operator};
pub use outcome::{HoldReason, Outcome};
pub use owner::OwnerPatch;
pub use per_object::PerObject;
pub use plan::{Applied, Plan, Settled, Verdict};
pub use request::{BoxReconcile, Request};
pub use status::StatusContract;
pub use status::condition::{Condition, ConditionStatus};
pub use status::report::{Entries, Entry, Limits, Note, Report, StatusField};

/// A std lock whose holder panicked is still good enough: every critical section here leaves whole values behind.
pub(crate) fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
