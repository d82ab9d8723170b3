//! Fleets of stand-ins on a paused clock: Pods that hang, miss a removal, are filled, or lose their folder meanwhile.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, OnceLock, Weak},
    time::Duration,
};

use reconcile_kit::metrics::Metrics;
use routewright_tyk::{
    client::http::{Limits, Pools},
    metrics::TykMeter,
    objects::Key,
    sync::{Done, FleetReport, Fleets, Job, ReplicaState, Routes, Standing, SyncSettings},
    verdict::Connection,
};
use routewright_tyk_double::{Double, Fault, Handle, Running};
use tokio::time::{Instant, sleep};

use super::{
    fallback::{Pods, connection},
    stage::{api, deliver, id, job, version},
};

const GUARD: &str = "routewright-not-ready";
const MARKER: &str = "routewright-ready";

pub(super) fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

pub(super) fn start_pods(count: usize) -> Vec<Running> {
    let double = || Double::gateway().secret("secret").reload_tick(seconds(1));
    let start = |_| double().write_cost(Duration::from_millis(4)).start_unbound();
    (0..count).map(start).collect()
}

pub(super) fn route(n: u32) -> Job {
    job(&format!("r{n}"), vec![api(n, &format!("/p{n}"))])
}

/// The routes of the cluster, each with its job.
struct Cluster {
    jobs: BTreeMap<Key, Job>,
    url: Mutex<String>,
}

impl Routes for Cluster {
    fn installation(&self) -> Option<(String, String)> {
        Some(("cluster-1".to_owned(), "routewright.dev/tyk".to_owned()))
    }
    fn exists(&self, route: &Key) -> Option<bool> {
        Some(self.jobs.contains_key(route))
    }
    fn leads_to(&self, connection: &Connection) -> bool {
        *self.url.lock().unwrap() == connection.url
    }
    fn list_served(&self, _: &Connection) -> Option<BTreeSet<Key>> {
        Some(self.jobs.keys().cloned().collect())
    }
}

/// An operator whose routes submit their jobs whenever they are asked.
pub(super) struct Process {
    pub(super) fleets: Arc<Fleets>,
    cluster: Arc<Cluster>,
    connection: Arc<Connection>,
    metrics: Metrics,
}

impl Process {
    pub(super) fn start(pods: &[Running], standings: &[Standing], routes: &[u32], has_marker: bool) -> Self {
        let handles: Vec<Handle> = pods.iter().map(Running::handle).collect();
        let pools = Pools::new(None, Limits::default()).unwrap();
        let pools = pools.through(Arc::new(move |request| {
            let last = request.url().host_str().unwrap().rsplit('.').next().unwrap();
            let pod = handles[last.parse().unwrap_or(1) - 1].clone();
            Box::pin(deliver(pod, request))
        }));
        let (delay, standings) = (Duration::ZERO, standings.to_vec());
        let pods = Arc::new(Pods {
            pools,
            delay,
            standings,
        });
        let connection = connection(has_marker);
        let jobs = routes
            .iter()
            .map(|n| (route(*n).owner.route, route(*n)))
            .collect();
        let url = Mutex::new(connection.url.clone());
        let cluster = Arc::new(Cluster { jobs, url });
        let own: Arc<OnceLock<Weak<Fleets>>> = Arc::default();
        let reconcile = {
            let (own, cluster, connection) = (own.clone(), cluster.clone(), connection.clone());
            move |key: &Key| {
                if let Some((fleets, job)) = own.get().unwrap().upgrade().zip(cluster.jobs.get(key).cloned())
                {
                    let connection = connection.clone();
                    tokio::spawn(async move { fleets.submit(&connection, job).await });
                }
            }
        };
        let metrics = Metrics::new("op");
        let settings = SyncSettings {
            meter: TykMeter::new(&metrics),
            ..SyncSettings::default()
        };
        let fleets = Arc::new(
            Fleets::new(pods.clone(), Arc::new(reconcile), Arc::new(|| true), settings).with_discovery(pods),
        );
        own.set(Arc::downgrade(&fleets)).unwrap();
        fleets.set_routes(cluster.clone());
        fleets.sweep(&connection);
        Self {
            fleets,
            cluster,
            connection,
            metrics,
        }
    }

