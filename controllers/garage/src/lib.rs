//! Buckets and handles in Garage: what the controllers `garage-bucket` and `garage-cluster` decide, and the
//! one client through which they act.
//!
//! * [`admin`] speaks Garage's Admin API v2 and nothing else.
//! * [`bucket`] decides, one step at a time, what has to happen to a bucket, and drives those steps.
//! * [`connect_only`] decides the phase of a connect-only GarageCluster.
//! * [`testing`] is a Garage in memory, with faults and kill points.
//!
//! * [`cluster_ref`] finds the cluster whose spec says where the Admin API is; [`admin_access`] finds endpoint and token of a cluster's Admin API.
//! * [`claims`] says which object has a bucket that several record, and [`rivals`] asks it; [`pending_creates`] remembers what was
//!   not answered.
//! * [`bucket_controller`], [`cluster_controller`] and [`controllers`] join them with the framework.
//!
//! What has to be written on the owner goes through
//! [`bucket::OwnerPatch`].
#![cfg_attr(
    test,
    allow(
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::panic,
        clippy::indexing_slicing
    )
)]

pub mod admin;
pub mod admin_access;
pub mod bucket;
pub mod bucket_controller;
pub mod claims;
pub mod cluster_controller;
pub mod cluster_ref;
pub mod connect_only;
pub mod controllers;
pub mod exposure;
pub mod facts;
pub mod pending_creates;
pub mod rivals;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
