//! Routewright: website exposure for Garage buckets, and Gateway API on Tyk.

pub mod app;
pub mod cli;
pub mod telemetry;
