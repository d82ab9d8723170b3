//! Selects, runs and counts tests.

mod counts;
mod lanes;
pub mod proof;
pub mod tiers;
pub mod transparency;
