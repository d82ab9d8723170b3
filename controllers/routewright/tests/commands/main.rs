//! The program `routewright` as a process: its commands, its proxy settings and its traces.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout,
    clippy::print_stderr
)]

mod cleanup;
mod cli;
mod diagnose;
mod process;
mod proxy;
mod telemetry;

use routewright_operator_fixtures::{support, tyk_objects};
use routewright_tyk_fixtures::places;
