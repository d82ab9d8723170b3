//! Refuses to *start* a write after the deadline of the lease. For kube's client stack as a layer, for other clients as a
//! check before each write. Reads pass, and so does the lease itself: it has a client of its own.

use http::{Method, Request};
use tower::{
    BoxError,
    filter::{FilterLayer, Predicate},
};

use super::leadership::Leadership;
use crate::error::{ErrorClass, ReconcileError};

/// Asks whether a write may start. Cheap to clone.
#[derive(Clone)]
pub struct WriteGuard(Leadership);

impl WriteGuard {
    /// Writes may start while `leadership` lasts.
    pub fn new(leadership: Leadership) -> Self {
        Self(leadership)
    }

    /// An error of class `Shutdown` if no write may start now.
    pub fn check(&self) -> Result<(), ReconcileError> {
        if self.0.may_act() {
            return Ok(());
        }
        Err(ReconcileError::new(
            ErrorClass::Shutdown,
            "this process lost the lease; nothing is written",
        ))
    }

    /// For kube's client stack (`ClientBuilder::with_layer`).
    pub fn layer(&self) -> FilterLayer<Self> {
        FilterLayer::new(self.clone())
    }
}

impl<B> Predicate<Request<B>> for WriteGuard {
    type Request = Request<B>;

    fn check(&mut self, request: Request<B>) -> Result<Request<B>, BoxError> {
        if !matches!(*request.method(), Method::GET | Method::HEAD | Method::OPTIONS) {
            WriteGuard::check(self)?;
        }
        Ok(request)
    }
}
