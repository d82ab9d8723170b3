//! The whole operator with its election, on an API server so slow that each renewal of the Lease comes too late.

use std::{sync::Arc, time::Duration};

use fake_apiserver::{ApiServer, Fault, Matcher, Times};
use reconcile_kit::run::{Leadership, LeaseTiming};
use routewright::app::{self, App, Overrides};
use routewright_tyk::{client::http::Pools, controllers};
use routewright_tyk_double::Handle;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::bench::{OPERATOR, installed, route_named};
use crate::{
    places::{Kind, Place},
    stage::deliver,
    support,
};

const ROUTES: usize = 250;
const MARKER: &str = "routewright-ready";
/// The clock is paused, so this only ends a story that makes no progress.
const STEPS: usize = 3_600;

struct SlowCluster {
    server: ApiServer,
    pod: Place,
    leadership: Leadership,
    /// How often the process has stopped leading.
    losses: usize,
    _app: App,
}

fn build_slice(uid: &str, is_ready: bool) -> Value {
    let endpoint = json!({"addresses": ["127.0.0.1"], "targetRef": {"name": "pod", "uid": uid},
        "conditions": {"ready": is_ready, "serving": is_ready}});
    json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
        "metadata": {"namespace": "tyk", "name": "tyk", "labels": {"kubernetes.io/service-name": "tyk"}},
        "addressType": "IPv4", "ports": [{"name": "api", "port": 8080}], "endpoints": [endpoint]})
}

/// Returns the pools of a Tyk that needs a quarter of a second for each request.
fn lead_to(pod: Handle) -> Pools {
    support::lead_through(Arc::new(move |request| {
        let pod = pod.clone();
        Box::pin(async move {
            sleep(Duration::from_millis(250)).await;
            deliver(pod, request).await
        })
    }))
}

impl SlowCluster {
    /// Starts with a filled Pod and a fast API server.
    async fn start(timing: LeaseTiming) -> Self {
        let (server, pod) = (installed(), Kind::Unbound.start().await);
        let marker = json!({"spec": {"gateway": {"readinessMarker": true}}});
        server.edit("OperatorContext", "tyk", "main", marker);
        server.create(json!({"apiVersion": "v1", "kind": "Service",
            "metadata": {"namespace": "tyk", "name": "tyk"}, "spec": {"ports": [{"name": "api", "port": 8080}]}}));
        server.create(build_slice("first", true));
        for n in 0..ROUTES {
            server.create(route_named(
                &format!("n{n}"),
                &format!("n{n}.example.com"),
                &["/"],
            ));
        }
        let overrides = Overrides {
            tyk: Some(support::reach_tyk(lead_to(pod.handle()), Default::default())),
            ..Overrides::default()
        };
        let options = support::tyk_options(controllers::Options::default());
        let builder = app::configure(&options)
            .leader_election("tyk")
            .lease_timing(timing);
        let operator = builder.connect(server.client_as(OPERATOR)).unwrap();
        let leadership = operator.context().leadership;
        let app = app::register(operator, &options, overrides)
            .unwrap()
            .start()
            .unwrap();
        let mut cluster = Self {
            server,
            pod,
            leadership,
            losses: 0,
            _app: app,
        };
        cluster
            .until("the first fill", |c| {
                c.is_filled(ROUTES) && c.count_accepted() == ROUTES
            })
            .await;
        cluster
    }

    fn delay_requests(&self, seconds: u64) {
        for requests in [Matcher::reads(), Matcher::writes()] {
            let delay = Fault::Delay(Duration::from_secs(seconds));
            self.server.fault(requests.user(OPERATOR), delay, Times::Always);
        }
    }

    fn empty_pod(&self) {
        self.pod.lose_files();
        self.pod.handle().restart();
        let endpoints = json!({"endpoints": build_slice("second", false)["endpoints"]});
        self.server.edit("EndpointSlice", "tyk", "tyk", endpoints);
        assert!(self.pod.loaded().is_empty());
    }

    /// Whether the Pod passes its readiness probe. It must have all routes by then.
    fn is_filled(&self, routes: usize) -> bool {
        if self.pod.handle().listen_path(MARKER).is_none() {
            return false;
        }
        let loaded = self.pod.loaded();
        let apis = loaded.keys().filter(|id| id.starts_with("gwapi-")).count();
        assert!(apis >= ROUTES, "ready with {apis} APIs");
        apis == routes
    }

