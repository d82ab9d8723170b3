//! The frame of a scenario, and the objects that scenarios share.

pub mod admission_cases;
pub mod context;
pub mod stage;
