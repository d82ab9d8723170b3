//! The layers around a hand-written service, in plain tower: no `Operator` and no `Controller`.

use std::{sync::Arc, time::Duration};

use k8s_openapi::api::core::v1::ConfigMap;
use reconcile_kit::{
    ErrorClass, Outcome, ReconcileError, Request,
    layers::{panic::CatchPanicLayer, retry::RetryLayer, timeout::TimeoutLayer},
};
use tower::{ServiceBuilder, ServiceExt};

/// Hangs at the first attempt, fails at the second and succeeds at the third.
async fn reconcile(request: Request<ConfigMap>) -> Result<Outcome, ReconcileError> {
    match request.attempt {
        0 => std::future::pending().await,
        1 => Err(ReconcileError::new(
            ErrorClass::Conflict,
            "the object has changed",
        )),
        _ => Ok(Outcome::Done),
    }
}

/// Reconciles one object until no retry is due, and returns the outcomes.
pub async fn run() -> Result<Vec<Outcome>, ReconcileError> {
    let stack = ServiceBuilder::new()
        .layer(RetryLayer(Default::default()))
        .layer(CatchPanicLayer)
        .layer(TimeoutLayer(Duration::from_millis(100)))
        .service_fn(reconcile);
    let (object, mut outcomes) = (Arc::new(ConfigMap::default()), Vec::new());
    loop {
        let outcome = stack.clone().oneshot(Request::new(object.clone())).await?;
        let retry = outcome.retry();
        outcomes.push(outcome);
        match retry {
            Some(delay) => tokio::time::sleep(delay).await,
            None => return Ok(outcomes),
        }
    }
}

#[tokio::main]
async fn main() -> Result<(), ReconcileError> {
    tracing_subscriber::fmt().init();
    let outcomes = run().await?;
    tracing::info!(?outcomes, "the object is reconciled");
    Ok(())
}
