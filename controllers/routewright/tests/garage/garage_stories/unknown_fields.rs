//! Fields that no type has: misspelt ones of buckets, keys, clusters and grants, and `webApi.scheme`.

use serde_json::{Value, json};

use super::world::*;
use crate::support::*;

/// The texts of the Warnings about unknown fields of a kind in namespace `web`.
fn warnings(story: &Story, kind: &str) -> Vec<String> {
    let events = story.server.list("Event", "web").into_iter();
    events
        .filter(|e| e["reason"] == "UnknownField" && e["type"] == "Warning" && e["regarding"]["kind"] == kind)
        .map(|event| event["note"].as_str().unwrap().to_owned())
        .collect()
}

fn object(kind: &str, name: &str, spec: Value) -> Value {
    json!({
        "apiVersion": "garage.rajsingh.info/v1beta1", "kind": kind,
        "metadata": {"namespace": "web", "name": name}, "spec": spec,
    })
}

#[tokio::test(start_paused = true)]
async fn each_kind_names_its_unknown_fields_once_and_works_without_them() {
    let world = World::new();
    let mut cluster = handle();
    cluster["spec"]["webApi"]["rootDomian"] = json!(".example.test");
    let bucket = blog_with(json!({"deletePolicy": "Retain", "quota": {"maxSize": "1Gi"}}));
    let key = json!({
        "clusterRef": {"name": "garage"}, "expireAt": "2020-01-01T00:00:00Z",
        "bucketPermissions": [{"bucketRef": {"name": "blog"}, "reed": true, "write": true}],
    });
    let server = server(false);
    for object in [token(TOKEN), cluster, bucket, object("GarageKey", "blog", key)] {
        put(&server, object);
    }
    let mut options = flags();
    options.enable_garage_keys = true;
    let mut story = Story::beside(server, &options, Some(world.access())).await;
    after(&mut story, 30).await;
    for (kind, name, fields) in [
        (
            "GarageCluster",
            "garage",
            "spec.webApi.rootDomian is unknown (nearest known field: rootDomain)",
        ),
        (
            "GarageBucket",
            "blog",
            "spec.deletePolicy is unknown (nearest known field: deletionPolicy), \
             spec.quota is unknown (nearest known field: quotas)",
        ),
        (
            "GarageKey",
            "blog",
            "spec.bucketPermissions[0].reed is unknown (nearest known field: read), \
             spec.expireAt is unknown (nearest known field: expiresAt)",
        ),
    ] {
        let message = format!("Routewright ignores a part of the spec: {fields}");
        let ready = ready_of(story.server.get(kind, "web", name).as_ref());
        assert!(ready.starts_with("True/") && ready.ends_with(&message), "{ready}");
        assert_eq!(warnings(&story, kind), [message]);
    }
    assert_eq!(after(&mut story, 1000).await, NOTHING);
    assert_eq!(writes(story.restart(&options).await), NOTHING);

    story.edit(json!({"spec": {"deletePolicy": null, "quota": null}}));
    story.settle().await;
    assert_eq!(ready(&story), "True/BucketReady: Garage holds what is wanted");
}

