//! Joins the two halves into one operator. `cli` documents the flags, and each half registers its own controllers.

use std::sync::Arc;

pub use reconcile_kit::operator::Running as App;
use reconcile_kit::{
    ErrorClass, Operator, ReconcileError,
    cache::Scope,
    metrics::Metrics,
    operator::OperatorBuilder,
    run::{Clients, Leadership},
};
use routewright_crds::{MANAGED_BY, PREFIX};
use routewright_garage::{admin_access::Access, controllers as garage, facts::guards::Guards};
use routewright_tyk::{controllers as tyk, metrics::TykMeter};

/// The validated flags of `run`.
#[derive(Clone, Debug)]
pub struct Options {
    /// `--enable-ingress`
    pub enable_ingress: bool,
    /// `--enable-gateway-api`
    pub enable_gateway_api: bool,
    /// `--enable-garage-buckets`
    pub enable_garage_buckets: bool,
    /// `--enable-garage-keys`
    pub enable_garage_keys: bool,
    /// `--watch-namespaces`
    pub scope: Scope,
    /// `--cluster-domain`
    pub cluster_domain: String,
    /// `--concurrency`
    pub concurrency: u16,
    /// `--instance`: tells the children of several installations apart.
    pub instance: String,
    /// Name of this Pod.
    pub pod: Option<String>,
    /// PEM certificates that are trusted besides the system's, for Garage.
    pub extra_ca: Option<Vec<u8>>,
    /// `--allowed-hostname-suffixes` and related flags
    pub guards: Guards,
    /// `--enable-tyk` and related flags
    pub tyk: tyk::Options,
}

/// Test doubles for the clients of external systems. `None` uses HTTP.
#[derive(Clone, Default)]
pub struct Overrides {
    /// Garage's Admin API.
    pub garage: Option<Arc<dyn Access>>,
    /// Tyk.
    pub tyk: Option<tyk::NewReach>,
    /// The clock for rotation and expiry of keys; `None` uses the system clock.
    pub clock: Option<routewright_garage::key::Clock>,
}

/// Returns the framework's settings for these options.
pub fn configure(options: &Options) -> OperatorBuilder {
    Operator::builder(MANAGED_BY, PREFIX)
        .instance(&options.instance)
        .pod(options.pod.clone())
        .scope(options.scope.clone())
        .concurrency(options.concurrency)
}

/// Registers the controllers of both halves.
///
/// # Errors
/// The extra certificates cannot be used.
pub fn register(
    mut operator: Operator,
    options: &Options,
    overrides: Overrides,
) -> Result<Operator, ReconcileError> {
    let (context, extra_ca) = (operator.context(), options.extra_ca.as_deref());
    if options.has_garage_half() {
        let options = garage::Options {
            ingress: options.enable_ingress,
            gateway_api: options.enable_gateway_api,
            buckets: options.enable_garage_buckets,
            keys: options.enable_garage_keys,
            clock: overrides.clock,
            cluster_domain: options.cluster_domain.clone(),
            guards: options.guards.clone(),
            access: match overrides.garage {
                Some(access) => access,
                None => garage::connect_by_http(&context, &options.cluster_domain, extra_ca)?,
            },
        };
        operator = garage::register(operator, &options);
    }
    let meter = TykMeter::new(&context.metrics);
    let reach = match overrides.tyk {
        Some(reach) => reach,
        None => tyk::connect_by_http(extra_ca, &options.cluster_domain, meter).map_err(to_invalid)?,
    };
    Ok(tyk::register(operator, &options.tyk, reach))
}

/// Starts the operator on the caller's clients and Lease, without endpoints. Tests and the simulator use this.
///
/// # Errors
/// An option cannot be used.
pub fn start(
    clients: impl Into<Clients>,
    leadership: Leadership,
    metrics: Metrics,
    options: &Options,
    overrides: Overrides,
) -> Result<App, ReconcileError> {
    let operator = configure(options).connect_with(clients.into(), leadership, metrics);
    register(operator, options, overrides)?
        .start()
        .map_err(to_invalid)
}

fn to_invalid(error: impl ToString) -> ReconcileError {
    ReconcileError::new(ErrorClass::Invalid, error.to_string())
}

impl Options {
    /// An installation for Tyk alone has no rights on Garage's kinds. With every feature disabled, the exposure controllers
    /// still run, to report the missing flag on each bucket.
    fn has_garage_half(&self) -> bool {
        let asked_for = self.enable_ingress || self.enable_gateway_api || self.enable_garage_buckets;
        asked_for || self.enable_garage_keys || !(self.tyk.enabled || self.tyk.definitions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn without_election_the_process_says_that_it_leads() {
        let config = kube::Config::new("http://127.0.0.1:9".parse().unwrap());
        let context = Operator::builder(MANAGED_BY, PREFIX)
            .connect(config)
            .unwrap()
            .context();
        assert!(context.leadership.may_act());
        assert_eq!(context.metrics.leader.get(), 1);
    }
}
