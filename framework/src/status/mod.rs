//! A controller's own part of an object's status. This file only re-exports.
//!
//! A [`StatusContract`] names the conditions and fields that the controller owns, and a [`Report`](crate::Report) gives
//! their values. The [`Reporter`] writes the difference and publishes events. The data of other controllers stays.
//!
//! A controller that keeps one entry of a shared list:
//!
//! ```no_run
#![doc = include_str!("../../examples/shared_status.rs")]
//! ```

pub(crate) mod change;
pub mod condition;
mod contract;
pub(crate) mod leftovers;
mod memory;
mod notes;
mod overwrites;
pub mod report;
pub(crate) mod reporter;
mod shared_list;
mod undeclared;
pub mod writer;

pub use contract::{StatusContract, StatusMode};
pub use memory::StatusMemory;
pub use reporter::Reporter;