    fn count_accepted(&self) -> usize {
        let is_accepted = |route: &&Value| route["status"]["parents"][0]["conditions"][0]["status"] == "True";
        self.server
            .list("HTTPRoute", "shop")
            .iter()
            .filter(is_accepted)
            .count()
    }

    async fn until(&mut self, what: &str, is_done: impl Fn(&Self) -> bool) {
        for step in 0..STEPS {
            // A look copies all routes.
            if step % 8 == 0 && is_done(self) {
                return;
            }
            let has_led = self.leadership.is_leader();
            sleep(Duration::from_millis(500)).await;
            self.losses += usize::from(has_led && !self.leadership.is_leader());
        }
        let (apis, accepted) = (self.pod.loaded().len(), self.count_accepted());
        panic!(
            "{what}: {apis} APIs and {accepted} accepted routes after {} losses of the Lease",
            self.losses
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_emptied_pod_is_filled_and_a_new_route_is_served_although_the_lease_is_lost_again_and_again() {
    // Given a leader whose renewals take 6 s, and let it act for 10 s from their sending
    let mut cluster = SlowCluster::start(LeaseTiming::default()).await;
    cluster.delay_requests(6);
    cluster.until("the first losses", |c| c.losses >= 2).await;
    // When the Pod loses its folder, then it is filled across further losses
    cluster.empty_pod();
    cluster.until("the second fill", |c| c.is_filled(ROUTES)).await;
    assert!(cluster.losses > 3, "{} losses", cluster.losses);
    // When a route is added, then it gets its finalizer, its API and its status, although no write fits between two losses
    cluster
        .server
        .create(route_named("new", "new.example.com", &["/"]));
    cluster
        .until("the new route", |c| {
            c.is_filled(ROUTES + 1) && c.count_accepted() == ROUTES + 1
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn longer_timings_keep_the_lease_on_a_server_that_is_too_slow_for_the_defaults() {
    let mut cluster = SlowCluster::start(LeaseTiming::new(90, 75, 10).unwrap()).await;
    cluster.delay_requests(12);
    cluster.empty_pod();
    cluster.until("the second fill", |c| c.is_filled(ROUTES)).await;
    cluster
        .server
        .create(route_named("new", "new.example.com", &["/"]));
    cluster
        .until("the new route", |c| c.count_accepted() == ROUTES + 1)
        .await;
    assert_eq!(cluster.losses, 0);
}

#[tokio::test(start_paused = true)]
async fn work_that_waits_for_the_lease_is_dropped_when_another_replica_has_taken_it() {
    // Given a leader that is filling a Pod when its renewals begin to fail
    let mut cluster = SlowCluster::start(LeaseTiming::default()).await;
    let leases = Matcher::any().user(OPERATOR).resource("leases");
    let outage = cluster.server.fault(leases, Fault::Status(503), Times::Always);
    cluster.empty_pod();
    cluster.until("the loss", |c| c.losses >= 1).await;
    sleep(Duration::from_secs(1)).await;
    let files = cluster.pod.files().len();
    assert!(files < ROUTES, "{files} files");
    let mark = cluster.server.mark();
    cluster
        .server
        .create(route_named("new", "new.example.com", &["/"]));
    // When another replica takes the Lease, and the first one learns of that
    sleep(Duration::from_secs(30)).await;
    let taken = json!({"spec": {"holderIdentity": "another", "leaseDurationSeconds": 100_000}});
    let name = cluster.server.list("Lease", "tyk")[0]["metadata"]["name"].clone();
    cluster.server.edit("Lease", "tyk", name.as_str().unwrap(), taken);
    cluster.server.unfault(outage);
    sleep(Duration::from_secs(300)).await;
    // Then it has written nothing since the loss, in Tyk or in the cluster
    assert!(!cluster.leadership.is_paused() && !cluster.leadership.is_leader());
    assert_eq!(cluster.pod.files().len(), files);
    let mut calls = cluster.server.calls_since(mark);
    calls.retain(|call| call.user == OPERATOR && call.verb.is_write() && call.resource != "leases");
    assert!(calls.is_empty(), "{calls:?}");
}
