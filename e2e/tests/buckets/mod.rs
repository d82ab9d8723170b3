//! Buckets on a real cluster: beside another operator that owns them, and in a real Garage through handles and grants.

mod companion;
mod costs;
mod garage;
