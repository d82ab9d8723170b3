//! Stories of `spec.lifecycle` and `spec.cors`: drift, removal, rules of S3 clients, bad input, an old Garage, and kills.

use routewright_garage::{
    admin::{Call, GarageAdmin},
    bucket::{End, RULES_ANNOTATION, WantedBucket, drive},
    testing::{FakeGarage, FakeOwner, KillableAdmin, KillableOwner, Points, build_rules_update},
};
use serde_json::{Value, json};

use super::world::*;
use crate::support::*;

pub(crate) fn both_kinds() -> Value {
    json!({
        "lifecycle": {"rules": [{"id": "old", "expirationDays": 3}]},
        "cors": {"rules": [{"allowedOrigins": ["*"], "allowedMethods": ["GET"]}]},
    })
}

/// What Garage holds for [`both_kinds`].
pub(crate) fn applied() -> Value {
    json!([
        [{"ID": "old", "Status": "Enabled", "Expiration": {"Days": 3}}],
        [{"AllowedOrigin": ["*"], "AllowedMethod": ["GET"], "AllowedHeader": [], "ExposeHeader": []}],
    ])
}

pub(crate) fn by_hand() -> Value {
    json!([
        [{"Status": "Disabled", "Expiration": {"Days": 99}}],
        [{"AllowedOrigin": ["https://a.test"], "AllowedMethod": ["PUT"], "AllowedHeader": [], "ExposeHeader": []}],
    ])
}

/// The lifecycle and the CORS rules of the only bucket.
pub(crate) fn held(garage: &FakeGarage) -> Value {
    let bucket = garage.all_buckets().pop();
    bucket.map_or(json!([null, null]), |info| {
        json!([info.lifecycle_rules, info.cors_rules])
    })
}

pub(crate) async fn set_by_hand(world: &World) {
    let update = build_rules_update(&by_hand()[0], &by_hand()[1]).unwrap();
    let id = world.only().await.id;
    world.garage.update_bucket(&id, &update).await.unwrap();
    world.calls();
}

async fn edit_spec(story: &mut Story, spec: Value) {
    story.edit(json!({"spec": spec}));
    story.settle().await;
}

fn record(story: &Story) -> Value {
    story.bucket()["metadata"]["annotations"][RULES_ANNOTATION].clone()
}

#[tokio::test(start_paused = true)]
async fn rules_are_applied_and_repaired_and_cost_no_write_while_they_match() {
    let world = World::new();
    let mut story = world.ready(blog_with(both_kinds())).await;
    assert_eq!(held(&world.garage), applied());
    assert_eq!(
        story.bucket()["status"]["lifecycleRules"],
        json!([{"id": "old", "status": "Enabled"}])
    );
    assert_eq!(after(&mut story, 1200).await, NOTHING);
    assert_eq!(world.garage.writes(), []);

    set_by_hand(&world).await;
    assert_eq!(after(&mut story, 1200).await, NOTHING);
    assert_eq!(world.garage.writes(), [Call::UpdateBucket]);
    assert_eq!(held(&world.garage), applied());
}

#[tokio::test(start_paused = true)]
async fn a_removed_field_removes_its_rules_and_hands_that_kind_back_to_s3_clients() {
    let world = World::new();
    let mut story = world.ready(blog_with(both_kinds())).await;
    assert_eq!(record(&story), "lifecycle,cors");
    edit_spec(&mut story, json!({"lifecycle": null})).await;
    assert_eq!(held(&world.garage), json!([null, applied()[1]]));
    assert_eq!(record(&story), "cors");
    assert_eq!(story.bucket()["status"].get("lifecycleRules"), None);

    set_by_hand(&world).await;
    edit_spec(&mut story, json!({"cors": null})).await;
    assert_eq!(held(&world.garage), json!([by_hand()[0], null]));
    assert_eq!(record(&story), Value::Null);
}

#[tokio::test(start_paused = true)]
async fn rules_of_an_s3_client_stay_until_the_spec_has_a_list() {
    let world = World::new();
    let mut story = world.ready(blog()).await;
    set_by_hand(&world).await;
    edit_spec(
        &mut story,
        json!({"lifecycle": {}, "cors": {}, "quotas": {"maxObjects": 5}}),
    )
    .await;
    after(&mut story, 1200).await;
    assert_eq!((held(&world.garage), record(&story)), (by_hand(), Value::Null));

    edit_spec(&mut story, json!({"cors": {"rules": []}})).await;
    assert_eq!(held(&world.garage), json!([by_hand()[0], null]));
}

#[tokio::test(start_paused = true)]
async fn lifecycle_rules_go_when_a_replace_drops_field_and_annotation_together() {
    let world = World::new();
    let mut story = world.ready(blog_with(both_kinds())).await;
    story.edit(json!({"metadata": {"annotations": null}, "spec": {"lifecycle": null}}));
    story.settle().await;
    assert_eq!(held(&world.garage), json!([null, applied()[1]]));
    assert_eq!(story.bucket()["status"].get("lifecycleRules"), None);
}

