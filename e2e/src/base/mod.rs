//! Errors, processes, sockets and waiting. Nothing here starts a cluster.

pub mod audit;
pub mod env;
pub mod error;
pub mod jwt;
pub mod net;
pub mod s3;
pub mod sh;
pub mod skip;
pub(crate) mod times;
pub mod token;
pub mod wait;
