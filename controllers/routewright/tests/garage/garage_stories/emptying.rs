//! `spec.emptyOnDelete` destroys the contents of a bucket that its object created, and of no other one.

use routewright_garage::{
    admin::{AdminErrorClass, BucketId, Call, GarageAdmin as _, KeyRequest},
    bucket::{RESERVATION_ANNOTATION, reservation_alias},
    testing::Fault,
};
use serde_json::{Value, json};

use super::{adoption::grant, world::*};
use crate::support::*;

const OBJECTS: u64 = 300;
/// The seconds from the announcement to the emptying.
pub(super) const NOTICE: u64 = 60;

pub(super) fn preview() -> Value {
    blog_with(json!({"emptyOnDelete": true}))
}

/// Puts objects and an unfinished upload into the only bucket.
pub(super) async fn fill(world: &World) -> BucketId {
    let id = world.only().await.id;
    world.garage.set_content(&id, OBJECTS, 1);
    world.garage.set_uploads(&id, 1);
    world.calls();
    id
}

pub(super) async fn begin(object: Value) -> (World, Story, BucketId) {
    let world = World::new();
    let story = world.ready(object).await;
    let id = fill(&world).await;
    (world, story, id)
}

pub(super) async fn assert_nothing_left(world: &World, story: &Story, id: &BucketId) {
    gone(story).await;
    assert_eq!(world.garage.all_buckets(), []);
    assert_eq!(world.garage.all_keys(), []);
    assert_eq!(world.garage.count_uploads(id), 0);
}

pub(super) async fn assert_untouched(world: &World, story: &mut Story) {
    after(story, 200).await;
    let bucket = world.only().await;
    assert_eq!((bucket.objects, bucket.unfinished_uploads), (OBJECTS, 1));
    assert_eq!(world.garage.all_keys(), []);
}

#[tokio::test(start_paused = true)]
async fn a_crash_at_any_call_of_an_emptying_leaves_no_bucket_upload_or_key() {
    let (world, story, id) = begin(preview()).await;
    delete(&story);
    assert_nothing_left(&world, &story, &id).await;
    let calls = world
        .calls()
        .iter()
        .position(|call| call == "DeleteBucket")
        .unwrap();
    assert_eq!(calls, 13);
    for call in 0..=calls {
        for death in [Death::Before, Death::After] {
            let (world, mut story, id) = begin(preview()).await;
            world.die_at(call, death);
            delete(&story);
            crash(&mut story).await;
            story.restart(&flags()).await;
            assert_nothing_left(&world, &story, &id).await;
        }
    }
}

/// Waits for the death of the operator.
async fn crash(story: &mut Story) {
    after(story, NOTICE).await;
    eventually(&story.server, "the crash", || {
        story.server.is_killed().then_some(())
    })
    .await;
    story.stop().await;
    story.server.revive();
}

