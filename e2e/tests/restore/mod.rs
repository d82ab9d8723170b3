//! Buckets and keys through a restore and through the deletion of their namespace, with a real Garage and an S3 client.

mod backups;
mod namespaces;
mod objects;