    pub(super) async fn submit(&self, job: Job) -> Done {
        self.fleets.submit(&self.connection, job).await
    }

    /// Ends the process once it has done what is due.
    pub(super) async fn stop(self) {
        sleep(seconds(20)).await;
        self.fleets.begin_term();
    }
}

pub(super) fn list_routes(pod: &Running) -> Vec<String> {
    let ids = pod.handle().loaded().into_keys();
    ids.filter(|id| id.starts_with("gwapi-")).collect()
}

async fn wait_until(what: &str, holds: impl Fn() -> bool) {
    let end = Instant::now() + seconds(120);
    while !holds() {
        assert!(Instant::now() < end, "not in time: {what}");
        sleep(Duration::from_millis(5)).await;
    }
}

pub(super) const READY: [Standing; 2] = [Standing::Ready; 2];

#[tokio::test(start_paused = true)]
async fn a_pod_that_hangs_is_named_before_the_limits_of_its_calls_end() {
    let pods = start_pods(2);
    let process = Process::start(&pods, &READY, &[1], false);
    sleep(seconds(20)).await;
    // when one Pod hangs, and the route changes twice
    pods[1].handle().freeze();
    let began = Instant::now();
    let first = process.submit(job("r1", vec![version(1, "/p1", 2)])).await;
    let second = process.submit(job("r1", vec![version(1, "/p1", 3)])).await;
    // then the other Pod has the second change before one call would have ended
    assert!(
        began.elapsed() < Limits::default().operation / 2,
        "{:?}",
        began.elapsed()
    );
    assert!(
        pods[0].handle().loaded()[&id(1)]
            .to_string()
            .contains("backend-3")
    );
    // and neither change counts as served
    assert!(!first.is_clean() && !second.is_clean());
    let FleetReport::Replicas { pods: states, .. } = process.fleets.report(&process.connection) else {
        panic!("no Pod is reported");
    };
    let ReplicaState::Unreachable(why) = &states[1].0 else {
        panic!("{states:?}");
    };
    assert!(why.contains("Pod pod-2 at 127.0.0.2:8080"), "{why}");
}

