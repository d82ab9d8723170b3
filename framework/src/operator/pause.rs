//! Holds back new reconciles while the renewal of the Lease is overdue. The leader gate below would end the term.

use std::time::Duration;

use futures::{
    FutureExt as _,
    future::{BoxFuture, Either},
};
use tower::Service;

use crate::error::ReconcileError;
use crate::middleware::{Middleware, impl_layer};
use crate::outcome::Outcome;
use crate::request::Request;
use crate::run::Leadership;

/// Waits for the end of a pause, and then requeues the object: it may have changed meanwhile.
#[derive(Clone)]
pub(crate) struct PauseLayer(pub Leadership);

impl_layer!(PauseLayer);

impl<S, K> Middleware<S, Request<K>> for PauseLayer
where
    S: Service<Request<K>, Response = Outcome, Error = ReconcileError>,
{
    type Response = Outcome;
    type Future = Either<BoxFuture<'static, Result<Outcome, ReconcileError>>, S::Future>;

    fn wrap_call(&self, inner: &mut S, request: Request<K>) -> Self::Future {
        if !self.0.is_paused() {
            return Either::Right(inner.call(request));
        }
        let leadership = self.0.clone();
        let wait = async move {
            leadership.await_renewal().await;
            Ok(Outcome::RequeueAfter(Duration::ZERO))
        };
        Either::Left(wait.boxed())
    }
}
