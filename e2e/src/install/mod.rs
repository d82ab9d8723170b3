//! The software that scenarios put on a cluster.

pub mod contour;
pub mod garage;
pub mod neighbours;
pub mod operator;
pub mod operator_image;
pub mod traefik;
pub mod tyk;
pub(crate) mod tyk_chart;
pub mod tyk_fleet;
pub mod tyk_local;
pub mod tyk_managed;
