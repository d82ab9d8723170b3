//! Turns a labelled plan into a settled one by handing its children to the [`Applier`]. A held plan touches nothing.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use kube::{Resource, core::ObjectMeta};
use tower::Service;

use super::{labels::Labelled, plan::Boxed};
use crate::children::{Applier, Children};
use crate::error::ReconcileError;
use crate::middleware::{Middleware, impl_layer};
use crate::plan::{Applied, Plan, Settled, Verdict};
use crate::request::Request;

/// Applies and removes the children of a plan.
#[derive(Clone)]
pub struct ChildrenLayer(pub Arc<Applier>);

impl_layer!(ChildrenLayer);

impl<S, K, V> Middleware<S, Request<K>> for ChildrenLayer
where
    S: Service<Request<K>, Response = Labelled<V>, Error = ReconcileError>,
    S::Future: Send + 'static,
    K: Resource<DynamicType = ()> + Send + Sync + 'static,
    V: Send + 'static,
{
    type Response = Settled<V>;
    type Future = ChildrenFuture<S::Future, K, V>;

    fn wrap_call(&self, inner: &mut S, request: Request<K>) -> Self::Future {
        ChildrenFuture {
            owner: Arc::clone(&request.object),
            applier: Arc::clone(&self.0),
            plan: inner.call(request),
            applying: None,
        }
    }
}

pin_project_lite::pin_project! {
    /// Future of [`ChildrenLayer`]. Allocates only for a plan that has children.
    pub struct ChildrenFuture<F, K, V> {
        #[pin]
        plan: F,
        owner: Arc<K>,
        applier: Arc<Applier>,
        applying: Option<Boxed<Settled<V>>>,
    }
}

impl<F, K, V> Future for ChildrenFuture<F, K, V>
where
    F: Future<Output = Result<Labelled<V>, ReconcileError>>,
    K: Resource<DynamicType = ()> + Send + Sync + 'static,
    V: Send + 'static,
{
    type Output = Result<Settled<V>, ReconcileError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.project();
        if let Some(applying) = this.applying {
            return applying.as_mut().poll(cx);
        }
        let Labelled(plan) = ready!(this.plan.poll(cx))?;
        if plan.children.is_empty() || matches!(plan.verdict, Verdict::Hold(_)) {
            let settled = finish_plan(this.applier, this.owner.meta(), plan, Children::default());
            return Poll::Ready(Ok(settled));
        }
        let (owner, applier) = (Arc::clone(this.owner), Arc::clone(this.applier));
        let applying = this.applying.insert(Box::pin(async move {
            let children = applier
                .apply_children(&*owner, &plan.children, &plan.barriers)
                .await?;
            Ok(finish_plan(&applier, owner.meta(), plan, children))
        }));
        applying.as_mut().poll(cx)
    }
}

