//! Sync and its clients against the stand-in for Tyk, both APIs: what is written, what is asked, what comes of it, and what
//! happens when anything of it goes wrong.

mod alone;
mod between;
mod certificates;
mod cluster;
mod crowd;
mod dashboard;
mod dropped;
mod fallback;
mod faults;
mod late_requests;
mod life;
mod order;
mod orphans;
mod panics;
mod patience;
mod real;
mod replicas;
mod takeover;

use crate::stage;
