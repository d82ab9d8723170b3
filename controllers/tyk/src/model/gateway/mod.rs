//! Decides about GatewayClasses, Gateways and their listeners. Routes play no part here.
//!
//! ```text
//!  GatewayClass, OperatorContext, Secret ──▶ class ──▶ the connection, and the class's status
//!                                              │
//!  Gateway, ListenerSets, certificates ──▶ conditions ──▶ the Gateway's status, and the facts that routes read
//! ```
//!
//! `class` uses `connection`, `data_planes`, `managed` and `features`. `conditions` gets each listener's own conditions and
//! reasons from `listener`, which asks `listener_conflicts` and `listener_certificates`. It adds `listener_sets`, `addresses`, `client_certificates` and `port_apis`.
//! `refusal` decides about the Gateway as a whole.

pub(super) mod addresses;
pub(super) mod class;
pub(super) mod client_certificates;
pub(super) mod conditions;
pub(super) mod connection;
pub(super) mod data_planes;
pub(super) mod features;
pub(super) mod label_selector;
pub(super) mod listener;
mod listener_certificates;
mod listener_conflicts;
pub(super) mod listener_sets;
pub(super) mod managed;
pub(super) mod port_apis;
pub(super) mod reference_grants;
mod refusal;
pub(super) mod shared_hosts;
