//! The samples, the pages of the manual, and the built book.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing
)]

mod book;
mod docs;
mod samples;
