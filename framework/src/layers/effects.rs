//! Calls a controller's effects after the children are settled. Knows nothing of the external system.

use std::{marker::PhantomData, sync::Arc};

use tower::Service;

use super::plan::Boxed;
use crate::controller::{Controller, Effects, Undone};
use crate::error::ReconcileError;
use crate::middleware::{Middleware, impl_layer};
use crate::owner::{OwnerPatch, OwnerWriter};
use crate::plan::Settled;
use crate::request::Request;

/// Runs a controller's effects on external systems after the children are settled.
pub struct EffectsLayer<C, E>(Arc<EffectsParts<C, E>>);

impl_layer!(EffectsLayer<C, E>);

struct EffectsParts<C, E> {
    controller: PhantomData<fn() -> C>,
    effects: Arc<E>,
    writer: Arc<dyn OwnerWriter>,
    manager: Arc<str>,
}

impl<C, E> EffectsLayer<C, E> {
    /// Owner patches are written as `manager`.
    pub fn new(effects: Arc<E>, writer: Arc<dyn OwnerWriter>, manager: &str) -> Self {
        Self(Arc::new(EffectsParts {
            controller: PhantomData,
            effects,
            writer,
            manager: manager.into(),
        }))
    }
}

impl<C, E, S> Middleware<S, Request<C::Object>> for EffectsLayer<C, E>
where
    C: Controller,
    E: Effects<C>,
    S: Service<Request<C::Object>, Response = Settled<C::Plan>, Error = ReconcileError>,
    S::Future: Send + 'static,
{
    type Response = Settled<C::Plan, C::Done>;
    type Future = Boxed<Self::Response>;

    fn wrap_call(&self, inner: &mut S, request: Request<C::Object>) -> Self::Future {
        let inner = inner.call(request.clone());
        let effects = Arc::clone(&self.0.effects);
        let owner = OwnerPatch::new(&request, Arc::clone(&self.0.manager), Arc::clone(&self.0.writer));
        Box::pin(async move {
            let applied = match inner.await? {
                Settled::Applied(applied, ()) => applied,
                Settled::Held(reason) => return Ok(Settled::Held(reason)),
                Settled::Released => return Ok(Settled::Released),
            };
            if !request.deleting {
                let done = effects.perform(&request, &applied.plan, &owner).await?;
                return Ok(Settled::Applied(applied, done));
            }
            Ok(match effects.undo(&request, &applied.plan, &owner).await? {
                Undone::Released => Settled::Released,
                Undone::Pending(done) => Settled::Applied(applied, done),
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::End;
    use crate::error::ErrorClass;
    use crate::layers::tests::{OwnerLog, applied, object};
    use crate::outcome::Outcome;
    use crate::owner::OwnerWrite;
    use crate::plan::Plan;
    use crate::request::Patched;
    use crate::status::Report;
    use k8s_openapi::api::core::v1::ConfigMap;
    use tower::{ServiceBuilder, ServiceExt, service_fn};

    /// A controller whose effects have a result.
    struct Numbers;
    impl Controller for Numbers {
        const NAME: &'static str = "numbers";
        type Object = ConfigMap;
        type Plan = u32;
        type Done = u32;

        async fn plan(&self, _: &Request<ConfigMap>) -> Result<Plan<u32>, ReconcileError> {
            Ok(Plan::new(21))
        }
        fn report(&self, _: &ConfigMap, _: End<'_, Self>) -> Report {
            Report::untouched(Outcome::Done)
        }
    }

    /// Notes its doing on the owner and doubles the plan, or fails after the note.
    struct Doubling(bool);
    impl Effects<Numbers> for Doubling {
        fn finalizer(&self) -> Option<&str> {
            None
        }
        async fn perform(
            &self,
            _: &Request<ConfigMap>,
            plan: &u32,
            owner: &OwnerPatch,
        ) -> Result<u32, ReconcileError> {
            owner.annotate("kit/doing", Some("it")).await?;
            if self.0 {
                return Err(ReconcileError::new(ErrorClass::Transient, "no"));
            }
            Ok(plan * 2)
        }
        async fn undo(
            &self,
            _: &Request<ConfigMap>,
            _: &u32,
            _: &OwnerPatch,
        ) -> Result<Undone<u32>, ReconcileError> {
            Ok(Undone::Released)
        }
    }

    async fn run(
        fails: bool,
        log: &OwnerLog,
    ) -> (Result<Settled<u32, u32>, ReconcileError>, Option<Patched>) {
        let inner = service_fn(|_| async { Ok(Settled::Applied(applied(21), ())) });
        let layer = EffectsLayer::<Numbers, _>::new(Arc::new(Doubling(fails)), Arc::new(log.clone()), "kit");
        let request = object("n");
        let patches = request.patches.clone();
        let stack = ServiceBuilder::new().layer(layer).service(inner);
        (stack.oneshot(request).await, patches.latest())
    }

    fn at(version: &str) -> Option<Patched> {
        Some(Patched {
            version: version.into(),
            ..Patched::default()
        })
    }

    #[tokio::test]
    async fn effects_run_after_the_children_and_their_patch_moves_the_owner_on() {
        let log = OwnerLog::default();
        let (settled, patched) = run(false, &log).await;
        assert!(matches!(settled, Ok(Settled::Applied(_, 42))), "{settled:?}");
        assert_eq!(patched, at("6"));
        let value = Some("it".to_owned());
        assert_eq!(
            log.writes(),
            [OwnerWrite::Annotation {
                key: "kit/doing".into(),
                value
            }]
        );
    }

    #[tokio::test]
    async fn a_failure_after_a_patch_knows_the_version_that_the_patch_led_to() {
        let (settled, patched) = run(true, &OwnerLog::default()).await;
        assert_eq!(
            (settled.unwrap_err().class, patched),
            (ErrorClass::Transient, at("6"))
        );
    }
}
