//! `tyk-httproute`: keeps the APIs of each HTTPRoute in Tyk and says in its status what came of it.
//!
//! `sync_plan` decides what is to be done, `outcome` what follows from what came of it, `annotation` is the annotation, `entries`
//! what stands in status, `markers` under which names an
//! installation marks routes: all pure. `planner` asks the model, `effects` asks Tyk and patches the route,
//! `contexts` asks where a context leads that no Gateway leads to, `places` decides which of them
//! an annotation may lead to. What a route
//! *means* is decided in `model`, how Tyk is spoken to in `sync`.

pub mod annotation;
mod budget;
pub mod contexts;
pub mod effects;
pub mod entries;
pub mod markers;
pub mod outcome;
pub mod places;
pub mod planner;
pub mod sync_plan;

pub use effects::Drive;
pub use planner::{Known, RouteController};
