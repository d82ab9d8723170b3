//! Runs the real garage-operator 0.7.5 beside Routewright. docs/src/how-to/migration.md warns of the results.
//! Stories with a scripted operator live in `buckets/companion.rs`.
//!
//! Build `./cmd` of garage-operator's tag v0.7.5. Set `GARAGE_OPERATOR_BIN` to that binary and `GARAGE_OPERATOR_CRDS` to the
//! folder `config/crd/bases` of its source, and run `cargo e2e test garage_operator --ignored`. The binary runs without its
//! webhooks, against a Garage that it does not manage.

use std::time::Duration;

use routewright_e2e::base::audit::Mark;
use routewright_e2e::base::sh::Process;
use routewright_e2e::base::wait;
use routewright_e2e::install::garage::{ADMIN, Garage, GarageOptions};
use routewright_e2e::install::operator::Operator;
use routewright_e2e::scenario::stage::{GARAGE, Kind, SOON, Stage};
use routewright_e2e::{Result, Scenario, scenario};
use serde_json::{Value, json};

const BUCKET: &str = "GarageBucket";
const BUCKET_CRD: &str = "garagebuckets.garage.rajsingh.info";
const THEIRS: &str = "garagebucket.garage.rajsingh.info/finalizer";
const KEY: &str = "GarageKey";
const GRANT: &str = "GarageReferenceGrant";
const ACCOUNT: &str = "garage-operator";
/// If garage-operator deletes a key first, Routewright finds neither key nor bucket, just as in a wrong Garage.
const WAIT_FOR_WITNESS: Duration = Duration::from_mins(5);

fn read_variable(name: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set: see the head of garage_operator.rs"))
}

/// Replaces our CRDs by garage-operator's. Only the storage versions are used, so no conversion webhook is needed.
fn install_crds(s: &Scenario) -> Result<()> {
    for file in std::fs::read_dir(read_variable("GARAGE_OPERATOR_CRDS")).unwrap() {
        let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
        let mut crd: Value = serde_saphyr::from_str(&text).unwrap();
        crd["spec"]["conversion"] = json!({"strategy": "None"});
        s.cluster.apply(&crd.to_string())?;
    }
    s.cluster.established()
}

async fn start_theirs(s: &Scenario) -> Result<Process> {
    s.cluster
        .kubectl(["-n", s.ns(), "create", "serviceaccount", ACCOUNT])?;
    let account = format!("--serviceaccount={}:{ACCOUNT}", s.ns());
    s.cluster.kubectl([
        "create",
        "clusterrolebinding",
        ACCOUNT,
        "--clusterrole=cluster-admin",
        &account,
    ])?;
    let kubeconfig = s.cluster.kubeconfig_as(s.ns(), ACCOUNT).await?;
    let words = [
        "env".to_owned(),
        format!("KUBECONFIG={}", kubeconfig.display()),
        read_variable("GARAGE_OPERATOR_BIN"),
        format!("--watch-namespaces={}", s.ns()),
        "--leader-elect=false".to_owned(),
        "--unsafe-allow-no-leader-election".to_owned(),
        "--health-probe-bind-address=0".to_owned(),
    ];
    let node = s.cluster.own_node()?;
    node.spawn(words, &s.cluster.scratch().join("garage-operator.log"))
}

/// Adds our two fields to garage-operator's CRD.
async fn widen_crd(s: &Scenario, stage: &Stage) -> Result<()> {
    let crd = stage.there("CustomResourceDefinition", BUCKET_CRD).await?;
    let mut versions = crd["spec"]["versions"].as_array().unwrap().iter();
    let at = versions.position(|version| version["name"] == "v1beta1").unwrap();
    let patch = ["spec", "status"].map(|part| json!({
        "op": "add", "path": format!("/spec/versions/{at}/schema/openAPIV3Schema/properties/{part}/properties/websiteExposure"),
        "value": {"type": "object", "x-kubernetes-preserve-unknown-fields": true},
    }));
    s.cluster
        .kubectl([
            "patch",
            "crd",
            BUCKET_CRD,
            "--type=json",
            "-p",
            &json!(patch).to_string(),
        ])
        .map(drop)
}

fn build_handle(garage: &Garage, name: &str) -> Value {
    json!({
        "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {"name": name},
        "spec": {"webApi": {"rootDomain": ".example.test"}, "connectTo": {
            "adminApiEndpoint": format!("http://{}", garage.address(ADMIN)),
            "adminTokenSecretRef": {"name": "store-admin-token", "key": "token"},
        }},
    })
}

fn build_exposure() -> Value {
    let mut exposure = Kind::Ingress.exposure(&[], json!({}));
    exposure["backendRef"] = json!({"name": "store", "port": 3902});
    exposure
}

