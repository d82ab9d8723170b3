//! Connects an operator to its probes and metrics. `run::probes` holds the handlers.

use axum::Router;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::manager::{Addresses, Operator};
use crate::run::probes::{Endpoint, Probes, ServeError, Server, metrics_router, probe_router};

type Serve = Box<dyn FnOnce() -> (Vec<Server>, DropGuard) + Send>;

impl Operator {
    /// Returns the routes `/livez`, `/healthz` and `/readyz`.
    pub fn probe_router(&self) -> Router {
        probe_router(Probes {
            supervisor: self.supervisor.clone(),
            hub: self.context.hub.clone(),
            leadership: self.context.leadership.clone(),
        })
    }

    /// Returns the route `/metrics`.
    pub fn metrics_router(&self) -> Router {
        metrics_router(self.context.metrics.clone())
    }

    /// Binds the addresses. The result starts to answer, so that no probe passes before the controllers are registered.
    pub(super) fn open_endpoints(&self) -> impl Future<Output = Result<Serve, ServeError>> + use<> {
        let (Addresses { probes, metrics }, health, counters) =
            (self.addresses, self.probe_router(), self.metrics_router());
        let routes = match probes == metrics {
            true => vec![("probes and metrics", probes, health.merge(counters))],
            false => vec![("probes", probes, health), ("metrics", metrics, counters)],
        };
        async {
            let mut endpoints = Vec::new();
            for (purpose, address, router) in routes {
                if let Some(address) = address {
                    endpoints.push((Endpoint::open(purpose, address).await?, router));
                }
            }
            Ok(Box::new(|| {
                let stop = CancellationToken::new();
                let servers = endpoints
                    .into_iter()
                    .map(|(endpoint, router)| endpoint.serve(router, stop.clone()));
                (servers.collect(), stop.drop_guard())
            }) as Serve)
        }
    }
}
