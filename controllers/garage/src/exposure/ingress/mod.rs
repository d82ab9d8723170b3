//! The parts of exposure that only an Ingress needs. `controllers::IngressExposure` runs them.

pub(super) mod build;
pub mod class;
pub(super) mod gates;
pub(super) mod live;
pub(super) mod pace;
pub(super) mod settings;
pub(super) mod staging;