/// Waits until garage-operator has the bucket ready, and returns the object.
async fn await_theirs(stage: &Stage, name: &str) -> Result<Value> {
    let is_theirs = |bucket: &Value| {
        bucket["metadata"]["finalizers"]
            .as_array()
            .is_some_and(|names| names.contains(&json!(THEIRS)))
            && bucket["status"]["managedGlobalAlias"] == name
            && bucket["status"]["conditions"]
                .to_string()
                .contains("Bucket is ready")
    };
    stage
        .until("ready by garage-operator", BUCKET, name, |bucket| {
            is_theirs(bucket).then(|| bucket.clone())
        })
        .await
}

async fn count_in_garage(garage: &Garage, call: &str) -> Result<usize> {
    Ok(garage.admin("GET", call, None).await?.as_array().unwrap().len())
}

fn build_object(kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

fn build_key(name: &str, mut spec: Value) -> Value {
    spec["clusterRef"] = json!({"name": GARAGE});
    // garage-operator knows no S3 address of a Garage that it does not manage.
    spec["secretTemplate"] = json!({"includeEndpoint": false});
    build_object(KEY, name, spec)
}

/// `before` and `secret` are the GarageKey `app` and its Secret as Routewright alone left them.
async fn check_keys(stage: &Stage, garage: &Garage, before: &Value, secret: &Value) -> Result<()> {
    // When garage-operator finds our key, then it keeps the credentials, and removes our marker and our fields
    let is_theirs = |key: &Value| key["status"]["keyId"].is_string().then(|| key.clone());
    let key = stage.until("taken over", KEY, "app", is_theirs).await?;
    let finalizers = json!([
        before["metadata"]["finalizers"][0],
        "garagekey.garage.rajsingh.info/finalizer"
    ]);
    assert_eq!(key["metadata"]["finalizers"], finalizers);
    assert_eq!(
        (key["spec"].get("rotation"), key["spec"].get("deletionPolicy")),
        (None, None)
    );
    let listed = garage.admin("GET", "/v2/ListKeys", None).await?;
    assert_eq!(listed.as_array().unwrap().len(), 1, "{listed}");
    assert_eq!(
        (&listed[0]["id"], &listed[0]["name"]),
        (&before["status"]["accessKeyId"], &json!("app"))
    );
    let now = stage.there("Secret", "app").await?;
    for entry in ["access-key-id", "secret-access-key"] {
        assert!(
            now["data"][entry].is_string() && now["data"][entry] == secret["data"][entry],
            "{entry}"
        );
    }

    // When both operators see a new key, then neither creates it
    stage.apply(build_key("new", json!({}))).await?;
    let is_refused = |key: &Value| {
        key["status"]["conditions"]
            .to_string()
            .contains("cannot derive key material")
            .then_some(())
    };
    stage
        .until("refused by garage-operator", KEY, "new", is_refused)
        .await?;
    assert_eq!(count_in_garage(garage, "/v2/ListKeys").await?, 1);
    assert!(stage.get("Secret", "new").await?.is_none());

    // When our former key is deleted, then the object goes, and the key leaves Garage in spite of Retain
    stage.delete(KEY, "app").await?;
    stage.gone_within(KEY, "app", WAIT_FOR_WITNESS + SOON).await?;
    assert_eq!(count_in_garage(garage, "/v2/ListKeys").await?, 0);
    Ok(())
}

async fn check_grant(stage: &Stage, ours: &Operator) -> Result<()> {
    // When garage-operator finds a grant, then it alone writes the status, and no finalizer holds the grant
    let has_status = |grant: &Value| {
        grant["status"]["conditions"]
            .to_string()
            .contains("GrantPresent")
            .then(|| grant.clone())
    };
    let grant = stage
        .until("reported by garage-operator", GRANT, "team", has_status)
        .await?;
    assert_eq!(grant["metadata"].get("finalizers"), None);
    assert_eq!(
        grant["spec"],
        json!({"from": [{"kind": KEY, "namespace": "team"}]})
    );
    let asked = stage.asked(ours, Mark::START)?;
    assert!(
        !asked
            .iter()
            .any(|r| r.is_write() && r.resource.starts_with("garagereferencegrants")),
        "{asked:#?}"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs GARAGE_OPERATOR_BIN and GARAGE_OPERATOR_CRDS"]
async fn beside_the_real_garage_operator_no_bucket_is_lost_or_doubled() {
    if std::env::var_os("GARAGE_OPERATOR_BIN").is_none() {
        return routewright_e2e::base::skip::report_skip("garage_operator", "GARAGE_OPERATOR_BIN");
    }
    scenario("beside_the_real_garage_operator_no_bucket_is_lost_or_doubled", async |s| {
        // Given Routewright alone with an exposed bucket
        let stage = Stage::new(&s).await?;
        let garage = Garage::deploy(s.cluster, s.ns(), "store", &GarageOptions::default()).await?;
        let values = json!({"ingress": {"enabled": true}, "garageBuckets": {"enabled": true}, "garageKeys": {"enabled": true}, "watchNamespaces": [s.ns()]});
        let ours = Operator::process(s.cluster, values).await?;
        stage.apply(build_handle(&garage, GARAGE)).await?;
        stage.new_bucket("first", &build_exposure()).await?;
        stage.there("Ingress", "first-website").await?;
        // And a key and a grant
        stage.apply(build_key("app", json!({"deletionPolicy": "Retain", "rotation": {"overlap": "1h"}}))).await?;
        stage.apply(build_object(GRANT, "team", json!({"from": [{"kind": KEY, "namespace": "team"}]}))).await?;
        let is_ready = |key: &Value| (key["status"]["phase"] == "Ready").then(|| key.clone());
        let key = stage.until("ready", KEY, "app", is_ready).await?;
        let secret = stage.there("Secret", "app").await?;
        stage.calm(&ours).await?;
        let id = garage.bucket_id("first").await?;

        // When garage-operator's CRDs replace ours, then the API server refuses the field
        install_crds(&s)?;
        let refused = wait::eventually("the field is refused", SOON, || async {
            stage.new_bucket("first", &build_exposure()).await.err().ok_or_else(|| "accepted".to_owned())
        })
        .await?;
        assert!(refused.to_string().contains("websiteExposure"), "{refused}");

        // When a handle is created under these CRDs, then the API server refuses our status
        let mark = stage.mark()?;
        stage.apply(build_handle(&garage, "early")).await?;
        wait::eventually("the status is refused", SOON, || async {
            let asked = stage.asked(&ours, mark).map_err(|e| e.to_string())?;
            asked.iter().any(|r| r.name == "early" && r.code == 422).then_some(()).ok_or_else(|| format!("{asked:?}"))
        })
        .await?;

        // When garage-operator starts, then it keeps the bucket, and the site's Ingress goes with the field
        let _theirs = start_theirs(&s).await?;
        let first = await_theirs(&stage, "first").await?;
        assert_eq!(first["status"]["bucketId"], id);
        assert_eq!(first["spec"].get("websiteExposure"), None);
        stage.gone("Ingress", "first-website").await?;

        // When a handle carries its finalizer, then a change costs us no write
        stage.until("running", "GarageCluster", "early", |handle| (handle["status"]["phase"] == "Running").then_some(())).await?;
        stage.calm(&ours).await?;
        let mark = stage.mark()?;
        let changed = stage.merge("GarageCluster", "early", json!({"spec": {"webApi": {"rootDomain": ".other.test"}}})).await?;
        let is_seen = |handle: &Value| (handle["status"]["observedGeneration"] == changed["metadata"]["generation"]).then_some(());
        stage.until("the change is seen", "GarageCluster", "early", is_seen).await?;
        stage.calm(&ours).await?;
        let asked = stage.asked(&ours, mark)?;
        assert!(!asked.iter().any(|r| r.is_write() && r.name == "early"), "{asked:#?}");

        // When the CRD accepts the field and both operators see a new bucket, then garage-operator wins it and removes the field
        widen_crd(&s, &stage).await?;
        wait::eventually("the field is accepted", SOON, || async {
            stage.new_bucket("second", &build_exposure()).await.map_err(|e| e.to_string())
        })
        .await?;
        let second = await_theirs(&stage, "second").await?;
        assert_eq!(second["spec"].get("websiteExposure"), None);
        assert_eq!(second["status"]["bucketId"], garage.bucket_id("second").await?);

        // When the field is set again, then the Ingress comes, and the two operators contest the status
        stage.new_bucket("second", &build_exposure()).await?;
        stage.there("Ingress", "second-website").await?;
        let quota = std::cell::Cell::new(0);
        wait::eventually("an event reports the contest", SOON, || async {
            quota.set(quota.get() + 1);
            let patch = json!({"spec": {"quotas": {"maxObjects": quota.get()}}});
            stage.merge(BUCKET, "second", patch).await.map_err(|e| e.to_string())?;
            let words = ["-n", s.ns(), "get", "events", "--field-selector=involvedObject.name=second"];
            let events = s.cluster.kubectl(words).map_err(|e| e.to_string())?;
            ["StatusContested", "StatusOwnedByAnother"].iter().any(|reason| events.contains(reason)).then_some(()).ok_or(events)
        })
        .await?;
        assert!(stage.get("Ingress", "second-website").await?.is_some());

        // When the objects are deleted, then no finalizer holds them
        assert_eq!(count_in_garage(&garage, "/v2/ListBuckets").await?, 2);
        for name in ["first", "second"] {
            stage.delete(BUCKET, name).await?;
            stage.gone(BUCKET, name).await?;
        }
        assert_eq!(count_in_garage(&garage, "/v2/ListBuckets").await?, 0);

        check_keys(&stage, &garage, &key, &secret).await?;
        check_grant(&stage, &ours).await
    })
    .await;
}
