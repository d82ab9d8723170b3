//! The controllers of Gateway API on Tyk. They carry out the verdicts of `model`, and `wiring` registers them.
//!
//! | files | job |
//! |---|---|
//! | `gatewayclass`, `gateway`, `listenerset`, `backend_tls`, `definition`, `authentication_filter`, `limit_filter` | write the status of one kind each |
//! | `httproute`, `ports`, `access` | write the APIs of routes, the APIs of Gateways, and policies and keys to Tyk |
//! | `connectivity` | probes the connection of each OperatorContext |
//! | `vitals` | asks each Tyk whether it serves, and whether it reaches its Redis |
//! | `managed` | runs a Tyk for a Gateway |
//! | `report`, `handshakes`, `last_served`, `replicas`, `start` | build the reports, and add what the model cannot know |
//! | `status_gauges`, `certificate_gauge` | turn statuses and certificates into metrics |
//! | `tyk_access`, `route_queues`, `handover` | connect the controllers to `sync`, to their queues and to the next leader |
//! | `tyk_finder` | finds the Tyk that an annotation names |

pub mod access;
mod authentication_filter;
pub mod backend_tls;
pub mod certificate_gauge;
pub mod connectivity;
pub mod definition;
pub mod gateway;
mod gateway_apis;
pub mod gatewayclass;
mod handover;
mod handshakes;
pub mod httproute;
mod indexed_routes;
mod key_sets;
pub mod last_served;
mod limit_filter;
mod listenerset;
pub mod managed;
pub mod memory_gauge;
mod ports;
mod replicas;
mod report;
mod route_queues;
mod shared_apis;
mod start;
pub mod status_gauges;
mod tyk_access;
mod tyk_finder;
pub mod vitals;
mod wiring;

pub use handshakes::{CERTIFICATE_EXPIRED, KEY_UNSUPPORTED};
pub use tyk_access::{NewReach, Reach, build_leader_reach, build_reach, connect_by_http};
pub use wiring::{DEFINITIONS_FEATURE, FEATURE, INDEX, Options, register};
