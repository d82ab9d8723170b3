//! Keys against a real Garage: the fake answers alike, curl works with the Secret through rotations, and a process that dies
//! at any call leaks no key.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicI64, Ordering},
    },
    time::{Duration, Instant},
};

use fake_apiserver::ApiServer;
use jiff::{SignedDuration, Timestamp};
use reconcile_kit::{metrics::Metrics, run::Leadership};
use routewright::app::{App, Overrides};
use routewright_garage::{
    admin::{BucketId, GarageAdmin, KeyAnswer, KeyId, KeyInfo, KeyRequest, KeySettings, Permissions},
    testing::FakeGarage,
};
use serde_json::{Value, json};

use super::{
    key_objects::*,
    proxy::{Cut, Proxy},
    real::{RealGarage, TOKEN},
    support::{OPERATOR, put, server},
};

const SOON: Duration = Duration::from_secs(120);

/// Sends every kind of request, and returns the answers without the values that Garage chooses.
async fn transcribe(admin: &dyn GarageAdmin) -> Vec<String> {
    use KeyRequest::{
        AddAlias, Allow, Create, Delete, Deny, Get, Import, List, ListBuckets, RemoveAlias, Update,
    };
    let (bucket, nowhere) = (
        admin.create_bucket("files").await.unwrap().id,
        BucketId::parse(&"0".repeat(64)).unwrap(),
    );
    let other = admin.create_bucket("other").await.unwrap().id;
    let add = |bucket: &BucketId, alias: &str| AddAlias(credentials(1).id, bucket.clone(), alias.into());
    let remove =
        |bucket: &BucketId, alias: &str| RemoveAlias(credentials(1).id, bucket.clone(), alias.into());
    let settings = |name: &str, expiration: Option<&str>, create_bucket| KeySettings {
        name: name.into(),
        expiration: expiration.map(|time| time.parse().unwrap()),
        create_bucket,
    };
    let id = || credentials(1).id;
    let mut lines = Vec::new();
    let mut send = async |request: KeyRequest| {
        lines.push(match admin.send_key_request(&request).await {
            Err(error) => format!("{}: {}", request.call(), error.class()),
            Ok(KeyAnswer::Done) => format!("{}: done", request.call()),
            Ok(KeyAnswer::List(keys)) => {
                let mut names: Vec<_> = keys.into_iter().map(|key| key.name).collect();
                names.sort();
                format!("{names:?}")
            }
            Ok(KeyAnswer::Buckets(listed)) => {
                format!("{} {}", listed.len(), listed.iter().any(|one| one.id == bucket))
            }
            Ok(KeyAnswer::Key(key)) => {
                let permissions = key
                    .buckets
                    .iter()
                    .map(|one| (one.permissions, &one.local_aliases));
                let permissions: Vec<_> = permissions.collect();
                format!(
                    "{:?} {permissions:?} {}",
                    key.settings(),
                    key.credentials() == credentials(1)
                )
            }
        });
    };
    #[rustfmt::skip]
    let requests = [
        Get(id()), Delete(id()), Update(id(), settings("x", None, false)),
        Allow(id(), bucket.clone(), READ), Deny(id(), bucket.clone(), READ),
        add(&bucket, "data"), remove(&bucket, "data"), ListBuckets,
        Create(settings("twin [a/b]", None, false)), Create(settings("twin [a/b]", Some("2020-01-01T00:00:00Z"), true)),
        Import(credentials(1), "imported".into()), Import(credentials(1), "again".into()), Get(id()), List,
        Get(KeyId::parse("GK000000000000").unwrap()),
        Update(id(), settings("y", Some("2100-01-01T00:00:00Z"), true)), Get(id()),
        Update(id(), settings("y", Some("9999-12-30T22:00:00Z"), true)), Get(id()),
        Update(id(), settings("y", Some("1970-01-01T00:00:00Z"), true)), Get(id()),
        Update(id(), settings("z", None, false)), Get(id()),
        Allow(id(), nowhere.clone(), READ), Deny(id(), nowhere.clone(), READ),
        Allow(id(), bucket.clone(), READ_WRITE), Allow(id(), bucket.clone(), READ), Get(id()),
        Deny(id(), bucket.clone(), READ), Get(id()), Deny(id(), bucket.clone(), Permissions::ALL), Get(id()),
        add(&nowhere, "data"), remove(&nowhere, "data"), add(&bucket, "UPPER"), remove(&bucket, "data"),
        add(&bucket, "data"), add(&bucket, "data"), add(&other, "data"), remove(&other, "data"), Get(id()),
        remove(&bucket, "data"), Get(id()), add(&bucket, "other"), add(&bucket, "data"),
        Allow(id(), bucket.clone(), Permissions::ALL), Get(id()),
    ];
    for request in requests {
        send(request).await;
    }
    admin.delete_bucket(&bucket).await.unwrap();
    for request in [
        Get(id()),
        Deny(id(), bucket.clone(), READ),
        remove(&bucket, "data"),
        ListBuckets,
        add(&other, "data"),
        Get(id()),
        Delete(id()),
        Get(id()),
        Import(credentials(1), "back".into()),
        List,
    ] {
        send(request).await;
    }
    lines
}

