//! The controllers of Tyk, against an API server and a stand-in for Tyk inside the process.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout
)]

#[allow(dead_code)]
#[path = "../gateway_contract/gateway.rs"]
mod gateway;
#[path = "../support/tyk_places.rs"]
mod places;
#[path = "../support/process.rs"]
mod process;
#[allow(dead_code, clippy::print_stderr)]
#[path = "../garage_real/real.rs"]
mod real_garage;
#[path = "../support/mod.rs"]
mod support;
#[path = "../support/tls.rs"]
mod tls;
#[allow(dead_code, unreachable_pub)]
#[path = "../support/tyk_burst.rs"]
mod tyk_burst;
#[path = "../support/tyk_gateway.rs"]
mod tyk_gateway;
#[path = "../support/tyk_objects.rs"]
mod tyk_objects;

use tyk_gateway::skip;

mod transparency;
mod tyk_extensions;
mod tyk_route;
mod tyk_sync;
mod tyk_world;
