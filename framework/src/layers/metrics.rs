//! Active reconciles, durations, outcomes, error classes, panics: counted under names that users of controllers know.
//! A reconcile that is dropped half-way leaves `active` too. No object names as labels.

use std::sync::Arc;

use prometheus_client::metrics::{counter::Counter, gauge::Gauge, histogram::Histogram};
use tokio::time::Instant;
use tower::Service;

use crate::error::{ErrorClass, ReconcileError};
use crate::metrics::{ClassLabel, ControllerLabel, FloatGauge, Metrics, ResultLabel};
use crate::middleware::{Middleware, Then, impl_layer};
use crate::outcome::Outcome;
use crate::request::Request;

const ERROR: &str = "error";

/// Records active reconciles, durations, outcomes, error classes and panics.
#[derive(Clone)]
pub struct MetricsLayer(Arc<Counters>);

impl_layer!(MetricsLayer);

/// The counters of one controller; those of every no-op are looked up once.
struct Counters {
    controller: &'static str,
    active: Gauge,
    duration: Histogram,
    done: Counter,
    /// Looked up so that it is there, and 0, before the first failure: an increase can be seen.
    failed: Counter,
    /// 0 until a reconcile succeeds.
    last_success: FloatGauge,
    all: Metrics,
}

impl MetricsLayer {
    /// Counts under the label `controller`.
    pub fn new(controller: &'static str, metrics: &Metrics) -> Self {
        let label = ControllerLabel::new(controller);
        let result = |result| {
            metrics.reconciles.get_or_create_owned(&ResultLabel {
                controller: controller.to_owned(),
                result,
            })
        };
        // A counter that begins at 1 would hide its first panic from `increase()`.
        drop(metrics.reconcile_panics.get_or_create(&label));
        Self(Arc::new(Counters {
            controller,
            active: metrics.reconcile_active.get_or_create_owned(&label),
            duration: metrics.reconcile_duration.get_or_create_owned(&label),
            done: result(Outcome::Done.label()),
            failed: result(ERROR),
            last_success: metrics.last_success.get_or_create_owned(&label),
            all: metrics.clone(),
        }))
    }
}

impl Counters {
    fn count(&self, result: &Result<Outcome, ReconcileError>) {
        let controller = || self.controller.to_owned();
        if matches!(result, Ok(Outcome::Done | Outcome::RequeueAfter(_))) {
            self.last_success
                .set(jiff::Timestamp::now().as_duration().as_secs_f64());
        }
        let class = match result {
            Ok(Outcome::Done) => {
                self.done.inc();
                return;
            }
            Ok(Outcome::Failed { class, .. }) => *class,
            Ok(outcome) => {
                let label = ResultLabel {
                    controller: controller(),
                    result: outcome.label(),
                };
                self.all.reconciles.get_or_create(&label).inc();
                return;
            }
            Err(error) => error.class,
        };
        self.failed.inc();
        let label = ClassLabel {
            controller: controller(),
            class: class.label(),
        };
        self.all.reconcile_errors.get_or_create(&label).inc();
        if class == ErrorClass::Panic {
            let label = ControllerLabel::new(self.controller);
            self.all.reconcile_panics.get_or_create(&label).inc();
        }
    }
}

/// A running reconcile and its start. It counts as active until it is dropped.
pub struct Active(Arc<Counters>, Instant);

impl Drop for Active {
    fn drop(&mut self) {
        self.0.active.dec();
    }
}

impl<S, K> Middleware<S, Request<K>> for MetricsLayer
where
    S: Service<Request<K>, Response = Outcome, Error = ReconcileError>,
{
    type Response = Outcome;
    type Future = Then<S::Future, Active, Result<Outcome, ReconcileError>>;

    fn wrap_call(&self, inner: &mut S, request: Request<K>) -> Self::Future {
        self.0.active.inc();
        let active = Active(Arc::clone(&self.0), Instant::now());
        Then::new(
            inner.call(request),
            active,
            |result, Active(counters, started)| {
                counters.duration.observe(started.elapsed().as_secs_f64());
                counters.count(&result);
                result
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tower::{ServiceBuilder, ServiceExt, service_fn};

    #[tokio::test]
    async fn results_classes_and_panics_are_counted() {
        let metrics = Metrics::new("kit");
        let stack = ServiceBuilder::new()
            .layer(MetricsLayer::new("c", &metrics))
            .service(service_fn(|r: Request<Result<Outcome, ErrorClass>>| async move {
                r.object
                    .as_ref()
                    .clone()
                    .map_err(|class| ReconcileError::new(class, ""))
            }));
        for answer in [
            Ok(Outcome::Done),
            Ok(Outcome::Skipped("x")),
            Ok(Outcome::Failed {
                class: ErrorClass::Panic,
                retry: None,
            }),
            Err(ErrorClass::Conflict),
        ] {
            let _ = stack.clone().oneshot(Request::new(Arc::new(answer))).await;
        }
        let text = metrics.encode();
        let last_success = metrics
            .last_success
            .get_or_create_owned(&ControllerLabel::new("c"));
        assert!(last_success.get() > 1e9);
        last_success.set(0.0);
        for answer in [Ok(Outcome::Skipped("x")), Err(ErrorClass::Conflict)] {
            let _ = stack.clone().oneshot(Request::new(Arc::new(answer))).await;
        }
        assert_eq!(last_success.get(), 0.0, "only a success counts");
        for line in [
            r#"controller_runtime_reconcile_total{controller="c",result="success"} 1"#,
            r#"controller_runtime_reconcile_total{controller="c",result="skipped"} 1"#,
            r#"controller_runtime_reconcile_total{controller="c",result="error"} 2"#,
            r#"controller_runtime_reconcile_errors_total{controller="c",class="panic"} 1"#,
            r#"controller_runtime_reconcile_errors_total{controller="c",class="conflict"} 1"#,
            r#"controller_runtime_reconcile_panics_total{controller="c"} 1"#,
            r#"controller_runtime_active_workers{controller="c"} 0"#,
            r#"controller_runtime_reconcile_time_seconds_count{controller="c"} 4"#,
        ] {
            assert!(text.contains(line), "{line} not in\n{text}");
        }
    }

    #[tokio::test]
    async fn a_dropped_reconcile_is_not_active_any_more() {
        let metrics = Metrics::new("kit");
        let stack = ServiceBuilder::new()
            .layer(MetricsLayer::new("c", &metrics))
            .service(service_fn(|_: Request<()>| {
                std::future::pending::<Result<Outcome, ReconcileError>>()
            }));
        let run = tokio::spawn(stack.oneshot(Request::new(Arc::new(()))));
        while !metrics
            .encode()
            .contains(r#"controller_runtime_active_workers{controller="c"} 1"#)
        {
            tokio::task::yield_now().await;
        }
        run.abort();
        let _ = run.await;
        assert!(
            metrics
                .encode()
                .contains(r#"controller_runtime_active_workers{controller="c"} 0"#)
        );
    }
}
