//! Stories of a real site in Garage: its routing rules and fallback, its settings at an adoption, and its gauges.

use std::{collections::BTreeSet, path::Path};

use routewright::app::Options;
use routewright_garage::{
    admin::{AdminErrorClass, BucketQuotas, BucketUpdate, Call, GarageAdmin as _, WebsiteUpdate},
    bucket::{KEPT_ANNOTATION, RULES_ANNOTATION, WantedBucket, drive},
    testing::{FakeOwner, Fault, KillableAdmin, KillableOwner, Points},
};
use serde_json::{Value, json};

use super::world::*;
use crate::{
    key_objects::{key_flags, key_in, published, rotation_request},
    support::*,
};

fn moved() -> Value {
    json!({"Condition": {"KeyPrefixEquals": "old"}, "Redirect": {"HttpRedirectCode": 301, "ReplaceKeyWith": "new.html"}})
}

fn fallback() -> Value {
    json!({"Condition": {"HttpErrorCodeReturnedEquals": 404}, "Redirect": {"HttpRedirectCode": 200, "ReplaceKeyWith": "app.html"}})
}

fn with_rules() -> Value {
    let rule = json!({"condition": {"keyPrefixEquals": "old"}, "redirect": {"replaceKeyWith": "new.html", "httpRedirectCode": 301}});
    blog_with(json!({"website": {"enabled": true, "routingRules": [rule], "fallbackDocument": "app.html"}}))
}

fn held(world: &World) -> Value {
    let info = world.garage.all_buckets().pop().unwrap();
    json!({"website": info.website_config, "quotas": info.quotas})
}

async fn edit_spec(story: &mut Story, spec: Value) {
    story.edit(json!({"spec": spec}));
    story.settle().await;
}

/// Creates a site with every setting, and returns an object that names only its id.
async fn create_legacy(world: &World) -> Value {
    let id = world.garage.create_bucket("blog").await.unwrap().id;
    let website =
        json!({"indexDocument": "home.html", "errorDocument": "404.html", "routingRules": [moved()]});
    let update = BucketUpdate {
        website: Some(WebsiteUpdate::Enable(serde_json::from_value(website).unwrap())),
        quotas: Some(BucketQuotas {
            max_size: Some(1000),
            max_objects: Some(10),
        }),
        ..BucketUpdate::default()
    };
    world.garage.update_bucket(&id, &update).await.unwrap();
    world.calls();
    let mut object = blog();
    object["spec"] = json!({"clusterRef": {"name": "garage"}, "bucketId": id.as_str()});
    object
}

