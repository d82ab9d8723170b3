//! Buckets of two namespaces that want one hostname. `web/blog` and `storage/blog` each have a cluster of their own.

use std::time::Duration;

use serde_json::{Value, json};

use crate::support::*;

const HOST: &str = "blog.site.test";
const TAKEN: &str = "HostnameTaken";
/// Longer than a namespace keeps a hostname without a child.
const HANDOVER: Duration = Duration::from_secs(20);

fn in_storage(mut object: Value) -> Value {
    object["metadata"]["namespace"] = json!("storage");
    object
}

fn on_gateway(name: &str, hostname: &str) -> Value {
    json!({"hostnames": [hostname], "gateway": {"parentRefs": [{"namespace": "infra", "name": name}]}})
}

fn on_class(name: Option<&str>) -> Value {
    json!({"ingress": {"ingressClassName": name}})
}

async fn begin(owner: Value) -> Story {
    Story::begin(true, &both(), [cluster(), in_storage(cluster()), bucket(owner)]).await
}

/// Returns the reason and the message of a bucket's condition.
fn read_condition(story: &Story, namespace: &str, name: &str) -> String {
    let bucket = story.server.get("GarageBucket", namespace, name).unwrap();
    let mut all = bucket["status"]["conditions"].as_array().unwrap().iter();
    let found = all.find(|one| one["type"] == "WebsiteExposed").unwrap();
    format!("{}: {}", found["reason"], found["message"]).replace('"', "")
}

fn is_waiting(story: &Story, namespace: &str) -> bool {
    read_condition(story, namespace, "blog").starts_with(TAKEN)
}

/// Lists the namespaces with a child for a hostname.
fn list_serving(story: &Story, hostname: &str) -> Vec<&'static str> {
    let has_host = |namespace: &&str| {
        let children = ["Ingress", "HTTPRoute"]
            .map(|kind| story.server.list(kind, namespace))
            .concat();
        children.iter().any(|child| {
            let spec = &child["spec"];
            spec["rules"][0]["host"] == hostname
                || spec["hostnames"]
                    .as_array()
                    .is_some_and(|all| all.contains(&json!(hostname)))
        })
    };
    ["web", "storage"].into_iter().filter(has_host).collect()
}

fn edit_rival(story: &Story, exposure: Value) {
    story.server.edit(
        "GarageBucket",
        "storage",
        "blog",
        json!({"spec": {"websiteExposure": exposure}}),
    );
}

#[tokio::test(start_paused = true)]
async fn a_later_claim_waits_and_takes_over_when_the_first_lets_go() {
    let mut redirecting = on_gateway("public", "other.test");
    redirecting["redirectHostnames"] = json!([HOST]);
    let mut on_listener = on_gateway("public", HOST);
    on_listener["gateway"]["parentRefs"][0]["sectionName"] = json!("https");
    for (owner, rival) in [
        (on_gateway("public", HOST), on_gateway("public", HOST)),
        (on_gateway("public", HOST), redirecting.clone()),
        (redirecting, on_listener),
        (on_class(Some("public")), on_class(Some("public"))),
        (on_class(Some("public")), json!({"ingress": {}})),
    ] {
        let mut story = begin(owner).await;
        story.settle().await;
        let before = story.says();
        put(&story.server, in_storage(bucket(rival.clone())));
        assert_eq!(
            story.settle().await,
            [
                "APPLY garagebuckets/status storage/blog -> 200",
                "EVENT Warning HostnameTaken"
            ],
            "{rival}"
        );
        let refusal = read_condition(&story, "storage", "blog");
        assert!(refusal.contains(HOST) && !refusal.contains("web/"), "{refusal}");
        assert_eq!(story.restart(&both()).await, NOTHING);
        story.pass(Duration::from_secs(900)).await;
        assert_eq!((list_serving(&story, HOST), story.says()), (vec!["web"], before));
        story.expose(Value::Null);
        story.pass(HANDOVER).await;
        assert_eq!(list_serving(&story, HOST), ["storage"], "{rival}");
        assert!(!is_waiting(&story, "storage"));
    }
}

