//! A fence: nothing below runs without a lease that was renewed recently. Knows no lease protocol; it asks.

use std::{
    future::{Ready, ready},
    sync::Arc,
};

use futures::future::Either;
use tower::Service;

use crate::error::ReconcileError;
use crate::middleware::{Middleware, impl_layer};
use crate::outcome::Outcome;
use crate::request::Request;

/// Whether this process may act now. Cheap: asked before every reconcile.
pub trait Lease: Send + Sync + 'static {
    /// The lease is ours and was renewed recently.
    fn held(&self) -> bool;
}

/// For tests and tools. In an operator give the `Leadership` itself: it counts what was refused, so that the supervisor looks at
/// it again.
impl<F: Fn() -> bool + Send + Sync + 'static> Lease for F {
    fn held(&self) -> bool {
        self()
    }
}

/// Runs the inner service only while this replica holds a recently renewed lease.
#[derive(Clone)]
pub struct LeaderGateLayer(pub Arc<dyn Lease>);

impl_layer!(LeaderGateLayer);

impl<S, K> Middleware<S, Request<K>> for LeaderGateLayer
where
    S: Service<Request<K>, Response = Outcome, Error = ReconcileError>,
{
    type Response = Outcome;
    type Future = Either<Ready<Result<Outcome, ReconcileError>>, S::Future>;

    fn wrap_call(&self, inner: &mut S, request: Request<K>) -> Self::Future {
        if self.0.held() {
            Either::Right(inner.call(request))
        } else {
            Either::Left(ready(Ok(Outcome::Skipped("not the leader"))))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicBool, Ordering};
    use tower::{ServiceBuilder, ServiceExt, service_fn};

    #[tokio::test]
    async fn without_the_lease_nothing_runs() {
        let held = Arc::new(AtomicBool::new(false));
        let asked = Arc::clone(&held);
        let stack = ServiceBuilder::new()
            .layer(LeaderGateLayer(Arc::new(move || asked.load(Ordering::SeqCst))))
            .service(service_fn(|_: Request<()>| async { Ok(Outcome::Done) }));
        let run = || stack.clone().oneshot(Request::new(Arc::new(())));
        assert_eq!(run().await, Ok(Outcome::Skipped("not the leader")));
        held.store(true, Ordering::SeqCst);
        assert_eq!(run().await, Ok(Outcome::Done));
    }
}
