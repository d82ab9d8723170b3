//! Selects, runs and counts tests.

mod counts;
pub mod jobs;
mod lanes;
mod parts;
pub mod proof;
pub mod suite;
pub mod transparency;
