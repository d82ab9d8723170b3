//! Stories of one running controller.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use k8s_openapi::api::networking::v1::Ingress;
use kube::ResourceExt;
use parking_lot::Mutex;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::until;
use crate::cache::{Handle, Scope, Selector, WatchHub};
use crate::error::{ErrorClass, ReconcileError};
use crate::layers::retry::{FailureCounts, RetryLayer};
use crate::metrics::Metrics;
use crate::outcome::Outcome;
use crate::request::{BoxReconcile, Request};
use crate::run::script::Script;
use crate::run::worker::Ended;
use crate::run::workqueue::on_change_of_self;
use crate::run::{ControllerSpec, WorkQueue, run_controller};

const INGRESSES: &str = "networking.k8s.io/v1/ingresses";

fn stack<F, Fut>(run: F) -> BoxReconcile<Ingress>
where
    F: Fn(Arc<Ingress>) -> Fut + Clone + Send + Sync + 'static,
    Fut: Future<Output = Result<Outcome, ReconcileError>> + Send + 'static,
{
    BoxReconcile::new(tower::service_fn(move |request: Request<Ingress>| {
        run(request.object)
    }))
}

struct World {
    api: Script,
    objects: Handle<Ingress>,
    triggers: WorkQueue<Ingress>,
    _keep: Box<dyn std::any::Any>,
}

fn world(names: &[&str]) -> World {
    let api = Script::default();
    for name in names {
        api.put(INGRESSES, "ns", name, json!({ "metadata": {} }));
    }
    let hub = WatchHub::new(api.client(), Metrics::default());
    let objects = hub.typed::<Ingress>(&Scope::All, &Selector::default());
    let triggers = WorkQueue::default();
    let keep = (
        objects.start(),
        objects.listen(on_change_of_self(&triggers, |_, _| false)),
        hub,
    );
    World {
        api,
        objects,
        triggers,
        _keep: Box::new(keep),
    }
}

impl World {
    fn spec(&self, stack: BoxReconcile<Ingress>) -> ControllerSpec<Ingress> {
        ControllerSpec::new("test", self.objects.clone(), self.triggers.clone(), stack)
    }
}

