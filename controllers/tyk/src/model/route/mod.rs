//! The steps of a route that are the same with and without extensions.
//!
//! ```text
//!  parentRefs           ──▶ parent     ──▶ the listeners and hosts  ─┐
//!  backendRefs          ──▶ backend    ──▶ addresses, by `weights`  ─┼──▶ a planner, `plain` or `ranked` ──▶ draft
//!  definition, filter   ──▶ protection ──▶ a document for each rule ─┘
//! ```
//!
//! Both planners ask `closed_rules` which matches answer 500, and `size` whether the route is too large. `stages::planning` runs
//! these steps for one route.

pub(super) mod backend;
pub(super) mod backend_tls;
pub(super) mod closed_rules;
pub(super) mod definition;
mod document;
pub(super) mod draft;
pub(super) mod filter;
pub(super) mod identity_headers;
pub(super) mod limits;
mod login;
pub(super) mod mixed_paths;
pub(super) mod parent;
pub(super) mod presence;
pub(super) mod protection;
pub(super) mod redirect;
pub(super) mod size;
pub(super) mod weights;