#[tokio::test(start_paused = true)]
async fn a_cluster_with_tiers_is_warned_of_misspellings_only() {
    let mut story = World::new().story([token(TOKEN), tiers()]).await;
    story.settle().await;
    let change =
        json!({"spec": {"replication": {"factor": 3}, "admin": {"metricsTokenSecretRef": {}}, "webAPI": {}}});
    story.server.edit("GarageCluster", "web", "garage", change);
    assert_eq!(written(&mut story).await, ["EVENT Warning UnknownField"]);
    assert_eq!(
        warnings(&story, "GarageCluster"),
        ["Routewright ignores a part of the spec: spec.webAPI is unknown (nearest known field: webApi)"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_misspelt_grant_permits_nothing_and_says_so_until_it_is_corrected() {
    let world = World::new();
    let mut bucket = blog_with(json!({"clusterRef": {"name": "garage", "namespace": "web"}}));
    bucket["metadata"]["namespace"] = json!("storage");
    let from =
        ["GarageBucket", "GarageReplication"].map(|kind| json!({"kind": kind, "namespace": "storage"}));
    let spec = json!({"from": from, "too": [{"kind": "GarageBucket", "name": "reports"}]});
    let grant = object("GarageReferenceGrant", "typo", spec);
    let mut story = world.story([token(TOKEN), handle(), grant, bucket]).await;
    story.settle().await;
    let says = |story: &Story| ready_of(story.server.get("GarageBucket", "storage", "blog").as_ref());
    let flaw = "permits nothing, because spec.too is unknown (nearest known field: to)";
    assert!(
        says(&story).starts_with("False/GrantDenied: ") && says(&story).contains(flaw),
        "{}",
        says(&story)
    );
    assert_eq!(after(&mut story, 1000).await, NOTHING);
    assert_eq!(
        warnings(&story, "GarageReferenceGrant"),
        [format!("this grant {flaw}; correct or remove the field")]
    );
    assert_eq!(world.calls(), NOTHING);

    story.server.edit(
        "GarageReferenceGrant",
        "web",
        "typo",
        json!({"spec": {"too": null}}),
    );
    story.settle().await;
    assert!(says(&story).starts_with("True/"), "{}", says(&story));
}

#[tokio::test(start_paused = true)]
async fn a_grant_that_may_cover_more_than_was_meant_gets_a_warning() {
    let keys = json!([{"kind": "GarageKey", "namespace": "storage"}]);
    let from = json!([{"kind": "GarageBucket", "namespace": "storage"}]);
    let grants = [
        ("empty", json!({"from": from, "to": []})),
        ("all", json!({"from": from})),
        (
            "named",
            json!({"from": keys, "to": [{"kind": "GarageBucket", "name": "blog"}]}),
        ),
        ("no-name", json!({"from": keys, "to": [{"kind": "GarageBucket"}]})),
        ("no-to", json!({"from": keys})),
    ];
    let grants = grants.map(|(name, spec)| object("GarageReferenceGrant", name, spec));
    let mut story = World::new()
        .story([token(TOKEN), handle()].into_iter().chain(grants))
        .await;
    after(&mut story, 1000).await;
    let events = story.server.list("Event", "web").into_iter();
    let mut warned: Vec<_> = events
        .filter(|event| event["reason"] == "GrantCoversAll" && event["type"] == "Warning")
        .map(|event| event["regarding"]["name"].clone())
        .collect();
    warned.sort_by_key(Value::to_string);
    assert_eq!(warned, ["empty", "no-name", "no-to"]);
}

#[tokio::test(start_paused = true)]
async fn the_url_of_a_website_has_the_scheme_of_the_cluster() {
    let mut story = World::new().ready(blog()).await;
    for (scheme, url) in [
        ("https", "https://blog.site.test"),
        ("ftp", "http://blog.site.test"),
    ] {
        let change = json!({"spec": {"webApi": {"scheme": scheme}}});
        story.server.edit("GarageCluster", "web", "garage", change);
        story.settle().await;
        assert_eq!(story.bucket()["status"]["websiteUrl"], url);
        assert_eq!(writes(story.restart(&flags()).await), NOTHING);
    }
    assert_eq!(
        warnings(&story, "GarageCluster"),
        ["Routewright ignores a part of the spec: spec.webApi.scheme is neither http nor https"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_stray_field_in_one_entry_of_a_grant_cuts_off_no_other_tenant() {
    let mut bucket = blog_with(json!({"clusterRef": {"name": "garage", "namespace": "web"}}));
    bucket["metadata"]["namespace"] = json!("storage");
    let spec = json!({"description": "all teams", "from": [
        {"kind": "GarageBucket", "namespace": "storage"},
        {"kind": "GarageBucket", "namespace": "new", "group": "garage.rajsingh.info"},
    ]});
    let grant = object("GarageReferenceGrant", "teams", spec);
    let mut story = World::new().story([token(TOKEN), handle(), grant, bucket]).await;
    after(&mut story, 30).await;
    let ready = ready_of(story.server.get("GarageBucket", "storage", "blog").as_ref());
    assert!(ready.starts_with("True/"), "{ready}");
    let warned = warnings(&story, "GarageReferenceGrant").concat();
    assert!(
        warned.contains("spec.from[1] permits nothing, because spec.from[1].group is unknown"),
        "{warned}"
    );
}
