//! Buckets and keys through a restore and through the deletion of their namespace, with a real Garage and an S3 client.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing
)]

mod backups;
mod namespaces;
mod objects;
