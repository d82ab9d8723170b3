//! Gateway API on Tyk: turns HTTPRoutes into Tyk OAS APIs and keeps Tyk and the statuses up to date.
//!
//! `objects` decodes, `model` decides, `translate` writes documents. Nothing in these three does I/O, reads a clock or knows
//! a client; the controllers and `routewright translate` run the same code. `index` feeds the model from watches, `client`
//! speaks to Tyk, `sync` keeps Tyk in step.

pub mod access;
pub mod annotation;
mod changes;
pub mod client;
pub mod contexts;
pub mod controllers;
mod digest;
pub mod extension;
pub mod index;
pub mod managed;
pub mod markers;
pub mod metrics;
pub mod model;
pub mod objects;
pub mod observation;
pub mod partner;
pub mod ranked;
pub mod sync;
mod target;
pub mod translate;
pub mod tyk_settings;
pub mod verdict;

/// The flags that affect the model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// `--tyk-controller-name`: GatewayClasses with another controllerName are not ours.
    pub controller_name: String,
    /// `--cluster-domain`: the DNS domain of Services, without dots at its ends.
    pub cluster_domain: String,
    /// `--tyk-extensions`: none by default.
    pub extensions: extension::Extensions,
    /// `--enable-tyk-managed`: `spec.managed` of a class's context counts.
    pub manages_data_planes: bool,
    /// `--enable-tyk-policies`: a definition may name SecurityPolicies.
    pub has_policies: bool,
}

/// Default of `--tyk-controller-name`.
pub const CONTROLLER_NAME: &str = "routewright.dev/tyk";

impl Default for Settings {
    fn default() -> Self {
        Self {
            controller_name: CONTROLLER_NAME.to_owned(),
            cluster_domain: "cluster.local".to_owned(),
            extensions: extension::Extensions::default(),
            manages_data_planes: false,
            has_policies: false,
        }
    }
}
