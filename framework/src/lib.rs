#![doc = include_str!("../README.md")]
//!
//! ## Modules
//!
//! | group | modules |
//! |---|---|
//! | the core: one reconcile | [`controller`], [`stack`], [`layers`], [`children`], [`status`], [`owner`], [`events`], [`error`], [`prelude`] |
//! | the runtime: watches, queues and the Lease | [`operator`], [`cache`], [`run`], [`slot`], [`metrics`] |
//! | utilities | [`api`], [`backoff`], [`dns`], [`hex`], `http`, [`per_object`], [`pruned`] |
//!
//! This crate names no product: prefixes, field managers and label values are parameters.

#[macro_use]
mod named_enum;

// The core.
pub mod children;
pub mod controller;
pub mod error;
pub mod events;
mod kind;
pub mod layers;
mod middleware;
mod object;
mod outcome;
pub mod owner;
mod plan;
pub mod prelude;
mod request;
pub mod stack;
pub mod status;

// The runtime.
pub mod cache;
mod concurrency_limit;
pub mod metrics;
pub mod operator;
mod process;
mod refusal;
pub mod run;
pub mod slot;

// Utilities.
pub mod api;
pub mod backoff;
pub mod dns;
pub mod hex;
#[cfg(feature = "http")]
pub mod http;
pub mod per_object;
pub mod pruned;

pub use cache::Child;
pub use children::{ChildPlan, ChildState, Children, Desired};
pub use controller::{Controller, Effects, End, Requirements, Undone};
pub use error::{ErrorClass, ReconcileError};
pub use kind::ApiKind;
pub use middleware::{Layered, Middleware, Then};
pub use object::Object;
pub use operator::{Context, Operator};
pub use outcome::{HoldReason, Outcome};
pub use owner::OwnerPatch;
pub use per_object::PerObject;
pub use plan::{Applied, Plan, Settled, Verdict};
pub use refusal::{RetryAfterLayer, RetryAfterService};
pub use request::{BoxReconcile, Patched, Patches, Request};
pub use status::{
    Condition, ConditionStatus, Entries, Entry, Limits, Note, OwnedField, Report, StatusContract, StatusField,
};