fn finish_plan<V>(applier: &Applier, owner: &ObjectMeta, plan: Plan<V>, children: Children) -> Settled<V> {
    let Plan { verdict, requeue, .. } = plan;
    applier.keep_planned(owner, matches!(verdict, Verdict::Planned(_)).then_some(&children));
    match verdict {
        Verdict::Hold(reason) => Settled::Held(reason),
        Verdict::Planned(plan) => Settled::Applied(
            Applied {
                plan,
                children,
                requeue,
            },
            (),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::Target;
    use crate::cache::Child;
    use crate::children::writer::WriteError;
    use crate::children::{
        ChildCache, ChildLookup, ChildPlan, ChildState, ChildWriter, Desired, Intent, WriteMemory,
    };
    use crate::error::ErrorClass;
    use crate::layers::tests::{TOY_API, children_of, desired, object};
    use crate::metrics::Metrics;
    use crate::outcome::HoldReason;
    use async_trait::async_trait;
    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::core::ObjectMeta;
    use serde_json::{Value, json};
    use std::sync::Mutex;
    use tower::Layer;
    use tower::{ServiceBuilder, ServiceExt, service_fn};

    /// A cache that shows `cached`, a server that holds `stands`, and a log of the calls.
    #[derive(Clone, Default)]
    struct World {
        cached: Arc<Mutex<Option<Value>>>,
        stands: Arc<Mutex<Option<Value>>>,
        calls: Arc<Mutex<Vec<String>>>,
        broken: Arc<std::sync::atomic::AtomicBool>,
        owner: Arc<Mutex<Option<ObjectMeta>>>,
    }
    impl World {
        /// The API server has the owner in this generation.
        fn has_owner(&self, uid: &str, generation: i64) {
            *self.owner.lock().unwrap() = Some(ObjectMeta {
                uid: Some(uid.into()),
                generation: Some(generation),
                ..ObjectMeta::default()
            });
        }
        fn breaks(&self, broken: bool) {
            self.broken.store(broken, std::sync::atomic::Ordering::SeqCst);
        }
        fn check_health(&self) -> Result<(), WriteError> {
            match self.broken.load(std::sync::atomic::Ordering::SeqCst) {
                true => Err(WriteError::Failed(ReconcileError::new(
                    ErrorClass::Transient,
                    "down",
                ))),
                false => Ok(()),
            }
        }
        fn version(&self) -> String {
            let object = self.stands.lock().unwrap().clone().unwrap();
            object["metadata"]["resourceVersion"].as_str().unwrap().to_owned()
        }
        fn applier(&self) -> Arc<Applier> {
            Arc::new(Applier {
                manager: "kit-toy".into(),
                prefix: "kit".into(),
                cache: Arc::new(self.clone()),
                writer: Arc::new(self.clone()),
                memory: WriteMemory::default(),
                metrics: Metrics::default(),
                blockers: None,
            })
        }
        fn log(&self, call: impl Into<String>) {
            self.calls.lock().unwrap().push(call.into());
        }
        fn store(&self, intent: &Intent) -> Child {
            let mut object = intent.body.clone();
            let before = self.stands.lock().unwrap().clone().unwrap_or_default();
            let version = before["metadata"]["resourceVersion"]
                .as_str()
                .map_or(1, |v| v.parse::<u64>().unwrap());
            object["metadata"]["resourceVersion"] = json!((version + 1).to_string());
            object["metadata"]["uid"] = json!("child-uid");
            object["metadata"]["managedFields"] = json!([{"manager": "kit-toy", "operation": "Apply"}]);
            *self.stands.lock().unwrap() = Some(object.clone());
            Child::from_value(object).unwrap()
        }
        fn sync(&self) {
            *self.cached.lock().unwrap() = self.stands.lock().unwrap().clone();
        }
        fn edit(&self, edit: impl FnOnce(&mut Value)) {
            let mut object = self.stands.lock().unwrap();
            let object = object.as_mut().unwrap();
            let version = object["metadata"]["resourceVersion"]
                .as_str()
                .unwrap()
                .parse::<u64>()
                .unwrap();
            object["metadata"]["resourceVersion"] = json!((version + 1).to_string());
            edit(object);
        }
        fn calls(&self) -> Vec<String> {
            std::mem::take(&mut self.calls.lock().unwrap())
        }
    }
    impl ChildCache for World {
        fn child(&self, _: &crate::ApiKind, _: &str, _: &str) -> ChildLookup {
            match &*self.cached.lock().unwrap() {
                Some(object) => ChildLookup::Present(Arc::new(Child::from_value(object.clone()).unwrap())),
                None => ChildLookup::Absent,
            }
        }
    }
    #[async_trait]
    impl ChildWriter for World {
        async fn create(&self, target: Target<'_>, intent: &Intent) -> Result<Child, WriteError> {
            self.log(format!("create {target}"));
            if self.stands.lock().unwrap().is_some() {
                Err(WriteError::Stale)
            } else {
                Ok(self.store(intent))
            }
        }
        async fn update(
            &self,
            _: Target<'_>,
            intent: &Intent,
            uid: &str,
            version: &str,
        ) -> Result<Child, WriteError> {
            self.log(format!("update {uid}"));
            self.check_health()?;
            if version != self.version() {
                return Err(WriteError::Stale);
            }
            Ok(self.store(intent))
        }
        async fn take_over(&self, _: Target<'_>, _: &ObjectMeta) -> Result<String, WriteError> {
            self.log("take over");
            self.edit(|_| {});
            Ok(self.version())
        }
        async fn patch(
            &self,
            _: Target<'_>,
            version: &str,
            operations: Vec<Value>,
        ) -> Result<Child, WriteError> {
            self.log(format!("patch {version} {}", Value::from(operations)));
            let mut stands = self.stands.lock().unwrap().clone().unwrap();
            if let Some(spec) = stands["spec"].as_object_mut() {
                spec.retain(|key, _| key == "size");
            }
            *self.stands.lock().unwrap() = Some(stands);
            self.edit(|_| {});
            Ok(Child::from_value(self.stands.lock().unwrap().clone().unwrap()).unwrap())
        }
        async fn delete(&self, _: Target<'_>, uid: &str, _: &str) -> Result<(), WriteError> {
            self.log(format!("delete {uid}"));
            self.check_health()?;
            *self.stands.lock().unwrap() = None;
            Ok(())
        }
        async fn owner(&self, target: Target<'_>) -> Result<Option<ObjectMeta>, WriteError> {
            self.log(format!("list {target}"));
            Ok(self.owner.lock().unwrap().clone())
        }
        async fn metadata(&self, _: Target<'_>) -> Result<Option<ObjectMeta>, WriteError> {
            self.log("metadata");
            let stands = self.stands.lock().unwrap();
            Ok(stands
                .as_ref()
                .map(|o| serde_json::from_value(o["metadata"].clone()).unwrap()))
        }
    }

    type Stack = tower::util::BoxCloneSyncService<Request<ConfigMap>, Settled<u32>, ReconcileError>;

    /// The layer alone around a controller that always wants this.
    fn stack(world: &World, children: Vec<ChildPlan>) -> Stack {
        stack_on(world.applier(), children)
    }
    fn stack_on(applier: Arc<Applier>, children: Vec<ChildPlan>) -> Stack {
        Stack::new(
            ServiceBuilder::new()
                .layer(ChildrenLayer(applier))
                .service(service_fn(move |_| {
                    let plan = Plan {
                        children: children.clone(),
                        ..Plan::new(0)
                    };
                    async move { Ok(Labelled(plan)) }
                })),
        )
    }
    fn wanted() -> Vec<ChildPlan> {
        vec![ChildPlan::Want(Box::new(desired("n")))]
    }
    fn unwanted(verify: bool) -> Vec<ChildPlan> {
        vec![ChildPlan::Gone {
            kind: TOY_API,
            namespace: "ns".into(),
            name: "n".into(),
            verify,
        }]
    }
    async fn run(stack: &Stack) -> ChildState {
        stack
            .clone()
            .oneshot(object("owner"))
            .await
            .map(children_of)
            .unwrap()
            .0
            .remove(0)
            .state
    }

    #[tokio::test]
    async fn created_once_then_nothing_is_called() {
        let world = World::default();
        let stack = stack(&world, wanted());
        assert_eq!(run(&stack).await, ChildState::Created);
        assert_eq!(world.calls(), ["create Toy ns/n"]);
        assert_eq!(
            run(&stack).await,
            ChildState::Unchanged,
            "the cache does not show it yet"
        );
        world.sync();
        assert_eq!(run(&stack).await, ChildState::Unchanged);
        let restarted = self::stack(&world, wanted());
        assert_eq!(
            run(&restarted).await,
            ChildState::Unchanged,
            "after a restart too"
        );
        assert_eq!(world.calls(), [""; 0]);
    }

    #[tokio::test]
    async fn an_outside_edit_is_reverted_by_one_call_and_a_foreign_key_stays() {
        let world = World::default();
        let stack = stack(&world, wanted());
        run(&stack).await;
        world.edit(|o| o["metadata"]["labels"] = json!({"users": "own"}));
        world.sync();
        assert_eq!(run(&stack).await, ChildState::Unchanged);
        world.edit(|o| o["spec"]["size"] = json!(2));
        world.sync();
        world.calls();
        assert_eq!(run(&stack).await, ChildState::Updated);
        assert_eq!(world.calls(), ["update child-uid"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_contest_is_given_up_for_a_while_and_the_other_side_named_once() {
        let world = World::default();
        let stack = stack(&world, wanted());
        run(&stack).await;
        let mut states = vec![];
        for size in 10..18 {
            world.edit(|o| {
                o["spec"]["size"] = json!(size);
                o["metadata"]["managedFields"] = json!([
                    {"manager": "kit-toy", "operation": "Apply"},
                    {"manager": "kubectl-edit", "operation": "Update", "time": "2026-01-01T00:00:00Z"},
                ]);
            });
            world.sync();
            states.push(run(&stack).await);
        }
        assert_eq!(states.iter().filter(|s| **s == ChildState::Updated).count(), 5);
        let ChildState::Contested { manager, retry } = &states[7] else {
            panic!("{states:?}")
        };
        assert_eq!((manager.as_str(), retry.as_secs()), ("kubectl-edit", 300));
        assert_eq!(world.calls().iter().filter(|c| *c == "metadata").count(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn an_api_server_that_is_down_is_no_opponent() {
        let world = World::default();
        let stack = stack(&world, wanted());
        run(&stack).await;
        world.edit(|o| o["spec"]["size"] = json!(2));
        world.sync();
        world.breaks(true);
        for _ in 0..10 {
            assert!(matches!(
                run(&stack).await,
                ChildState::Failed(ErrorClass::Transient, _)
            ));
        }
        world.breaks(false);
        assert_eq!(
            run(&stack).await,
            ChildState::Updated,
            "at once, not after a pause"
        );
    }

    #[tokio::test]
    async fn a_foreign_object_is_refused_and_named_whether_the_cache_shows_it_or_not() {
        let foreign = json!({"apiVersion": "toys.example.org/v1", "kind": "Toy", "metadata": {
            "name": "n", "namespace": "ns", "uid": "x", "resourceVersion": "7",
            "ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "y", "controller": true}],
        }});
        for shown in [false, true] {
            let world = World::default();
            *world.stands.lock().unwrap() = Some(foreign.clone());
            if shown {
                world.sync();
            }
            assert_eq!(
                run(&stack(&world, wanted())).await,
                ChildState::Foreign {
                    owner: "Pod p".into()
                }
            );
            let expected: &[&str] = if shown {
                &[]
            } else {
                &["create Toy ns/n", "metadata"]
            };
            assert_eq!(world.calls(), expected);
            assert_eq!(
                run(&stack(&world, unwanted(true))).await,
                ChildState::Absent,
                "nor is it removed"
            );
            assert_eq!(
                *world.stands.lock().unwrap(),
                Some(foreign.clone()),
                "not a byte changed"
            );
        }
    }

    /// Applies a plan that has read `live`.
    async fn run_based_on(world: &World, children: Vec<ChildPlan>, live: Option<Value>) -> ChildState {
        let live = live.map(|live| Child::from_value(live).unwrap());
        let plan = Plan {
            children,
            ..Plan::new(0)
        }
        .based_on(live.as_ref());
        let planner = service_fn(move |_| std::future::ready(Ok(Labelled(plan.clone()))));
        run(&Stack::new(ChildrenLayer(world.applier()).layer(planner))).await
    }

    #[tokio::test]
    async fn a_child_is_updated_taken_over_or_deleted_only_on_the_version_that_its_plan_read() {
        for (manager, children, calls) in [
            ("kit-toy", wanted(), "update child-uid"),
            ("restore", wanted(), "metadata, take over, update child-uid"),
            ("kit-toy", unwanted(false), "delete child-uid"),
        ] {
            let world = World::default();
            assert_eq!(run_based_on(&world, wanted(), None).await, ChildState::Created);
            let earlier = world.stands.lock().unwrap().clone();
            world.edit(|o| {
                o["spec"]["size"] = json!(2);
                o["metadata"]["managedFields"][0]["manager"] = json!(manager);
            });
            world.sync();
            world.calls();
            for read in [earlier, None] {
                let state = run_based_on(&world, children.clone(), read).await;
                assert!(
                    matches!(state, ChildState::Failed(ErrorClass::Conflict, _)),
                    "{state:?}"
                );
                assert_eq!(world.calls(), [""; 0]);
            }
            let present = world.stands.lock().unwrap().clone();
            run_based_on(&world, children, present).await;
            assert_eq!(world.calls().join(", "), calls);
        }
    }

    #[tokio::test]
    async fn a_plan_neither_overwrites_an_unseen_child_nor_brings_a_deleted_one_back() {
        let world = World::default();
        run(&stack(&world, wanted())).await;
        world.calls();
        let state = run_based_on(&world, wanted(), None).await;
        assert!(
            matches!(state, ChildState::Failed(ErrorClass::Conflict, _)),
            "{state:?}"
        );
        assert_eq!(world.calls(), ["create Toy ns/n", "metadata"]);
        let deleted = world.stands.lock().unwrap().take();
        assert_eq!(run_based_on(&world, wanted(), deleted).await, state);
        assert_eq!(world.calls(), [""; 0]);
    }

    #[tokio::test]
    async fn ours_without_labels_is_found_by_name_and_mended() {
        let world = World::default();
        run(&stack(&world, wanted())).await;
        world.calls();
        // The labels are gone, so the cache does not show it, and the process is new.
        assert_eq!(run(&stack(&world, wanted())).await, ChildState::Updated);
        assert_eq!(world.calls(), ["create Toy ns/n", "metadata", "update child-uid"]);
    }

    #[tokio::test]
    async fn ours_without_labels_and_written_by_another_manager_is_taken_over_too() {
        let world = World::default();
        run(&stack(&world, wanted())).await;
        world.edit(|o| o["metadata"]["managedFields"] = json!([{"manager": "old", "operation": "Update"}]));
        world.calls();
        assert_eq!(run(&stack(&world, wanted())).await, ChildState::Updated);
        assert_eq!(
            world.calls(),
            ["create Toy ns/n", "metadata", "take over", "update child-uid"]
        );
    }

    #[tokio::test]
    async fn what_was_removed_is_neither_removed_again_nor_changed_while_the_cache_lags() {
        let world = World::default();
        let applier = world.applier();
        let wanting = stack_on(Arc::clone(&applier), wanted());
        let unwanting = stack_on(applier, unwanted(false));
        run(&wanting).await;
        world.sync();
        world.calls();
        assert_eq!(run(&unwanting).await, ChildState::Removed);
        assert_eq!(run(&unwanting).await, ChildState::Removed);
        assert_eq!(run(&wanting).await, ChildState::Waiting);
        assert_eq!(world.calls(), ["delete child-uid"]);
        world.sync();
        assert_eq!(run(&wanting).await, ChildState::Created);
    }

    #[tokio::test]
    async fn a_failed_removal_is_retried_when_neither_cache_nor_plan_knows_the_child() {
        for is_cached in [true, false] {
            // given a child whose deletion failed
            let world = World::default();
            run(&stack(&world, wanted())).await;
            if is_cached {
                world.sync();
            }
            let applier = world.applier();
            world.breaks(true);
            run(&stack_on(Arc::clone(&applier), unwanted(!is_cached))).await;
            // when it has lost its labels, and the status names its successor
            *world.cached.lock().unwrap() = None;
            world.breaks(false);
            world.calls();
            let stack = stack_on(applier, unwanted(false));
            assert_eq!(run(&stack).await, ChildState::Removed);
            assert_eq!(run(&stack).await, ChildState::Absent);
            assert_eq!(world.calls(), ["metadata", "delete child-uid"]);
        }
    }

    #[tokio::test]
    async fn a_written_child_is_in_memory_once_when_the_cache_has_it() {
        let world = World::default();
        let applier = world.applier();
        let settled = stack_on(Arc::clone(&applier), wanted())
            .oneshot(object("owner"))
            .await;
        let answer = children_of(settled.unwrap()).0.remove(0).live.unwrap();
        assert_eq!(Arc::strong_count(&answer), 2);
        let new = Arc::new(Child::clone(&answer));
        applier.memory.follow(TOY_API)(&crate::cache::Change::Applied { old: None, new });
        assert_eq!(Arc::strong_count(&answer), 1);
    }

    #[tokio::test]
    async fn a_take_over_from_a_stale_cache_leaves_a_released_child_alone() {
        let world = World::default();
        run(&stack(&world, wanted())).await;
        world.edit(|o| o["metadata"]["managedFields"] = json!([{"manager": "old", "operation": "Update"}]));
        world.sync();
        world.edit(|o| o["metadata"]["ownerReferences"] = json!([]));
        world.calls();
        let state = run(&stack(&world, wanted())).await;
        assert!(
            matches!(state, ChildState::Failed(ErrorClass::Conflict, _)),
            "{state:?}"
        );
        assert_eq!(world.calls(), ["metadata"]);
    }

    #[tokio::test]
    async fn written_by_another_manager_it_is_taken_over_once() {
        let world = World::default();
        run(&stack(&world, wanted())).await;
        world.edit(|o| o["metadata"]["managedFields"] = json!([{"manager": "old", "operation": "Update"}]));
        world.sync();
        world.calls();
        let stack = stack(&world, wanted());
        assert_eq!(run(&stack).await, ChildState::Updated);
        assert_eq!(world.calls(), ["metadata", "take over", "update child-uid"]);
        world.sync();
        assert_eq!(run(&stack).await, ChildState::Unchanged);
        assert_eq!(world.calls(), [""; 0]);
    }

    #[tokio::test]
    async fn removed_by_uid_once_and_waited_for_while_terminating() {
        let world = World::default();
        run(&stack(&world, wanted())).await;
        world.edit(|o| o["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z"));
        world.sync();
        world.calls();
        assert_eq!(run(&stack(&world, wanted())).await, ChildState::Waiting);
        assert_eq!(run(&stack(&world, unwanted(false))).await, ChildState::Removed);
        assert_eq!(world.calls(), [""; 0], "on its way out already");
        world.edit(|o| o["metadata"]["deletionTimestamp"] = json!(null));
        world.sync();
        let stack = stack(&world, unwanted(false));
        assert_eq!(run(&stack).await, ChildState::Removed);
        world.sync();
        assert_eq!(run(&stack).await, ChildState::Absent);
        assert_eq!(world.calls(), ["delete child-uid"]);
    }

    #[tokio::test]
    async fn owners_and_children_are_namespaced_and_of_one_namespace() {
        let world = World::default();
        let foreign = |namespace: &str| Desired {
            namespace: namespace.into(),
            ..desired("n")
        };
        for namespace in ["", "another"] {
            let wanted = vec![ChildPlan::Want(Box::new(foreign(namespace)))];
            let unwanted = vec![ChildPlan::Gone {
                kind: TOY_API,
                namespace: namespace.into(),
                name: "n".into(),
                verify: true,
            }];
            for plan in [wanted, unwanted] {
                let ChildState::Failed(class, text) = run(&stack(&world, plan)).await else {
                    panic!()
                };
                assert_eq!(class, ErrorClass::Invalid);
                assert!(text.contains("is no possible child of ConfigMap owner"), "{text}");
            }
        }
        // An owner of a cluster-scoped kind has no namespace.
        let mut request = object("owner");
        Arc::get_mut(&mut request.object).unwrap().metadata.namespace = None;
        let settled = stack(&world, vec![ChildPlan::Want(Box::new(foreign("")))])
            .oneshot(request)
            .await;
        let state = children_of(settled.unwrap()).0.remove(0).state;
        assert!(matches!(state, ChildState::Failed(ErrorClass::Invalid, _)));
        assert_eq!(world.calls(), [""; 0]);
    }

    #[tokio::test]
    async fn more_than_wanted_is_taken_away_by_one_call_and_after_an_apply_by_one_more() {
        let world = World::default();
        let whole = || {
            let mut child = desired("n");
            child.options.whole = &["/spec"];
            vec![ChildPlan::Want(Box::new(child))]
        };
        let stack = stack(&world, whole());
        run(&stack).await;
        world.sync();
        world.calls();
        world.edit(|o| o["spec"]["more"] = json!({"a": 1}));
        world.sync();
        assert_eq!(run(&stack).await, ChildState::Updated);
        assert_eq!(
            world.calls(),
            [r#"patch 3 [{"op":"remove","path":"/spec/more"}]"#]
        );
        world.sync();
        assert_eq!(run(&stack).await, ChildState::Unchanged);
        // Again and again it is a contest like any other.
        let mut states = vec![];
        for n in 0..9 {
            world.edit(|o| o["spec"]["more"] = json!(n));
            world.sync();
            states.push(run(&stack).await);
        }
        assert_eq!(states.iter().filter(|s| **s == ChildState::Updated).count(), 4);
        assert!(matches!(states[8], ChildState::Contested { .. }));
    }

    #[tokio::test]
    async fn what_a_later_generation_wanted_is_neither_changed_nor_removed_by_an_earlier_one() {
        let world = World::default();
        run(&stack(&world, wanted())).await;
        world.edit(|o| {
            o["metadata"]["annotations"]["kit/applied-generation"] = json!("2");
            o["spec"]["size"] = json!(2);
        });
        world.calls();
        // The owner is at that generation; or was replaced; or is gone.
        let owners: [Option<(&str, i64)>; 3] = [Some(("owner-uid", 2)), Some(("new-uid", 1)), None];
        for (owner, shown) in owners
            .into_iter()
            .flat_map(|owner| [(owner, true), (owner, false)])
        {
            *world.owner.lock().unwrap() = None;
            if let Some((uid, generation)) = owner {
                world.has_owner(uid, generation);
            }
            for plan in [wanted(), unwanted(true)] {
                if shown {
                    world.sync();
                } else {
                    *world.cached.lock().unwrap() = None;
                }
                let state = run(&stack(&world, plan)).await;
                assert!(
                    matches!(state, ChildState::Failed(ErrorClass::NotReady, _)),
                    "{state:?}"
                );
            }
        }
        assert!(
            world
                .calls()
                .iter()
                .all(|c| c == "create Toy ns/n" || c == "metadata" || c == "list ConfigMap ns/owner")
        );
    }

    #[tokio::test]
    async fn a_generation_that_its_owner_never_had_is_no_reason_to_leave_a_child_as_it_is() {
        let world = World::default();
        world.has_owner("owner-uid", 1);
        run(&stack(&world, wanted())).await;
        let forge = |world: &World| {
            world.edit(|o| {
                o["metadata"]["annotations"]["kit/applied-generation"] = json!("999999999");
                o["spec"]["size"] = json!(2);
            });
            world.sync();
            world.calls();
        };
        forge(&world);
        assert_eq!(run(&stack(&world, wanted())).await, ChildState::Updated);
        assert_eq!(world.calls(), ["list ConfigMap ns/owner", "update child-uid"]);
        forge(&world);
        assert_eq!(run(&stack(&world, unwanted(false))).await, ChildState::Removed);
    }

    /// Two children, each in a world of its own.
    struct Pair {
        new: World,
        old: World,
    }
    impl ChildCache for Pair {
        fn child(&self, kind: &crate::ApiKind, namespace: &str, name: &str) -> ChildLookup {
            let world = if name == "new" { &self.new } else { &self.old };
            world.child(kind, namespace, name)
        }
    }

    async fn run_plan(applier: &Arc<Applier>, plan: &Plan<u32>) -> Vec<ChildState> {
        let inner = service_fn(|_| std::future::ready(Ok(Labelled(plan.clone()))));
        let settled = ChildrenLayer(Arc::clone(applier))
            .layer(inner)
            .oneshot(object("owner"))
            .await;
        children_of(settled.unwrap())
            .0
            .into_iter()
            .map(|child| child.state)
            .collect()
    }

    #[tokio::test]
    async fn an_old_child_is_removed_only_after_its_replacement_is_ready() {
        // given an old child, and a plan that replaces it
        let (world, old) = (World::default(), World::default());
        run(&stack(&old, wanted())).await;
        old.sync();
        let applier = Arc::new(Applier {
            cache: Arc::new(Pair {
                new: world.clone(),
                old,
            }),
            ..Applier::clone(&world.applier())
        });
        let plan = Plan::new(0)
            .with(desired("new"))
            .after(|child| child.part("status") == "ready")
            .with(unwanted(false).remove(0));
        let deferred = || ChildState::Deferred("Toy new".into());
        // when the replacement is not ready, then the old child stays
        assert_eq!(run_plan(&applier, &plan).await, [ChildState::Created, deferred()]);
        // when the replacement is ready but cannot be brought in line with the plan, then it stays too
        world.edit(|o| (o["status"], o["spec"]["size"]) = (json!("ready"), json!(2)));
        world.sync();
        world.breaks(true);
        assert_eq!(run_plan(&applier, &plan).await[1], deferred());
        assert_eq!(world.calls(), ["create Toy ns/new", "update child-uid"]);
        // when the replacement is ready and as planned, then the old child goes
        world.edit(|o| o["spec"]["size"] = json!(1));
        world.sync();
        world.breaks(false);
        assert_eq!(
            run_plan(&applier, &plan).await,
            [ChildState::Unchanged, ChildState::Removed]
        );
        assert_eq!(world.calls(), ["delete child-uid"]);
    }

    #[tokio::test]
    async fn a_child_that_waits_for_a_removal_is_created_when_the_old_one_is_absent() {
        let world = World::default();
        run(&stack(&world, wanted())).await;
        world.sync();
        let (applier, plan) = (
            world.applier(),
            Plan::new(0)
                .with(unwanted(false).remove(0))
                .then()
                .with(desired("new")),
        );
        assert_eq!(
            run_plan(&applier, &plan).await,
            [ChildState::Removed, ChildState::Deferred("Toy n".into())]
        );
        world.sync();
        assert_eq!(
            run_plan(&applier, &plan).await,
            [ChildState::Absent, ChildState::Created]
        );
    }

    #[tokio::test]
    async fn a_held_plan_touches_nothing() {
        let world = World::default();
        run(&stack(&world, wanted())).await;
        world.sync();
        world.calls();
        let held = ServiceBuilder::new()
            .layer(ChildrenLayer(world.applier()))
            .service(service_fn(|_: Request<ConfigMap>| async {
                Ok(Labelled(Plan::<u32>::hold(HoldReason::FeatureOff("f"))))
            }))
            .oneshot(object("owner"))
            .await
            .unwrap();
        assert!(matches!(held, Settled::Held(_)), "{held:?}");
        assert_eq!(world.calls(), [""; 0]);
    }
}
