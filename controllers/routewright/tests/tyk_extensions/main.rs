//! The extensions from manifest to traffic: the model's documents go into a gateway, and real requests go through it.
//!
//! Every story runs against the stand-in, and also against a Tyk Gateway if `TYK_GATEWAY_BIN` gives one.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout
)]

mod attached;
mod differential;
mod filters;
#[allow(dead_code)]
#[path = "../gateway_contract/gateway.rs"]
mod gateway;
mod hostile;
mod matching;
mod pages;
mod pages_beyond_routes;
mod platform;
mod refusals;
mod scopes;
mod site;
#[path = "../support/tyk_gateway.rs"]
mod tyk_gateway;

use tyk_gateway::wire;
