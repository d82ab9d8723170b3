//! Sync and its clients against the stand-in for Tyk, both APIs: what is written, what is asked, what comes of it, and what
//! happens when anything of it goes wrong.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout
)]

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

use routewright_fixtures::{skip, tls};
use routewright_tyk_fixtures::{stage, tyk_gateway};
