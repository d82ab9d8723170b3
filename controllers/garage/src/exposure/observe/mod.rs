//! Step 1: reads the live children of a bucket, once for each reconcile. `live_site` has the result.

pub(super) mod caches;
pub(super) mod live_child;
pub(super) mod live_site;
pub mod lookup;
pub(super) mod sharing;
