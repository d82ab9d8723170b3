//! The parts of exposure that only an HTTPRoute needs. `controllers::HTTPRouteExposure` runs them.

pub(super) mod build;
pub mod filters;
pub(super) mod gates;
pub(super) mod live;
pub(super) mod probe;
pub(super) mod readiness;
pub mod redirects;
pub(super) mod settings;
