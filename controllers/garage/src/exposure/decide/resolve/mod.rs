//! Turns the spec of a bucket into a `Resolved` exposure, or finds why it is `Blocked`. `wanted` calls the other files.

mod address;
pub(crate) mod alias_use;
pub(crate) mod backend;
pub(crate) mod login;
mod spec;
mod validate;
pub(crate) mod wanted;
