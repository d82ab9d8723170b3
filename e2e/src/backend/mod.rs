//! Starts and ends each kind of cluster.

pub mod addresses;
pub mod control_plane;
pub mod external;
pub mod kind;
pub mod node;
pub(crate) mod processes;
