//! The controller `garage-key`: keeps one access key in Garage, its permissions and its Secret per GarageKey.
//!
//! `plan` checks the preconditions, `decide` picks each step, `drive` performs it, and `report` describes the result. The
//! framework applies the Secret before the effects, so new credentials reach the Secret in the following reconcile.
//!
//! This controller alone writes permissions and local aliases, also those that a GarageBucket asks for (`requests`).
//!
//! The name of a key in Garage ends with the uid of its object. Only that marker permits changing or deleting the key:
//! the status merely says where to look. A restored object gives the key its own marker (`takeover`). The process may
//! stop between any two steps.

mod absences;
mod aliases;
mod buckets;
mod controller;
mod created;
mod decide;
mod doubt;
mod drive;
mod effects;
mod endpoint;
mod inputs;
pub mod metrics;
mod permissions;
mod plan;
mod problem;
mod record;
mod report;
mod requests;
mod restored;
mod secret;
mod step;
mod takeover;
pub(crate) mod triggers;
mod validate;
mod website;

pub(crate) use controller::KeyController;
pub(crate) use effects::KeyEffects;
pub use effects::{Clock, FINALIZER};
pub use inputs::ROTATE_ANNOTATION;
pub use problem::KeyReason;
pub(crate) use report::CONTRACT;

pub use crate::facts::foreign_key::FOREIGN_FINALIZER;

#[cfg(test)]
mod tests;
