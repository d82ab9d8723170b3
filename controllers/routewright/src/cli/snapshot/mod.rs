//! The reading commands' view of a cluster, and the queries that fill it.
//!
//! A command is a pure function of a [`Snapshot`]. The snapshot records each [`Query`] that it cannot answer yet;
//! [`evaluate`] sends those queries and runs the function again, until the function asks for nothing new. Only `reader`,
//! `services`, `website` and `certificate` do I/O, and none of them changes an object.

mod certificate;
mod fields;
pub mod kinds;
mod reader;
mod services;
mod store;
mod transport;
mod website;

pub use fields::{Fields, is_object_name};
pub use kinds::ObjectKind;
pub use reader::evaluate;
pub use services::parse_service_url;
pub use store::{Gap, Query, Snapshot};
