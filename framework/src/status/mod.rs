//! A controller's own part of an object's status. This file only re-exports.
//!
//! A [`StatusContract`] names the conditions and fields that the controller owns, and a [`Report`](crate::Report) gives
//! their values. The [`Reporter`] writes the difference and publishes events. The data of other controllers stays.
//!
//! A controller that keeps one entry of a shared list:
//!
//! ```
//! # mod example {
#![doc = include_str!("../../examples/shared_status.rs")]
//! # }
//! # include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/examples/in_docs.rs"));
//! # fn main() { assert_eq!(run_with_page(|api, stop| example::run(api, stop))["reviews"][0]["topic"], "length"); }
//! ```

pub(crate) mod change;
pub mod condition;
mod contract;
pub(crate) mod leftovers;
mod memory;
mod notes;
mod overwrites;
pub mod progress;
pub mod report;
pub(crate) mod reporter;
mod shared_list;
mod undeclared;
pub mod writer;

pub use condition::{Condition, ConditionStatus};
pub use contract::{OwnedField, StatusContract, StatusMode};
pub use memory::StatusMemory;
pub use report::{Entries, Entry, Limits, Note, Report, StatusField};
pub use reporter::Reporter;
