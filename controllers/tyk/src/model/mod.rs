//! The model: holds the latest objects and computes their verdicts. `apply` is incremental; the verdicts do not depend on
//! the order of events. No I/O, no clock, no secrets.
//!
//! Take the route `shop/cart`, which sends `shop.example.com/cart` through the Gateway `infra/edge` to the Service `cart`:
//!
//! ```text
//!  OperatorContext, Secret ──▶ gateway ──▶ planning ──▶ precedence ──▶ acceptance ──▶ RouteVerdict
//!                              which Tyk?  a draft      who has        status,
//!                              listeners?     ▲         the path?      one ApiPlan
//!                                             │
//!                           Service, ReferenceGrant, attached definition
//! ```
//!
//! `planning` finds the listener that admits the route, resolves `cart` to an address, and drafts one API. `precedence` gives the
//! host and path to the oldest route that wants them. `acceptance` then writes the verdict: `Accepted`, `ResolvedRefs` and the plan
//! from which `translate` builds the document. If the Service is deleted, only this route is drafted again, because only its
//! stage has read that Service.
//!
//! Each folder imports only from those above it:
//!
//! | folder | decides |
//! |---|---|
//! | `common` | nothing; hostnames and words |
//! | `precedence` | which route gets a request that several want |
//! | `engine` | which results an event invalidates |
//! | `gateway` | classes, Gateways and listeners |
//! | `route` | the parents, backends and authentication of a route |
//! | `plain` | the APIs of a route without extensions |
//! | `ranked` | the APIs of a route with extensions |
//! | `stages` | the order of all this: `planning`, `acceptance`, and which of them to run again |
//! | `queries` | nothing; reads the results |

mod common;
mod engine;
mod gateway;
mod plain;
mod precedence;
mod queries;
mod ranked;
mod route;
mod stages;
#[cfg(test)]
mod tests;

pub use common::hostname::intersect as intersect_hosts;
pub use gateway::{client_certificates::INSECURE_MODE, connection::connection_of};
pub use queries::applied::AppliedDefinition;
pub(crate) use queries::succession::Vacancy;
pub use route::{
    definition::unavailable,
    filter::{judge_filter, judge_limit_filter, warn_of_filter},
};
pub use stages::declared_limits::LIMITED;
pub use stages::loads::MEMORY_LOW;
pub use stages::recompute::{Input, Model};
