//! The cost of many or large routes: bytes per route, reloads per burst, and the memory of the largest documents.
//! A program of its own, since it counts every allocation.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout
)]

use std::{
    alloc::{GlobalAlloc, Layout, System},
    sync::{
        Arc,
        atomic::{AtomicIsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use fake_apiserver::{Fault, Matcher, Times};
use futures::{
    StreamExt as _,
    future::join_all,
    stream::{self, BoxStream},
};
use routewright::cli::translate::{Output, answer_for, input::Source, render};
use routewright_tyk::{
    Settings,
    client::{Bundle, Listed, StoredCertificate, TykClient, TykError, http::Dial},
    sync::{Connector, Discovery, Done, Fleets, Replica, Roster, Standing},
    verdict::{CertificateUse, Connection, Mode},
};
use serde_json::{Value, json};

use routewright_operator_fixtures::{support, tyk_burst::Burst, tyk_objects};
use routewright_tyk_fixtures::stage::{self, Stage, api, settings};
use tokio::time::sleep;

struct Counting;

static TAKEN: AtomicIsize = AtomicIsize::new(0);
static MOST: AtomicIsize = AtomicIsize::new(0);
/// One test counts at a time.
static COUNTS: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

// Counts and passes on.
#[expect(unsafe_code, reason = "an allocator is unsafe by its trait")]
// SAFETY: every call goes to the system's allocator as it came.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let before = TAKEN.fetch_add(layout.size().cast_signed(), Ordering::Relaxed);
        MOST.fetch_max(before + layout.size().cast_signed(), Ordering::Relaxed);
        // SAFETY: as it came.
        unsafe { System.alloc(layout) }
    }
    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        TAKEN.fetch_sub(layout.size().cast_signed(), Ordering::Relaxed);
        // SAFETY: as it came.
        unsafe { System.dealloc(at, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

struct Ready(Arc<dyn TykClient>);

#[async_trait]
impl Connector for Ready {
    async fn connect(&self, _: &Connection) -> Result<Arc<dyn TykClient>, TykError> {
        Ok(Arc::clone(&self.0))
    }
    async fn bundle(&self, _: &CertificateUse) -> Result<Bundle, TykError> {
        panic!("there are no certificates")
    }
}

/// The Pods of a Tyk, each with a folder of its own that counts as the Pod's memory, not as the operator's.
struct Pods {
    roster: tokio::sync::watch::Receiver<Roster>,
    folders: [Files; 2],
}

impl Discovery for Pods {
    fn follow(&self, _: &Connection) -> BoxStream<'static, Roster> {
        let mut roster = self.roster.clone();
        roster.mark_changed();
        let next = async |mut roster: tokio::sync::watch::Receiver<Roster>| {
            roster.changed().await.ok()?;
            let now = roster.borrow_and_update().clone();
            Some((now, roster))
        };
        stream::unfold(roster, next).boxed()
    }
}

#[async_trait]
impl Connector for Pods {
    async fn connect(&self, _: &Connection) -> Result<Arc<dyn TykClient>, TykError> {
        Ok(Arc::new(self.folders[0].clone()))
    }
    async fn connect_to(&self, _: &Connection, dial: &Dial) -> Result<Arc<dyn TykClient>, TykError> {
        Ok(Arc::new(self.folders[usize::from(dial.address.port())].clone()))
    }
    async fn bundle(&self, _: &CertificateUse) -> Result<Bundle, TykError> {
        panic!("there are no certificates")
    }
}

#[tokio::test(start_paused = true)]
async fn a_further_replica_shares_the_ids_and_owners_of_the_first() {
    let _alone = COUNTS.lock().await;
    let stage = Stage::new(Mode::OpenSource).await;
    let (roster, follower) = tokio::sync::watch::channel(Roster::default());
    let join = |port: u16| {
        let replica = Replica {
            name: port.to_string(),
            uid: port.to_string(),
            address: ([127, 0, 0, 1], port).into(),
        };
        roster.send_modify(|roster| roster.replicas.extend([(replica, Standing::Ready)]));
    };
    let pods = Arc::new(Pods {
        roster: follower,
        folders: Default::default(),
    });
    join(0);
    let fleets = Fleets::new(pods.clone(), Arc::new(|_| ()), Arc::new(|| true), settings());
    let fleets = fleets.with_discovery(pods.clone());
    let jobs = (0..1_500).map(|n| stage::job(&format!("r{n}"), vec![api(n, &format!("/p{n}"))]));
    let answers = join_all(jobs.map(|job| fleets.submit(&stage.connection, job))).await;
    assert!(answers.iter().all(Done::is_clean));
    let before = TAKEN.load(Ordering::SeqCst);
    join(1);
    sleep(Duration::from_secs(30)).await;
    assert_eq!(
        std::mem::take(&mut *pods.folders[1].0.lock().unwrap()).len(),
        1_500
    );
    let bytes = (TAKEN.load(Ordering::SeqCst) - before) / 1_500;
    println!("bytes per route in the second replica: {bytes}");
    assert!((200..=500).contains(&bytes), "{bytes}");
}

/// A Tyk that keeps its documents as text and loads them at once.
#[derive(Clone, Default)]
struct Files(Arc<std::sync::Mutex<std::collections::HashMap<String, String>>>);

#[async_trait]
impl TykClient for Files {
    fn mode(&self) -> Mode {
        Mode::OpenSource
    }
    async fn get(&self, id: &str) -> Result<Option<Value>, TykError> {
        Ok(self.0.lock().unwrap().get(id).map(|text| text.parse().unwrap()))
    }
    async fn list(&self) -> Result<Vec<Listed>, TykError> {
        Ok(Vec::new())
    }
    async fn write_document(&self, id: &str, document: &Value, _: bool) -> Result<(), TykError> {
        // Writes overlap, as on a network.
        tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        self.0.lock().unwrap().insert(id.to_owned(), document.to_string());
        Ok(())
    }
    async fn delete(&self, id: &str) -> Result<bool, TykError> {
        Ok(self.0.lock().unwrap().remove(id).is_some())
    }
    async fn reload(&self) -> Result<(), TykError> {
        Ok(())
    }
    async fn certificate(&self, _: &str) -> Result<Option<StoredCertificate>, TykError> {
        Ok(None)
    }
    async fn upload(&self, _: &str, _: &Bundle) -> Result<String, TykError> {
        panic!("nothing is to be uploaded")
    }
    async fn replace(&self, _: &str, _: &Bundle) -> Result<String, TykError> {
        panic!("nothing is to be uploaded")
    }
}

#[tokio::test]
async fn a_batch_holds_no_tree_per_document() {
    let _alone = COUNTS.lock().await;
    let stage = Stage::new(Mode::OpenSource).await;
    let tyk = Arc::new(Ready(Arc::new(Files::default())));
    let actors = Fleets::new(tyk, Arc::new(|_| ()), Arc::new(|| true), settings());
    let before = TAKEN.load(Ordering::SeqCst);
    MOST.store(before, Ordering::SeqCst);
    // given the largest route that passes, in the shape with the largest tree: 5 MiB for each of 32 documents
    let ids: Vec<u32> = (0..32).collect();
    let mut job = stage::job("r", Vec::new());
    for &n in &ids {
        let mut api = api(n, &format!("/p{n}"));
        api.document["x-pad"] = json!(vec![json!({"": 1}); 8_500]);
        job.apis.push(Arc::new(api.into()));
    }
    // when it is written, checked and removed
    for job in [job, stage::removal("r", &ids)] {
        let done = actors.submit(&stage.connection, job).await;
        assert!(done.is_clean(), "{done:?}");
    }
    let most = (MOST.load(Ordering::SeqCst) - before) >> 20;
    println!("the worst route in one batch: {most} MiB");
    assert!(most < 64, "{most} MiB");
}

/// Manifests of a route with `hosts` hostnames and `paths` paths, and of a document with a list of `zeros` zeros: short as
/// text, large when it is parsed.
fn manifests(hosts: usize, paths: usize, zeros: usize) -> String {
    let gateway = "gateway.networking.k8s.io/v1";
    let hostnames: Vec<String> = (0..hosts).map(|n| format!("h{n}.example.com")).collect();
    let rules: Vec<Value> = (0..paths)
        .map(|n| json!({"matches": [{"path": {"value": format!("/p{n}")}}], "backendRefs": [{"name": "s", "port": 80}]}))
        .collect();
    let document = format!(
        "{{\"openapi\":\"3.0.3\",\"paths\":{{}},\"x-pad\":[{}],\"x-tyk-api-gateway\":{{}}}}",
        vec!["0"; zeros].join(",")
    );
    json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": "tyk", "name": "c"},
            "stringData": {"TYK_MODE": "ce", "TYK_URL": "http://tyk", "TYK_AUTH": "x"}},
        {"apiVersion": "tyk.tyk.io/v1alpha1", "kind": "OperatorContext", "metadata": {"namespace": "tyk", "name": "c"},
            "spec": {"secretRef": {"name": "c"}, "dataPlane": {"serviceRef": {"name": "gw"}}}},
        {"apiVersion": "v1", "kind": "Service", "metadata": {"namespace": "tyk", "name": "gw"},
            "spec": {"clusterIP": "10.0.0.1", "ports": [{"port": 80}]}},
        {"apiVersion": gateway, "kind": "GatewayClass", "metadata": {"name": "tyk"},
            "spec": {"controllerName": "routewright.dev/tyk",
                "parametersRef": {"group": "tyk.tyk.io", "kind": "OperatorContext", "name": "c", "namespace": "tyk"}}},
        {"apiVersion": gateway, "kind": "Gateway", "metadata": {"namespace": "tyk", "name": "g"},
            "spec": {"gatewayClassName": "tyk", "listeners": [{"name": "h", "protocol": "HTTP", "port": 80,
                "allowedRoutes": {"namespaces": {"from": "All"}}}]}},
        {"apiVersion": "v1", "kind": "Service", "metadata": {"namespace": "t", "name": "s"},
            "spec": {"clusterIP": "10.0.0.2", "ports": [{"port": 80}]}},
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": "t", "name": "d"}, "data": {"k": document}},
        {"apiVersion": "tyk.tyk.io/v1alpha1", "kind": "TykOasApiDefinition", "metadata": {"namespace": "t", "name": "d"},
            "spec": {"tykOAS": {"configmapRef": {"name": "d", "keyName": "k"}},
                "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "r"}]}},
        {"apiVersion": gateway, "kind": "HTTPRoute", "metadata": {"namespace": "t", "name": "r"},
            "spec": {"parentRefs": [{"name": "g", "namespace": "tyk"}], "hostnames": hostnames, "rules": rules}},
    ]})
    .to_string()
}

/// Returns the table that `routewright translate` prints for these manifests, and its peak memory.
fn answered(hosts: usize, paths: usize, zeros: usize) -> (String, isize) {
    let source = Source {
        name: "manifests".to_owned(),
        text: manifests(hosts, paths, zeros),
    };
    let before = TAKEN.load(Ordering::SeqCst);
    MOST.store(before, Ordering::SeqCst);
    let answer = answer_for(&[source], &Settings::default()).unwrap();
    let table = render(&answer, Output::Table).unwrap();
    (table, MOST.load(Ordering::SeqCst) - before)
}

#[tokio::test]
async fn a_large_document_for_many_apis_is_refused_before_it_takes_memory() {
    let _alone = COUNTS.lock().await;
    for (hosts, paths, zeros, says) in [
        (
            16,
            16,
            150_000,
            "ConfigMap t/d, key k: still has 300063 bytes without the parts that Tyk does not need, 262144 are the most",
        ),
        (
            16,
            16,
            30_000,
            "2097152 are the most: 256 APIs, each with the 60096 bytes of TykOasApiDefinition t/d",
        ),
        // The most that one route may come to.
        (16, 2, 30_000, "32 APIs"),
    ] {
        let (table, most) = answered(hosts, paths, zeros);
        let table: String = table.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(table.contains(says), "{table}");
        println!(
            "{hosts} hosts, {paths} paths, {zeros} numbers: {} KiB",
            most / 1024
        );
        assert!(most < 96 * 1024 * 1024, "{hosts} {paths} {zeros}: {most}");
    }
}

/// Starts a new process beside the routes that exist, and returns the bytes that it holds for each.
async fn measure_start(burst: &mut Burst, routes: usize) -> usize {
    burst.stop().await;
    let before = TAKEN.load(Ordering::SeqCst);
    burst.start();
    sleep(Duration::from_secs(10)).await;
    usize::try_from(TAKEN.load(Ordering::SeqCst) - before).unwrap() / routes
}

#[tokio::test(start_paused = true)]
async fn a_thousand_routes_come_in_four_reloads_and_take_little_memory() {
    let _alone = COUNTS.lock().await;
    let mut burst = Burst::begin().await;
    // when 1 000 routes are created within two seconds
    let mark = burst.server.mark();
    burst.create(1_000).await;
    sleep(Duration::from_secs(40)).await;
    let (created, served) = (burst.take_reloads(), burst.tyk.loaded.lock().unwrap().len());
    let lines = support::lines(&burst.server.calls_since(mark));
    let count = |part: &str| lines.iter().filter(|line| line.contains(part)).count();
    // and a new process finds them, and they are deleted
    let bytes = measure_start(&mut burst, 1_000).await;
    burst.delete(1_000).await;
    sleep(Duration::from_secs(40)).await;
    let deleted = burst.take_reloads();
    println!("1000 routes: {created} reloads to create, {deleted} to delete, {bytes} bytes each");
    // then each route got one status and one patch of its metadata
    assert_eq!(
        (served, count("httproutes/status"), count("httproutes shop")),
        (1_000, 1_000, 1_000)
    );
    assert!(burst.tyk.loaded.lock().unwrap().is_empty());
    assert!(burst.server.list("HTTPRoute", "").is_empty());
    // and the first process reloaded before its first read, for the first routes, and for two batches of the others
    assert_eq!(created, 4);
    // and deletions did not wait for each other, yet shared their reloads
    assert!((3..=5).contains(&deleted), "{deleted} reloads");
    // The goal is half of 10 750. The count varies by a few bytes between runs.
    assert!(bytes <= 5_400, "{bytes} bytes for each route");
}

#[tokio::test(start_paused = true)]
async fn a_route_that_waits_for_a_reload_takes_little_memory() {
    let _alone = COUNTS.lock().await;
    // given routes whose ids are recorded, and a gateway whose reload does not end
    let mut burst = Burst::begin().await;
    burst.tyk.is_stuck.store(true, Ordering::SeqCst);
    burst.create(400).await;
    sleep(Duration::from_secs(5)).await;
    // when a new process submits all of them
    let bytes = measure_start(&mut burst, 400).await;
    println!("400 waiting routes: {bytes} bytes each");
    assert!(bytes < 18_000, "{bytes} bytes for each route");
}

#[tokio::test(start_paused = true)]
async fn patches_and_statuses_that_hang_fill_only_their_own_limits() {
    let _alone = COUNTS.lock().await;
    let routes = || Matcher::writes().user(support::OPERATOR).resource("httproutes");
    let (patches, statuses) = (routes().subresource(""), routes().subresource("status"));
    for (hanging, limit) in [(patches, 32), (statuses, 16)] {
        // given routes that will get their status at the next reload
        let burst = Burst::begin().await;
        let create = |n: usize| {
            let route = tyk_objects::route_named(&format!("r{n}"), &format!("h{n}.example.com"), &["/"]);
            burst.server.create(route);
        };
        (0..100).for_each(create);
        sleep(Duration::from_millis(100)).await;
        // when the API server stops answering, and more routes arrive
        let mark = burst.server.mark();
        burst.server.fault(hanging.clone(), Fault::Hang, Times::Always);
        (100..200).for_each(create);
        sleep(Duration::from_secs(5)).await;
        // then the open requests stay within their limit
        let calls = burst.server.calls_since(mark);
        let writes = || {
            calls
                .iter()
                .filter(|call| call.verb.is_write() && call.resource == "httproutes")
        };
        assert_eq!(
            writes().filter(|call| call.code().is_none()).count(),
            limit,
            "{hanging:?}"
        );
        // and the other kind of write still passes
        assert!(writes().any(|call| call.succeeded()), "{hanging:?}");
    }
}
