//! The controllers of Tyk, against an API server and a stand-in for Tyk inside the process.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout
)]

mod operator;
mod transparency;
mod tyk_extensions;
mod tyk_resources;
mod tyk_route;
mod tyks;

use routewright_fixtures::{skip, tls};
use routewright_operator_fixtures::{process, real_garage, support, tyk_burst, tyk_objects};
use routewright_tyk_fixtures::{gateway, places, stage, tyk_gateway, wire};
