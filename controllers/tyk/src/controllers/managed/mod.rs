//! `tyk-managed`: runs a Tyk for each Gateway of a class whose context has `spec.managed`.
//!
//! The model decides which Gateways get one, and with which ports. `children` plans the objects, with the Deployments from
//! `workloads` and `redis`, the address from `service` and the Secret from `credentials`. `readiness` turns their state and
//! that of the `pods` into one condition of the Gateway, from which the model derives Programmed. The routes reach this Tyk as
//! they reach any other.

mod cache;
mod children;
mod controller;
mod credentials;
mod defaults;
#[cfg(test)]
mod defaults_tests;
mod gauge;
mod kinds;
mod metadata;
#[cfg(test)]
mod plan_tests;
mod pods;
mod preview;
mod readiness;
mod redis;
mod redis_run;
#[cfg(test)]
mod redis_tests;
mod scale;
mod service;
mod telemetry;
mod variables;
mod workloads;

pub use controller::CONTRACT;
pub(super) use controller::ManagedController;
pub use defaults::{ImageSource, PlaneDefaults};
pub use gauge::PlaneGauge;
pub(super) use kinds::OWNED;
pub use metadata::WORKLOAD_LABEL;
pub(super) use pods::{find_gateway, watch_pods};
pub use preview::{PREVIEW_ADDRESS, preview_objects};
