//! The controllers of Gateway API on Tyk, and their registration. They carry out the verdicts of `model`.

pub mod access;
mod authentication_filter;
pub mod backend_tls;
pub mod certificate_gauge;
pub mod connectivity;
pub mod definition;
pub mod gateway;
pub mod gatewayclass;
mod handover;
mod handshakes;
pub mod httproute;
pub mod last_served;
mod listenerset;
pub mod managed;
mod ports;
mod replicas;
mod report;
mod route_queues;
mod start;
pub mod status_gauges;
mod tyk_access;
mod wiring;

pub use tyk_access::{NewReach, Reach, build_leader_reach, build_reach, connect_by_http};
pub use wiring::{DEFINITIONS_FEATURE, FEATURE, INDEX, Options, register};
