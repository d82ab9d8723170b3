#![doc = include_str!("../README.md")]
//!
//! This crate names no product: prefixes, field managers and label values are parameters.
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
pub mod dns;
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
pub mod slot;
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
