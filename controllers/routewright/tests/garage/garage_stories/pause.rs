//! Stories of paused buckets. Paused keys are in `keys`, and the paused exposure is in the program `exposure`.

use serde_json::{Value, json};

use super::{rules::*, world::*};
use crate::support::*;

pub(crate) fn pause(is_paused: bool) -> Value {
    json!({"metadata": {"annotations": {"routewright.dev/reconcile": is_paused.then_some("paused")}}})
}

async fn set_pause(story: &mut Story, is_paused: bool) -> Vec<String> {
    story.edit(pause(is_paused));
    written(story).await
}

#[tokio::test(start_paused = true)]
async fn a_paused_bucket_follows_neither_spec_nor_drift_until_it_resumes() {
    let world = World::new();
    let mut story = world.ready(blog_with(both_kinds())).await;
    assert_eq!(
        set_pause(&mut story, true).await,
        ["APPLY garagebuckets/status blog -> 200", "EVENT Normal Paused"]
    );
    let says = ready(&story);
    assert!(
        says.starts_with("False/Paused: ") && says.contains("routewright.dev/reconcile"),
        "{says}"
    );
    assert_eq!(phase(&story), "Ready");

    set_by_hand(&world).await;
    story.edit(json!({"spec": {"globalAlias": "other"}}));
    story.restart(&flags()).await;
    assert_eq!(after(&mut story, 7200).await, NOTHING);
    assert_eq!(world.calls(), NOTHING);

    set_pause(&mut story, false).await;
    assert!(ready(&story).starts_with("True/BucketReady"));
    assert_eq!(world.buckets().await, [["other"]]);
    assert_eq!(held(&world.garage), applied());
}

#[tokio::test(start_paused = true)]
async fn a_bucket_that_begins_paused_is_not_created_and_its_deletion_does_not_wait() {
    let (world, mut bucket) = (World::new(), blog());
    bucket["metadata"]["annotations"] = pause(true)["metadata"]["annotations"].clone();
    let mut story = world.story([token(TOKEN), handle(), bucket]).await;
    story.settle().await;
    assert!(ready(&story).starts_with("False/Paused"));
    assert_eq!(phase(&story), "Pending");
    delete(&story);
    gone(&story).await;
    assert_eq!(world.calls(), NOTHING);
}

#[tokio::test(start_paused = true)]
async fn the_deletion_of_a_paused_bucket_waits_for_the_resume_or_for_retain() {
    for (change, left) in [
        (pause(false), 0),
        (json!({"spec": {"deletionPolicy": "Retain"}}), 1),
    ] {
        let world = World::new();
        let mut story = world.ready(blog()).await;
        set_pause(&mut story, true).await;
        delete(&story);
        after(&mut story, 1200).await;
        assert!(ready(&story).starts_with("False/Paused: paused: the deletion waits"));
        assert_eq!(phase(&story), "Deleting");
        assert_eq!(world.calls(), NOTHING);
        story.edit(change);
        gone(&story).await;
        assert_eq!(world.buckets().await.len(), left);
    }
}
