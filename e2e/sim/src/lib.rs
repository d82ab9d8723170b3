//! A deterministic simulator of Routewright: the whole operator, several replicas and installations of it, on the
//! in-process API server and the stand-ins of Garage and Tyk, on one thread, in simulated time. One seed, one history.
//!
//! ```text
//! determinism   random numbers and clocks of the thread          host      a machine: runtime, freeze, power loss
//! net           API server as one process sees it                outside   Garages and Tyks and the ways to them
//! world         everything together, step by step                judge     every write, in the moment it takes effect
//! universe      the objects that histories are about             history   what happens: written from a seed, as data
//! schema        edits of any field of a kind          rights    what the service account may do, from the page
//! cluster       upgrades, Leases, namespaces, CRDs               others    GitOps, cert-manager, webhooks, people
//! episode       trouble and its occasion, drawn together         register  the Lease in the quiet hour
//! pauses        the pause of a route                             endings   episodes that only show as the last step
//! fleet         the histories with several Pods of a gateway, and their rules
//! coverage      which write of which controller met which fault  extensions  the steps of histories with Tyk extensions
//! bucket_steps  rules of buckets, pauses, labels that allow hostnames
//! oracle        what must stand in the end, from the contracts   play      one history from start to verdict; shrinking
//! keys          the histories with GarageKeys, and their oracle   nodes     stale reads of a Garage of several nodes
//! previews      the histories that delete buckets with objects, and their rules
//! protection    the histories with AuthenticationFilters and the demand, and their rules
//! ```
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing
)] // test code: a panic is a failed test
#![allow(clippy::explicit_auto_deref)] // without the star, `pick` would be inferred to give a `str`

pub mod bucket_steps;
pub mod cluster;
pub mod coverage;
pub mod determinism;
pub mod endings;
pub mod episode;
pub mod extensions;
pub mod fleet;
pub mod history;
pub mod host;
pub mod judge;
pub mod keys;
pub mod net;
pub mod nodes;
pub mod oracle;
pub mod others;
pub mod outside;
pub mod pauses;
pub mod play;
pub mod previews;
pub mod protection;
pub mod random;
pub mod register;
mod revivals;
pub mod rights;
pub mod schema;
pub mod universe;
pub mod windows;
pub mod world;
