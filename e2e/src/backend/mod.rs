//! Starts and ends each kind of cluster.

pub mod addresses;
pub mod control_plane;
pub mod engine;
pub mod external;
pub mod keeper;
pub mod kind;
pub mod network;
pub mod node;
pub(crate) mod processes;
pub mod services;