#[tokio::test(start_paused = true)]
async fn a_user_who_stops_an_emptying_keeps_the_rest_and_no_key_even_a_late_one() {
    for spec in [
        json!({"deletionPolicy": "Retain"}),
        json!({"emptyOnDelete": null}),
    ] {
        // Given a process that died after it had created the key
        let (world, mut story, _) = begin(preview()).await;
        world.die_at(3, Death::After);
        delete(&story);
        crash(&mut story).await;
        let late = KeyRequest::Create(world.garage.all_keys()[0].settings());
        story.edit(json!({"spec": spec}));
        story.restart(&flags()).await;
        world.garage.send_key_request(&late).await.unwrap();
        assert_untouched(&world, &mut story).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_retained_object_does_not_wait_for_garage_and_names_its_key() {
    let (world, mut story, _) = begin(preview()).await;
    world.lacks(&[Call::DeleteKey]);
    delete(&story);
    after(&mut story, 100).await;
    story.edit(json!({"spec": {"deletionPolicy": "Retain"}}));
    gone(&story).await;
    story.settle().await;
    let [key] = &world.garage.all_keys()[..] else {
        panic!("the retries create further keys")
    };
    assert!(key.expiration.is_some());
    assert!(events(&story, "web", "LeftInGarage")[0].contains(&key.name));
}

#[tokio::test(start_paused = true)]
async fn without_the_field_or_with_retain_a_bucket_keeps_every_object() {
    for spec in [
        json!({}),
        json!({"emptyOnDelete": false}),
        json!({"emptyOnDelete": true, "deletionPolicy": "Retain"}),
    ] {
        let (world, mut story, _) = begin(blog_with(spec)).await;
        delete(&story);
        assert_untouched(&world, &mut story).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_field_ends_a_deletion_that_waits_also_after_a_replace() {
    let (world, mut story, id) = begin(blog()).await;
    story.server.update(blog());
    story.settle().await;
    delete(&story);
    assert_untouched(&world, &mut story).await;
    story.edit(json!({"spec": {"emptyOnDelete": true}}));
    assert_nothing_left(&world, &story, &id).await;
}

#[tokio::test(start_paused = true)]
async fn an_adopted_bucket_keeps_every_object_whatever_its_object_claims() {
    let (world, mut story, id) = begin(blog_with(json!({"deletionPolicy": "Retain"}))).await;
    let record = story.bucket()["status"]["creationRecord"].take();
    delete(&story);
    gone(&story).await;
    put(
        &story.server,
        blog_with(json!({"bucketId": id.as_str(), "emptyOnDelete": true})),
    );
    after(&mut story, 5).await;
    // The object gets the annotations of a creator, and the status of a backup.
    let reservation = reservation_alias("web", "blog", story.bucket()["metadata"]["uid"].as_str().unwrap());
    story.edit(json!({"metadata": {"annotations": {RESERVATION_ANNOTATION: reservation, "routewright.dev/emptying": "true"}}}));
    story.bucket_status(json!({"creationRecord": record}));
    story.settle().await;
    assert!(ready(&story).starts_with("True/"), "{}", ready(&story));
    assert_eq!(events(&story, "web", "EmptyOnDeleteIgnored").len(), 1);
    delete(&story);
    assert_untouched(&world, &mut story).await;
}

#[tokio::test(start_paused = true)]
async fn under_a_limit_for_tenants_emptying_needs_consent() {
    let (world, mut story, id) = begin(preview()).await;
    let mut options = flags();
    options.guards.label_prefixes = vec!["team/".into()];
    story.restart(&options).await;
    assert!(events(&story, "web", "EmptyOnDeleteIgnored")[0].contains("guards.allowEmptyOnDelete"));
    delete(&story);
    assert_untouched(&world, &mut story).await;
    options.guards.has_emptying_consent = true;
    story.restart(&options).await;
    assert_nothing_left(&world, &story, &id).await;
}

#[tokio::test(start_paused = true)]
async fn a_tenant_that_has_lost_its_grant_destroys_nothing() {
    let (world, mut object) = (World::new(), preview());
    object["metadata"]["namespace"] = json!("storage");
    object["spec"]["clusterRef"]["namespace"] = json!("web");
    let plain = grant("plain", "storage", json!([{"kind": "GarageCluster"}]));
    let mut story = world.story([token(TOKEN), handle(), plain.clone(), object]).await;
    fill(&world).await;
    story.server.delete("GarageReferenceGrant", "web", "plain");
    story.settle().await;
    story.server.delete("GarageBucket", "storage", "blog");
    assert_untouched(&world, &mut story).await;
    put(&story.server, plain);
    after(&mut story, NOTICE + 10).await;
    assert_eq!(world.garage.all_buckets(), []);
}

#[tokio::test(start_paused = true)]
async fn a_refused_call_is_named_and_no_key_waits_with_the_deletion() {
    for call in [
        Call::ListKeys,
        Call::CreateKey,
        Call::AllowBucketKey,
        Call::ListObjectsV2,
        Call::DeleteObjects,
        Call::CleanupIncompleteUploads,
    ] {
        let (world, mut story, id) = begin(preview()).await;
        world.lacks(&[call]);
        delete(&story);
        after(&mut story, NOTICE + 20).await;
        let says = ready(&story);
        assert!(
            says.starts_with("False/EmptyingFailed") && says.contains(call.as_str()),
            "{says}"
        );
        assert_eq!(says.contains("s3ApiEndpoint"), call.is_s3(), "{says}");
        eventually(&story.server, "no key", || {
            world.garage.all_keys().is_empty().then_some(())
        })
        .await;
        world.lacks(&[]);
        assert_nothing_left(&world, &story, &id).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_empty_preview_needs_neither_s3_nor_a_wider_scope() {
    let world = World::new();
    let story = world.ready(preview()).await;
    let id = world.only().await.id;
    world.lacks(&[
        Call::ListKeys,
        Call::ListObjectsV2,
        Call::CleanupIncompleteUploads,
    ]);
    delete(&story);
    assert_nothing_left(&world, &story, &id).await;
}

#[tokio::test(start_paused = true)]
async fn a_bucket_that_fills_again_is_emptied_again() {
    let (world, story, id) = begin(preview()).await;
    for _ in 0..2 {
        world
            .garage
            .fail(Call::DeleteBucket, Fault::Before(AdminErrorClass::NotEmpty));
    }
    delete(&story);
    assert_nothing_left(&world, &story, &id).await;
    assert!(events(&story, "web", "EmptyingFailed")[0].contains("stop the client"));
}

#[tokio::test(start_paused = true)]
async fn a_preview_is_emptied_after_its_namespace_has_lost_cluster_and_token() {
    let (world, mut story, id) = begin(preview()).await;
    story.server.terminate_namespace("web");
    story.server.delete("Secret", "web", "garage-admin");
    story.server.delete("GarageCluster", "web", "garage");
    story.settle().await;
    world
        .garage
        .fail(Call::CreateKey, Fault::AfterEffect(AdminErrorClass::Timeout));
    delete(&story);
    assert_nothing_left(&world, &story, &id).await;
    assert!(events(&story, "default", "EmptyingAnnounced")[0].contains(id.as_str()));
}

#[tokio::test(start_paused = true)]
async fn a_run_waits_for_a_node_that_lacks_its_new_key() {
    let (world, story, id) = begin(preview()).await;
    for (call, class) in [
        (Call::AllowBucketKey, AdminErrorClass::Conflict),
        (Call::ListObjectsV2, AdminErrorClass::Unauthorized),
        (Call::DeleteKey, AdminErrorClass::NotFound),
    ] {
        world.garage.fail(call, Fault::Before(class));
    }
    delete(&story);
    assert_nothing_left(&world, &story, &id).await;
    assert_eq!(events(&story, "web", "EmptyingFailed"), NOTHING);
}

#[tokio::test(start_paused = true)]
async fn an_emptying_is_announced_and_retain_saves_every_object_for_a_minute() {
    let (world, mut story, id) = begin(preview()).await;
    delete(&story);
    tokio::time::sleep(std::time::Duration::from_secs(NOTICE - 1)).await;
    assert!(
        ready(&story).starts_with("False/EmptyingScheduled"),
        "{}",
        ready(&story)
    );
    assert_eq!(world.calls(), ["GetBucketInfo"]);
    story.edit(json!({"spec": {"deletionPolicy": "Retain"}}));
    assert!(
        story
            .settle()
            .await
            .contains(&"EVENT Warning EmptyingAnnounced".to_owned())
    );
    let warnings = events(&story, "web", "EmptyingAnnounced");
    let facts = format!("300 objects and 1 unfinished uploads of bucket {id} (alias blog)");
    assert!(
        warnings.len() == 1 && warnings[0].contains(&facts),
        "{warnings:?}"
    );
    gone(&story).await;
    assert_untouched(&world, &mut story).await;
}

#[tokio::test(start_paused = true)]
async fn neither_an_outage_nor_an_earlier_announcement_shortens_the_notice() {
    for is_outage in [true, false] {
        let (world, mut story, id) = begin(preview()).await;
        delete(&story);
        after(&mut story, 30).await;
        if is_outage {
            story.stop().await;
            after(&mut story, 200).await;
            story.restart(&flags()).await;
        } else {
            story.edit(json!({"spec": {"emptyOnDelete": false}}));
            after(&mut story, 200).await;
            story.edit(json!({"spec": {"emptyOnDelete": true}}));
        }
        after(&mut story, NOTICE - 15).await;
        assert_eq!(world.only().await.objects, OBJECTS);
        assert_eq!(events(&story, "web", "EmptyingAnnounced").len(), 2);
        assert_nothing_left(&world, &story, &id).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_object_that_another_finalizer_holds_says_that_its_bucket_is_gone() {
    let (mut object, finalizers) = (preview(), json!(["example.org/hold"]));
    object["metadata"]["finalizers"] = finalizers.clone();
    let (world, mut story, _) = begin(object).await;
    delete(&story);
    after(&mut story, NOTICE + 20).await;
    assert_eq!(world.garage.all_buckets(), []);
    assert!(
        ready(&story).starts_with("False/BucketDeleted"),
        "{}",
        ready(&story)
    );
    assert_eq!(story.bucket()["metadata"]["finalizers"], finalizers);
}
