//! The model: holds the latest objects and computes their verdicts. `apply` is incremental; the verdicts do not depend on
//! the order of events. No I/O, no clock, no secrets.
//!
//! Take the route `shop/cart`, which sends `shop.example.com/cart` through the Gateway `infra/edge` to the Service `cart`:
//!
//! ```text
//!  OperatorContext, Secret ──▶ class ──▶ gateway ──▶ route ──▶ claims ──▶ finish ──▶ RouteVerdict
//!                              which     which       a draft   who has    status,
//!                              Tyk?      listeners?    ▲       the path?  one ApiPlan
//!                                                      │
//!                                   Service, ReferenceGrant, attached definition
//! ```
//!
//! The route's stage finds the listener that admits it, resolves `cart` to an address, and drafts one API. `claims` gives the
//! host and path to the oldest route that wants them. `finish` then writes the verdict: `Accepted`, `ResolvedRefs` and the plan
//! from which `translate` builds the document. If the Service is deleted, only this route is drafted again, because only its
//! stage has read that Service.
//!
//! Verdicts are computed in stages: `class`, `gateway`, `neighbours`, the attached `definition`, `route`, `rivals`, `claims`,
//! `finish`, and the verdicts of each `definition` and `backend_tls` policy. A stage reads the `store` and the `facts` of earlier stages through a `view`, which
//! records the reads in the `graph`. After a change, `recompute` runs only the stages that read the changed cell.
//!
//! With extensions, `matching` plans the route from its `doors` and `actions`: `sharing` groups the matches of a path, and
//! `leaves` plans each group. After `finish`, `decisions` indexes the matches of all routes, and `fronts` adds the selectors,
//! unless `direct` can do without. `limited` names what Tyk still does differently.

mod actions;
mod addresses;
mod backend;
mod backend_tls;
mod choice;
mod claims;
mod class;
mod client_certificates;
mod closing;
mod connection;
mod context_use;
mod data_planes;
mod decisions;
mod definition;
mod direct;
mod doors;
mod draft;
mod facts;
mod features;
mod finish;
mod fronts;
mod gateway;
mod grants;
mod graph;
mod group;
mod guards;
mod host;
mod kept;
mod leaves;
mod limited;
mod limits;
mod listener;
mod listener_sets;
mod managed;
mod matching;
mod mirrors;
mod neighbours;
mod parent;
mod place;
mod ports;
mod queries;
mod recompute;
mod redirect;
mod rivals;
mod route;
mod rules;
mod selector;
mod sessions;
mod sharing;
mod store;
mod text;
mod view;
mod weights;

#[cfg(test)]
mod catalogue_tests;
#[cfg(test)]
mod class_tests;
#[cfg(test)]
mod data_plane_tests;
#[cfg(test)]
mod definition_tests;
#[cfg(test)]
mod fixtures;
#[cfg(test)]
mod gateway_tests;
#[cfg(test)]
mod incremental_tests;
#[cfg(test)]
mod keep_tests;
#[cfg(test)]
mod listener_set_tests;
#[cfg(test)]
mod managed_tests;
#[cfg(test)]
mod parent_tests;
#[cfg(test)]
mod random;
#[cfg(test)]
mod random_protocols;
#[cfg(test)]
mod route_tests;
#[cfg(test)]
mod size_tests;
#[cfg(test)]
mod snapshot;
#[cfg(test)]
mod tenancy_tests;

pub use client_certificates::INSECURE_MODE;
pub use connection::connection_of;
pub use definition::unavailable;
pub use host::intersect as intersect_hosts;
pub use limited::LIMITED;
pub use recompute::{Input, Model};