#[tokio::test(start_paused = true)]
async fn a_slow_reload_is_no_hang() {
    let pods = start_pods(2);
    let process = Process::start(&pods, &READY, &[], false);
    sleep(seconds(20)).await;
    pods[1]
        .handle()
        .inject(Fault::on("GET", "/tyk/reload").always().slow(seconds(25)));
    let done = process.submit(route(1)).await;
    assert!(done.is_clean(), "{done:?}");
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_answers_slowly_is_behind_until_it_has_the_change() {
    let pods = start_pods(2);
    let process = Process::start(&pods, &READY, &[], false);
    sleep(seconds(20)).await;
    let states = || match process.fleets.report(&process.connection) {
        FleetReport::Replicas { pods: states, .. } => {
            Vec::from_iter(states.into_iter().map(|(state, _)| state))
        }
        other => panic!("{other:?}"),
    };
    let slow = Fault::on("GET", "/tyk/reload").always().slow(seconds(25));
    pods[1].handle().inject(slow);
    tokio::join!(process.submit(route(1)), async {
        sleep(seconds(8)).await;
        assert_eq!(states(), [ReplicaState::InSync, ReplicaState::InSync]);
        sleep(seconds(8)).await;
        assert_eq!(states(), [ReplicaState::InSync, ReplicaState::Behind]);
    });
    sleep(seconds(1)).await;
    assert_eq!(states(), [ReplicaState::InSync, ReplicaState::InSync]);
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_removes_at_once_what_only_one_pod_still_serves() {
    for has_marker in [false, true] {
        // given a deleted route 2 that one Pod still serves, and a route 3 that a restore has not brought back yet
        let pods = start_pods(2);
        Process::start(&pods, &READY, &[1, 2, 3], has_marker).stop().await;
        assert!(pods[0].handle().remove(&id(2)));
        // when a new process leads, and the Pod answers a little later
        pods[1].handle().freeze();
        let _process = Process::start(&pods, &READY, &[1], has_marker);
        sleep(seconds(45)).await;
        pods[1].handle().thaw();
        sleep(seconds(20)).await;
        for pod in &pods {
            assert_eq!(list_routes(pod), [id(1), id(3)], "marker: {has_marker}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_empty_pod_does_not_end_the_wait_for_a_restore() {
    let pods = start_pods(2);
    Process::start(&pods, &READY, &[1, 2], false).stop().await;
    pods[0].handle().lose_files();
    let _process = Process::start(&pods, &READY, &[1], false);
    sleep(seconds(120)).await;
    assert_eq!(list_routes(&pods[1]), [id(1), id(2)]);
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_this_process_filled_does_not_end_the_wait_for_a_restore() {
    let pods = start_pods(2);
    Process::start(&pods, &READY, &[1, 2], false).stop().await;
    // given an empty Pod that takes a route, but fails the answer, so that the route is found there afterwards
    pods[0].handle().lose_files();
    let fault = Fault::on("POST", "/tyk/apis").status_after(503, "busy");
    pods[0].handle().inject(fault);
    let _process = Process::start(&pods, &READY, &[1], false);
    sleep(seconds(120)).await;
    assert_eq!(list_routes(&pods[1]), [id(1), id(2)]);
}

#[tokio::test(start_paused = true)]
async fn a_second_restart_does_not_end_the_wait_for_a_restore_and_the_report_counts_what_waits() {
    let pods = start_pods(2);
    Process::start(&pods, &READY, &[1, 2], false).stop().await;
    // given a restore that has not brought route 2 back yet, and a Pod that is filled meanwhile
    pods[0].handle().lose_files();
    Process::start(&pods, &READY, &[1], false).stop().await;
    // when the operator restarts, then both Pods serve the route's API
    let process = Process::start(&pods, &READY, &[1], false);
    sleep(seconds(120)).await;
    for pod in &pods {
        assert_eq!(list_routes(pod), [id(1), id(2)]);
    }
    let message = || {
        process
            .fleets
            .report(&process.connection)
            .to_condition()
            .unwrap()
            .message
    };
    assert!(message().contains("kept without a route: 1"), "{}", message());
    // until the five minutes are over
    sleep(seconds(190)).await;
    assert!(pods.iter().all(|pod| list_routes(pod) == [id(1)]));
    assert!(!message().contains("kept"), "{}", message());
}

#[tokio::test(start_paused = true)]
async fn the_last_route_does_not_spread_from_a_pod_that_missed_its_deletion() {
    let pods = start_pods(2);
    Process::start(&pods, &READY, &[1], false).stop().await;
    assert!(pods[0].handle().remove(&id(1)));
    let _process = Process::start(&pods, &READY, &[], false);
    sleep(seconds(120)).await;
    assert!(list_routes(&pods[0]).is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_route_that_this_process_saw_deleted_waits_for_no_restore() {
    // given a Pod with old files that answers only after the deletion of route 2
    let pods = start_pods(2);
    Process::start(&pods[..1], &READY[..1], &[1, 2], false)
        .stop()
        .await;
    for document in pods[0].handle().files().into_values() {
        pods[1].handle().create(document);
    }
    pods[0].handle().lose_files();
    pods[1].handle().freeze();
    let process = Process::start(&pods, &READY, &[1], false);
    sleep(seconds(20)).await;
    process.fleets.forget(&route(2).owner.route);
    pods[1].handle().thaw();
    sleep(seconds(20)).await;
    assert!(pods.iter().all(|pod| list_routes(pod) == [id(1)]));
}

/// Starts a ready Pod and a new one, with 100 routes.
fn start_fill() -> (Vec<Running>, Process) {
    let (pods, routes) = (start_pods(2), Vec::from_iter(0..100));
    let process = Process::start(&pods, &[Standing::Ready, Standing::Unready], &routes, true);
    (pods, process)
}

#[tokio::test(start_paused = true)]
async fn the_marker_of_a_new_pod_shares_the_reload_of_its_routes() {
    let (pods, _process) = start_fill();
    wait_until("the first route", || !list_routes(&pods[1]).is_empty()).await;
    let new = pods[1].handle();
    assert_eq!(list_routes(&pods[1]).len(), 100);
    assert!(new.loaded().contains_key(MARKER));
    // The guard and the sweep share the first.
    assert_eq!(new.counts().loads, 2);
}

#[tokio::test(start_paused = true)]
async fn a_failed_write_keeps_the_marker_out_of_that_reload() {
    let (pods, _process) = start_fill();
    let new = pods[1].handle();
    wait_until("some writes", || new.files().len() > 20).await;
    // when Tyk fails enough writes to use up the attempts of one
    new.inject(Fault::on("POST", "/tyk/apis").times(24));
    wait_until("the marker", || new.loaded().contains_key(MARKER)).await;
    assert_eq!(list_routes(&pods[1]).len(), 100);
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_loses_its_folder_during_the_fill_loads_no_route_without_the_guard() {
    let (pods, _process) = start_fill();
    let new = pods[1].handle();
    wait_until("some writes", || new.files().len() > 20).await;
    new.lose_files();
    wait_until("the marker", || {
        let loaded = new.loaded();
        assert!(
            loaded.is_empty() || loaded.contains_key(GUARD),
            "{:?}",
            loaded.keys()
        );
        loaded.contains_key(MARKER)
    })
    .await;
    assert_eq!(list_routes(&pods[1]).len(), 100);
}

/// Whether the Pod answers its startup probe with 200.
fn is_gate_open(documents: &BTreeMap<String, serde_json::Value>) -> bool {
    let answer = "/x-tyk-api-gateway/middleware/operations/probe/mockResponse/code";
    documents
        .get("routewright-started")
        .and_then(|gate| gate.pointer(answer))
        .is_some_and(|code| code == 200)
}

#[tokio::test(start_paused = true)]
async fn a_restarted_container_passes_its_startup_probe_only_with_the_present_routes() {
    // given a Pod that this process has filled, and that is ready under the next one
    let pods = start_pods(2);
    let starting = [Standing::Ready, Standing::Unready];
    Process::start(&pods, &starting, &[1, 2], true).stop().await;
    let pod = pods[1].handle();
    assert!(is_gate_open(&pod.loaded()));
    Process::start(&pods, &READY, &[1, 2], true).stop().await;
    // when its container restarts with its folder, after it has missed a deletion
    assert!(pods[0].handle().remove(&id(2)));
    pod.restart();
    pod.load();
    // then the old marker is there, but the process does not start before it has caught up
    assert!(pod.loaded().contains_key(MARKER) && !is_gate_open(&pod.loaded()));
    let _process = Process::start(&pods, &starting, &[1], true);
    wait_until("the gate", || is_gate_open(&pod.loaded())).await;
    assert_eq!(list_routes(&pods[1]), [id(1)]);
}

#[tokio::test(start_paused = true)]
async fn the_pods_of_a_former_url_have_no_series() {
    let pods = start_pods(2);
    let process = Process::start(&pods, &READY, &[1], false);
    let count = || process.metrics.encode().matches("op_tyk_replicas{").count();
    wait_until("a series for each Pod", || {
        count() == 2 && list_routes(&pods[0]).len() == 1
    })
    .await;
    *process.cluster.url.lock().unwrap() = "http://localhost:9696".to_owned();
    wait_until("no series", || count() == 0).await;
}
