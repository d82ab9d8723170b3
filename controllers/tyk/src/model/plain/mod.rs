//! Plans the APIs of a route without extensions, as Tyk Operator does. Tyk's own router then picks the longest path.
//!
//! ```text
//!  the route's rules ──▶ rules ──▶ one group for each path ──▶ apis ──▶ one plan and one claim for each host and path
//! ```

pub(super) mod apis;
pub(super) mod rules;
