//! The parts that every tower layer of this crate would repeat: its service and its future. No concern of a layer lives here.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};

use pin_project_lite::pin_project;
use tower::Service;

/// The work of a layer around one call of the service `S`.
pub trait Middleware<S: Service<R>, R> {
    /// The response of the layer.
    type Response;
    /// The future of a call.
    type Future: Future<Output = Result<Self::Response, S::Error>>;

    /// Handles a request. `inner` is ready.
    fn wrap_call(&self, inner: &mut S, request: R) -> Self::Future;
}

/// A service inside a layer. It is ready when the inner service is.
#[derive(Clone, Debug)]
pub struct Layered<L, S> {
    pub(crate) layer: L,
    pub(crate) inner: S,
}

impl<L: Middleware<S, R>, S: Service<R>, R> Service<R> for Layered<L, S> {
    type Response = L::Response;
    type Error = S::Error;
    type Future = L::Future;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: R) -> L::Future {
        self.layer.wrap_call(&mut self.inner, request)
    }
}

/// Makes a [`Middleware`] a [`tower::Layer`]. A layer with type parameters must be a tuple of one `Arc`. It gets `Clone`
/// too, because a derive would require `Clone` of the parameters.
macro_rules! impl_layer {
    ($name:ident $(<$($parameter:ident),+>)?) => {
        impl<S, $($($parameter),+)?> tower::Layer<S> for $name $(<$($parameter),+>)? {
            type Service = $crate::middleware::Layered<Self, S>;

            fn layer(&self, inner: S) -> Self::Service {
                $crate::middleware::Layered { layer: self.clone(), inner }
            }
        }
        $(impl<$($parameter),+> Clone for $name<$($parameter),+> {
            fn clone(&self) -> Self {
                Self(self.0.clone())
            }
        })?
    };
}
pub(crate) use impl_layer;

pin_project! {
    /// Passes the output of a future and some state to a function. Unlike an `async` block, it has a name and needs no box.
    pub struct Then<F: Future, A, T> {
        #[pin]
        inner: F,
        state: A,
        finish: fn(F::Output, &mut A) -> T,
    }
}

impl<F: Future, A, T> Then<F, A, T> {
    pub(crate) fn new(inner: F, state: A, finish: fn(F::Output, &mut A) -> T) -> Self {
        Self { inner, state, finish }
    }
}

impl<F: Future, A, T> Future for Then<F, A, T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        let this = self.project();
        Poll::Ready((this.finish)(ready!(this.inner.poll(cx)), this.state))
    }
}
