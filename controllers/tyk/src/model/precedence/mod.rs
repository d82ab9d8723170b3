//! Decides between routes that want the same requests. Every route hands in its wishes, and gets back whether it has won.
//!
//! ```text
//!  bids for a hostname      ──▶ route_kinds    ──▶ the HTTPRoute or the GRPCRoute keeps it
//!  claims of host and path  ──▶ claims         ──▶ the oldest route gets the API
//!  matches at a `place`     ──▶ decision_lists ──▶ the order in which a selector tries the matches of all routes
//!  hosts of an HTTPS port   ──▶ server_names   ──▶ the oldest route writes the API with the host's literal name
//! ```
//!
//! Each file is an index with `replace` and `settle`, which names the routes whose result has changed. Reads no objects.

pub(super) mod claims;
pub(super) mod decision_lists;
pub(super) mod place;
pub(super) mod route_kinds;
mod server_names;