#[tokio::test(start_paused = true)]
async fn every_object_is_reconciled_never_twice_at_once_and_no_trigger_is_lost() {
    let world = world(&["a", "b", "c"]);
    let runs = Arc::new(Mutex::new(HashMap::<String, (usize, usize)>::new()));
    let seen = Arc::clone(&runs);
    let spec = world.spec(stack(move |object| {
        let seen = Arc::clone(&seen);
        async move {
            let name = object.name_any();
            {
                let mut runs = seen.lock();
                let (active, count) = runs.entry(name.clone()).or_default();
                assert_eq!(*active, 0, "two reconciles of {name} at once");
                *active += 1;
                *count += 1;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
            seen.lock().entry(name).or_default().0 -= 1;
            Ok(Outcome::Done)
        }
    }));
    let stop = CancellationToken::new();
    let task = tokio::spawn(run_controller(spec, stop.clone(), || ()));
    let count = |name: &str| runs.lock().get(name).map_or(0, |r| r.1);
    until("all three", || {
        runs.lock().values().filter(|r| r.0 > 0).count() == 3
    })
    .await;
    // twenty changes while it runs are one more run, which comes after the last of them
    for generation in 0..20 {
        world.api.put(
            INGRESSES,
            "ns",
            "a",
            json!({ "metadata": { "generation": generation } }),
        );
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    until("the second run", || count("a") == 2).await;
    tokio::time::sleep(Duration::from_secs(3_600)).await;
    assert_eq!((count("a"), count("b"), count("c")), (2, 1, 1));
    stop.cancel();
    assert_eq!(task.await.unwrap(), Ended::Drained);
}

#[tokio::test(start_paused = true)]
async fn a_stop_before_the_caches_are_ready_ends_it() {
    let world = world(&["a"]);
    world.api.fault(|_, _| Some((503, String::new())));
    let stop = CancellationToken::new();
    let spec = world.spec(stack(|_| async { panic!("not before the caches are ready") }));
    let task = tokio::spawn(run_controller(spec, stop.clone(), || ()));
    tokio::time::sleep(Duration::from_secs(5)).await;
    stop.cancel();
    assert_eq!(task.await.unwrap(), Ended::BeforeSync);
}

#[tokio::test(start_paused = true)]
async fn it_waits_for_the_other_caches_that_its_planner_reads() {
    let world = world(&["a"]);
    let ran = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&ran);
    let (open, opened) = tokio::sync::oneshot::channel::<()>();
    let mut spec = world.spec(stack(move |_| {
        count.fetch_add(1, Ordering::Relaxed);
        async { Ok(Outcome::Done) }
    }));
    spec.waits.push(Box::pin(async {
        let _ = opened.await;
    }));
    let stop = CancellationToken::new();
    let _guard = stop.clone().drop_guard();
    tokio::spawn(run_controller(spec, stop, || ()));
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(ran.load(Ordering::Relaxed), 0);
    open.send(()).unwrap();
    until("the run", || ran.load(Ordering::Relaxed) == 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_stop_lets_running_reconciles_finish_but_not_for_ever() {
    for (needs, want) in [(10, Ended::Drained), (3_600, Ended::Cancelled)] {
        let world = world(&["a"]);
        let (begun, finished) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
        let (b, f) = (Arc::clone(&begun), Arc::clone(&finished));
        let spec = world.spec(stack(move |_| {
            let (b, f) = (Arc::clone(&b), Arc::clone(&f));
            async move {
                b.fetch_add(1, Ordering::Relaxed);
                tokio::time::sleep(Duration::from_secs(needs)).await;
                f.fetch_add(1, Ordering::Relaxed);
                Ok(Outcome::RequeueAfter(Duration::from_secs(1)))
            }
        }));
        let stop = CancellationToken::new();
        let task = tokio::spawn(run_controller(spec, stop.clone(), || ()));
        until("the run", || begun.load(Ordering::Relaxed) == 1).await;
        let stopped = tokio::time::Instant::now();
        stop.cancel();
        assert_eq!(task.await.unwrap(), want);
        assert!(stopped.elapsed() <= Duration::from_secs(26));
        assert_eq!(
            finished.load(Ordering::Relaxed),
            usize::from(want == Ended::Drained)
        );
        // neither the requeue nor the stuck one goes on
        tokio::time::sleep(Duration::from_secs(7_200)).await;
        assert_eq!(begun.load(Ordering::Relaxed), 1);
        assert_eq!(
            finished.load(Ordering::Relaxed),
            usize::from(want == Ended::Drained)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_panic_or_an_error_that_passed_the_stack_is_tried_again_with_patience() {
    for class in [ErrorClass::Panic, ErrorClass::Transient] {
        let world = world(&["bad", "good"]);
        let (bad, good) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
        let (b, g) = (Arc::clone(&bad), Arc::clone(&good));
        let spec = world.spec(stack(move |object| {
            let is_bad = object.name_any() == "bad";
            if is_bad { &b } else { &g }.fetch_add(1, Ordering::Relaxed);
            async move {
                match class {
                    _ if !is_bad => Ok(Outcome::RequeueAfter(Duration::from_secs(60))),
                    ErrorClass::Panic => panic!("a bug in a reconcile"),
                    _ => Err(ReconcileError::new(class, "no")),
                }
            }
        }));
        let stop = CancellationToken::new();
        let _guard = stop.clone().drop_guard();
        tokio::spawn(run_controller(spec, stop, || ()));
        tokio::time::sleep(Duration::from_secs(3_600)).await;
        // 5, 10, 20, 40, 80, 160, 300, 300 … seconds
        let tries = bad.load(Ordering::Relaxed);
        assert!((15..=20).contains(&tries), "{tries} tries in an hour");
        let rounds = good.load(Ordering::Relaxed);
        assert!((54..=67).contains(&rounds), "{rounds} rounds in an hour");
    }
}

#[tokio::test(start_paused = true)]
async fn what_is_kept_for_an_object_is_forgotten_with_it() {
    let world = world(&["a"]);
    let forgotten = Arc::new(Mutex::new(Vec::new()));
    let keep = Arc::clone(&forgotten);
    let mut spec = world.spec(stack(|_| async {
        Ok(Outcome::RequeueAfter(Duration::from_secs(3_600)))
    }));
    spec.forget = Some(Arc::new(move |namespace, name| {
        keep.lock().push((namespace.to_owned(), name.to_owned()));
    }));
    let stop = CancellationToken::new();
    let _guard = stop.clone().drop_guard();
    tokio::spawn(run_controller(spec, stop, || ()));
    until("the cache", || world.objects.is_ready()).await;
    world.api.delete(INGRESSES, "ns", "a");
    until("the end", || !forgotten.lock().is_empty()).await;
    assert_eq!(*forgotten.lock(), [("ns".to_owned(), "a".to_owned())]);
}

#[tokio::test(start_paused = true)]
async fn an_object_that_wants_no_further_look_does_not_end_the_controller() {
    let bad: Vec<String> = (0..10).map(|n| format!("bad{n}")).collect();
    let mut names: Vec<&str> = bad.iter().map(String::as_str).collect();
    names.push("good");
    let world = world(&names);
    let good = Arc::new(AtomicUsize::new(0));
    let g = Arc::clone(&good);
    let spec = world.spec(stack(move |object| {
        let is_good = object.name_any() == "good";
        if is_good {
            g.fetch_add(1, Ordering::Relaxed);
        }
        async move {
            Ok(match (is_good, object.name_any().ends_with('1')) {
                (true, _) => Outcome::RequeueAfter(Duration::from_secs(60)),
                (_, true) => Outcome::Waiting {
                    reason: "ever",
                    retry: Duration::MAX,
                },
                _ => Outcome::RequeueAfter(Duration::MAX),
            })
        }
    }));
    let stop = CancellationToken::new();
    let _guard = stop.clone().drop_guard();
    let task = tokio::spawn(run_controller(spec, stop, || ()));
    tokio::time::sleep(Duration::from_secs(3_600)).await;
    let rounds = good.load(Ordering::Relaxed);
    assert!(!task.is_finished(), "it ended after {rounds} rounds");
    assert!((54..=67).contains(&rounds), "{rounds} rounds in an hour");
}

/// Objects whose reconcile hangs for the time of the inner net, beside good ones.
async fn beside_hanging_ones(hanging: usize, before: Duration) -> Duration {
    let names: Vec<String> = (0..hanging).map(|n| format!("hangs{n}")).collect();
    let world = world(&names.iter().map(String::as_str).collect::<Vec<_>>());
    let good = Arc::new(AtomicUsize::new(0));
    let (g, backoff) = (Arc::clone(&good), FailureCounts::default());
    let inner = tower::service_fn(move |request: Request<Ingress>| {
        let is_good = request.object.name_any().starts_with("good");
        let g = Arc::clone(&g);
        async move {
            if !is_good {
                tokio::time::sleep(Duration::from_secs(60)).await;
                return Err(ReconcileError::new(ErrorClass::Timeout, "no answer"));
            }
            g.fetch_add(1, Ordering::Relaxed);
            Ok(Outcome::Done)
        }
    });
    let stack = tower::ServiceBuilder::new()
        .layer(RetryLayer(backoff))
        .service(inner);
    let stop = CancellationToken::new();
    let _guard = stop.clone().drop_guard();
    let spec = world.spec(BoxReconcile::new(stack));
    tokio::spawn(run_controller(spec, stop, || ()));
    until("the cache", || world.objects.is_ready()).await;
    tokio::time::sleep(before).await;
    let mut longest = Duration::ZERO;
    for n in 0..20 {
        let name = format!("good{n}");
        let begin = tokio::time::Instant::now();
        world.api.put(INGRESSES, "ns", &name, json!({ "metadata": {} }));
        while good.load(Ordering::Relaxed) <= n {
            tokio::time::sleep(Duration::from_millis(5)).await;
            assert!(
                begin.elapsed() < Duration::from_secs(600),
                "{name} is not reconciled"
            );
        }
        longest = longest.max(begin.elapsed());
        tokio::time::sleep(Duration::from_millis(7_300)).await;
    }
    longest
}

#[tokio::test(start_paused = true)]
async fn objects_that_hang_hold_up_no_other_one() {
    let longest = beside_hanging_ones(20, Duration::ZERO).await;
    assert!(longest < Duration::from_secs(1), "at the beginning: {longest:?}");
    let longest = beside_hanging_ones(100, Duration::from_secs(1_800)).await;
    assert!(
        longest < Duration::from_secs(1),
        "in the steady state: {longest:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn what_was_skipped_is_looked_at_again_without_a_trigger() {
    let world = world(&["a"]);
    let runs = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&runs);
    let spec = world.spec(stack(move |_| {
        let first = count.fetch_add(1, Ordering::Relaxed) == 0;
        async move {
            Ok(match first {
                true => Outcome::Skipped("not the leader"),
                false => Outcome::Done,
            })
        }
    }));
    let stop = CancellationToken::new();
    let _guard = stop.clone().drop_guard();
    tokio::spawn(run_controller(spec, stop, || ()));
    until("the second run", || runs.load(Ordering::Relaxed) == 2).await;
    tokio::time::sleep(Duration::from_secs(3_600)).await;
    assert_eq!(runs.load(Ordering::Relaxed), 2);
}

#[tokio::test(start_paused = true)]
async fn runs_that_release_their_slot_wait_together_continue_in_turns_and_never_overlap() {
    // given two slots, and twenty objects whose runs wait ten seconds and then work for a second
    let names: Vec<String> = (0..20).map(|n| format!("o{n}")).collect();
    let world = world(&names.iter().map(String::as_str).collect::<Vec<_>>());
    let log = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&log);
    let stack = BoxReconcile::new(tower::service_fn(move |request: Request<Ingress>| {
        let log = Arc::clone(&shared);
        async move {
            let name = request.object.name_any();
            log.lock().push(("wait", name.clone()));
            let wait = tokio::time::sleep(Duration::from_secs(10));
            request.slot.release_during(wait).await;
            drop(request);
            log.lock().push(("work", name.clone()));
            tokio::time::sleep(Duration::from_secs(1)).await;
            log.lock().push(("end", name));
            Ok(Outcome::Done)
        }
    }));
    let spec = ControllerSpec {
        concurrency: 2,
        ..world.spec(stack)
    };
    let _running = tokio::spawn(run_controller(spec, CancellationToken::new(), || ()));
    // when one of them is triggered while all of them wait
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(log.lock().len(), 20);
    world.triggers.push_name(Some("ns"), "o7");
    tokio::time::sleep(Duration::from_secs(60)).await;
    // then that object runs once more, after its first run
    let log = log.lock();
    let steps: Vec<&str> = log
        .iter()
        .filter(|step| step.1 == "o7")
        .map(|step| step.0)
        .collect();
    assert_eq!(steps, ["wait", "work", "end", "wait", "work", "end"]);
    // and two runs work at a time
    let working = log.iter().scan(0, |working, (step, _)| {
        *working += i32::from(*step == "work") - i32::from(*step == "end");
        Some(*working)
    });
    assert_eq!((working.max(), log.len()), (Some(2), 21 * 3));
}
