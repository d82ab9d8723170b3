#![doc = include_str!("../README.md")]
//!
//! This crate names no product: prefixes, field managers and label values are parameters.

#[macro_use]
mod named_enum;

pub mod api;
pub mod backoff;
pub mod cache;
pub mod children;
mod concurrency_limit;
pub mod controller;
pub mod dns;
pub mod error;
pub mod events;
pub mod hex;
#[cfg(feature = "http")]
pub mod http;
mod kind;
pub mod layers;
pub mod metrics;
mod middleware;
mod object;
pub mod operator;
mod outcome;
pub mod owner;
pub mod per_object;
mod plan;
pub mod prelude;
mod process;
pub mod pruned;
mod refusal;
mod request;
pub mod run;
pub mod slot;
pub mod stack;
pub mod status;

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
