//! Assembles and runs an operator. No decision of a controller lives here.
//!
//! [`Operator::builder`] takes the settings of the process, and [`Operator::controller`] registers one controller.
//! [`Operator::run`] checks the registrations, runs the controllers, and drains them at the end.
//!
//! An operator whose child kind is a CRD that can come and go:
//!
//! ```
//! # mod example {
#![doc = include_str!("../../examples/optional_kind.rs")]
//! # }
//! # include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/examples/in_docs.rs"));
//! # fn main() { assert_eq!(run_with_page(|api, stop| example::run(api, stop))["conditions"][0]["reason"], "KindNotServed"); }
//! ```

mod builder;
mod context;
#[cfg(feature = "server")]
mod endpoints;
mod error;
mod manager;
mod pause;
mod presence_trigger;
mod recovery;
mod registration;
mod settings;

pub use builder::{ControllerBuilder, NoEffects};
pub use context::Context;
pub use error::StartError;
pub use manager::{Operator, Running, stop_signal};
pub use settings::{ApiAccess, OperatorBuilder};
