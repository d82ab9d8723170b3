//! One root span per reconcile, with the attributes that traces of controllers share. Costs next to nothing when off.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};

use kube::Resource;
use pin_project_lite::pin_project;
use tower::Service;
use tracing::{Span, field::Empty, info_span, level_filters::LevelFilter};

use crate::error::{ErrorClass, ReconcileError};
use crate::middleware::{Middleware, impl_layer};
use crate::outcome::Outcome;
use crate::request::Request;

/// Opens one root span per reconcile, for the controller with this name.
#[derive(Clone, Copy, Debug)]
pub struct TraceLayer(pub &'static str);

impl_layer!(TraceLayer);

impl<S, K> Middleware<S, Request<K>> for TraceLayer
where
    S: Service<Request<K>, Response = Outcome, Error = ReconcileError>,
    K: Resource<DynamicType = ()>,
{
    type Response = Outcome;
    type Future = TraceFuture<S::Future>;

    fn wrap_call(&self, inner: &mut S, request: Request<K>) -> Self::Future {
        let meta = request.object.meta();
        // `kind` allocates for some types, and the macro evaluates its fields even without a subscriber.
        let kind = (LevelFilter::current() >= LevelFilter::INFO).then(|| K::kind(&()));
        // A root of its own: the runner's span lives as long as the controller.
        let span = info_span!(
            parent: None, "reconcile",
            controller = self.0,
            "k8s.namespace.name" = meta.namespace.as_deref().unwrap_or_default(),
            "object.kind" = kind.as_deref(),
            "object.name" = meta.name.as_deref().unwrap_or_default(),
            "object.uid" = meta.uid.as_deref().unwrap_or_default(),
            generation = meta.generation.unwrap_or_default(),
            attempt = Empty, outcome = Empty, "condition.reason" = Empty, "error.class" = Empty, "otel.status_code" = Empty,
            "error.message" = Empty,
        );
        let inner = span.in_scope(|| inner.call(request));
        TraceFuture { inner, span }
    }
}

pin_project! {
    /// Future of [`TraceLayer`]. Unlike tracing's `Instrumented`, it does not enter the span again when it is dropped.
    pub struct TraceFuture<F> {
        #[pin]
        inner: F,
        span: Span,
    }
}

impl<F: Future<Output = Result<Outcome, ReconcileError>>> Future for TraceFuture<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.project();
        let span = &*this.span;
        let result = ready!(span.in_scope(|| this.inner.poll(cx)));
        let (outcome, class) = match &result {
            Ok(Outcome::Failed { class, .. }) => ("error", Some(*class)),
            Ok(outcome) => (outcome.label(), None),
            Err(error) => ("error", Some(error.class)),
        };
        span.record("outcome", outcome);
        if let Some(class) = class {
            span.record("error.class", class.label());
            // A cache that is behind is part of an ordinary creation, and the next reconcile goes on.
            if !matches!(class, ErrorClass::Conflict | ErrorClass::NotReady) {
                span.record("otel.status_code", "ERROR");
            }
        }
        Poll::Ready(result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::ErrorClass;
    use k8s_openapi::api::core::v1::ConfigMap;
    use std::{
        fmt::Debug,
        sync::{Arc, Mutex},
    };
    use tower::{ServiceBuilder, ServiceExt, service_fn};
    use tracing::{
        Event, Id, Metadata, Subscriber,
        field::{Field, Visit},
        span::{Attributes, Record},
    };

    /// Keeps what spans say. Written here because the crate has no subscriber among its dependencies.
    #[derive(Clone, Default)]
    struct Kept(Arc<Mutex<Vec<String>>>);
    struct Into_<'a>(&'a Kept);
    impl Visit for Into_<'_> {
        fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
            self.0
                .0
                .lock()
                .unwrap()
                .push(format!("{}={value:?}", field.name()));
        }
    }
    impl Subscriber for Kept {
        fn enabled(&self, _: &Metadata<'_>) -> bool {
            true
        }
        fn new_span(&self, span: &Attributes<'_>) -> Id {
            self.0
                .lock()
                .unwrap()
                .push(format!("span {} root={}", span.metadata().name(), span.is_root()));
            span.record(&mut Into_(self));
            Id::from_u64(1)
        }
        fn record(&self, _: &Id, values: &Record<'_>) {
            values.record(&mut Into_(self));
        }
        fn record_follows_from(&self, _: &Id, _: &Id) {}
        fn event(&self, _: &Event<'_>) {}
        fn enter(&self, _: &Id) {}
        fn exit(&self, _: &Id) {}
    }

    #[test]
    fn a_reconcile_is_one_root_span_that_ends_with_its_outcome() {
        let kept = Kept::default();
        let stack =
            ServiceBuilder::new()
                .layer(TraceLayer("c"))
                .service(service_fn(|_: Request<ConfigMap>| async {
                    Ok(Outcome::Failed {
                        class: ErrorClass::Conflict,
                        retry: None,
                    })
                }));
        let mut object = ConfigMap::default();
        object.metadata.name = Some("n".into());
        // With a single subscriber, tracing asks only the thread that first reaches a log call, which may be another test's.
        let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
        tracing::subscriber::with_default(kept.clone(), || {
            futures::executor::block_on(stack.oneshot(Request::new(Arc::new(object)))).unwrap()
        });
        let kept = kept.0.lock().unwrap();
        for want in [
            "span reconcile root=true",
            "controller=\"c\"",
            "object.kind=\"ConfigMap\"",
            "object.name=\"n\"",
            "outcome=\"error\"",
            "error.class=\"conflict\"",
        ] {
            assert!(kept.iter().any(|line| line == want), "{want} not in {kept:?}");
        }
    }
}
