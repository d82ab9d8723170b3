//! The work queues of the route controllers, as one: a route's key tells its kind.

use reconcile_kit::{Context, run::WorkQueue};

use super::httproute::RouteController;
use crate::{
    index::{
        Caches,
        cached::{GrpcMarker, WatchedGrpcRoute, WatchedRoute},
    },
    objects::Key,
};

#[derive(Clone)]
pub(super) struct RouteQueues {
    http: WorkQueue<WatchedRoute>,
    /// `None` without the extension, so that no metric names a controller that does not exist.
    grpc: Option<WorkQueue<WatchedGrpcRoute>>,
}

impl RouteQueues {
    pub(super) fn new(context: &Context, has_grpc: bool) -> Self {
        Self {
            http: context.queue::<RouteController>(),
            grpc: has_grpc.then(|| context.queue::<RouteController<GrpcMarker>>()),
        }
    }

    pub(super) fn enqueue<'a>(&self, routes: impl IntoIterator<Item = &'a Key>) {
        for route in routes {
            match (route.is_grpc, &self.grpc) {
                (false, _) => self.http.push_name(Some(&route.namespace), &route.name),
                (true, Some(grpc)) => grpc.push_name(Some(&route.namespace), &route.name),
                (true, None) => {}
            }
        }
    }

    pub(super) fn enqueue_grpc_routes(&self, caches: &Caches) {
        if let Some(grpc) = &self.grpc {
            grpc.push_all(&caches.grpc_routes.store());
        }
    }
}
