//! The innermost service: asks the controller for its plan, and writes nothing.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use tower::Service;

use crate::controller::Controller;
use crate::error::ReconcileError;
use crate::plan::Plan;
use crate::request::Request;

/// A controller as a service from [`Request`] to [`Plan`].
pub struct PlanService<C>(Arc<C>);

impl<C> PlanService<C> {
    /// Wraps a controller.
    pub fn new(controller: Arc<C>) -> Self {
        Self(controller)
    }
}

impl<C> Clone for PlanService<C> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

/// A boxed future that may move between threads.
pub type Boxed<T> = Pin<Box<dyn Future<Output = Result<T, ReconcileError>> + Send>>;

impl<C: Controller> Service<Request<C::Object>> for PlanService<C> {
    type Response = Plan<C::Plan>;
    type Error = ReconcileError;
    type Future = Boxed<Plan<C::Plan>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<C::Object>) -> Self::Future {
        let controller = Arc::clone(&self.0);
        Box::pin(async move { controller.plan(&request).await })
    }
}