#[tokio::test(start_paused = true)]
async fn a_garage_that_drops_rules_is_reported_and_asked_once_per_drift_check() {
    let world = World::new();
    world.garage.ignore_rules(true);
    let mut story = world
        .story([token(TOKEN), handle(), blog_with(both_kinds())])
        .await;
    story.settle().await;
    let says = ready(&story);
    assert!(
        says.starts_with("False/RulesNotKept: spec.lifecycle: ") && says.contains("2.3"),
        "{says}"
    );
    let status = story.bucket()["status"].clone();
    assert_eq!(
        (&status["globalAlias"], &status["websiteEnabled"]),
        (&json!("blog"), &json!(true))
    );
    assert_eq!(
        (&status["phase"], status.get("lifecycleRules")),
        (&json!("Failed"), None)
    );

    world.calls();
    assert_eq!(after(&mut story, 3600).await, NOTHING);
    assert!(
        (10..=14).contains(&world.garage.writes().len()),
        "{:?}",
        world.calls()
    );

    world.garage.ignore_rules(false);
    after(&mut story, 340).await;
    assert_eq!((phase(&story), held(&world.garage)), (json!("Ready"), applied()));
}

#[tokio::test(start_paused = true)]
async fn a_bad_rule_keeps_the_old_rules_and_blocks_nothing_else() {
    let world = World::new();
    let mut story = world.ready(blog_with(both_kinds())).await;
    let tagged = json!({"id": "new", "expirationDays": 1, "filter": {"tags": {"a": "b"}}});
    let spec = json!({"lifecycle": {"rules": [tagged]}, "cors": null, "quotas": {"maxObjects": 5}});
    edit_spec(&mut story, spec).await;
    let says = ready(&story);
    assert!(
        says.starts_with("False/InvalidRules: spec.lifecycle.rules[0].filter.tags: "),
        "{says}"
    );
    assert_eq!(held(&world.garage), json!([applied()[0], null]));
    assert_eq!(world.only().await.quotas.max_objects, Some(5));
    assert_eq!(story.bucket()["status"]["lifecycleRules"][0]["id"], "old");
    world.calls();
    assert_eq!(after(&mut story, 1200).await, NOTHING);
    assert_eq!(world.garage.writes(), []);

    edit_spec(&mut story, json!({"lifecycle": null})).await;
    assert_eq!(
        (phase(&story), held(&world.garage)),
        (json!("Ready"), json!([null, null]))
    );
}

/// Reads a spec that no API server has checked, as under an older CRD.
fn read_wanted(spec: Value) -> WantedBucket {
    WantedBucket::of(&serde_json::from_value(blog_with(spec)).unwrap(), None)
}

