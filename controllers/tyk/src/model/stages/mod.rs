//! Turns an input into new verdicts. `recompute` reruns only the stages that the input invalidates.
//!
//! A route passes `planning`, which drafts it by itself, and then `acceptance`, which applies the outcome of its claims.
//! `declared_limits` names the requests that Tyk still treats differently, `bypass_report` those that avoid a protected rule, and `loads` adds up what the routes of a
//! Gateway need of its Tyk.

mod acceptance;
mod api_memory;
mod bypass_report;
pub(super) mod declared_limits;
pub(super) mod loads;
mod planning;
pub(super) mod recompute;
mod unreached_operations;
mod upload_memory;
