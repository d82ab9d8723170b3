//! Stories of keys that may create buckets through S3.

use super::*;

fn creator() -> Value {
    json!({"permissions": {"createBucket": true}, "bucketPermissions": [], "rotation": {"overlap": "10m"}})
}

impl Keys {
    /// Gives the key what S3's CreateBucket gives: a local alias and all permissions.
    async fn create_through_s3(&self, creator: &Credentials, alias: &str) -> BucketId {
        let name = format!("made-{}", self.world.garage.all_buckets().len());
        let id = self.world.garage.create_bucket(&name).await.unwrap().id;
        self.send(KeyRequest::Allow(
            creator.id.clone(),
            id.clone(),
            Permissions::ALL,
        ))
        .await;
        self.send(KeyRequest::AddAlias(creator.id.clone(), id.clone(), alias.into()))
            .await;
        id
    }

    fn reach(&self, alias: &str) -> Option<(BucketId, Permissions)> {
        let key = self.info(&self.published("web"))?;
        key.resolve_alias(alias)
            .map(|id| (id.clone(), key.permissions_on(id)))
    }
}

#[tokio::test(start_paused = true)]
async fn a_rotation_keeps_the_buckets_that_the_old_key_created_before_and_during_the_overlap() {
    let mut keys = Keys::with([key(creator())]).await;
    let first = keys.published("web");
    let early = keys.create_through_s3(&first, "early").await;
    keys.edit("web", rotation_request("1")).await;
    assert_ne!(keys.published("web"), first);
    assert_eq!(keys.reach("early"), Some((early, Permissions::ALL)));
    after(&mut keys.story, 590).await;
    let late = keys.create_through_s3(&first, "late").await;
    let old_twin = keys.create_through_s3(&first, "twin").await;
    let new_twin = keys.create_through_s3(&keys.published("web"), "twin").await;
    after(&mut keys.story, 30).await;
    assert_eq!(keys.info(&first), None);
    let renamed = format!("bucket-{:.16}", old_twin.as_str());
    assert_eq!(
        ["late", "twin", &renamed].map(|alias| keys.reach(alias)),
        [late, new_twin, old_twin].map(|id| Some((id, Permissions::ALL)))
    );
}

#[tokio::test(start_paused = true)]
async fn the_jitter_of_requeues_does_not_lengthen_an_overlap() {
    let mut keys = Keys::with([key(creator())]).await;
    for round in 1..=12 {
        let old = keys.published("web");
        keys.edit("web", rotation_request(&round.to_string())).await;
        after(&mut keys.story, 590).await;
        assert!(keys.info(&old).is_some(), "round {round}");
        after(&mut keys.story, 13).await;
        assert!(keys.info(&old).is_none(), "round {round}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_old_key_stays_until_the_new_one_has_the_name_of_its_bucket() {
    let mut keys = Keys::with([key(creator())]).await;
    let first = keys.published("web");
    let made = keys.create_through_s3(&first, "data").await;
    keys.world.lacks(&[Call::AddBucketAlias]);
    keys.edit("web", rotation_request("1")).await;
    after(&mut keys.story, 2000).await;
    assert!(
        keys.ready("web").contains("AddBucketAlias"),
        "{}",
        keys.ready("web")
    );
    assert!(keys.published("web") == first && keys.info(&first).is_some());
    keys.world.lacks(&[]);
    after(&mut keys.story, 1000).await;
    assert_eq!(
        (keys.info(&first), keys.reach("data")),
        (None, Some((made, Permissions::ALL)))
    );
}

#[tokio::test(start_paused = true)]
async fn a_released_import_creates_no_more_buckets() {
    let mut spec = importing();
    (spec["permissions"], spec["bucketPermissions"]) = (json!({"createBucket": true}), json!([]));
    let mut keys = Keys::with([source_in("web", &credentials(2)), key(spec)]).await;
    let may_create = |keys: &Keys| keys.info(&credentials(2)).unwrap().permissions.create_bucket;
    assert!(may_create(&keys));
    keys.delete("GarageKey", "web", "app").await;
    assert_eq!((keys.object("web"), may_create(&keys)), (None, false));
}
