//! Stories of another client that edits the status of a bucket, a key or a handle.

use serde_json::{Value, json};

use super::{pause::pause, world::*};
use crate::{key_objects::*, support::*};

const BUCKET: (&str, &str) = ("GarageBucket", "blog");
const KEY: (&str, &str) = ("GarageKey", "app");
const HANDLE: (&str, &str) = ("GarageCluster", "garage");

/// Starts with a handle, and with a bucket and a key that have the `annotations`.
async fn begin(world: &World, annotations: Value) -> Story {
    let server = server(false);
    put(&server, token(TOKEN));
    put(&server, handle());
    for mut object in [blog(), key_in("web", json!({}))] {
        object["metadata"]["annotations"] = annotations.clone();
        put(&server, object);
    }
    let mut story = Story::beside(server, &key_flags(), Some(world.access())).await;
    story.settle().await;
    story
}

/// Removes a field of the status, and asserts that it comes back without a wait for a periodic check.
async fn assert_restored(story: &mut Story, (kind, name): (&str, &str), field: &str) {
    let summarise = |object: &Value| (ready_of(Some(object)), object["status"]["phase"].clone());
    let before = story.server.get(kind, "web", name).unwrap();
    let mut status = before["status"].clone();
    status.as_object_mut().unwrap().remove(field).unwrap();
    story.server.set_status(kind, "web", name, status);
    story.settle().await;
    let after = story.server.get(kind, "web", name).unwrap();
    assert_eq!(summarise(&after), summarise(&before), "{kind}: {field}");
}

#[tokio::test(start_paused = true)]
async fn a_removed_ready_condition_comes_back_at_once() {
    let world = World::new();
    let mut story = begin(&world, json!({})).await;
    for object in [BUCKET, KEY, HANDLE] {
        assert_restored(&mut story, object, "conditions").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_paused_object_restores_its_status_at_once_and_without_garage() {
    let world = World::new();
    let mut story = begin(&world, pause(true)["metadata"]["annotations"].take()).await;
    for object in [BUCKET, KEY] {
        assert_restored(&mut story, object, "conditions").await;
        assert_restored(&mut story, object, "phase").await;
    }
    assert_eq!(world.calls(), NOTHING);
}

#[tokio::test(start_paused = true)]
async fn a_status_that_another_field_manager_restored_keeps_moving() {
    let world = World::new();
    let mut bucket = blog();
    bucket["spec"]["websiteExposure"] = by_ingress();
    let server = server(false);
    for object in [token(TOKEN), handle(), bucket] {
        put(&server, object);
    }
    let flags = routewright::app::Options {
        enable_ingress: true,
        ..flags()
    };
    let mut story = Story::beside(server, &flags, Some(world.access())).await;
    story.settle().await;
    // Another manager takes every field, and leaves the values as they were.
    for (kind, name) in [BUCKET, HANDLE] {
        let status = story.server.get(kind, "web", name).unwrap()["status"].take();
        story.server.set_status(kind, "web", name, json!({}));
        story.server.set_status(kind, "web", name, status);
    }
    story.settle().await;
    story.edit(json!({"spec": {"websiteExposure": {"hostnames": ["blog.example.org"]}}}));
    story.settle().await;
    let bucket = story.bucket();
    let conditions = bucket["status"]["conditions"].as_array().unwrap();
    for type_ in ["Ready", "WebsiteExposed"] {
        let condition = conditions.iter().find(|one| one["type"] == type_).unwrap();
        assert_eq!(condition["observedGeneration"], 2, "{condition}");
    }
    // The other manager's share of the condition and the block is too small to stand alone.
    story.edit(json!({"spec": {"websiteExposure": null}}));
    story.settle().await;
    let status = story.bucket()["status"].take();
    assert!(
        status["websiteExposure"].is_null() && !status.to_string().contains("WebsiteExposed"),
        "{status}"
    );
    assert!(ready(&story).starts_with("True/"), "{}", ready(&story));
    world.shut(true);
    after(&mut story, 400).await;
    assert!(ready(&story).starts_with("False/"), "{}", ready(&story));
    let handle = story.server.get(HANDLE.0, "web", HANDLE.1).unwrap();
    assert_eq!(handle["status"]["phase"], "Pending");
}
