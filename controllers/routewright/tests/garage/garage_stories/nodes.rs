//! A Garage of several nodes: an alias that two buckets list, and answers of a node that is behind.

use routewright_garage::{
    admin::{AdminErrorClass, BucketId, Call, ClusterHealth, GarageAdmin as _},
    testing::Fault,
};
use serde_json::{Value, json};

use super::world::*;
use crate::support::*;

/// A ready blog loses its alias to another bucket, and the next drift check passes.
async fn lose_alias(world: &World) -> (Story, BucketId) {
    let mut story = world.ready(blog()).await;
    let winner = world.garage.create_bucket("winner").await.unwrap().id;
    world.garage.win_alias_race(&winner, "blog");
    after(&mut story, 340).await;
    assert!(
        ready(&story).starts_with("False/AliasTaken: "),
        "{}",
        ready(&story)
    );
    (story, winner)
}

#[tokio::test(start_paused = true)]
async fn a_bucket_that_only_lists_its_alias_is_not_ready_until_the_alias_is_free() {
    let world = World::new();
    let (mut story, winner) = lose_alias(&world).await;
    let status = story.bucket()["status"].clone();
    assert_eq!(
        (&status["globalAlias"], &status["websiteUrl"]),
        (&Value::Null, &Value::Null)
    );
    world.calls();
    assert_eq!(after(&mut story, 1000).await, NOTHING);
    assert_eq!(world.garage.writes(), []);

    world.garage.delete_bucket(&winner).await.unwrap();
    after(&mut story, 340).await;
    assert_eq!(phase(&story), "Ready");
    let bucket = world.garage.bucket_by_alias("blog").await.unwrap();
    assert_eq!(status["bucketId"], bucket.id.as_str());
}

#[tokio::test(start_paused = true)]
async fn the_loser_of_an_alias_can_choose_another_one() {
    let world = World::new();
    let (mut story, winner) = lose_alias(&world).await;
    story.edit(json!({"spec": {"globalAlias": "weblog"}}));
    story.settle().await;
    assert_eq!(phase(&story), "Ready", "{}", ready(&story));
    assert_eq!(world.garage.bucket_by_alias("blog").await.unwrap().id, winner);
    world.calls();
    assert_eq!(after(&mut story, 1000).await, NOTHING);
    assert_eq!(world.garage.writes(), []);
}

#[tokio::test(start_paused = true)]
async fn the_ingress_of_a_bucket_that_lost_its_alias_goes() {
    let world = World::new();
    let exposure = json!({"ingress": {}, "backendRef": {"name": "garage"}});
    let mut story = world.ready(blog_with(json!({"websiteExposure": exposure}))).await;
    let mut options = flags();
    options.enable_ingress = true;
    story.restart(&options).await;
    assert!(story.server.get("Ingress", "web", "blog-website").is_some());
    let winner = world.garage.create_bucket("winner").await.unwrap().id;
    world.garage.win_alias_race(&winner, "blog");
    after(&mut story, 340).await;
    assert_eq!(story.server.get("Ingress", "web", "blog-website"), None);
}

const STALE: Fault = Fault::Before(AdminErrorClass::NotFound);

fn assert_unconfirmed(story: &Story) {
    assert!(
        ready(story).starts_with("False/DeletionUnconfirmed: "),
        "{}",
        ready(story)
    );
}

#[tokio::test(start_paused = true)]
async fn one_not_found_does_not_release_a_deleted_object() {
    let world = World::new();
    let mut story = world.ready(blog()).await;
    world.garage.fail(Call::DeleteBucket, STALE);
    delete(&story);
    story.settle().await;
    assert_unconfirmed(&story);
    gone(&story).await;
    assert!(world.buckets().await.is_empty());
    assert_eq!(events(&story, "web", "LeftInGarage"), NOTHING);
}

#[tokio::test(start_paused = true)]
async fn a_lost_bucket_is_given_up_only_by_a_garage_with_a_quorum() {
    let world = World::new();
    let mut story = world.ready(blog()).await;
    let id = world.only().await.id;
    world.garage.lose(&id);
    let health = |status: &str| ClusterHealth {
        status: status.into(),
        partitions: 256,
        partitions_quorum: 0,
    };
    world.garage.set_health(health("unavailable"));
    delete(&story);
    story.settle().await;
    after(&mut story, 600).await;
    assert_unconfirmed(&story);
    world.garage.set_health(health("degraded"));
    gone(&story).await;
    let left = events(&story, "web", "LeftInGarage");
    assert!(left.len() == 1 && left[0].contains(id.as_str()), "{left:?}");
}

#[tokio::test(start_paused = true)]
async fn one_empty_does_not_delete_a_bucket_that_held_objects() {
    let world = World::new();
    let mut story = world.ready(blog()).await;
    let id = world.only().await.id;
    world.garage.set_content(&id, 3, 30);
    delete(&story);
    story.settle().await;
    for _ in 0..2 {
        world.calls();
        world.garage.set_content(&id, 0, 0);
        story.restart(&flags()).await;
        assert_unconfirmed(&story);
        world.garage.set_content(&id, 3, 30);
        after(&mut story, 120).await;
        assert!(
            ready(&story).starts_with("False/BucketNotEmpty: "),
            "{}",
            ready(&story)
        );
        assert_eq!(world.garage.writes(), []);
    }
}

#[tokio::test(start_paused = true)]
async fn not_found_after_an_unanswered_creation_makes_no_second_bucket() {
    let world = World::new();
    world
        .garage
        .fail(Call::CreateBucket, Fault::AfterEffect(AdminErrorClass::Timeout));
    // The alias and the reservation in the first run, and both again in the second.
    for _ in 0..4 {
        world.garage.fail(Call::GetBucketInfo, STALE);
    }
    let mut story = world.story([token(TOKEN), tiers(), blog()]).await;
    after(&mut story, 60).await;
    assert_eq!(phase(&story), "Ready");
    let creates = world
        .garage
        .writes()
        .into_iter()
        .filter(|call| *call == Call::CreateBucket);
    assert_eq!(creates.count(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_takes_the_reservation_for_the_last_name_delays_a_bucket_by_seconds() {
    let world = World::new();
    world
        .garage
        .fail(Call::RemoveBucketAlias, Fault::Before(AdminErrorClass::Invalid));
    let mut story = world.story([token(TOKEN), handle(), blog()]).await;
    after(&mut story, 5).await;
    assert_eq!(ready(&story), "True/BucketReady: Garage holds what is wanted");
    assert_eq!(world.buckets().await, [["blog"]]);
}

#[tokio::test(start_paused = true)]
async fn a_new_bucket_that_a_node_does_not_show_yet_is_soon_looked_for_again() {
    let world = World::new();
    for _ in 0..2 {
        world.garage.fail(Call::AddBucketAlias, STALE);
    }
    let mut story = world.story([token(TOKEN), tiers(), blog()]).await;
    after(&mut story, 90).await;
    assert_eq!(phase(&story), "Ready");
    assert_eq!(world.buckets().await, [["blog"]]);
}
