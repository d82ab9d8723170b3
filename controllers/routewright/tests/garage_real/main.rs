//! Against a real Garage on loopback: the Admin API client, the bucket driver, the whole operator, the host rules.
//!
//! `cargo test-all storage` builds the program, and names it in `GARAGE_BIN`. Without it these tests fail, unless
//! `ROUTEWRIGHT_SKIP_REAL_GARAGE=1` says that they may be left out.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout,
    clippy::print_stderr
)]

mod calls;
mod hosts;
mod keys;
mod objects;
mod proxy;
mod rules;
mod sweep;

use routewright_operator_fixtures::{key_objects, real_garage as real, support};
