//! Refuses to *start* a write after the deadline of the lease. For kube's client stack as a layer, for other clients as a
//! check before each write. Reads pass, and so does the lease itself: it has a client of its own.

use http::{Method, Request};
use kube::{Client, client::Body};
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

    /// Makes the writes of a guarded client wait while the term is paused. The guard would refuse them, and so end the term.
    pub fn pause_writes(&self, client: Client) -> Client {
        let (leadership, namespace) = (self.0.clone(), client.default_namespace().to_owned());
        let send = tower::service_fn(move |request: Request<Body>| {
            let (client, leadership) = (client.clone(), leadership.clone());
            async move {
                if is_write(&request) {
                    leadership.await_renewal().await;
                }
                client.send(request).await
            }
        });
        Client::new(send, namespace)
    }

    /// For kube's client stack (`ClientBuilder::with_layer`).
    pub fn layer(&self) -> FilterLayer<Self> {
        FilterLayer::new(self.clone())
    }
}

fn is_write<B>(request: &Request<B>) -> bool {
    !matches!(*request.method(), Method::GET | Method::HEAD | Method::OPTIONS)
}

impl<B> Predicate<Request<B>> for WriteGuard {
    type Request = Request<B>;

    fn check(&mut self, request: Request<B>) -> Result<Request<B>, BoxError> {
        if is_write(&request) {
            WriteGuard::check(self)?;
        }
        Ok(request)
    }
}
