//! The condition Connected: whether Tyk answers on the connection of a GatewayClass, known before any route needs it.
//!
//! `controller` reconciles OperatorContexts and runs the probes. `health` holds their results, which the class controller
//! reads too. `condition` words a result, and `schema` finds out whether the installed CRD can store it. No other condition
//! depends on a probe.

mod condition;
mod controller;
mod health;
mod schema;

pub use condition::{CONNECTED, is_own_condition};
pub use controller::CONTRACT;
pub(super) use controller::{ContextController, ContextEffects};
pub(super) use health::ConnectionHealth;
pub(super) use schema::InstalledSchema;
