//! Routewright: website exposure for Garage buckets, and Gateway API on Tyk.
//!
//! This library serves the binary and its tests, and offers no stable API.

pub mod app;
#[cfg(feature = "cli")]
pub mod cli;
#[cfg(feature = "cli")]
pub mod telemetry;
