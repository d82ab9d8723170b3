//! Website exposure: turns a bucket into one Ingress or HTTPRoute, and that object's state into the bucket's status.
//!
//! A reconcile passes through these files in order. All of them are pure.
//!
//! 1. [`selection`] reads which exposure the bucket asks for.
//! 2. [`plan`] looks up cluster and grants; `validate`, `resolve`, `backend`, `login`, [`filters`] and [`redirects`] yield a
//!    `resolved` or a `blocked` exposure.
//! 3. `ingress` or `httproute` builds the child, and the framework applies it. After a switch, `former_kind`, `former_ingress` and
//!    `probe` keep the old child meanwhile, as far as `hazards` allows.
//! 4. [`status`] reports on the live child, with the help of [`class`] and `readiness`. While the cluster is away, `outage` does.
//!
//! State lives in `caches`, `claims`, `sharing`, `ownerless`, `pace` and [`metrics`]; [`controllers`] joins it with the framework.

mod alias_use;
mod backend;
mod blocked;
mod caches;
mod child;
mod claims;
pub mod class;
pub mod condition;
mod contest;
pub mod controllers;
pub mod filters;
mod former_ingress;
mod former_kind;
mod hazards;
pub mod hostname;
mod httproute;
mod ingress;
mod login;
pub mod lookup;
pub mod metrics;
pub mod names;
mod outage;
mod ownerless;
mod pace;
pub mod plan;
mod probe;
mod readiness;
pub mod redirects;
mod resolve;
mod resolved;
pub mod selection;
mod sharing;
pub mod status;
mod validate;

pub use crate::facts::kind::ExposureKind;
