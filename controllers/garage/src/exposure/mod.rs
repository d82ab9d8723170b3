//! Website exposure: turns a bucket into one Ingress or HTTPRoute, and that object's state into the bucket's status.
//!
//! Start at [`controllers`], which has `IngressExposure` and `HTTPRouteExposure`. Each reconcile of theirs takes three steps:
//!
//! 1. `observe` reads the live children into a `LiveSite`.
//! 2. `decide` chooses the site's `Fate`, and builds the plan that the framework applies.
//! 3. `report` collects the `Fault`s, and renders the condition.
//!
//! The steps call `ingress` and `httproute` for all that only one kind has. `site` holds the types that they share.
//! [`preview`] takes the same steps for manifests.

pub mod controllers;
mod decide;
mod httproute;
mod ingress;
mod observe;
pub mod preview;
mod report;
mod site;

pub use decide::fate::{Decision, Reach};
pub use httproute::{filters, redirects};
pub use ingress::class;
pub use observe::lookup;
pub use report::metrics;
pub use site::{condition, hostname, names, selection};

pub use crate::facts::kind::ExposureKind;
