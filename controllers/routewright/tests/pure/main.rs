//! The tests that need no server: the translation, the fuzzer, and what the manual says about the program.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stderr
)]

mod deploy_script;
mod docs;
mod fuzz;
mod offered;
mod translate;
