//! Stories of Gateway API on Tyk as far as Kubernetes alone is concerned: classes, Gateways, listeners, definitions. Told
//! by the whole operator on the in-process API server, with the exact log of what it asked. The model's tests cover the
//! decisions; these tests show that each reaches status: once, at the right object, and at no other.

mod classes;
mod connected;
mod contents;
mod definitions;
mod feed;
mod gateways;
mod gauges;
mod listener_sets;
pub(crate) mod managed;
mod managed_access;
mod presence;
pub(crate) mod protocols;
mod statuses;
mod world;