#[tokio::test]
#[ignore = "needs Garage 2.5"]
async fn the_fake_answers_requests_about_keys_as_garage_does() {
    let Some(garage) = RealGarage::spawn(".site.test", true).await else {
        return;
    };
    assert_eq!(
        transcribe(&FakeGarage::new()).await,
        transcribe(&garage.admin).await
    );
}

/// A Garage with the bucket `blog`, a proxy before it, an API server, and a clock that the test can advance.
struct Stand {
    garage: RealGarage,
    proxy: Proxy,
    server: ApiServer,
    blog: BucketId,
    seconds_ahead: Arc<AtomicI64>,
}

/// An operator in a runtime of its own, which ends between two instructions.
struct Mortal(Option<(tokio::runtime::Runtime, App)>);

impl Drop for Mortal {
    fn drop(&mut self) {
        if let Some((runtime, _app)) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

impl Stand {
    async fn new() -> Option<Self> {
        let garage = RealGarage::spawn(".site.test", true).await?;
        let (proxy, server) = (Proxy::start(garage.admin_address).await, server(false));
        let blog = garage.admin.create_bucket("blog").await.unwrap().id;
        put(
            &server,
            json!({
                "apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": "web", "name": "token"},
                "data": {"admin-token": k8s_openapi::ByteString(TOKEN.into())},
            }),
        );
        put(
            &server,
            json!({
                "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
                "metadata": {"namespace": "web", "name": "garage"},
                "spec": {
                    "connectTo": {"adminApiEndpoint": format!("http://{}", proxy.address), "adminTokenSecretRef": {"name": "token"}},
                    "s3Api": {"bindPort": garage.s3_address.port()},
                },
            }),
        );
        Some(Self {
            garage,
            proxy,
            server,
            blog,
            seconds_ahead: Arc::default(),
        })
    }

    fn start(&self) -> App {
        let ahead = Arc::clone(&self.seconds_ahead);
        let clock = move || Timestamp::now() + SignedDuration::from_secs(ahead.load(Ordering::SeqCst));
        let overrides = Overrides {
            clock: Some(Arc::new(clock)),
            ..Overrides::default()
        };
        let client = self.server.client_as(OPERATOR);
        routewright::app::start(
            client,
            Leadership::always(),
            Metrics::default(),
            &key_flags(),
            overrides,
        )
        .unwrap()
    }

    fn start_mortal(&self) -> Mortal {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let entered = runtime.enter();
        let app = self.start();
        drop(entered);
        Mortal(Some((runtime, app)))
    }

    fn create(&self, mut spec: Value) {
        spec["bucketPermissions"] = json!([{"globalAlias": "blog", "read": true, "write": true}]);
        put(&self.server, key_in("web", spec));
    }

    fn edit(&self, change: Value) {
        self.server.edit("GarageKey", "web", "app", change);
    }

    /// Sets or removes a permission and an alias on the bucket `docs`, and `allBuckets` on the key.
    fn widen(&self, is_wide: bool) {
        let spec = json!({
            "keyPermissions": is_wide.then(|| json!([{"keyRef": {"name": "app"}, "write": true}])),
            "localAliases": is_wide.then(|| json!([{"keyRef": "app", "alias": "data"}])),
        });
        self.server
            .edit("GarageBucket", "web", "docs", json!({"spec": spec}));
        self.edit(json!({"spec": {"allBuckets": is_wide.then(|| json!({"read": true}))}}));
    }

    /// Whether the key's status shows all entries of [`Self::widen`], or none of them.
    fn is_widened(&self, is_wide: bool) -> bool {
        let key = self.object().unwrap();
        let fields = ["servedRequests", "managedAliases", "managedAllBuckets"];
        fields
            .iter()
            .all(|field| key["status"][field].is_null() != is_wide)
    }

    fn object(&self) -> Option<Value> {
        self.server.get("GarageKey", "web", "app")
    }

    /// Whether the object is gone, or ready with nothing outstanding.
    fn is_settled(&self) -> bool {
        self.object().is_none_or(|key| {
            let (status, meta) = (&key["status"], &key["metadata"]);
            status["conditions"][0]["status"] == "True"
                && status["conditions"][0]["observedGeneration"] == meta["generation"]
                && status["rotationRequest"] == meta["annotations"]["routewright.dev/rotate"]
                && [
                    &meta["deletionTimestamp"],
                    &status["previousAccessKeyId"],
                    &status["sweepAfter"],
                ]
                .iter()
                .all(|v| v.is_null())
        })
    }

    /// Like [`Self::is_settled`], and advances the clock while the operator waits to ask again about a key that is gone.
    fn skip_doubt(&self) -> bool {
        let is_waiting = |key: &Value| {
            key["status"]["conditions"][0]["reason"] == "KeyLost"
                || key["status"]["overlapEndsAt"].is_string()
        };
        if self.object().as_ref().is_some_and(is_waiting) {
            self.advance_clock();
        }
        self.is_settled()
    }

    /// Moves the operator's clock past a doubt, and makes it look again.
    fn advance_clock(&self) {
        let ahead = self.seconds_ahead.fetch_add(30, Ordering::SeqCst);
        let change = json!({"spec": {"s3Api": {"bindPort": 1024 + ahead % 60_000}}});
        self.server.edit("GarageCluster", "web", "garage", change);
    }

    /// Waits for the status of [`Self::widen`]. A withdrawal stays on record until a later answer confirms it.
    async fn until_widened(&self, is_wide: bool, what: &str) {
        let hurry = async {
            loop {
                // Each look adds calls, and so rounds to a sweep.
                tokio::time::sleep(Duration::from_secs(1)).await;
                if !is_wide && self.is_settled() {
                    self.advance_clock();
                }
            }
        };
        tokio::select! {
            () = self.until(what, || self.is_settled() && self.is_widened(is_wide)) => {}
            () = hurry => {}
        }
    }

    async fn until(&self, what: &str, holds: impl Fn() -> bool) {
        let deadline = Instant::now() + SOON;
        while !holds() {
            assert!(Instant::now() < deadline, "{what}: {:#?}", self.object());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn list_keys(&self) -> Vec<KeyInfo> {
        let mut keys = Vec::new();
        for listed in self
            .garage
            .call("ListKeys", Value::Null)
            .await
            .as_array()
            .unwrap()
        {
            let request = KeyRequest::Get(KeyId::parse(listed["id"].as_str().unwrap()).unwrap());
            if let KeyAnswer::Key(key) = self.garage.admin.send_key_request(&request).await.unwrap() {
                keys.push(*key);
            }
        }
        keys
    }

    fn secret(&self) -> Value {
        self.server.get("Secret", "web", "app").unwrap()
    }
}

/// Sends one S3 request with curl, which knows nothing but the Secret. Returns body and status.
async fn curl(secret: &Value, body: Option<&str>) -> String {
    let entry = |name| read_entry(secret, name).unwrap();
    let mut command = tokio::process::Command::new("curl");
    command.args([
        "-sS",
        "--noproxy",
        "*",
        "-w",
        " %{http_code}",
        "-H",
        "x-amz-content-sha256: UNSIGNED-PAYLOAD",
    ]);
    command.args(["--aws-sigv4", &format!("aws:amz:{}:s3", entry("region"))]);
    command.args([
        "--user",
        &format!("{}:{}", entry("access-key-id"), entry("secret-access-key")),
    ]);
    command.args(
        body.iter()
            .flat_map(|body| ["-X", "PUT", "-H", "Content-Type: text/plain", "-d", body]),
    );
    let output = command
        .arg(format!("{}/{}/page", entry("endpoint"), entry("bucket")))
        .output()
        .await;
    String::from_utf8(output.expect("curl 7.76 or newer").stdout).unwrap()
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl std::io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }
    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[tokio::test]
#[ignore = "needs Garage 2.5"]
async fn curl_works_with_the_secret_through_rotations_and_no_secret_key_is_shown() {
    let Some(stand) = Stand::new().await else { return };
    let log = Log::default();
    let writer = log.clone();
    // With a single subscriber, tracing asks only the thread that first reaches a log line, which may be another test's.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
    let subscriber = tracing_subscriber::fmt().with_max_level(tracing::Level::TRACE);
    let _guard = tracing::subscriber::set_default(subscriber.with_writer(move || writer.clone()).finish());
    let app = stand.start();
    stand.create(json!({"secretTemplate": {"includeBucketName": true}, "rotation": {"overlap": "1h"}}));
    stand.until("ready", || stand.is_settled()).await;
    let (mut secrets, mut requests) = (vec![stand.secret()], 0);
    let mut exchange = async |secret: &Value| {
        requests += 2;
        assert_eq!(curl(secret, Some(&requests.to_string())).await, " 200");
        assert_eq!(curl(secret, None).await, format!("{requests} 200"));
    };
    for round in 0..3 {
        // One client follows the Secret, and one keeps the old key until the overlap ends.
        let (old, deadline) = (stand.secret(), Instant::now() + SOON);
        stand.edit(rotation_request(&round.to_string()));
        let mut has_overlap = false;
        while !has_overlap {
            assert!(Instant::now() < deadline, "{:#?}", stand.object());
            has_overlap = stand.object().unwrap()["status"]["replacedAt"].is_string();
            exchange(&stand.secret()).await;
            exchange(&old).await;
        }
        stand.seconds_ahead.fetch_add(3700, Ordering::SeqCst);
        stand.edit(json!({"metadata": {"labels": {"round": round.to_string()}}}));
        while !stand.is_settled() {
            assert!(Instant::now() < deadline, "{:#?}", stand.object());
            exchange(&stand.secret()).await;
        }
        assert!(curl(&old, None).await.ends_with(" 403"));
        secrets.push(stand.secret());
    }
    println!("3 rotations, {requests} requests, none failed");
    // Garage enforces the permissions and the expiry.
    stand.edit(json!({"spec": {"bucketPermissions": [{"globalAlias": "blog", "read": true}]}}));
    stand.until("read only", || stand.is_settled()).await;
    assert!(curl(&stand.secret(), Some("x")).await.ends_with(" 403"));
    assert!(curl(&stand.secret(), None).await.ends_with(" 200"));
    stand.edit(json!({"spec": {"expiresAt": "2020-01-01T00:00:00Z"}}));
    stand
        .until("expired", || {
            stand.object().unwrap()["status"]["phase"] == "Expired"
        })
        .await;
    assert!(curl(&stand.secret(), None).await.ends_with(" 403"));

    let log = String::from_utf8(log.0.lock().unwrap().clone()).unwrap();
    assert!(log.contains("key step") && log.contains("CreateKey"));
    let written = stand
        .server
        .calls()
        .into_iter()
        .filter(|call| call.resource != "secrets");
    let written: Vec<_> = written.map(|call| call.body).collect();
    let shown = format!("{log} {written:?} {}", app.context.metrics.encode());
    for secret in &secrets {
        assert!(!shown.contains(&read_entry(secret, "secret-access-key").unwrap()));
        assert!(!shown.contains(secret["data"]["secret-access-key"].as_str().unwrap()));
    }
    app.shutdown().await;
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Act {
    Create,
    Import,
    Narrow,
    Rotate,
    Delete,
}

/// Kills the operator before and after each call of an act. Returns the number of points.
async fn sweep(act: Act) -> usize {
    let Some(stand) = Stand::new().await else {
        return usize::MAX;
    };
    let admin = &stand.garage.admin;
    admin
        .send_key_request(&KeyRequest::Import(credentials(0), "app".into()))
        .await
        .unwrap();
    admin
        .send_key_request(&KeyRequest::Allow(
            credentials(0).id,
            stand.blog.clone(),
            Permissions::ALL,
        ))
        .await
        .unwrap();
    let (bystanders, mut process, mut points) = (stand.list_keys().await, stand.start_mortal(), 0);
    loop {
        let what = format!("{act:?} at point {points}");
        let spec = json!({"rotation": {"overlap": "0s"}});
        if !matches!(act, Act::Create | Act::Import) {
            stand.create(spec.clone());
            stand.until(&what, || stand.is_settled()).await;
        }
        stand
            .proxy
            .arm(points / 2, [Cut::Hold, Cut::HoldAnswer][points % 2]);
        match act {
            Act::Create => stand.create(spec),
            Act::Import => {
                stand.server.delete("Secret", "web", "source");
                put(&stand.server, source_in("web", &credentials(points + 1)));
                stand.create(
                    json!({"importKey": {"secretRef": {"name": "source"}}, "deletionPolicy": "Delete"}),
                );
            }
            Act::Narrow => stand.edit(
                json!({"spec": {"name": "x", "bucketPermissions": [{"globalAlias": "blog", "read": true}]}}),
            ),
            Act::Rotate => stand.edit(rotation_request("1")),
            Act::Delete => drop(stand.server.delete("GarageKey", "web", "app")),
        }
        tokio::select! {
            biased;
            () = stand.proxy.cut() => {}
            () = stand.until(&what, || stand.is_settled()) => return points,
        }
        drop(process);
        stand.seconds_ahead.fetch_add(200, Ordering::SeqCst);
        process = stand.start_mortal();
        stand.until(&what, || stand.skip_doubt()).await;
        if act != Act::Delete {
            let mut keys = stand.list_keys().await;
            keys.retain(|key| !bystanders.contains(key));
            let found: Vec<_> = keys
                .iter()
                .map(|key| (key.credentials(), key.permissions_on(&stand.blog)))
                .collect();
            let permissions = if act == Act::Narrow { READ } else { READ_WRITE };
            assert_eq!(
                found,
                [(published(&stand.server, "web").unwrap(), permissions)],
                "{what}"
            );
            stand.server.delete("GarageKey", "web", "app");
            stand.until(&what, || stand.is_settled()).await;
        }
        stand.server.delete("Secret", "web", "app");
        assert_eq!(stand.list_keys().await, bystanders, "{what}");
        points += 1;
    }
}

/// Like [`sweep`], for requests of a bucket and `allBuckets`. In the gap, the user changes the wish back every second time,
/// so that only the record can tell the next process about the calls that took effect.
async fn sweep_access(is_wide: bool) -> usize {
    let Some(stand) = Stand::new().await else {
        return usize::MAX;
    };
    let admin = &stand.garage.admin;
    let docs = admin.create_bucket("docs").await.unwrap().id;
    for request in [
        KeyRequest::Import(credentials(0), "app".into()),
        KeyRequest::Allow(credentials(0).id, docs.clone(), Permissions::ALL),
        KeyRequest::AddAlias(credentials(0).id, docs.clone(), "data".into()),
    ] {
        admin.send_key_request(&request).await.unwrap();
    }
    // The finalizer of another operator keeps the calls of the bucket controller out of the count.
    put(
        &stand.server,
        json!({
            "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket",
            "metadata": {"namespace": "web", "name": "docs", "finalizers": [routewright_garage::bucket::FOREIGN_FINALIZER]},
            "spec": {"clusterRef": {"name": "garage"}}, "status": {"bucketId": docs.as_str(), "globalAlias": "docs"},
        }),
    );
    let (bystanders, mut process) = (stand.list_keys().await, stand.start_mortal());
    stand.create(json!({}));
    let reach = async |is_wide: bool, what: &str| {
        stand.widen(is_wide);
        stand.until_widened(is_wide, what).await;
    };
    for round in 0.. {
        let (point, is_wide_after) = (round / 2, is_wide == (round % 2 == 0));
        let what = format!("towards {is_wide} in round {round}");
        reach(!is_wide, &what).await;
        // A new process sees both changes at once.
        drop(process);
        stand.widen(is_wide);
        stand
            .proxy
            .arm(point / 2, [Cut::Hold, Cut::HoldAnswer][point % 2]);
        process = stand.start_mortal();
        tokio::select! {
            biased;
            () = stand.proxy.cut() => {}
            () = stand.until_widened(is_wide, &what) => return point,
        }
        drop(process);
        stand.widen(is_wide_after);
        stand.edit(json!({"spec": {"name": what}}));
        process = stand.start_mortal();
        reach(is_wide_after, &what).await;
        let (others, own): (Vec<_>, Vec<_>) = stand
            .list_keys()
            .await
            .into_iter()
            .partition(|key| key.name == "app");
        let found: Vec<_> = own
            .iter()
            .map(|key| {
                (
                    key.permissions_on(&stand.blog),
                    key.permissions_on(&docs),
                    key.resolve_alias("data"),
                )
            })
            .collect();
        let expected = match is_wide_after {
            true => (READ_WRITE, READ_WRITE, Some(&docs)),
            false => (READ_WRITE, Permissions::NONE, None),
        };
        assert_eq!((found, &others), (vec![expected], &bystanders), "{what}");
    }
    unreachable!("an act has an end")
}

#[tokio::test]
#[ignore = "needs Garage 2.5"]
async fn a_kill_at_any_call_leaves_exactly_the_requested_permissions_and_aliases() {
    let (widen, withdraw) = tokio::join!(sweep_access(true), sweep_access(false));
    println!("Widen: killed at {widen} points; Withdraw: killed at {withdraw} points");
    assert!(widen >= 2 * 6 && withdraw >= 2 * 4, "{widen} {withdraw}");
}

#[tokio::test]
#[ignore = "needs Garage 2.5"]
async fn a_kill_at_any_call_leaks_no_key_and_touches_no_other() {
    // The least number of calls of each act.
    let acts = [
        (Act::Create, 5),
        (Act::Import, 7),
        (Act::Narrow, 4),
        (Act::Rotate, 8),
        (Act::Delete, 2),
    ];
    let points = futures::future::join_all(acts.map(|(act, _)| sweep(act))).await;
    for ((act, calls), points) in acts.into_iter().zip(points) {
        println!("{act:?}: killed at {points} points");
        assert!(points >= 2 * calls, "{act:?}: {points}");
    }
}

#[tokio::test]
#[ignore = "needs Garage 2.5"]
async fn a_key_works_without_an_operator_and_after_the_cleanup_has_freed_its_object() {
    let Some(stand) = Stand::new().await else { return };
    let app = stand.start();
    stand.create(json!({"secretTemplate": {"includeBucketName": true}}));
    stand.until("ready", || stand.is_settled()).await;
    let secret = stand.secret();
    app.shutdown().await;
    assert_eq!(curl(&secret, Some("page")).await, " 200");
    for count in [1, 0] {
        let freed = routewright::cli::cleanup::release_keys(&stand.server.client(), &[]).await;
        assert_eq!((freed.unwrap(), &stand.secret()), (count, &secret));
    }
    stand.server.delete("GarageKey", "web", "app");
    assert_eq!(stand.object(), None);
    assert_eq!(curl(&secret, None).await, "page 200");
}
