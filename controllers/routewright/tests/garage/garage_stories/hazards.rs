//! Stories of settings that would stop Garage: in a spec, left by an earlier version, and brought along by an adoption.

use routewright_garage::{
    admin::{BucketId, BucketUpdate, Call, GarageAdmin as _, WebsiteUpdate},
    bucket::KEPT_ANNOTATION,
};
use serde_json::{Value, json};

use super::world::*;
use crate::support::*;

const FATAL: &str = "not found.html";
const REFUSED: &str = "False/InvalidRules: spec.website.errorDocument: ";

fn held(world: &World) -> Value {
    json!(world.garage.all_buckets().pop().unwrap().website_config)
}

/// Writes past the operator, as an S3 client or an earlier version does.
async fn store(world: &World, id: &BucketId, website: Value, lifecycle: Value) {
    let update = BucketUpdate {
        website: Some(WebsiteUpdate::Enable(serde_json::from_value(website).unwrap())),
        lifecycle_rules: serde_json::from_value(lifecycle).unwrap(),
        ..BucketUpdate::default()
    };
    world.garage.update_bucket(id, &update).await.unwrap();
    world.calls();
}

#[tokio::test(start_paused = true)]
async fn a_fatal_error_document_is_refused_while_the_last_valid_one_and_the_rest_of_the_spec_apply() {
    let world = World::new();
    let first = blog_with(json!({"website": {"enabled": true, "errorDocument": FATAL}}));
    let mut story = world.story([token(TOKEN), handle(), first]).await;
    assert!(ready(&story).starts_with(REFUSED), "{}", ready(&story));
    assert_eq!(
        held(&world),
        json!({"indexDocument": "index.html", "errorDocument": null})
    );
    for (website, begins, index) in [
        (json!({"errorDocument": "404.html"}), "True/", "index.html"),
        (
            json!({"errorDocument": "<404>.html", "indexDocument": "home.html"}),
            REFUSED,
            "home.html",
        ),
    ] {
        story.edit(json!({"spec": {"website": website}}));
        story.settle().await;
        assert!(ready(&story).starts_with(begins), "{}", ready(&story));
        assert_eq!(
            held(&world),
            json!({"indexDocument": index, "errorDocument": "404.html"})
        );
    }
    world.calls();
    assert_eq!(after(&mut story, 1200).await, NOTHING);
    assert_eq!(world.garage.writes(), []);
    assert_eq!(events(&story, "web", "UnsafeSettingsRemoved"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_stored_error_document_goes_also_under_a_refused_spec_and_a_waiting_deletion() {
    for (spec, is_deleted, begins) in [
        (json!({"website": {"errorDocument": FATAL}}), false, REFUSED),
        (json!({"globalAlias": "no"}), false, "False/InvalidAlias"),
        (json!({}), true, "False/BucketNotEmpty"),
    ] {
        // Given the website and the status that an earlier version wrote
        let world = World::new();
        let mut story = world.ready(blog()).await;
        let id = world.only().await.id;
        world.garage.set_content(&id, 1, 1);
        story.edit(json!({"spec": spec}));
        if is_deleted {
            delete(&story);
        }
        story.settle().await;
        story.stop().await;
        let website = json!({"indexDocument": "index.html", "errorDocument": FATAL});
        store(&world, &id, website.clone(), Value::Null).await;
        story.bucket_status(json!({"websiteConfig": website}));
        // When the operator starts, then only that document goes
        story.restart(&flags()).await;
        after(&mut story, 120).await;
        assert_eq!(
            held(&world),
            json!({"indexDocument": "index.html", "errorDocument": null}),
            "{begins}"
        );
        assert!(ready(&story).starts_with(begins), "{}", ready(&story));
        let told = events(&story, "web", "UnsafeSettingsRemoved");
        assert!(told.len() == 1 && told[0].contains(FATAL), "{told:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_adoption_and_each_later_check_remove_fatal_settings_and_keep_their_neighbours() {
    let rule = |field: &str| json!({"Condition": {"KeyPrefixEquals": "old/"}, "Redirect": {"HttpRedirectCode": 301, field: "new/"}});
    let (fatal, harmless) = (rule("ReplaceKeyPrefixWith"), rule("ReplaceKeyWith"));
    let website =
        json!({"indexDocument": "home.html", "errorDocument": FATAL, "routingRules": [fatal, harmless]});
    let expire = |days: i64| json!([{"Status": "Enabled", "Expiration": {"Days": days}, "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 2}}]);
    let world = World::new();
    let id = world.garage.create_bucket("blog").await.unwrap().id;
    let mut object = blog();
    object["spec"] = json!({"clusterRef": {"name": "garage"}, "bucketId": id.as_str()});
    let check = || {
        let expected =
            json!({"indexDocument": "home.html", "errorDocument": null, "routingRules": [harmless]});
        assert_eq!(held(&world), expected);
        assert_eq!(
            json!(world.garage.all_buckets()[0].lifecycle_rules),
            expire(i32::MAX.into())
        );
        assert_eq!(world.garage.writes(), [Call::UpdateBucket]);
    };

    store(&world, &id, website.clone(), expire(1 << 62)).await;
    let mut story = world.story([token(TOKEN), handle(), object]).await;
    assert!(ready(&story).starts_with("True/"), "{}", ready(&story));
    assert_eq!(
        story.bucket()["metadata"]["annotations"][KEPT_ANNOTATION],
        "website.enabled,website.indexDocument,website.routingRules,lifecycle"
    );
    let told = events(&story, "web", "UnsafeSettingsRemoved");
    assert!(
        told[0].contains(FATAL) && told[0].contains("ReplaceKeyPrefixWith"),
        "{told:?}"
    );
    check();

    store(&world, &id, website, expire(1 << 62)).await;
    after(&mut story, 1200).await;
    check();
}
