//! Ends a call after a fixed time with an error of class Timeout. The inner future must be safe to drop at any await.

use std::time::Duration;

use tokio::time::{Timeout, timeout};
use tower::Service;

use crate::error::{ErrorClass, ReconcileError};
use crate::middleware::{Middleware, Then, impl_layer};

/// Ends the inner service's call after a fixed time with an error of class Timeout.
#[derive(Clone, Copy, Debug)]
pub struct TimeoutLayer(pub Duration);

impl_layer!(TimeoutLayer);

impl<S, R> Middleware<S, R> for TimeoutLayer
where
    S: Service<R, Error = ReconcileError>,
{
    type Response = S::Response;
    type Future = Then<Timeout<S::Future>, Duration, Result<S::Response, ReconcileError>>;

    fn wrap_call(&self, inner: &mut S, request: R) -> Self::Future {
        Then::new(timeout(self.0, inner.call(request)), self.0, |result, limit| {
            result.unwrap_or_else(|_| {
                let text = format!("the reconcile did not end within {} s", limit.as_secs());
                Err(ReconcileError::new(ErrorClass::Timeout, text))
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tower::{ServiceBuilder, ServiceExt, service_fn};

    async fn run(takes: u64) -> Result<u8, ReconcileError> {
        let inner = service_fn(move |n: u8| async move {
            tokio::time::sleep(Duration::from_secs(takes)).await;
            Ok(n)
        });
        ServiceBuilder::new()
            .layer(TimeoutLayer(Duration::from_secs(60)))
            .service(inner)
            .oneshot(7)
            .await
    }

    #[tokio::test(start_paused = true)]
    async fn too_slow_is_an_error_of_class_timeout_and_in_time_passes() {
        assert_eq!(run(59).await, Ok(7));
        let error = run(61).await.unwrap_err();
        assert_eq!(
            (error.class, error.message.contains("60 s")),
            (ErrorClass::Timeout, true)
        );
    }
}
