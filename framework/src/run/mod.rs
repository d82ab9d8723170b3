//! The running half: watches, triggers, presence, leadership, supervision, metrics and probes. Nothing here decides what
//! a controller does, and nothing here writes to the cluster but the lease.
//!
//! Data goes one way: [`hub`] (watch → cache) → [`workqueue`] → [`worker`] (the stack on kube's `applier`). What
//! runs when is decided by [`supervisor`] from [`presence`] (is the API served?) and [`leadership`] (may we write?).

pub mod client;
mod election;
pub mod leadership;
mod lease;
pub mod probes;
mod queue;
#[cfg(test)]
pub(crate) mod script;
pub mod supervisor;
#[cfg(test)]
mod tests;
pub mod worker;
pub mod workqueue;
pub mod write_guard;

pub use client::Clients;
pub use leadership::{Leadership, LeaseConfig};
pub use probes::Probes;
pub use supervisor::{StartContext, Supervisor, Unit};
pub use worker::{ControllerSpec, run_controller};
pub use workqueue::WorkQueue;
pub use write_guard::WriteGuard;
