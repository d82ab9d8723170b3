//! The Garage half of Routewright. Knows nothing of Tyk.
//!
//! * [`exposure`] publishes the website of a bucket through an Ingress or an HTTPRoute.
//! * [`bucket`] creates, updates and deletes buckets in Garage.
//! * [`key`] manages access keys, their permissions and their Secrets.
//! * [`connect_only`] finds the Admin API of a GarageCluster, and probes it for connect-only clusters.
//! * [`facts`] holds the lookups and checks that these controllers share: clusters, grants, guards.
//! * [`admin`] is the client of Garage's Admin API v2; `testing` is a Garage in memory.
//! * [`controllers`] registers the controllers with the framework.

pub mod admin;
pub mod bucket;
pub mod connect_only;
pub mod controllers;
pub mod exposure;
pub mod facts;
pub mod key;
mod last_access;
mod pause;
pub mod phrases;
mod spec_warnings;
mod status_edits;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use connect_only::admin_access;
