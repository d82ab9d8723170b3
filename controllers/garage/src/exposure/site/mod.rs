//! The types and names that all steps share. Nothing here looks at another object than the bucket.

pub(super) mod blocked;
pub mod condition;
pub(super) mod gates;
pub mod hostname;
pub mod names;
pub(super) mod resolved;
pub mod selection;
