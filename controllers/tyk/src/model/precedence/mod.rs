//! Decides between routes that want the same requests. Every route hands in its wishes, and gets back whether it has won.
//!
//! ```text
//!  bids for a hostname      ──▶ route_kinds    ──▶ the HTTPRoute or the GRPCRoute keeps it
//!  claims of host and path  ──▶ claims         ──▶ the oldest route gets the API
//!  matches at a `place`     ──▶ decision_lists ──▶ the order in which a selector tries the matches of all routes
//!  hosts of an HTTPS port   ──▶ server_names   ──▶ the oldest route writes the API with the host's literal name
//!  `presences` on a host    ──▶ bypasses       ──▶ the open rules that get requests of protected ones
//! ```
//!
//! `sample_requests` and `sample_values` search for such a request. Each of the five is an index with `replace` and `settle`, which names the routes whose result has changed. Reads no objects.

pub(super) mod bypasses;
pub(super) mod claims;
pub(super) mod decision_lists;
pub(super) mod place;
pub(super) mod presences;
pub(super) mod route_kinds;
pub(super) mod sample_requests;
mod sample_values;
mod server_names;
