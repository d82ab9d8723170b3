//! A doubt keeps the contents of a bucket with `spec.emptyOnDelete`, and the status names it. `renames` has the doubts that
//! another object causes.

use serde_json::json;

use super::{emptying::*, world::*};
use crate::support::*;

pub(super) async fn assert_held(world: &World, story: &mut Story, doubt: &str) {
    assert_untouched(world, story).await;
    let says = ready(story);
    assert!(
        says.starts_with("False/BucketNotEmpty") && says.contains(doubt),
        "{says}"
    );
    assert!(
        says.contains("deletionPolicy: Retain") && !says.contains("set emptyOnDelete"),
        "{says}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_pinned_bucket_keeps_its_objects_until_its_owner_empties_it() {
    let (world, mut story, id) = begin(preview()).await;
    story.edit(json!({"spec": {"bucketId": id.as_str()}}));
    story.settle().await;
    assert!(events(&story, "web", "EmptyOnDeleteIgnored")[0].contains("spec.bucketId pins"));
    delete(&story);
    assert_held(&world, &mut story, "spec.bucketId pins").await;
    world.garage.set_content(&id, 0, 0);
    gone(&story).await;
    assert_eq!(world.garage.all_buckets(), []);
}

#[tokio::test(start_paused = true)]
async fn the_deletion_of_the_crd_empties_nothing_also_under_the_next_installation() {
    for is_running in [true, false] {
        let (world, mut story, _) = begin(preview()).await;
        if !is_running {
            story.stop().await;
        }
        story.server.delete(
            "CustomResourceDefinition",
            "",
            "garagebuckets.garage.rajsingh.info",
        );
        if !is_running {
            story.restart(&flags()).await;
        }
        assert_held(&world, &mut story, "the CRD of GarageBucket is being deleted").await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_operator_that_cannot_read_the_crd_empties_nothing() {
    let (world, mut story, _) = begin(preview()).await;
    let _denied =
        ["list", "watch"].map(|verb| story.server.deny(OPERATOR, verb, "customresourcedefinitions"));
    story.restart(&flags()).await;
    delete(&story);
    assert_held(&world, &mut story, "list and watch that CRD").await;
}

#[tokio::test(start_paused = true)]
async fn a_field_that_resembles_the_policy_keeps_the_objects_and_a_remark_does_not() {
    for (field, value) in [
        ("deletePolicy", json!("Keep")),
        ("reclaimPolicy", json!("Retain")),
        ("retain", json!(true)),
        ("quotas", json!({"deletionPolicy": "Retain"})),
        ("lifecycle", json!({"deletionPolicy": "Retain"})),
        ("options", json!({"deletionPolicy": "Retain"})),
    ] {
        let (world, mut story, id) = begin(preview()).await;
        story.edit(json!({"spec": {field: value, "description": "a preview"}}));
        delete(&story);
        assert_held(&world, &mut story, &format!("has no effect: spec.{field}")).await;
        story.edit(json!({"spec": {field: null}}));
        assert_nothing_left(&world, &story, &id).await;
    }
}
