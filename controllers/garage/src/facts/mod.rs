//! The objects around a bucket: its cluster, grants, and the limits of the installation.
//!
//! Exposure and the bucket controllers both read them through [`Facts`]. This module imports neither and sends no write.

pub mod alias;
pub mod caches;
pub mod cluster;
pub mod dns_name;
pub mod grant;
pub mod guards;
pub mod kind;
mod lookup;
pub mod reference;
pub mod triggers;

pub use lookup::{Facts, FoundCluster, NotReady, Unseen};
