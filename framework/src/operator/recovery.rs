//! Reconciles the objects of a controller as soon as an administrator has restored a Role or upgraded a CRD. No event of an
//! object reports either, and their timers wait for minutes.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use tokio::sync::watch;
use tower::{Service, ServiceExt as _};

use crate::cache::{Change, Handle, Listener};
use crate::error::{ErrorClass, ReconcileError};
use crate::object::Object;
use crate::outcome::Outcome;
use crate::request::{BoxReconcile, Request};
use crate::run::WorkQueue;
use crate::status::Reporter;

/// Opens the watch of an object again after its reconcile was forbidden. An open watch outlives its Role, so it would notice
/// neither the loss nor the return.
pub(super) fn verify_permission_after_refusal<K: Object, S>(stack: S, objects: Handle<K>) -> BoxReconcile<K>
where
    S: Service<Request<K>, Response = Outcome, Error = ReconcileError, Future: Send>
        + Clone
        + Send
        + Sync
        + 'static,
{
    BoxReconcile::new(tower::service_fn(move |request: Request<K>| {
        let (objects, object) = (objects.clone(), Arc::clone(&request.object));
        let outcome = stack.clone().oneshot(request);
        async move {
            let outcome = outcome.await?;
            if let Outcome::Failed {
                class: ErrorClass::Forbidden,
                ..
            } = outcome
            {
                objects.verify_permission(object.meta().namespace.as_deref());
            }
            Ok(outcome)
        }
    }))
}

/// Builds a listener that enqueues all objects when their refused watch is permitted again.
pub(super) fn on_permission<K: Object>(objects: Handle<K>, queue: WorkQueue<K>) -> Listener<K> {
    let is_listed = AtomicBool::new(false);
    Box::new(move |change| match change {
        // The first list starts the controller, which enqueues all objects by itself.
        Change::Ready if is_listed.swap(true, Ordering::Relaxed) => queue.push_all(&objects.store()),
        Change::Stopped => is_listed.store(false, Ordering::Relaxed),
        _ => {}
    })
}

/// Tries the omitted fields of the status again after each change of the `schema`.
pub(super) async fn retry_omitted_fields<K: Object>(
    mut schema: watch::Receiver<()>,
    reporter: Arc<Reporter>,
    objects: Handle<K>,
    queue: WorkQueue<K>,
) {
    while schema.changed().await.is_ok() {
        if reporter.forget_schema() {
            queue.push_all(&objects.store());
        }
    }
}
