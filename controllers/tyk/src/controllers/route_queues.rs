//! The work queues of the route controllers, as one: a key tells its kind. The key of a port owner leads to `tyk-ports`.

use reconcile_kit::{Context, run::WorkQueue};

use super::{httproute::RouteController, ports::PortController};
use crate::{
    index::{
        Caches,
        cached::{GrpcMarker, WatchedGateway, WatchedGrpcRoute, WatchedRoute},
    },
    objects::Key,
};

#[derive(Clone)]
pub(super) struct RouteQueues {
    http: WorkQueue<WatchedRoute>,
    ports: WorkQueue<WatchedGateway>,
    /// `None` without the extension, so that no metric names a controller that does not exist.
    grpc: Option<WorkQueue<WatchedGrpcRoute>>,
}

impl RouteQueues {
    pub(super) fn new(context: &Context, has_grpc: bool) -> Self {
        Self {
            http: context.queue::<RouteController>(),
            ports: context.queue::<PortController>(),
            grpc: has_grpc.then(|| context.queue::<RouteController<GrpcMarker>>()),
        }
    }

    pub(super) fn enqueue<'a>(&self, routes: impl IntoIterator<Item = &'a Key>) {
        for route in routes {
            if let Some(gateway) = route.find_gateway() {
                self.ports.push_name(Some(&gateway.namespace), &gateway.name);
                continue;
            }
            match (route.is_grpc, &self.grpc) {
                (false, _) => self.http.push_name(Some(&route.namespace), &route.name),
                (true, Some(grpc)) => grpc.push_name(Some(&route.namespace), &route.name),
                (true, None) => {}
            }
        }
    }

    /// Enqueues all objects that have jobs, except HTTPRoutes.
    pub(super) fn enqueue_other_kinds(&self, caches: &Caches) {
        self.ports.push_all(&caches.gateways.store());
        if let Some(grpc) = &self.grpc {
            grpc.push_all(&caches.grpc_routes.store());
        }
    }
}
