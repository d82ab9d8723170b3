//! The scenarios of the part `local`, so that `cargo test-fast` need not compile all scenarios. `main.rs` has these modules too.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout
)]

mod contract {
    mod conditions;
    mod foreign;
    mod hostile;
    mod requests;
    mod rights;
}
mod prebuilt;
