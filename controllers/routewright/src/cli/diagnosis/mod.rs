//! Explains why an object does or does not serve traffic. Pure: every function reads a snapshot.
//!
//! The operator's conditions are the source of every cause that they cover; nothing here derives such a cause again. The
//! chains add only what a condition cannot say: an object without status, a backend without Pods, a URL that fails.

mod bucket;
mod chain;
pub mod conditions;
mod gateway;
pub mod link;
pub mod lookalikes;
pub mod operator;
pub mod remedies;
mod route;
mod traffic;
mod verdict;

pub use gateway::{find_class_context, is_tyk_class};
pub use route::find_parent_entry;
pub use verdict::{Diagnosis, diagnose};
