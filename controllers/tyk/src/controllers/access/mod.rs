//! The controllers of SecurityPolicies and TykSessions. `crate::access` makes their decisions.
//!
//! `policy` plans and reports, and `policy_effects` submits the documents to sync. What it has achieved stands on the `board`,
//! where routes and keys look. `session` plans and reports a key, `session_effects` joins the value from `secrets` with the calls
//! in `keys`, and `losses` notices an empty Redis. `places` leads from an annotation to a Tyk, and `wiring` registers it all.

mod board;
mod cached;
mod keys;
mod losses;
mod places;
mod policy;
mod policy_effects;
mod secrets;
mod session;
mod session_effects;
mod wiring;

pub(super) use board::PolicyBoard;
pub(super) use cached::CachedPolicy;
pub use keys::{REVOCATION_WATCH, revoke_key};
pub(super) use places::AccessPlaces;
pub(super) use policy::SecurityPolicyController;
pub(super) use wiring::AccessWiring;
pub use wiring::{POLICIES_FEATURE, SESSIONS_FEATURE};
