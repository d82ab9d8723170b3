//! Fetches, builds and packs the programs that tests run.

mod cache;
pub mod image;
mod needs;
pub mod prebuilt;
pub mod programs;
mod recipes;
pub mod released;

pub use cache::Tools;
pub use needs::{Need, is_root, require};
pub use prebuilt::GATEWAY_API;
pub use recipes::{CONTOUR, ENVOY, ENVOY_GATEWAY, GARAGE, KUBERNETES, Part};
