//! The work queues of the route controllers, as one: a key tells its kind. The key of a port owner leads to `tyk-ports`,
//! and that of a policy owner to `tyk-securitypolicy`.

use reconcile_kit::{
    Context,
    cache::{Change, Handle, Listener},
    run::WorkQueue,
};

use super::{
    access::{CachedPolicy, SecurityPolicyController},
    httproute::RouteController,
    ports::PortController,
};
use crate::{
    index::{
        Caches, Watched,
        cached::{GrpcMarker, Marker, WatchedGateway, WatchedGrpcRoute, WatchedRoute},
    },
    objects::{Key, KeyKind},
};

#[derive(Clone)]
pub(super) struct RouteQueues {
    http: WorkQueue<WatchedRoute>,
    ports: WorkQueue<WatchedGateway>,
    /// `None` without the extension, so that no metric names a controller that does not exist.
    grpc: Option<WorkQueue<WatchedGrpcRoute>>,
    policies: Option<(WorkQueue<CachedPolicy>, Handle<CachedPolicy>)>,
}

impl RouteQueues {
    pub(super) fn new(context: &Context, has_grpc: bool, has_policies: bool) -> Self {
        Self {
            http: context.queue::<RouteController>(),
            ports: context.queue::<PortController>(),
            grpc: has_grpc.then(|| context.queue::<RouteController<GrpcMarker>>()),
            policies: has_policies.then(|| (context.queue::<SecurityPolicyController>(), context.cache())),
        }
    }

    pub(super) fn enqueue<'a>(&self, routes: impl IntoIterator<Item = &'a Key>) {
        for route in routes {
            let (namespace, name) = (Some(route.namespace.as_str()), &route.name);
            match route.kind {
                KeyKind::Plain => self.http.push_name(namespace, name),
                KeyKind::GrpcRoute => self
                    .grpc
                    .iter()
                    .for_each(|queue| queue.push_name(namespace, name)),
                KeyKind::PortOwner | KeyKind::SharedOwner => self.ports.push_name(namespace, name),
                KeyKind::PolicyOwner => self
                    .policies
                    .iter()
                    .for_each(|(queue, _)| queue.push_name(namespace, name)),
            }
        }
    }

    /// Returns a listener that enqueues the routes which a changed SecurityPolicy may concern.
    pub(super) fn follow_policies(&self, caches: &Caches) -> Listener<CachedPolicy> {
        let queues = self.clone();
        let caches = caches.clone();
        Box::new(move |change| {
            enqueue_namespace(&queues.http, &caches.routes, change);
            if let Some(queue) = &queues.grpc {
                enqueue_namespace(queue, &caches.grpc_routes, change);
            }
        })
    }

    /// Enqueues all objects that have jobs, except HTTPRoutes.
    pub(super) fn enqueue_other_kinds(&self, caches: &Caches) {
        self.ports.push_all(&caches.gateways.store());
        self.policies
            .iter()
            .for_each(|(queue, policies)| queue.push_all(&policies.store()));
        if let Some(grpc) = &self.grpc {
            grpc.push_all(&caches.grpc_routes.store());
        }
    }
}

/// Enqueues the routes that may name a changed policy in their definitions.
fn enqueue_namespace<M: Marker>(
    queue: &WorkQueue<Watched<M>>,
    routes: &Handle<Watched<M>>,
    change: &Change<CachedPolicy>,
) {
    let is_same = |old: &CachedPolicy, new: &CachedPolicy| {
        old.spec == new.spec && old.metadata.deletion_timestamp == new.metadata.deletion_timestamp
    };
    match (change, change.find_changed(is_same)) {
        (Change::Ready, _) => queue.push_all(&routes.store()),
        (_, Some(policy)) => queue.push_matching(&routes.store(), |route| {
            policy.metadata.namespace.as_ref() == Some(&route.key().namespace)
        }),
        _ => {}
    }
}
