//! The framework on the in-process API server, as one program: each further program would compile its generics again.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout,
    missing_docs
)]

mod adversity;
mod common;
mod crash;
mod examples;
mod recovery;
mod request_table;
mod stack_order;
mod status_contest;
mod status_lists;