#[tokio::test]
async fn each_bad_rule_is_refused_with_its_field_and_a_remedy() {
    let with = |mut rule: Value, change: Value| {
        rule.as_object_mut()
            .unwrap()
            .extend(change.as_object().unwrap().clone());
        rule
    };
    let [good_lifecycle, good_cors] =
        ["lifecycle", "cors"].map(|kind| both_kinds()[kind]["rules"][0].clone());
    let second = with(good_lifecycle.clone(), json!({"id": "second"}));
    let lifecycle = |change| json!({"lifecycle": {"rules": [good_lifecycle, with(second.clone(), change)]}});
    let cors = |change| json!({"cors": {"rules": [with(good_cors.clone(), change)]}});
    let dated = |date: &str| lifecycle(json!({"expirationDays": null, "expirationDate": date}));
    let origin = |origin: &str| cors(json!({"allowedOrigins": ["*", origin]}));
    #[rustfmt::skip]
    let cases = [
        (json!({"lifecycle": {"rule": []}}), "spec.lifecycle.rule: correct or remove the field: unknown field"),
        (json!({"lifecycle": {"rules": "odd"}}), "spec.lifecycle.rules: correct or remove"),
        (json!({"cors": true}), "spec.cors: correct or remove"),
        (lifecycle(json!({"id": "x".repeat(70_000)})), "spec.lifecycle: is larger than 64 KiB; use fewer"),
        (lifecycle(json!({"x".repeat(9_000): 1})), "spec.lifecycle.rules[1].xxx"),
        (lifecycle(json!({"prefix": "tmp/"})), "spec.lifecycle.rules[1].prefix: correct or remove"),
        (lifecycle(json!({"id": "old"})), "spec.lifecycle.rules[1].id: is empty or used twice; give"),
        (lifecycle(json!({"id": ""})), "spec.lifecycle.rules[1].id: is empty"),
        (lifecycle(json!({"status": "On"})), "spec.lifecycle.rules[1].status: write Enabled"),
        (lifecycle(json!({"expirationDays": null})), "spec.lifecycle.rules[1]: has no action; set"),
        (lifecycle(json!({"expirationDays": 0})), "spec.lifecycle.rules[1].expirationDays: is 0; write 1"),
        (lifecycle(json!({"abortIncompleteMultipartUploadDays": -1})), "spec.lifecycle.rules[1].abortIncomplete"),
        (lifecycle(json!({"expirationDate": "2030-01-01T00:00:00Z"})), "spec.lifecycle.rules[1]: has both"),
        (dated("2030-01-01T00:00:00+02:00"), "spec.lifecycle.rules[1].expirationDate: write a date at midnight"),
        (dated("2030-01-01T00:00:00.5Z"), "spec.lifecycle.rules[1].expirationDate: write"),
        (dated("soon"), "spec.lifecycle.rules[1].expirationDate: write"),
        (lifecycle(json!({"filter": {"objectSizeGreaterThan": -1}})), "spec.lifecycle.rules[1].filter.objectSizeGreaterThan: is -1"),
        (lifecycle(json!({"filter": {"objectSizeLessThan": 0}})), "spec.lifecycle.rules[1].filter.objectSizeLessThan: is 0"),
        (lifecycle(json!({"filter": {"objectSizeGreaterThan": 5, "objectSizeLessThan": 5}})), "spec.lifecycle.rules[1].filter: matches no"),
        (cors(json!({"allowedOrigins": []})), "spec.cors.rules[0].allowedOrigins: is empty; list"),
        (origin("https://a.test/"), "spec.cors.rules[0].allowedOrigins[1]: write * or"),
        (origin("a.test"), "spec.cors.rules[0].allowedOrigins[1]: write"),
        (origin("https://A.test"), "spec.cors.rules[0].allowedOrigins[1]: write"),
        (origin("https://*.*.test"), "spec.cors.rules[0].allowedOrigins[1]: write"),
        (cors(json!({"allowedMethods": []})), "spec.cors.rules[0].allowedMethods: is empty; list"),
        (cors(json!({"allowedMethods": ["get"]})), "spec.cors.rules[0].allowedMethods[0]: write GET"),
        (cors(json!({"allowedHeaders": ["a, b"]})), "spec.cors.rules[0].allowedHeaders[0]: write the name"),
        (cors(json!({"exposeHeaders": [""]})), "spec.cors.rules[0].exposeHeaders[0]: write the name"),
        (cors(json!({"maxAgeSeconds": -1})), "spec.cors.rules[0].maxAgeSeconds: is -1; write 0"),
    ];
    for (spec, expected) in cases {
        let (garage, owner, wanted) = (FakeGarage::new(), FakeOwner::new(), read_wanted(spec));
        let Ok(End::Done(status)) = drive(&garage, &owner, &wanted, &mut owner.known()).await else {
            panic!("{expected}: the bucket is not created");
        };
        let object = serde_json::from_value(blog()).unwrap();
        let report = routewright_garage::bucket::report(
            &object,
            &routewright_garage::bucket::BucketState::Ready(status),
        );
        let (reason, message) = (&report.conditions[0].reason, &report.conditions[0].message);
        assert!(
            *reason == "InvalidRules" && message.starts_with(expected),
            "{expected}: {message}"
        );
        assert!(message.len() < 400, "{message}");
        assert_eq!(held(&garage), json!([null, null]), "{expected}");
        assert!(
            !owner.writes().contains(&RULES_ANNOTATION.to_owned()),
            "{expected}"
        );
    }
}

#[tokio::test]
async fn no_kill_leaves_rules_that_a_later_removal_misses() {
    let (with_rules, without) = (read_wanted(both_kinds()), read_wanted(json!({})));
    let mut kills = 0;
    for (first, killed) in [(&without, &with_rules), (&with_rules, &without)] {
        for at in 0.. {
            let (garage, owner, points) = (FakeGarage::new(), FakeOwner::new(), &Points::new(Some(at)));
            drive(&garage, &owner, first, &mut owner.known()).await.unwrap();
            let admin = KillableAdmin {
                inner: &garage,
                points,
            };
            let recorder = KillableOwner {
                inner: &owner,
                points,
            };
            let end = points
                .run(drive(&admin, &recorder, killed, &mut owner.known()))
                .await;
            drive(&garage, &owner, &without, &mut owner.known())
                .await
                .unwrap();
            assert_eq!(held(&garage), json!([null, null]), "point {at}");
            assert_eq!(owner.known().rules, Default::default(), "point {at}");
            if end.is_some() {
                break;
            }
            kills += 1;
        }
    }
    assert!(kills >= 12, "{kills}");
}

#[tokio::test(start_paused = true)]
async fn a_refused_bucket_says_that_its_removed_rule_still_applies() {
    let world = World::new();
    let mut story = world.ready(blog_with(both_kinds())).await;
    edit_spec(&mut story, json!({"lifecycle": null, "bucketId": "0".repeat(64)})).await;
    let says = ready(&story);
    assert!(
        says.ends_with("still applies the rules in status.lifecycleRules"),
        "{says}"
    );
    assert_eq!(held(&world.garage), applied());
}