#[tokio::test(start_paused = true)]
async fn another_gateway_or_class_is_free_and_no_way_to_the_first() {
    for (owner, apart, moved) in [
        (
            on_gateway("public", HOST),
            on_gateway("inner", HOST),
            on_gateway("public", HOST),
        ),
        (
            on_class(Some("public")),
            on_class(Some("inner")),
            on_class(Some("public")),
        ),
        (on_class(Some("public")), on_class(Some("inner")), on_class(None)),
    ] {
        let mut story = begin(owner).await;
        put(&story.server, in_storage(bucket(apart)));
        story.settle().await;
        assert_eq!(list_serving(&story, HOST), ["web", "storage"]);
        edit_rival(&story, moved);
        story.settle().await;
        let refusal = read_condition(&story, "storage", "blog");
        assert!(
            refusal.starts_with(TAKEN) && refusal.contains("goes on serving"),
            "{refusal}"
        );
        let children = ["Ingress", "HTTPRoute"]
            .map(|kind| story.server.list(kind, "storage"))
            .concat();
        assert!(children[0]["spec"].to_string().contains("inner"), "{children:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_older_bucket_that_adds_the_hostname_waits_and_keeps_its_site() {
    let objects = [
        cluster(),
        in_storage(cluster()),
        in_storage(bucket(on_gateway("public", "old.test"))),
    ];
    let mut story = Story::begin(true, &both(), objects).await;
    story.pass(Duration::from_secs(5)).await;
    put(&story.server, bucket(on_gateway("public", HOST)));
    story.settle().await;
    edit_rival(&story, json!({"redirectHostnames": [HOST]}));
    story.pass(HANDOVER).await;
    assert_eq!(
        [HOST, "old.test"].map(|host| list_serving(&story, host)),
        [["web"], ["storage"]]
    );
    assert!(is_waiting(&story, "storage") && !story.says().contains("also exposed"));
}

#[tokio::test(start_paused = true)]
async fn the_owner_keeps_its_hostname_through_a_deleted_child_and_a_renamed_bucket() {
    let mut story = begin(on_gateway("public", HOST)).await;
    put(&story.server, in_storage(bucket(on_gateway("public", HOST))));
    story.settle().await;
    story.server.delete("HTTPRoute", "web", "blog-website");
    story.pass(HANDOVER).await;
    assert_eq!(list_serving(&story, HOST), ["web"]);
    story.server.delete("GarageBucket", "web", "blog");
    story.pass(Duration::from_secs(5)).await;
    let mut renamed = bucket(on_gateway("public", HOST));
    renamed["metadata"]["name"] = json!("news");
    put(&story.server, renamed);
    story.pass(HANDOVER).await;
    assert_eq!(list_serving(&story, HOST), ["web"]);
}

#[tokio::test(start_paused = true)]
async fn of_two_claims_in_the_same_moment_exactly_one_is_served() {
    let mut story = begin(Value::Null).await;
    let hostnames: Vec<String> = (0..50).map(|number| format!("h{number}.test")).collect();
    for hostname in &hostnames {
        let mut bucket = bucket(on_gateway("public", hostname));
        bucket["metadata"]["name"] = json!(hostname);
        put(&story.server, bucket.clone());
        put(&story.server, in_storage(bucket));
    }
    story.pass(Duration::from_secs(600)).await;
    for hostname in &hostnames {
        let serving = list_serving(&story, hostname);
        let waits = |namespace: &&str| read_condition(&story, namespace, hostname).starts_with(TAKEN);
        let waiting: Vec<_> = ["web", "storage"].into_iter().filter(waits).collect();
        assert!(
            serving.len() == 1 && waiting.len() == 1 && serving != waiting,
            "{hostname}: {serving:?} {waiting:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_claim_that_gets_no_child_does_not_hold_the_hostname() {
    let mut story = begin(Value::Null).await;
    story.server.create(
        json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
        "metadata": {"namespace": "web", "name": "blog-website"}, "spec": {}}),
    );
    story.expose(on_gateway("public", HOST));
    story.settle().await;
    put(&story.server, in_storage(bucket(on_gateway("public", HOST))));
    story.pass(Duration::from_secs(60)).await;
    assert_eq!(list_serving(&story, HOST), ["storage"]);
}

#[tokio::test(start_paused = true)]
async fn a_pair_that_is_already_served_stays_and_both_are_warned() {
    // Given two children for one hostname, as an installation that saw only its own namespace has left them
    let alone = |namespace: &str| routewright::app::Options {
        scope: reconcile_kit::cache::Scope::Namespaces(vec![namespace.into()]),
        ..both()
    };
    let exposed = bucket(on_gateway("public", HOST));
    let objects = [
        cluster(),
        in_storage(cluster()),
        exposed.clone(),
        in_storage(exposed),
    ];
    let mut story = Story::begin(true, &alone("web"), objects).await;
    story.restart(&alone("storage")).await;
    let writes = story.restart(&both()).await;
    assert!(
        writes.iter().all(|line| !line.contains("httproutes")),
        "{writes:?}"
    );
    assert_eq!(
        writes
            .iter()
            .filter(|line| line.contains("Warning HostnameShared"))
            .count(),
        2,
        "{writes:?}"
    );
    for namespace in ["web", "storage"] {
        let condition = read_condition(&story, namespace, "blog");
        assert!(
            condition.contains("is also exposed by") && condition.ends_with("of another namespace"),
            "{condition}"
        );
    }
    story.server.delete("HTTPRoute", "web", "blog-website");
    story.pass(HANDOVER).await;
    assert_eq!(list_serving(&story, HOST), ["web", "storage"]);
    edit_rival(&story, Value::Null);
    story.settle().await;
    assert!(!story.says().contains("also exposed"), "{}", story.says());
}

#[tokio::test(start_paused = true)]
async fn a_hostname_that_leaves_the_spec_passes_on_at_once() {
    for exposure in [json!({"hostnames": ["staging.test"]}), Value::Null] {
        let mut story = begin(on_gateway("public", HOST)).await;
        put(&story.server, in_storage(bucket(on_gateway("public", HOST))));
        story.settle().await;
        story.edit(json!({"spec": {"websiteExposure": exposure}}));
        story.pass(Duration::from_secs(1)).await;
        assert_eq!(list_serving(&story, HOST), ["storage"], "{exposure}");
    }
}
