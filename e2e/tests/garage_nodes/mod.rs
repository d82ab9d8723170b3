//! Buckets and keys on three real Garage nodes behind one address: races for an alias, a node that is down, and a node that is behind.

mod outages;
mod races;
mod site;
