//! Tests that drive the whole model, and the objects that they use. A test of one function stands in that function's file.

mod catalogue;
mod class;
mod data_plane;
mod definition;
mod fixtures;
mod gateway;
mod incremental;
mod keep;
mod listener_set;
mod managed;
mod parent;
mod random;
mod random_protocols;
mod route;
mod size;
mod snapshot;
mod tenancy;
