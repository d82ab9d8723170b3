//! Real clusters for the tests, demos and benchmarks of Routewright. Each folder imports only those below it:
//!
//! ```text
//! run                             selects, runs and counts tests
//! demo bench conformance pages    show and measure the product, and follow the manual
//! scenario                        a test's namespace, objects and evidence
//! install                         the operator, Garage, Tyk, Contour and Traefik
//! cluster                         clients, images, requests and outages
//! backend                         kind, a control plane without Pods, or an existing cluster
//! tools                           fetched and built programs, and their images
//! base                            errors, processes, sockets and waiting
//! ```
#![cfg_attr(
    test,
    allow(
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::panic,
        clippy::indexing_slicing
    )
)]

pub mod backend;
pub mod base;
pub mod bench;
pub mod cluster;
pub mod conformance;
pub mod demo;
pub mod install;
pub mod pages;
pub mod run;
pub mod scenario;
pub mod tools;

pub use base::error::{Error, Result};
pub use cluster::Cluster;
pub use scenario::context::{Scenario, scenario};
