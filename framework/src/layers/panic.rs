//! A panic below becomes an error of class Panic. Catches building the future and polling it; decides nothing else.

use std::{
    future::{Ready, ready},
    panic::{AssertUnwindSafe, catch_unwind},
    thread,
};

use futures::{
    FutureExt,
    future::{CatchUnwind, Either, Map},
};
use tower::Service;

use crate::error::{ErrorClass, ReconcileError};
use crate::middleware::{Middleware, impl_layer};

/// Turns a panic in the inner service into an error of class Panic.
#[derive(Clone, Copy, Debug, Default)]
pub struct CatchPanicLayer;

impl_layer!(CatchPanicLayer);

type Guarded<F, T> = Map<CatchUnwind<AssertUnwindSafe<F>>, fn(thread::Result<T>) -> T>;

impl<S, R> Middleware<S, R> for CatchPanicLayer
where
    S: Service<R, Error = ReconcileError>,
{
    type Response = S::Response;
    type Future =
        Either<Guarded<S::Future, Result<S::Response, S::Error>>, Ready<Result<S::Response, S::Error>>>;

    fn wrap_call(&self, inner: &mut S, request: R) -> Self::Future {
        let Ok(running) = catch_unwind(AssertUnwindSafe(|| inner.call(request))) else {
            return Either::Right(ready(Err(build_panic_error())));
        };
        let caught = AssertUnwindSafe(running).catch_unwind();
        Either::Left(caught.map(|result| result.unwrap_or_else(|_| Err(build_panic_error()))))
    }
}

/// The payload stays in the log (the panic hook prints it): it may hold what does not belong on a condition.
fn build_panic_error() -> ReconcileError {
    ReconcileError::new(
        ErrorClass::Panic,
        "internal error: the reconcile panicked; the operator's log has the details",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use tower::{ServiceBuilder, ServiceExt, service_fn};

    async fn run(f: fn(u8) -> Result<u8, ReconcileError>, lazily: bool) -> Result<u8, ReconcileError> {
        let inner = service_fn(move |n: u8| {
            let now = (!lazily).then(|| f(n));
            async move { now.unwrap_or_else(|| f(n)) }
        });
        ServiceBuilder::new()
            .layer(CatchPanicLayer)
            .service(inner)
            .oneshot(1)
            .await
    }

    #[tokio::test]
    async fn a_panic_while_calling_or_polling_is_an_error_of_class_panic() {
        for lazily in [false, true] {
            let error = run(|_| panic!("secret"), lazily).await.unwrap_err();
            assert_eq!(error.class, ErrorClass::Panic);
            assert!(!error.message.contains("secret"));
        }
    }

    #[tokio::test]
    async fn what_does_not_panic_passes_through() {
        assert_eq!(run(|n| Ok(n + 1), true).await, Ok(2));
        let error = ReconcileError::new(ErrorClass::Invalid, "no");
        assert_eq!(
            run(|_| Err(ReconcileError::new(ErrorClass::Invalid, "no")), true).await,
            Err(error)
        );
    }
}
