//! Runs controllers: queues, workers, leader election, supervision and probes. Nothing here decides what a controller does,
//! and the Lease is the only object that this module writes.
//!
//! Data flows one way: [`cache`](crate::cache) → [`WorkQueue`] → [`run_controller`] → the stack. The [`Supervisor`] runs each
//! controller while its APIs are served and the [`Leadership`] lasts. [`Operator`](crate::Operator) wires these parts; by
//! hand, the smallest controller looks like this:
//!
//! ```
//! use k8s_openapi::api::core::v1::Namespace;
//! use reconcile_kit::cache::{Scope, Selector, WatchHub};
//! use reconcile_kit::run::{ControllerSpec, WorkQueue, run_controller, worker::Ended};
//! use reconcile_kit::{BoxReconcile, Outcome, Request};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() {
//! let server = fake_apiserver::ApiServer::new();
//! server.namespace("shop");
//! let hub = WatchHub::new(server.client(), Default::default());
//! let namespaces = hub.typed::<Namespace>(&Scope::All, &Selector::default());
//! let _running = namespaces.start();
//!
//! // A start enqueues every object. Here the first reconcile stops the controller.
//! let stop = tokio_util::sync::CancellationToken::new();
//! let stopped = stop.clone();
//! let stack = BoxReconcile::new(tower::service_fn(move |_: Request<Namespace>| {
//!     stop.cancel();
//!     async { Ok(Outcome::Done) }
//! }));
//! let spec = ControllerSpec::new("namespaces", namespaces, WorkQueue::default(), stack);
//! assert_eq!(run_controller(spec, stopped, || ()).await, Ended::Drained);
//! # }
//! ```

mod claim;
pub mod client;
mod election;
pub mod leadership;
mod lease;
mod lease_config;
mod lifecycle;
#[cfg(feature = "server")]
pub mod probes;
mod queue;
#[cfg(test)]
mod script;
pub mod supervisor;
#[cfg(test)]
mod tests;
mod transport;
mod unit;
pub mod worker;
pub mod workqueue;
pub mod write_guard;

pub use client::Clients;
pub use leadership::Leadership;
pub use lease_config::{InvalidLease, LeaseConfig, LeaseTiming};
#[cfg(feature = "server")]
pub use probes::Probes;
pub use supervisor::Supervisor;
pub use unit::{StartContext, Unit, UnitState, UnitStatus};
pub use worker::{ControllerSpec, run_controller};
pub use workqueue::WorkQueue;
pub use write_guard::WriteGuard;
