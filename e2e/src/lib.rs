//! A real cluster for the tests of Routewright: single node without Docker, scenarios, benchmarks.
//!
//! `tools` builds programs, `image` packs them, `node` runs Kubernetes in namespaces of its own, `audit` reads what
//! was asked of it; `cluster` is what scenarios see of it, `operator`, `garage`, `contour` and `tyk` are what they put on it,
//! `reader` what the documentation's reader finds on it; `external`, `workbench`, `outage` and `reset` serve other clusters;
//! `proof` puts known faults back for the simulator to find; `tiers` runs all tests, `demo`, `demo_tyk` and `bench` show the product, the demos also on a `local` cluster. Its behaviour is stated by the scenarios in `tests/`,
//! not here.
#![cfg_attr(
    test,
    allow(
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::panic,
        clippy::indexing_slicing
    )
)]

pub mod admission_cases;
pub mod audit;
pub mod bench;
pub mod catalog;
pub mod cluster;
pub mod conformance;
pub mod contour;
mod counts;
pub mod demo;
pub mod demo_tyk;
pub mod error;
pub mod external;
pub mod garage;
pub mod image;
pub mod kind;
mod lanes;
pub mod local;
pub mod net;
pub mod node;
pub mod operator;
pub mod outage;
pub mod programs;
pub mod proof;
pub mod reader;
pub mod reset;
pub mod s3;
pub mod sh;
mod site;
pub mod stage;
pub mod tiers;
mod times;
pub mod tools;
pub mod transparency;
pub mod tyk;
mod tyk_chart;
pub mod tyk_fleet;
pub mod tyk_managed;
pub mod wait;
pub mod workbench;

pub use cluster::{Cluster, Scenario, scenario};
pub use error::{Error, Result};
