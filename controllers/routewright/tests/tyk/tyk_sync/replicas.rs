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
    sync::{
        ActorPool, Done, FleetReport, Fleets, Job, ReplicaState, Routes, Standing, SyncSettings, Syncing as _,
    },
    verdict::Connection,
};
use routewright_tyk_double::{Double, Fault, Handle, Running};
use tokio::time::{Instant, sleep};

use super::{
    fallback::{Pods, connection},
    stage::{api, id, job, version},
};

const GUARD: &str = "routewright-not-ready";
const MARKER: &str = "routewright-ready";

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn start_pods(count: usize) -> Vec<Running> {
    let double = || Double::gateway().secret("secret").reload_tick(seconds(1));
    let start = |_| double().write_cost(Duration::from_millis(4)).start_unbound();
    (0..count).map(start).collect()
}

fn route(n: u32) -> Job {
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
struct Process {
    fleets: Arc<Fleets>,
    cluster: Arc<Cluster>,
    connection: Arc<Connection>,
    metrics: Metrics,
}

impl Process {
    fn start(pods: &[Running], standings: &[Standing], routes: &[u32], has_marker: bool) -> Self {
        let handles: Vec<Handle> = pods.iter().map(Running::handle).collect();
        let pools = Pools::new(None, Limits::default()).unwrap();
        let pools = pools.through(Arc::new(move |request| {
            let last = request.url().host_str().unwrap().rsplit('.').next().unwrap();
            let pod = handles[last.parse().unwrap_or(1) - 1].clone();
            let body = request.body().and_then(reqwest::Body::as_bytes);
            let mut onward = http::Request::new(body.unwrap_or_default().to_vec().into());
            *onward.method_mut() = request.method().clone();
            *onward.uri_mut() = request.url().as_str().parse().unwrap();
            *onward.headers_mut() = request.headers().clone();
            Box::pin(async move { Ok(pod.ask(onward).await.unwrap().into()) })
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
        let pool = ActorPool::new(pods.clone(), Arc::new(reconcile), Arc::new(|| true), settings);
        let fleets = Arc::new(Fleets::new(pool, pods));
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

    async fn submit(&self, job: Job) -> Done {
        self.fleets.submit(&self.connection, job).await
    }

    /// Ends the process once it has done what is due.
    async fn stop(self) {
        sleep(seconds(20)).await;
        self.fleets.begin_term();
    }
}

fn list_routes(pod: &Running) -> Vec<String> {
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

const READY: [Standing; 2] = [Standing::Ready; 2];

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
    let FleetReport::Replicas(_, states) = process.fleets.report(&process.connection) else {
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
        FleetReport::Replicas(_, states) => Vec::from_iter(states.into_iter().map(|(state, _)| state)),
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
async fn a_write_that_arrives_after_a_newer_one_is_undone_once_it_is_loaded() {
    // The client repeats a write itself, so one lost attempt ends in a success.
    for lost_attempts in [1, 100] {
        let (pods, routes) = (start_pods(2), Vec::from_iter(1..30));
        let process = Process::start(&pods, &READY, &routes, false);
        sleep(seconds(20)).await;
        // given a write that one Pod does not answer, and a newer version that both serve
        let slow = pods[1].handle();
        slow.inject(Fault::on("POST", "/tyk/apis").times(lost_attempts).hang());
        process.submit(job("r1", vec![version(1, "/p1", 5)])).await;
        let late = pods[0].handle().files()[&id(1)].clone();
        slow.clear_faults();
        sleep(seconds(90)).await;
        assert!(process.submit(route(1)).await.is_clean());
        let wanted = slow.loaded()[&id(1)].clone();
        // when that write arrives, and the reload for another route loads it
        assert!(slow.edit(&id(1), |document| *document = late));
        process.submit(job("r2", vec![version(2, "/p2", 2)])).await;
        sleep(seconds(5)).await;
        assert_eq!(slow.loaded()[&id(1)], wanted, "{lost_attempts}");
    }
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
    assert_eq!(list_routes(&pods[0]), [id(1)]);
    assert_eq!(list_routes(&pods[1]), [id(1), id(2)]);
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