#[tokio::test(start_paused = true)]
async fn routing_rules_and_the_fallback_follow_their_own_fields_and_cost_no_write_while_they_match() {
    let world = World::new();
    let mut story = world.ready(with_rules()).await;
    assert_eq!(after(&mut story, 1200).await, NOTHING);
    assert_eq!(world.garage.writes(), []);
    for (website, rules, record) in [
        (
            json!({"errorDocument": "404.html"}),
            json!([moved(), fallback()]),
            json!("routing,fallback"),
        ),
        (
            json!({"routingRules": null}),
            json!([fallback()]),
            json!("fallback"),
        ),
        (json!({"fallbackDocument": null}), Value::Null, Value::Null),
    ] {
        edit_spec(&mut story, json!({"website": website})).await;
        assert_eq!(held(&world)["website"]["routingRules"], rules);
        assert_eq!(
            story.bucket()["metadata"]["annotations"][RULES_ANNOTATION],
            record
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_invalid_rule_leaves_the_old_ones_and_an_old_garage_is_named() {
    let world = World::new();
    let mut story = world.ready(with_rules()).await;
    edit_spec(
        &mut story,
        json!({"website": {"routingRules": [{"redirect": {"replaceKeyPrefixWith": "a"}}]}}),
    )
    .await;
    assert!(
        ready(&story).starts_with("False/InvalidRules: spec.website.routingRules[0].redirect."),
        "{}",
        ready(&story)
    );
    assert_eq!(
        held(&world)["website"]["routingRules"],
        json!([moved(), fallback()])
    );

    let old = World::new();
    old.garage.ignore_rules(true);
    let story = old.story([token(TOKEN), handle(), with_rules()]).await;
    assert!(
        ready(&story).starts_with("False/RulesNotKept: spec.website.routingRules: "),
        "{}",
        ready(&story)
    );
    assert_eq!(story.bucket()["status"]["websiteEnabled"], true);
}

#[tokio::test(start_paused = true)]
async fn an_adopted_bucket_keeps_each_setting_until_the_spec_names_it() {
    let world = World::new();
    let object = create_legacy(&world).await;
    let mut expected = held(&world);
    let mut story = world.story([token(TOKEN), handle(), object]).await;
    assert!(!world.garage.writes().contains(&Call::UpdateBucket));
    let listed = "website.enabled, website.indexDocument, website.errorDocument, website.routingRules, quotas.maxSize, quotas.maxObjects";
    assert!(
        ready(&story).starts_with("True/") && ready(&story).contains(listed),
        "{}",
        ready(&story)
    );
    assert!(events(&story, "web", "SettingsKept")[0].contains(listed));
    assert_eq!(writes(story.restart(&flags()).await), NOTHING);

    // The API server adds indexDocument: index.html here.
    edit_spec(
        &mut story,
        json!({"website": {"enabled": true, "fallbackDocument": "app.html"}, "quotas": {"maxObjects": 20}}),
    )
    .await;
    expected["website"]["routingRules"] = json!([moved(), fallback()]);
    expected["quotas"]["maxObjects"] = json!(20);
    assert_eq!(held(&world), expected);

    edit_spec(
        &mut story,
        json!({"website": {"fallbackDocument": null}, "quotas": null}),
    )
    .await;
    expected["website"]["routingRules"] = json!([moved()]);
    expected["quotas"]["maxObjects"] = Value::Null;
    assert_eq!(held(&world), expected);

    edit_spec(&mut story, json!({"website": null})).await;
    assert_eq!(held(&world)["website"], Value::Null);
    assert_eq!(
        story.bucket()["metadata"]["annotations"][KEPT_ANNOTATION],
        "quotas.maxSize"
    );
}

#[tokio::test(start_paused = true)]
async fn a_spec_can_switch_off_the_website_of_a_bucket_that_it_adopts() {
    let world = World::new();
    let mut object = create_legacy(&world).await;
    object["spec"]["website"] = json!({"enabled": false});
    world.story([token(TOKEN), handle(), object]).await;
    assert_eq!(held(&world)["website"], Value::Null);
}

#[tokio::test(start_paused = true)]
async fn a_kill_at_any_point_of_an_adoption_destroys_nothing() {
    for kill_at in 0.. {
        let world = World::new();
        let wanted = WantedBucket::of(
            &serde_json::from_value(create_legacy(&world).await).unwrap(),
            None,
        );
        let before = held(&world);
        let owner = FakeOwner::new();
        let points = &Points::new(Some(kill_at));
        let admin = KillableAdmin {
            inner: &world.garage,
            points,
        };
        let recorder = KillableOwner {
            inner: &owner,
            points,
        };
        let mut known = owner.known();
        let first = tokio::time::timeout(
            std::time::Duration::from_secs(1),
            drive(&admin, &recorder, &wanted, &mut known),
        )
        .await;
        drive(&world.garage, &owner, &wanted, &mut owner.known())
            .await
            .unwrap();
        assert_eq!(held(&world), before, "{kill_at}");
        if first.is_ok_and(|end| end.is_ok()) {
            return assert!(kill_at >= 6, "{kill_at}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_quota_an_unreachable_garage_and_a_lost_bucket_reach_the_gauges() {
    let world = World::new();
    let mut story = world
        .ready(blog_with(json!({"quotas": {"maxObjects": 1000}})))
        .await;
    let id = world.only().await.id;
    let expect = async |story: &mut Story, series: &str| {
        after(story, 400).await;
        let metrics = story.metrics();
        assert!(metrics.contains(&format!("{series} 1\n")), "{series}\n{metrics}");
    };
    world.garage.set_content(&id, 999, 1);
    expect(&mut story, r#"garage_quotas{state="QuotaNearlyFull"}"#).await;
    world.garage.set_content(&id, 1000, 1);
    expect(&mut story, r#"garage_quotas{state="QuotaFull"}"#).await;
    assert_eq!(events(&story, "web", "QuotaFull").len(), 1);
    world.shut(true);
    expect(&mut story, r#"garage_clusters{reason="AdminAPIUnreachable"}"#).await;
    world.shut(false);
    world.garage.lose(&id);
    expect(&mut story, r#"garage_buckets{reason="BucketLost"}"#).await;
}

/// Replaces the whole object but for its status, as `kubectl replace` and Argo CD's `Replace=true` do.
async fn replace(story: &mut Story, object: &Value) {
    story.server.update(object.clone());
    story.settle().await;
}

#[tokio::test(start_paused = true)]
async fn a_replaced_object_keeps_the_settings_of_its_adoption() {
    let world = World::new();
    let object = create_legacy(&world).await;
    let expected = held(&world);
    let mut story = world.story([token(TOKEN), handle(), object.clone()]).await;
    let annotations = story.bucket()["metadata"]["annotations"].clone();
    for is_running in [true, false] {
        if !is_running {
            story.stop().await;
        }
        replace(&mut story, &object).await;
        story.restart(&flags()).await;
        assert_eq!(held(&world), expected);
        assert_eq!(story.bucket()["metadata"]["annotations"], annotations);
        assert!(ready(&story).starts_with("True/"), "{}", ready(&story));
    }

    // The removal of that one annotation is a choice.
    story.edit(json!({"metadata": {"annotations": {KEPT_ANNOTATION: null}}}));
    story.settle().await;
    assert_eq!(held(&world)["website"], Value::Null);
    assert_eq!(story.bucket()["status"]["records"], Value::Null);
}

#[tokio::test(start_paused = true)]
async fn a_replacement_frees_the_old_alias_and_removes_the_rules_that_it_drops() {
    let world = World::new();
    let mut story = world.ready(with_rules()).await;
    replace(&mut story, &blog_with(json!({"globalAlias": "manual"}))).await;
    assert_eq!(world.buckets().await, [["manual"]]);
    assert_eq!(held(&world)["website"]["routingRules"], Value::Null);
}

#[tokio::test(start_paused = true)]
async fn a_replacement_forgets_no_alias_that_the_website_still_holds() {
    let (world, server) = (World::new(), server(true));
    let site = |alias: &str| {
        let exposure = json!({"ingress": {}, "backendRef": {"name": "garage"}});
        blog_with(json!({"globalAlias": alias, "websiteExposure": exposure}))
    };
    for object in [token(TOKEN), handle(), site("one")] {
        put(&server, object);
    }
    let mut options = flags();
    options.enable_ingress = true;
    let mut story = Story::beside(server, &options, Some(world.access())).await;
    for alias in ["two", "three"] {
        replace(&mut story, &site(alias)).await;
    }
    assert_eq!(world.buckets().await, [["one", "three", "two"]]);
    after(&mut story, 200).await;
    assert_eq!(world.buckets().await, [["three"]]);
}

#[tokio::test(start_paused = true)]
async fn an_index_document_with_a_leading_slash_means_the_key_without_it() {
    let world = World::new();
    let website = json!({"enabled": true, "indexDocument": "/home.html"});
    world.ready(blog_with(json!({"website": website}))).await;
    assert_eq!(held(&world)["website"]["indexDocument"], "home.html");
}

/// Returns the object with a route that has a login, or that lacks the field `filters`.
fn with_route(mut object: Value, has_login: bool) -> Value {
    let mut gateway = json!({"parentRefs": [{"name": "public"}]});
    if has_login {
        let login = json!({"group": "example.org", "kind": "Login", "name": "staff"});
        gateway["filters"] = json!([{"type": "ExtensionRef", "extensionRef": login}]);
    }
    object["spec"]["websiteExposure"] = json!({"gateway": gateway, "backendRef": {"name": "garage"}});
    object
}

fn route_flags() -> Options {
    Options {
        enable_gateway_api: true,
        ..flags()
    }
}

async fn start_with_routes(world: &World, site: Value) -> Story {
    let server = server(true);
    for object in [token(TOKEN), handle(), site] {
        put(&server, object);
    }
    Story::beside(server, &route_flags(), Some(world.access())).await
}

#[rustfmt::skip]
const STATELESS: &[&str] = &[
    // Users write these.
    "restore-buckets", "restore-keys", "rotate",
    // Each reconcile restores the finalizers, and the marks of children.
    "garage-bucket", "garage-key", "bucket", "applied-generation", "login-service",
];

/// Collects the string literals of the product that are names under one of its prefixes.
fn collect_names(path: &Path, names: &mut BTreeSet<String>) {
    if let Ok(entries) = path.read_dir() {
        return entries.for_each(|entry| collect_names(&entry.unwrap().path(), names));
    }
    if path.extension().is_none_or(|extension| extension != "rs")
        || path.to_string_lossy().ends_with("tests.rs")
    {
        return;
    }
    let source = std::fs::read_to_string(path)
        .unwrap()
        .replace("{PREFIX}/", "routewright.dev/");
    for text in source.split('"') {
        if let Some(("routewright.dev" | "garage.rajsingh.info", name)) = text.split_once('/')
            && !name.is_empty()
            && !name.starts_with("v1")
            && !name.contains(' ')
        {
            names.insert(text.to_owned());
        }
    }
}

/// A key has its whole state in its status, also during a rotation.
async fn assert_key_needs_no_annotation() {
    let (world, key) = (World::new(), key_in("web", json!({})));
    let mut story = world.story([token(TOKEN), handle(), blog(), key.clone()]).await;
    story.restart(&key_flags()).await;
    let request = rotation_request("now");
    story.server.edit("GarageKey", "web", "app", request.clone());
    story.settle().await;
    let rotated = story.server.get("GarageKey", "web", "app").unwrap();
    assert_eq!(
        rotated["metadata"]["annotations"],
        request["metadata"]["annotations"]
    );
    let before = (published(&story.server, "web"), world.garage.all_keys());
    assert_eq!(before.1.len(), 2);
    replace(&mut story, &key).await;
    story.restart(&key_flags()).await;
    assert_eq!((published(&story.server, "web"), world.garage.all_keys()), before);
}

/// Lists the annotations of buckets that the manual calls stored data.
fn list_stored_annotations() -> BTreeSet<String> {
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../docs/src/reference/stored-formats.md"
    );
    let page = std::fs::read_to_string(path).unwrap();
    let section = page.split("\n## ").find(|one| one.starts_with("Buckets"));
    let rows = section.unwrap().lines();
    rows.filter_map(|row| {
        Some(
            row.strip_prefix("| annotation | `")?
                .split_once('`')?
                .0
                .to_owned(),
        )
    })
    .collect()
}

#[tokio::test(start_paused = true)]
async fn every_annotation_with_state_survives_a_replace() {
    for is_running in [true, false] {
        // Given a bucket whose creation fails
        let new_world = World::new();
        new_world.lacks(&[Call::CreateBucket]);
        let new = start_with_routes(&new_world, blog()).await;
        // And an adopted private site with a fallback, whose old alias cannot be freed
        let old_world = World::new();
        let mut site = create_legacy(&old_world).await;
        site["spec"]["website"] = json!({"enabled": true, "fallbackDocument": "app.html"});
        let mut private = with_route(site.clone(), true);
        private["spec"]["websiteExposure"]["private"] = json!(true);
        let mut old = start_with_routes(&old_world, private).await;
        old_world.lacks(&[Call::RemoveBucketAlias]);
        site["spec"]["globalAlias"] = json!("manual");
        edit_spec(&mut old, json!({"globalAlias": "manual"})).await;

        // And a bound bucket whose emptying has begun. Without the finalizer, a replace would end that object.
        let (last_world, mut preview) = (World::new(), super::emptying::preview());
        preview["metadata"]["finalizers"] = json!([routewright_garage::bucket::FINALIZER]);
        let last = start_with_routes(&last_world, preview.clone()).await;
        super::emptying::fill(&last_world).await;
        last_world.lacks(&[Call::CreateKey]);
        delete(&last);

        let mut seen = BTreeSet::new();
        for (world, mut story, object) in [
            (new_world, new, blog()),
            (last_world, last, preview),
            (old_world, old, with_route(site, false)),
        ] {
            after(&mut story, 400).await;
            let annotations = story.bucket()["metadata"]["annotations"].clone();
            seen.extend(annotations.as_object().unwrap().keys().cloned());
            // When each is replaced, and neither its spec nor Garage tells what the annotations said
            world.lacks(&[Call::GetBucketInfo]);
            if !is_running {
                story.stop().await;
            }
            replace(&mut story, &object).await;
            if !is_running {
                story.restart(&route_flags()).await;
            }
            // Then they return, when the back-off of the failing object is over
            after(&mut story, 40).await;
            assert_eq!(
                story.bucket()["metadata"]["annotations"],
                annotations,
                "{is_running}"
            );
        }
        assert_eq!(seen, list_stored_annotations());
    }

    // Each other name in the sources is known to hold no state of a bucket or key.
    let mut named = BTreeSet::new();
    collect_names(
        &Path::new(env!("CARGO_MANIFEST_DIR")).join("../garage/src"),
        &mut named,
    );
    named.retain(|name| !STATELESS.contains(&name.split_once('/').unwrap().1));
    assert_eq!(
        named,
        list_stored_annotations(),
        "add the name to the stored formats and to this test, or to STATELESS"
    );
    assert_key_needs_no_annotation().await;
}

#[tokio::test(start_paused = true)]
async fn a_replaced_object_still_deletes_the_bucket_of_a_late_creation() {
    // Given a bucket whose first creation was not answered
    let world = World::new();
    world
        .garage
        .fail(Call::CreateBucket, Fault::Before(AdminErrorClass::Timeout));
    let mut story = world.story([token(TOKEN), handle(), blog()]).await;
    after(&mut story, 20).await;
    assert_eq!(phase(&story), "Ready");
    let mut log = world.garage.log().into_iter();
    let (_, reservation) = log.find(|(call, _)| *call == Call::CreateBucket).unwrap();
    // When the object is replaced and deleted, and that creation takes effect
    replace(&mut story, &blog()).await;
    world.garage.create_bucket(&reservation).await.unwrap();
    delete(&story);
    gone(&story).await;
    assert_eq!(world.buckets().await, Vec::<Vec<String>>::new());
}

#[tokio::test(start_paused = true)]
async fn a_private_site_that_is_replaced_without_its_filters_gets_no_open_route() {
    for is_running in [true, false] {
        let world = World::new();
        let mut story = start_with_routes(&world, with_route(blog(), true)).await;
        if !is_running {
            story.stop().await;
        }
        replace(&mut story, &with_route(blog(), false)).await;
        assert!(story.server.delete("HTTPRoute", "web", "blog-website"));
        story.settle().await;
        story.restart(&route_flags()).await;
        assert_eq!(story.route(), None, "{is_running}");
        assert!(story.says().contains("write filters: []"), "{}", story.says());

        // An empty list opens the site, and leaves no mark.
        let mut open = with_route(blog(), false);
        open["spec"]["websiteExposure"]["gateway"]["filters"] = json!([]);
        replace(&mut story, &open).await;
        assert!(story.route().is_some());
        assert!(!story.bucket().to_string().contains("private-website"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_private_site_that_loses_its_filters_and_its_route_gets_no_open_route() {
    let (world, options) = (World::new(), route_flags());
    let mut story = start_with_routes(&world, with_route(blog(), true)).await;
    story.stop().await;
    story.edit(json!({"spec": {"websiteExposure": {"gateway": {"filters": null}}}}));
    assert!(story.server.delete("HTTPRoute", "web", "blog-website"));
    story.restart(&options).await;
    assert!(story.says().contains("write filters: []"), "{}", story.says());
    assert_eq!(story.route(), None);

    for filters in [json!([]), Value::Null] {
        edit_spec(
            &mut story,
            json!({"websiteExposure": {"gateway": {"filters": filters}}}),
        )
        .await;
        assert!(story.says().starts_with("False/NotReady"), "{}", story.says());
    }
}

#[tokio::test(start_paused = true)]
async fn a_bucket_that_waits_for_an_alias_gets_it_when_the_holder_is_deleted() {
    let world = World::new();
    let mut story = world.ready(blog()).await;
    let mut heir = blog_with(json!({"globalAlias": "blog"}));
    heir["metadata"]["name"] = json!("heir");
    put(&story.server, heir);
    let read = |story: &Story| ready_of(story.server.get("GarageBucket", "web", "heir").as_ref());
    story.settle().await;
    assert!(read(&story).starts_with("False/AliasTaken"), "{}", read(&story));
    delete(&story);
    after(&mut story, 60).await;
    assert!(read(&story).starts_with("True/"), "{}", read(&story));
}

#[tokio::test(start_paused = true)]
async fn a_site_behind_a_login_that_is_replaced_by_an_open_manifest_gets_no_open_route() {
    let mut site = with_route(blog(), false);
    site["spec"]["websiteExposure"]["private"] = json!(true);
    site["spec"]["websiteExposure"]["backendRef"] = json!({"name": "login", "port": 4180});
    let world = World::new();
    let mut story = start_with_routes(&world, site).await;
    story.stop().await;
    let mut open = with_route(blog(), false);
    replace(&mut story, &open).await;
    assert!(story.server.delete("HTTPRoute", "web", "blog-website"));
    story.restart(&route_flags()).await;
    assert_eq!(story.route(), None);
    assert!(story.says().contains("write private: false"), "{}", story.says());

    // Neither a manifest without exposure in between nor a web port that the GarageCluster omits opens it.
    let mut straight = open.clone();
    straight["spec"]["websiteExposure"]["private"] = json!(true);
    straight["spec"]["websiteExposure"]["backendRef"]["port"] = json!(8080);
    for manifest in [&blog(), &open, &straight] {
        replace(&mut story, manifest).await;
        assert_eq!(story.route(), None, "{manifest}");
    }

    open["spec"]["websiteExposure"]["private"] = json!(false);
    replace(&mut story, &open).await;
    assert!(story.route().is_some() && !story.bucket().to_string().contains("login-website"));
}
