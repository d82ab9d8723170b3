//! The controllers of Garage, against an API server inside the process.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing
)]

mod exposure;
mod garage_stories;

use routewright_fixtures::tls;
use routewright_operator_fixtures::{key_objects, support};
