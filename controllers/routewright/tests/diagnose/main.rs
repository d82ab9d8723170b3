//! The commands that read a cluster, as a process against the in-process API server. The causes and their next steps are
//! played on a real cluster, in e2e/tests/diagnose.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout
)]

mod bad_input;
mod commands;
mod findings;
mod probes;
#[path = "../support/process.rs"]
mod process;
mod reasons;
#[path = "../support/mod.rs"]
mod support;
mod terminal;
#[path = "../support/tls.rs"]
mod tls;
#[path = "../support/tyk_objects.rs"]
mod tyk_objects;
