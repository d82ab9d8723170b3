//! Stories of a Garage that is the wrong one, empty or behind.

use super::*;

const HOME: &str = "http://garage.example.com:3903";

impl Keys {
    async fn point_at(&mut self, address: &str) {
        let change = json!({"spec": {"connectTo": {"adminApiEndpoint": address}}});
        self.story.server.edit("GarageCluster", "web", "garage", change);
        self.story.settle().await;
    }

    /// The next answers to this call say "not found", as those of a node that is behind.
    fn lag(&self, call: Call, answers: usize) {
        for _ in 0..answers {
            self.world
                .garage
                .fail(call, Fault::Before(AdminErrorClass::NotFound));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_wrong_address_leaves_the_credentials_as_they_were() {
    let everywhere = json!({"bucketPermissions": [], "allBuckets": {"read": true}});
    for (spec, seconds) in [
        (json!({}), 5),
        (json!({}), 7200),
        (everywhere, 7200),
        (importing(), 7200),
    ] {
        let mut keys = Keys::with([source_in("web", &credentials(2)), key(spec.clone())]).await;
        let (first, before) = (keys.published("web"), keys.world.garage.all_keys());
        keys.point_at(ELSEWHERE).await;
        after(&mut keys.story, seconds).await;
        keys.assert_reason("web", "KeyLost");
        assert_eq!(keys.world.elsewhere.writes(), [], "{spec}");
        // The wait in the wrong Garage does not count against the first answer of the right one.
        keys.lag(Call::GetKeyInfo, 1);
        keys.point_at(HOME).await;
        after(&mut keys.story, 400).await;
        keys.assert_reason("web", "KeyReady");
        assert_eq!(
            (keys.published("web"), keys.world.garage.all_keys()),
            (first, before),
            "{spec}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_revocation_or_deletion_during_a_wrong_address_happens_after_the_correction() {
    for is_deleted in [false, true] {
        let mut keys = Keys::with(key_grants().into_iter().chain([key_in("team", json!({}))])).await;
        let first = keys.published("team");
        keys.point_at(ELSEWHERE).await;
        match is_deleted {
            true => keys.delete("GarageKey", "team", "app").await,
            false => {
                keys.delete("GarageReferenceGrant", "web", "garagekey-garagecluster")
                    .await
            }
        }
        after(&mut keys.story, 120).await;
        keys.point_at(HOME).await;
        let left = keys.info(&first).map(|key| key.permissions_on(&keys.blog));
        assert_eq!(left, (!is_deleted).then_some(Permissions::NONE));
        assert_eq!(keys.object("team").is_none(), is_deleted);
    }
}

#[tokio::test(start_paused = true)]
async fn a_garage_that_lost_its_data_gets_a_new_key_on_request_and_holds_no_deletion() {
    let mut keys = Keys::with([key(json!({}))]).await;
    keys.point_at(ELSEWHERE).await;
    keys.edit("web", rotation_request("1")).await;
    after(&mut keys.story, 70).await;
    assert_eq!(
        keys.world.elsewhere.all_keys()[0].credentials(),
        keys.published("web")
    );

    let mut keys = Keys::with([key(json!({}))]).await;
    keys.point_at(ELSEWHERE).await;
    keys.delete("GarageKey", "web", "app").await;
    let written = after(&mut keys.story, 400).await;
    assert!(
        written.contains(&"EVENT Warning LeftInGarage".to_owned()),
        "{written:?}"
    );
    assert_eq!(keys.object("web"), None);
}

#[tokio::test(start_paused = true)]
async fn one_answer_of_a_node_that_is_behind_changes_nothing() {
    for call in [Call::GetKeyInfo, Call::GetBucketInfo] {
        let mut keys = Keys::with([key(entries(json!({"globalAlias": "blog", "read": true})))]).await;
        let first = keys.published("web");
        keys.world.garage.clear_log();
        keys.lag(call, 1);
        keys.edit("web", json!({"spec": {"neverExpires": true}})).await;
        keys.assert_reason(
            "web",
            if call == Call::GetKeyInfo {
                "KeyLost"
            } else {
                "BucketNotFound"
            },
        );
        after(&mut keys.story, 40).await;
        keys.assert_reason("web", "KeyReady");
        assert_eq!(
            (keys.published("web"), keys.world.garage.writes()),
            (first, vec![])
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_behind_loses_no_revocation_and_no_deletion() {
    for call in [Call::GetKeyInfo, Call::DenyBucketKey] {
        let mut keys = Keys::with([key(json!({}))]).await;
        keys.lag(call, 1);
        keys.edit("web", json!({"spec": {"bucketPermissions": []}})).await;
        after(&mut keys.story, 40).await;
        assert_eq!(keys.access("web"), Permissions::NONE, "{call}");
    }
    for call in [Call::GetKeyInfo, Call::DeleteKey] {
        let mut keys = Keys::with([key(json!({}))]).await;
        keys.lag(call, 1);
        keys.delete("GarageKey", "web", "app").await;
        after(&mut keys.story, 40).await;
        assert_eq!(
            (keys.object("web"), keys.world.garage.all_keys()),
            (None, vec![]),
            "{call}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_replaced_key_that_appears_again_gets_the_overlap() {
    let mut keys = Keys::with([key(json!({"rotation": {"overlap": "1h"}}))]).await;
    let first = keys.published("web");
    keys.lag(Call::GetKeyInfo, 2);
    keys.edit("web", json!({"spec": {"neverExpires": true}})).await;
    after(&mut keys.story, 3000).await;
    assert_ne!(keys.published("web"), first);
    assert_eq!(keys.info(&first).unwrap().permissions_on(&keys.blog), READ_WRITE);
    after(&mut keys.story, 1000).await;
    assert_eq!((keys.info(&first), keys.access("web")), (None, READ_WRITE));
}

#[tokio::test(start_paused = true)]
async fn the_deletion_of_a_stray_key_is_announced() {
    let mut keys = Keys::with([key(json!({}))]).await;
    let settings = keys.info(&keys.published("web")).unwrap().settings();
    keys.send(KeyRequest::Create(settings)).await;
    keys.story
        .server
        .edit("GarageKey", "web", "app", rotation_request("1"));
    let written = written(&mut keys.story).await;
    assert!(
        written.contains(&"EVENT Warning StrayKeyDeleted".to_owned()),
        "{written:?}"
    );
}
