//! The controller `garage-cluster`, and the way from any GarageCluster to its Admin API. A connect-only GarageCluster, or
//! handle, points to a Garage that runs elsewhere. Nothing here knows GarageBuckets.

pub mod admin_access;
mod cluster_ref;
mod controller;
pub(crate) mod outages;
mod s3_address;
mod spec;
mod verdict;

pub use cluster_ref::{Followed, follow};
pub use controller::{CONTRACT, ClusterController, ClusterPlan};
pub(crate) use controller::{Probe, on_target};
pub(crate) use s3_address::{S3Address, locate_s3};
pub use spec::{HandleSpec, TokenRef};
pub use verdict::{HANDLE_INTERVAL, HandlePhase, HandleReason, HandleVerdict, judge_probe};

#[cfg(test)]
mod tests;
