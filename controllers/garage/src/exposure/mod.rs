//! Website exposure: turns a bucket into one Ingress or HTTPRoute, and that object's state into the bucket's status.
//!
//! A reconcile passes through these files in order. All of them are pure.
//!
//! 1. [`selection`] reads which exposure the bucket asks for.
//! 2. [`plan`] looks up cluster and grants; `validate`, `resolve`, [`filters`] and [`redirects`] yield a `resolved` or a `blocked` exposure.
//! 3. `ingress` or `httproute` builds the child, and the framework applies it. After a switch, `former_kind`, `former_class` and
//!    `probe` keep the old child meanwhile.
//! 4. [`status`] reports on the live child, with the help of [`class`] and `readiness`.
//!
//! State lives in `caches`, `claims`, `sharing`, `pace` and [`metrics`]; [`controllers`] joins it with the framework.

mod alias_use;
mod blocked;
mod caches;
mod child;
mod claims;
pub mod class;
pub mod condition;
pub mod controllers;
pub mod filters;
mod former_class;
mod former_kind;
pub mod hostname;
mod httproute;
mod ingress;
pub mod lookup;
pub mod metrics;
pub mod names;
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
