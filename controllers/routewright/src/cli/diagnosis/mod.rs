//! Explains why an object does or does not serve traffic. Pure: every function reads a snapshot.
//!
//! The operator's conditions are the source of every cause that they cover; nothing here derives such a cause again. The
//! chains add only what a condition cannot say: a stopped operator, a Service without Pods, a wrong certificate, a URL
//! that fails.

pub mod absence;
mod bucket;
mod certificate;
mod chain;
pub mod conditions;
mod data_plane;
pub mod demands;
mod entrance;
pub mod expiry;
pub mod extensions;
mod gateway;
mod ingress;
pub mod link;
pub mod lookalikes;
pub mod operator;
pub mod remedies;
mod request;
mod route;
mod rules;
mod text;
mod traffic;
mod url;
mod verdict;
mod visit;

pub use bucket::judge_quota;
pub use gateway::{find_class_context, is_managed, is_tyk_class, report_unknown_settings};
pub use request::Request;
pub use route::find_parent_entry;
pub use traffic::count_ready;
pub use url::NoDestination;
pub use verdict::{Diagnosis, diagnose, diagnose_request};
