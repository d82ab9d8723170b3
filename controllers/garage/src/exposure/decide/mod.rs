//! Step 2: `situation` chooses the `fate` of a site, and `plan` turns it into writes. Reads caches and sends no request.
//!
//! `resolve` finds the wanted child, and `hazards` says whether a live one may stay. `memory` outlasts a reconcile.

pub(super) mod claims;
pub(super) mod fate;
pub(super) mod hazards;
pub(super) mod memory;
pub(super) mod plan;
pub(super) mod resolve;
pub(super) mod situation;
