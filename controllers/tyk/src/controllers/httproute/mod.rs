//! `tyk-httproute` and `tyk-grpcroute`: keep the APIs of each route in Tyk and report the result in the route's status.
//!
//! `controller` plans and reports. `effects` patches the route and submits jobs, as the pure `sync_plan` and `outcome`
//! decide. The meaning of a route belongs to `model`, and the calls to Tyk belong to `sync`.

mod controller;
mod effects;
mod entries;
mod jobs;
mod metadata;
pub mod outcome;
mod renewals;
mod standbys;
mod succession;
mod sync_plan;
mod unplanned;
mod waiting;

pub use controller::{CONTRACT, RouteController, RouteDone, RouteKind, RoutePlan};
pub use effects::RouteEffects;
pub use entries::format_parent_ref;
