//! Puts a finalizer on the object before the first external effect, marks requests of deleted objects, and takes the
//! finalizer off once the effects report that nothing is left. Knows nothing of what the effects are.

use std::sync::Arc;

use kube::Resource;
use serde::de::DeserializeOwned;
use tower::Service;

use super::plan::Boxed;
use crate::error::{ErrorClass, ReconcileError};
use crate::middleware::{Middleware, impl_layer};
use crate::owner::{OwnerPatch, OwnerWrite, OwnerWriter};
use crate::plan::Settled;
use crate::request::Request;

/// Adds a finalizer before the first external effect, and removes it once the effects have cleaned up.
pub struct FinalizerLayer<K>(Arc<FinalizerParts<K>>);

impl_layer!(FinalizerLayer<K>);

struct FinalizerParts<K> {
    name: Arc<str>,
    wanted: fn(&K) -> bool,
    writer: Arc<dyn OwnerWriter>,
    manager: Arc<str>,
}

impl<K> FinalizerLayer<K> {
    /// The finalizer `name` is added to objects for which `wanted` says so; removal does not ask.
    pub fn new(name: &str, wanted: fn(&K) -> bool, writer: Arc<dyn OwnerWriter>, manager: &str) -> Self {
        Self(Arc::new(FinalizerParts {
            name: name.into(),
            wanted,
            writer,
            manager: manager.into(),
        }))
    }
}

impl<S, K, V, D> Middleware<S, Request<K>> for FinalizerLayer<K>
where
    S: Service<Request<K>, Response = Settled<V, D>, Error = ReconcileError> + Clone + Send + 'static,
    S::Future: Send + 'static,
    K: Resource<DynamicType = ()> + DeserializeOwned + Send + Sync + 'static,
    V: Send + 'static,
    D: Send + 'static,
{
    type Response = Settled<V, D>;
    type Future = Boxed<Settled<V, D>>;

    fn wrap_call(&self, inner: &mut S, mut request: Request<K>) -> Self::Future {
        let meta = request.object.meta();
        let list = meta.finalizers.clone().unwrap_or_default();
        let has = list.iter().any(|f| **f == *self.0.name);
        let deleting = meta.deletion_timestamp.is_some();
        if deleting && !has {
            // We have nothing to clean up; the remaining finalizers belong to other controllers.
            return Box::pin(std::future::ready(Ok(Settled::Released)));
        }
        let add = !deleting && !has && (self.0.wanted)(&request.object);
        request.deleting = deleting;
        // The clone takes part in the await below; the ready one is the one that is called.
        let clone = inner.clone();
        let mut inner = std::mem::replace(inner, clone);
        let owner = OwnerPatch::new(&request, Arc::clone(&self.0.manager), Arc::clone(&self.0.writer));
        let name = Arc::clone(&self.0.name);
        Box::pin(async move {
            if add {
                let finalizers = list.iter().cloned().chain([name.to_string()]).collect();
                let patched = owner.write(&OwnerWrite::Finalizers(finalizers)).await?;
                let object = serde_json::from_value(patched).map_err(|error| {
                    ReconcileError::new(
                        ErrorClass::Invalid,
                        format!("the object cannot be decoded: {error}"),
                    )
                })?;
                request.object = Arc::new(object);
            }
            let settled = inner.call(request.clone()).await?;
            if deleting && matches!(settled, Settled::Released) {
                let finalizers = list.into_iter().filter(|f| **f != *name).collect();
                match owner.write(&OwnerWrite::Finalizers(finalizers)).await {
                    // The object is already gone: another client removed all finalizers, including ours.
                    Err(error) if error.class == ErrorClass::NotFound => {}
                    other => drop(other?),
                }
            }
            Ok(settled)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layers::tests::{OwnerLog, applied, object};
    use kube::core::ObjectMeta;
    use serde_json::json;
    use tower::{ServiceBuilder, ServiceExt, service_fn};

    async fn run(edit: impl FnOnce(&mut ObjectMeta), released: bool) -> (Vec<OwnerWrite>, Vec<bool>) {
        let log = OwnerLog::default();
        let seen = Arc::new(std::sync::Mutex::new(vec![]));
        let saw = Arc::clone(&seen);
        let inner = service_fn(move |r: Request<_>| {
            saw.lock().unwrap().push(r.deleting);
            std::future::ready(Ok(if released {
                Settled::Released
            } else {
                Settled::Applied(applied(1), ())
            }))
        });
        let mut request = object("n");
        edit(&mut Arc::get_mut(&mut request.object).unwrap().metadata);
        let layer = FinalizerLayer::new("kit/f", |_| true, Arc::new(log.clone()), "kit");
        ServiceBuilder::new()
            .layer(layer)
            .service(inner)
            .oneshot(request)
            .await
            .unwrap();
        let seen = seen.lock().unwrap().clone();
        (log.writes(), seen)
    }
    fn deleted(meta: &mut ObjectMeta, finalizers: &[&str]) {
        meta.deletion_timestamp = serde_json::from_value(json!("2026-01-01T00:00:00Z")).unwrap();
        meta.finalizers = Some(finalizers.iter().map(|f| (*f).to_owned()).collect());
    }

    #[tokio::test]
    async fn added_before_the_first_effect_and_only_once() {
        let (writes, seen) = run(|m| m.finalizers = Some(vec!["other".into()]), false).await;
        assert_eq!(
            writes,
            [OwnerWrite::Finalizers(vec!["other".into(), "kit/f".into()])]
        );
        assert_eq!(seen, [false]);
        let (writes, _) = run(|m| m.finalizers = Some(vec!["kit/f".into()]), false).await;
        assert_eq!(writes, []);
    }

    #[tokio::test]
    async fn removed_only_when_the_effects_are_gone_and_others_stay() {
        let (writes, seen) = run(|m| deleted(m, &["kit/f", "other"]), true).await;
        assert_eq!(writes, [OwnerWrite::Finalizers(vec!["other".into()])]);
        assert_eq!(seen, [true]);
        let (writes, seen) = run(|m| deleted(m, &["kit/f"]), false).await;
        assert_eq!((writes.len(), seen), (0, vec![true]));
    }

    #[tokio::test]
    async fn a_failure_after_the_finalizer_was_added_knows_the_new_version() {
        let inner = service_fn(|_: Request<_>| async {
            Err::<Settled<u32>, _>(ReconcileError::new(ErrorClass::Transient, "no"))
        });
        let layer = FinalizerLayer::new("kit/f", |_| true, Arc::new(OwnerLog::default()), "kit");
        let stack = ServiceBuilder::new().layer(layer).service(inner);
        let request = object("n");
        let patches = request.patches.clone();
        stack.oneshot(request).await.unwrap_err();
        assert_eq!(patches.latest().unwrap().version, "6");
    }

    #[tokio::test]
    async fn a_deleted_object_without_our_finalizer_is_left_alone() {
        let (writes, seen) = run(|m| deleted(m, &["other"]), true).await;
        assert_eq!((writes.len(), seen.len()), (0, 0));
    }
}
