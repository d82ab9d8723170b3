//! The objects around a bucket: its cluster, grants, and the limits of the installation.
//!
//! Exposure and the bucket controllers both read them through [`Facts`]. This module imports neither and sends no write.

pub(crate) mod alias;
pub(crate) mod bucket;
pub(crate) mod caches;
pub(crate) mod cluster;
mod cluster_object;
pub(crate) mod dns_name;
mod foreign;
pub(crate) mod foreign_key;
pub(crate) mod gauge;
pub(crate) mod grant;
mod grant_object;
pub mod grant_review;
pub mod guards;
pub mod hostname_labels;
pub(crate) mod ignored;
pub(crate) mod key;
pub(crate) mod kind;
mod lookup;
pub(crate) mod metadata;
pub(crate) mod protection;
pub mod reference;
pub(crate) mod restore;
pub(crate) mod retained;
pub(crate) mod service;
mod slips;
pub(crate) mod triggers;

pub use bucket::{Bucket, BucketExtra};
pub use cluster_object::{CachedCluster, ClusterExtra};
pub use grant_object::Grant;
pub use lookup::{Facts, FoundCluster, NotReady, Unseen};
pub use service::{CachedService, FoundService};
