//! The only retry: counts failures per object, and requeues by their class. A trigger during a back-off may bring the
//! remedy, so it runs within 5 s, at once if the spec changed, and less often while triggers keep coming. Writes no status.

mod counts;
mod delays;

use std::future::{Ready, ready};
use std::sync::Arc;

use futures::future::Either;
use kube::Resource;
use tokio::time::Instant;
use tower::Service;

pub use self::{counts::FailureCounts, delays::delay};
use crate::error::ReconcileError;
use crate::middleware::{Middleware, Then, impl_layer};
use crate::outcome::Outcome;
use crate::request::{ObjectId, Request};

/// Schedules retries by error class, and counts failures per object to back off.
#[derive(Clone, Debug, Default)]
pub struct RetryLayer(pub FailureCounts);

impl_layer!(RetryLayer);

type Reconciled = Result<Outcome, ReconcileError>;

impl<S, K> Middleware<S, Request<K>> for RetryLayer
where
    S: Service<Request<K>, Response = Outcome, Error = ReconcileError>,
    K: Resource,
{
    type Response = Outcome;
    type Future = Either<Ready<Reconciled>, Then<S::Future, (FailureCounts, Arc<K>, Instant), Reconciled>>;

    fn wrap_call(&self, inner: &mut S, mut request: Request<K>) -> Self::Future {
        let id = ObjectId::of(request.object.meta());
        if let Some(entry) = self.0.find_streak(id) {
            let wait = entry.not_before.saturating_duration_since(Instant::now());
            // A trigger replaces the timer, so the rest of the wait has to be asked for again.
            if !wait.is_zero() && entry.generation == id.generation {
                return Either::Left(ready(Ok(Outcome::RequeueAfter(wait))));
            }
            request.attempt = entry.failures;
            request.failing_since = Some(entry.since);
        }
        tracing::Span::current().record("attempt", i64::from(request.attempt));
        let attempt = (self.0.clone(), Arc::clone(&request.object), Instant::now());
        Either::Right(Then::new(
            inner.call(request),
            attempt,
            |result, (counts, object, begun)| {
                Ok(counts.record_result(ObjectId::of(object.meta()), *begun, result))
            },
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::{
        delays::{FIRST, HOLD_OFF},
        *,
    };
    use crate::error::ErrorClass;
    use k8s_openapi::api::core::v1::ConfigMap;
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::{pin::Pin, time::Duration};
    use tower::Layer;
    use tower::{ServiceBuilder, ServiceExt, service_fn};

    fn object(name: &str, generation: i64) -> Request<ConfigMap> {
        let mut object = ConfigMap::default();
        object.metadata.name = Some(name.into());
        object.metadata.uid = Some(format!("uid-{name}"));
        object.metadata.generation = Some(generation);
        Request::new(Arc::new(object))
    }

    fn failing(class: ErrorClass) -> (impl Fn(Request<ConfigMap>) -> Run, FailureCounts, Arc<AtomicU32>) {
        let runs = Arc::new(AtomicU32::new(0));
        let counted = Arc::clone(&runs);
        let backoff = FailureCounts::default();
        let stack = ServiceBuilder::new()
            .layer(RetryLayer(backoff.clone()))
            .service(service_fn(move |r: Request<ConfigMap>| {
                counted.fetch_add(1, Ordering::SeqCst);
                let ok = r.object.metadata.name.as_deref() == Some("good");
                async move {
                    if ok {
                        Ok(Outcome::Done)
                    } else {
                        Err(ReconcileError::new(class, "no"))
                    }
                }
            }));
        (move |r| Box::pin(stack.clone().oneshot(r)) as Run, backoff, runs)
    }
    type Run = Pin<Box<dyn Future<Output = Result<Outcome, ReconcileError>>>>;

    #[tokio::test(start_paused = true)]
    async fn failures_of_one_object_grow_its_own_delay_only() {
        let (run, backoff, _) = failing(ErrorClass::Transient);
        let mut waits = vec![];
        for _ in 0..12 {
            let Outcome::Failed {
                retry: Some(wait), ..
            } = run(object("a", 1)).await.unwrap()
            else {
                panic!()
            };
            tokio::time::advance(wait).await;
            waits.push(wait);
        }
        assert_eq!(waits[0], FIRST, "the runner adds the jitter, and no one else");
        assert!(waits.windows(2).take(7).all(|w| w[1] > w[0]), "{waits:?}");
        assert!(waits[11] <= Duration::from_secs(330));
        let Outcome::Failed {
            retry: Some(other), ..
        } = run(object("b", 1)).await.unwrap()
        else {
            panic!()
        };
        assert!(other <= Duration::from_millis(1100), "b starts anew: {other:?}");
        assert_eq!(run(object("good", 1)).await, Ok(Outcome::Done));
        assert_eq!(backoff.failing(), 2, "a success of one object resets no other");
    }

    #[tokio::test(start_paused = true)]
    async fn a_trigger_during_the_back_off_waits_it_out_unless_the_spec_changed() {
        let (run, _, runs) = failing(ErrorClass::Transient);
        run(object("a", 1)).await.unwrap();
        let Ok(Outcome::RequeueAfter(rest)) = run(object("a", 1)).await else {
            panic!()
        };
        assert!(rest <= Duration::from_millis(1100));
        assert_eq!(runs.load(Ordering::SeqCst), 1);
        run(object("a", 2)).await.unwrap();
        assert_eq!(runs.load(Ordering::SeqCst), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn what_only_a_change_outside_can_mend_is_looked_at_at_the_next_trigger_but_ever_less_often() {
        let (run, _, runs) = failing(ErrorClass::NotServed);
        let Ok(Outcome::Failed { retry, .. }) = run(object("a", 1)).await else {
            panic!()
        };
        assert!(
            retry >= Some(Duration::from_secs(270)),
            "the timer is slow: {retry:?}"
        );
        for second in 1..=64 {
            tokio::time::advance(Duration::from_secs(1)).await;
            run(object("a", 1)).await.unwrap();
            let looked = runs.load(Ordering::SeqCst) - 1;
            assert!(looked >= 1, "second {second}: the API may be there now");
        }
        let looked = runs.load(Ordering::SeqCst) - 1;
        assert!(looked <= 7, "{looked} looks in 64 triggers");
    }

    #[tokio::test(start_paused = true)]
    async fn a_trigger_is_answered_within_five_seconds_however_long_it_failed() {
        for class in [ErrorClass::NotFound, ErrorClass::NotReady, ErrorClass::Forbidden] {
            let (run, _, runs) = failing(class);
            let mut wait = Duration::ZERO;
            while wait < Duration::from_secs(200) {
                tokio::time::advance(wait).await;
                let Ok(Outcome::Failed {
                    retry: Some(next), ..
                }) = run(object("a", 1)).await
                else {
                    panic!()
                };
                wait = next;
            }
            let before = runs.load(Ordering::SeqCst);
            tokio::time::advance(Duration::from_millis(500)).await;
            let Ok(Outcome::RequeueAfter(rest)) = run(object("a", 1)).await else {
                panic!("{class:?}: it has just failed")
            };
            assert!(rest <= HOLD_OFF, "{class:?}: {rest:?}");
            tokio::time::advance(rest).await;
            run(object("a", 1)).await.unwrap();
            assert_eq!(runs.load(Ordering::SeqCst), before + 1, "{class:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn what_else_a_failed_reconcile_wants_is_not_later_for_its_failure() {
        let stack = ServiceBuilder::new()
            .layer(RetryLayer(FailureCounts::default()))
            .service(service_fn(|_: Request<ConfigMap>| async {
                Err(ReconcileError {
                    no_later_than: Some(Duration::from_secs(60)),
                    ..ReconcileError::new(ErrorClass::Forbidden, "no")
                })
            }));
        let outcome = stack.oneshot(object("a", 1)).await.unwrap();
        assert_eq!(outcome.retry(), Some(Duration::from_secs(60)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_skip_is_no_success() {
        let backoff = FailureCounts::default();
        let led = Arc::new(std::sync::atomic::AtomicBool::new(true));
        let leads = Arc::clone(&led);
        let stack = ServiceBuilder::new()
            .layer(RetryLayer(backoff.clone()))
            .service(service_fn(move |_: Request<ConfigMap>| {
                let leads = leads.load(Ordering::SeqCst);
                async move {
                    if leads {
                        Err(ReconcileError::new(ErrorClass::Transient, "no"))
                    } else {
                        Ok(Outcome::Skipped("not the leader"))
                    }
                }
            }));
        stack.clone().oneshot(object("a", 1)).await.unwrap();
        led.store(false, Ordering::SeqCst);
        tokio::time::advance(Duration::from_secs(2)).await;
        assert_eq!(
            stack.oneshot(object("a", 1)).await,
            Ok(Outcome::Skipped("not the leader"))
        );
        assert_eq!(backoff.failing(), 1, "the failures are still counted");
    }

    #[tokio::test(start_paused = true)]
    async fn a_vanished_or_replaced_object_starts_anew() {
        let (run, backoff, _) = failing(ErrorClass::Forbidden);
        run(object("a", 1)).await.unwrap();
        backoff.forget("", "a");
        assert_eq!(backoff.failing(), 0);
        assert!(matches!(run(object("a", 1)).await, Ok(Outcome::Failed { .. })));
    }

    #[tokio::test(start_paused = true)]
    async fn a_reported_failure_backs_off_without_delaying_triggers_until_a_success() {
        let layer = RetryLayer::default();
        let failed = |seconds: Option<u64>| Outcome::Failed {
            class: ErrorClass::Transient,
            retry: seconds.map(Duration::from_secs),
        };
        for (reported, expected) in [
            (failed(None), failed(Some(1))),
            (failed(None), failed(Some(2))),
            (failed(Some(300)), failed(Some(4))),
            (failed(Some(3)), failed(Some(3))),
            (Outcome::Done, Outcome::Done),
            (failed(None), failed(Some(1))),
        ] {
            let inner = service_fn(|_| std::future::ready(Ok(reported.clone())));
            assert_eq!(layer.layer(inner).oneshot(object("a", 1)).await, Ok(expected));
        }
    }

    #[test]
    fn each_class_has_its_delay() {
        let s = Duration::from_secs;
        for (class, failures, expected) in [
            (ErrorClass::Transient, 1, Some(s(1))),
            (ErrorClass::Transient, 4, Some(s(8))),
            (ErrorClass::Timeout, 99, Some(s(300))),
            (ErrorClass::Panic, 2, Some(s(2))),
            (ErrorClass::NotFound, 1, Some(s(1))),
            (ErrorClass::Conflict, 1, Some(Duration::from_millis(200))),
            (ErrorClass::Conflict, 40, Some(s(300))),
            (ErrorClass::RateLimited(Some(s(30))), 1, Some(s(30))),
            (ErrorClass::RateLimited(None), 1, Some(s(1))),
            (ErrorClass::RateLimited(Some(s(86_400))), 1, Some(s(300))),
            (ErrorClass::Forbidden, 1, Some(s(300))),
            (ErrorClass::Invalid, 1, Some(s(300))),
            (ErrorClass::Foreign, 1, Some(s(300))),
            (ErrorClass::NotServed, 1, Some(s(300))),
            (ErrorClass::Shutdown, 1, None),
        ] {
            assert_eq!(delay(class, failures), expected, "{class:?} {failures}");
        }
    }
}
