//! Selects, runs and counts tests.

mod counts;
pub mod jobs;
mod lanes;
mod parts;
mod passes;
pub mod proof;
mod skips;
pub mod suite;
pub mod transparency;
