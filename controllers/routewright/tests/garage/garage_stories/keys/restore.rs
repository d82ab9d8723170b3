//! Stories of keys that come back from a backup with new uids.

use fake_apiserver::{Crash, Gc, Matcher};

use super::*;

/// The state in which a restore leaves the Secret.
#[derive(Clone, Copy, Debug, PartialEq)]
enum SecretFate {
    Lost,
    WithoutOwner,
    WithStaleOwner,
}
use SecretFate::{Lost, WithStaleOwner, WithoutOwner};

/// A GarageKey and its Secret, as the API server had them.
struct Backup {
    key: Value,
    secret: Value,
}

fn strip(mut object: Value) -> Value {
    let metadata = object["metadata"].as_object_mut().unwrap();
    for field in [
        "uid",
        "resourceVersion",
        "creationTimestamp",
        "generation",
        "managedFields",
    ] {
        metadata.remove(field);
    }
    object
}

impl Keys {
    fn save(&self, namespace: &str) -> Backup {
        Backup {
            key: strip(self.object(namespace).unwrap()),
            secret: strip(self.story.server.get("Secret", namespace, "app").unwrap()),
        }
    }

    /// Stops the operator and removes the key and its Secret, so that Garage stays as it is.
    async fn lose(&mut self, namespace: &str) -> Backup {
        self.story.stop().await;
        let (backup, server) = (self.save(namespace), &self.story.server);
        server.set_gc(Gc::Manual);
        server.edit_and_delete(
            "GarageKey",
            namespace,
            "app",
            json!({"metadata": {"finalizers": null}}),
        );
        server.delete("Secret", namespace, "app");
        backup
    }

    fn put_back(&self, backup: &Backup, has_status: bool, fate: SecretFate) {
        let (mut key, mut secret) = (backup.key.clone(), backup.secret.clone());
        if fate == WithoutOwner {
            secret["metadata"]
                .as_object_mut()
                .unwrap()
                .remove("ownerReferences");
        }
        if fate != Lost {
            self.story.server.create_as("backup-tool", secret);
        }
        if !has_status {
            key.as_object_mut().unwrap().remove("status");
        }
        put(&self.story.server, key);
    }

    async fn restore(&mut self, backup: &Backup, has_status: bool, fate: SecretFate) {
        self.put_back(backup, has_status, fate);
        self.story.restart(&key_flags()).await;
    }

    fn consent(&self, namespaces: &str) {
        let change = json!({"metadata": {"annotations": {"routewright.dev/restore-keys": namespaces}}});
        self.story.server.edit("GarageCluster", "web", "garage", change);
    }

    async fn with_tenant(spec: Value) -> Self {
        Self::with(key_grants().into_iter().chain([key_in("team", spec)])).await
    }

    fn list_access(&self) -> Vec<Permissions> {
        let keys = self.world.garage.all_keys();
        keys.iter().map(|key| key.permissions_on(&self.blog)).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn a_restored_key_keeps_its_credentials_and_is_revoked_rotated_and_deleted_as_before() {
    for has_status in [false, true] {
        for fate in [Lost, WithoutOwner, WithStaleOwner] {
            let what = format!("{has_status} {fate:?}");
            let mut keys = Keys::with_tenant(json!({})).await;
            keys.edit("team", json!({"spec": {"rotation": {"overlap": "0s"}}}))
                .await;
            keys.edit("team", rotation_request("1")).await;
            after(&mut keys.story, 10).await;
            let (first, backup) = (keys.published("team"), keys.lose("team").await);
            if !has_status && fate == Lost {
                keys.consent("other, team");
            }
            keys.world.garage.clear_log();
            keys.restore(&backup, has_status, fate).await;
            keys.assert_reason("team", "KeyReady");
            assert_eq!(keys.world.garage.writes(), [Call::UpdateKey], "{what}");
            assert_eq!(keys.published("team"), first, "{what}");
            assert_eq!(after(&mut keys.story, 1000).await, NOTHING, "{what}");

            let read = entries(json!({"bucketRef": {"name": "blog", "namespace": "web"}, "read": true}));
            keys.edit("team", json!({"spec": read})).await;
            assert_eq!(keys.access("team"), READ, "{what}");
            keys.edit("team", rotation_request("2")).await;
            after(&mut keys.story, 10).await;
            assert_eq!((keys.info(&first), keys.access("team")), (None, READ), "{what}");
            keys.delete("GarageReferenceGrant", "web", "garagekey-garagebucket")
                .await;
            assert_eq!(keys.access("team"), Permissions::NONE, "{what}");
            keys.delete("GarageKey", "team", "app").await;
            assert_eq!(keys.world.garage.all_keys(), [], "{what}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_that_is_restored_as_an_import_loses_its_permissions() {
    let mut keys = Keys::with_tenant(json!({})).await;
    let first = keys.published("team");
    keys.lose("team").await;
    keys.story.restart(&key_flags()).await;
    keys.add([source_in("team", &first), key_in("team", importing())])
        .await;
    assert_eq!((keys.published("team"), keys.access("team")), (first, READ_WRITE));
    keys.delete("GarageReferenceGrant", "web", "garagekey-garagebucket")
        .await;
    assert_eq!(keys.access("team"), Permissions::NONE);
}

#[tokio::test(start_paused = true)]
async fn all_buckets_works_after_an_import_is_pruned_and_applied_again() {
    let mut spec = importing();
    (spec["allBuckets"], spec["bucketPermissions"]) = (json!({"read": true}), json!([]));
    let mut keys = Keys::with([source_in("web", &credentials(2)), key(spec.clone())]).await;
    keys.delete("GarageKey", "web", "app").await;
    assert_eq!(keys.list_access(), [Permissions::NONE]);
    keys.add([key(spec)]).await;
    keys.assert_reason("web", "KeyReady");
    assert_eq!(
        (keys.published("web"), keys.access("web")),
        (credentials(2), READ)
    );
}

#[tokio::test(start_paused = true)]
async fn a_restored_import_of_a_foreign_key_revokes_what_its_predecessor_added() {
    // Without the status, the earlier permission that the spec also lists counts as added.
    for (has_status, left) in [(true, READ), (false, Permissions::NONE)] {
        let mut keys = Keys::begin().await;
        keys.add_foreign_key().await;
        keys.add([source_in("web", &credentials(1)), key(importing())])
            .await;
        let backup = keys.lose("web").await;
        keys.story.server.delete("Secret", "web", "source");
        keys.restore(&backup, has_status, WithoutOwner).await;
        keys.assert_reason("web", "KeyReady");
        keys.delete("GarageKey", "web", "app").await;
        assert_eq!(keys.list_access(), [left]);
        assert_eq!(keys.info(&credentials(1)).unwrap().name, "by hand");
    }
}

#[tokio::test(start_paused = true)]
async fn a_takeover_needs_the_same_name_and_a_proof() {
    for case in [
        "no proof",
        "consent for another namespace",
        "guessed secret",
        "another namespace",
    ] {
        let mut keys = Keys::with_tenant(json!({})).await;
        let victim = keys.info(&keys.published("team")).unwrap();
        let mut backup = keys.lose("team").await;
        match case {
            "no proof" => keys.restore(&backup, false, Lost).await,
            "consent for another namespace" => {
                keys.consent("web,team-b");
                keys.restore(&backup, false, Lost).await;
            }
            "guessed secret" => {
                let guess = source_in("team", &credentials(3));
                backup.secret["data"]["secret-access-key"] = guess["data"]["secret-access-key"].clone();
                keys.restore(&backup, false, WithoutOwner).await;
            }
            _ => {
                keys.consent("*");
                backup.key["metadata"]["namespace"] = json!("web");
                backup.secret["metadata"]["namespace"] = json!("web");
                keys.restore(&backup, true, WithoutOwner).await;
            }
        }
        after(&mut keys.story, 400).await;
        let namespace = backup.key["metadata"]["namespace"].as_str().unwrap();
        if case != "another namespace" {
            assert_ne!(
                published(&keys.story.server, namespace),
                Some(victim.credentials()),
                "{case}"
            );
        }
        keys.delete("GarageKey", namespace, "app").await;
        assert_eq!(keys.world.garage.all_keys(), [victim], "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_restore_during_an_overlap_takes_over_both_keys() {
    for (has_status, fate) in [(true, Lost), (false, WithoutOwner), (false, Lost)] {
        let mut keys = Keys::with_tenant(json!({"rotation": {"overlap": "1h"}})).await;
        keys.edit("team", rotation_request("1")).await;
        let (second, backup) = (keys.published("team"), keys.lose("team").await);
        keys.consent("*");
        keys.restore(&backup, has_status, fate).await;
        assert_eq!(
            (keys.published("team"), keys.list_access()),
            (second.clone(), vec![READ_WRITE; 2])
        );
        keys.delete("GarageReferenceGrant", "web", "garagekey-garagebucket")
            .await;
        assert_eq!(keys.list_access(), [Permissions::NONE; 2]);
        after(&mut keys.story, 4000).await;
        assert_eq!((keys.published("team"), keys.list_access().len()), (second, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_backup_that_is_older_than_a_rotation_leads_to_the_newer_key() {
    for has_status in [false, true] {
        let mut keys = Keys::with_tenant(json!({"rotation": {"overlap": "0s"}})).await;
        let backup = keys.save("team");
        keys.edit("team", rotation_request("1")).await;
        after(&mut keys.story, 10).await;
        let second = keys.published("team");
        keys.lose("team").await;
        keys.consent("team");
        keys.restore(&backup, has_status, WithoutOwner).await;
        after(&mut keys.story, 70).await;
        keys.assert_reason("team", "KeyReady");
        assert_eq!(
            (keys.published("team"), keys.list_access()),
            (second, vec![READ_WRITE])
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_grant_may_arrive_late_and_one_that_never_comes_revokes() {
    for to in ["GarageBucket", "GarageCluster"] {
        for (has_status, does_arrive) in [(true, true), (false, true), (true, false), (false, false)] {
            let mut keys = Keys::with_tenant(json!({})).await;
            let backup = keys.lose("team").await;
            let name = format!("garagekey-{}", to.to_lowercase());
            keys.story.server.delete("GarageReferenceGrant", "web", &name);
            keys.world.garage.clear_log();
            keys.restore(&backup, has_status, WithoutOwner).await;
            after(&mut keys.story, 60).await;
            keys.assert_reason("team", "GrantDenied");
            keys.add(does_arrive.then(|| grant("GarageKey", to))).await;
            after(&mut keys.story, 400).await;
            let is_revoked = keys.world.garage.writes().contains(&Call::DenyBucketKey);
            let left = if does_arrive {
                READ_WRITE
            } else {
                Permissions::NONE
            };
            assert_eq!(
                (is_revoked, keys.list_access()),
                (!does_arrive, vec![left]),
                "{to} {has_status}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_status_or_secret_that_arrives_after_the_object_brings_the_old_key_back() {
    for is_status in [false, true] {
        let mut keys = Keys::with_tenant(json!({"rotation": {"overlap": "10m"}})).await;
        let (first, backup) = (keys.published("team"), keys.lose("team").await);
        keys.restore(&backup, false, Lost).await;
        assert_ne!(keys.published("team"), first);
        let server = &keys.story.server;
        match is_status {
            true => server.set_status("GarageKey", "team", "app", backup.key["status"].clone()),
            false => server.edit("Secret", "team", "app", json!({"data": backup.secret["data"]})),
        };
        after(&mut keys.story, 1000).await;
        assert_eq!(
            (keys.published("team"), keys.list_access()),
            (first, vec![READ_WRITE])
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_restored_key_loses_the_alias_and_permission_that_a_bucket_stops_asking_for() {
    let mut keys = Keys::with([key(json!({"bucketPermissions": []}))]).await;
    let spec = json!({
        "keyPermissions": [{"keyRef": {"name": "app"}, "read": true}], "localAliases": [{"keyRef": "app", "alias": "data"}],
    });
    keys.story
        .server
        .edit("GarageBucket", "web", "blog", json!({"spec": spec}));
    keys.story.settle().await;
    let backup = keys.lose("web").await;
    keys.restore(&backup, false, WithoutOwner).await;
    assert_eq!(keys.access("web"), READ);
    let change = json!({"spec": {"keyPermissions": null, "localAliases": null}});
    keys.story.server.edit("GarageBucket", "web", "blog", change);
    keys.story.settle().await;
    assert_eq!(keys.info(&keys.published("web")).unwrap().buckets, []);
}

#[tokio::test(start_paused = true)]
async fn the_original_does_not_fight_a_restored_copy_for_the_key() {
    let mut keys = Keys::with([key(json!({}))]).await;
    let first = keys.published("web");
    let settings = KeySettings {
        name: "app [routewright web/app uid-of-the-copy]".into(),
        ..KeySettings::default()
    };
    keys.send(KeyRequest::Update(first.id.clone(), settings)).await;
    let taken = keys.world.garage.all_keys();
    after(&mut keys.story, 1000).await;
    keys.assert_reason("web", "KeyNotOwned");
    keys.delete("GarageKey", "web", "app").await;
    assert_eq!((keys.object("web"), keys.world.garage.all_keys()), (None, taken));
}

#[tokio::test(start_paused = true)]
async fn a_kill_at_any_write_of_a_takeover_loses_no_key() {
    for writes in 0.. {
        let mut keys = Keys::with_tenant(json!({"rotation": {"overlap": "10m"}})).await;
        keys.edit("team", rotation_request("1")).await;
        let (second, backup) = (keys.published("team"), keys.lose("team").await);
        keys.story.restart(&key_flags()).await;
        keys.story
            .server
            .kill_after(Matcher::any().user(OPERATOR), writes, Crash::Hang);
        keys.put_back(&backup, false, WithoutOwner);
        keys.story.settle().await;
        if !keys.story.server.is_killed() {
            return assert!(writes >= 4, "{writes}");
        }
        keys.story.stop().await;
        keys.story.server.revive();
        keys.story.restart(&key_flags()).await;
        after(&mut keys.story, 1000).await;
        keys.assert_reason("team", "KeyReady");
        assert_eq!(
            (keys.published("team"), keys.list_access()),
            (second, vec![READ_WRITE]),
            "{writes}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_bucket_without_an_id_is_restored_by_its_alias_only_with_consent_and_only_if_unclaimed() {
    let mut keys = Keys::with([grant("GarageBucket", "GarageCluster")]).await;
    let consent = async |keys: &mut Keys, entries: &str| {
        let change = json!({"metadata": {"annotations": {"routewright.dev/restore-buckets": entries}}});
        keys.story.server.edit("GarageCluster", "web", "garage", change);
        after(&mut keys.story, 5).await;
    };
    let read_id = |keys: &Keys, namespace| {
        keys.story.server.get("GarageBucket", namespace, "blog").unwrap()["status"]["bucketId"].clone()
    };
    let mut rival = blog_with(json!({"clusterRef": {"name": "garage", "namespace": "web"}}));
    rival["metadata"]["namespace"] = json!("team");
    keys.add([rival]).await;
    consent(&mut keys, "*/*").await;
    assert_eq!(read_id(&keys, "team"), Value::Null);

    consent(&mut keys, "web/other,team/other,blog").await;
    let lose = json!({"metadata": {"finalizers": null}});
    keys.story.stop().await;
    keys.story
        .server
        .edit_and_delete("GarageBucket", "web", "blog", lose);
    put(&keys.story.server, blog());
    keys.story.restart(&key_flags()).await;
    assert!(
        ready(&keys.story).starts_with("False/AliasTaken"),
        "{}",
        ready(&keys.story)
    );
    consent(&mut keys, "web/blog").await;
    assert!(ready(&keys.story).starts_with("True/"), "{}", ready(&keys.story));
    assert_eq!(
        [read_id(&keys, "web"), read_id(&keys, "team")],
        [json!(keys.blog.as_str()), Value::Null]
    );
}

#[tokio::test(start_paused = true)]
async fn an_alias_of_a_bucket_that_arrives_after_the_takeover_can_be_removed() {
    let mut keys = Keys::with([key(json!({}))]).await;
    let ask = async |keys: &mut Keys, aliases: &Value| {
        keys.story.edit(json!({"spec": {"localAliases": aliases}}));
        keys.story.settle().await;
        keys.info(&keys.published("web"))
            .unwrap()
            .resolve_alias("data")
            .is_some()
    };
    let (some, none) = (json!([{"keyRef": "app", "alias": "data"}]), json!([]));
    assert!(ask(&mut keys, &some).await);
    let backup = keys.lose("web").await;
    keys.story.edit(json!({"spec": {"localAliases": none}}));
    keys.restore(&backup, false, WithoutOwner).await;
    assert!(ask(&mut keys, &some).await);
    assert!(!ask(&mut keys, &none).await);
}

#[tokio::test(start_paused = true)]
async fn a_previous_key_that_still_shows_the_old_marker_goes_after_its_overlap() {
    let mut keys = Keys::with([key(json!({"rotation": {"overlap": "10m"}}))]).await;
    let previous = keys.info(&keys.published("web")).unwrap();
    keys.edit("web", rotation_request("1")).await;
    let backup = keys.lose("web").await;
    keys.restore(&backup, true, WithoutOwner).await;
    // A node that is behind gives this answer right after the takeover.
    keys.send(KeyRequest::Update(
        previous.access_key_id.clone(),
        previous.settings(),
    ))
    .await;
    after(&mut keys.story, 1000).await;
    keys.assert_reason("web", "KeyReady");
    assert_eq!(keys.info(&previous.credentials()), None);
}

#[tokio::test(start_paused = true)]
async fn a_restore_without_consent_warns_of_the_newer_key_that_it_leaves() {
    for has_status in [false, true] {
        let mut keys = Keys::with_tenant(json!({"rotation": {"overlap": "0s"}})).await;
        let backup = keys.save("team");
        keys.edit("team", rotation_request("1")).await;
        after(&mut keys.story, 10).await;
        let second = keys.published("team");
        keys.lose("team").await;
        keys.restore(&backup, has_status, WithoutOwner).await;
        after(&mut keys.story, 700).await;
        keys.assert_reason("team", "KeyReady");
        let warnings = events(&keys.story, "team", "LeftInGarage");
        assert!(
            matches!(&warnings[..], [one] if one.contains(second.id.as_str())),
            "{warnings:?}"
        );
        assert!(keys.story.metrics().contains("garage_keys_left_total 1\n"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_restore_by_alias_names_a_reservation_unless_the_backup_has_it() {
    let reservation = format!("garage-rsv-{}", "a".repeat(32));
    let mut keys = Keys::begin().await;
    keys.story.stop().await;
    keys.world
        .garage
        .add_alias(&keys.blog, &reservation)
        .await
        .unwrap();
    let server = &keys.story.server;
    server.edit_and_delete(
        "GarageBucket",
        "web",
        "blog",
        json!({"metadata": {"finalizers": null}}),
    );
    let consent = json!({"metadata": {"annotations": {"routewright.dev/restore-buckets": "web/blog"}}});
    server.edit("GarageCluster", "web", "garage", consent);
    put(server, blog());
    keys.story.restart(&key_flags()).await;
    let says = ready(&keys.story);
    assert!(
        says.ends_with(&format!("remove the reservation alias {reservation} in Garage")),
        "{says}"
    );

    let record = json!({"garage.rajsingh.info/bucket-reservation-alias": reservation});
    keys.story.edit(json!({"metadata": {"annotations": record}}));
    after(&mut keys.story, 5).await;
    assert!(ready(&keys.story).starts_with("True/"), "{}", ready(&keys.story));
    assert_eq!(keys.world.buckets().await, [["blog"]]);
}

#[tokio::test(start_paused = true)]
async fn an_adopted_bucket_of_a_restored_key_identifies_the_garage_although_the_oldest_is_lost() {
    let mut keys = Keys::begin().await;
    let id = keys.world.garage.create_bucket("data").await.unwrap().id;
    let mut data = blog_with(json!({"bucketId": id.as_str()}));
    data["metadata"]["name"] = json!("data");
    after(&mut keys.story, 5).await;
    let spec = entries(json!({"bucketRef": {"name": "data"}, "read": true}));
    keys.add([data, key(spec)]).await;
    let (first, backup) = (keys.published("web"), keys.lose("web").await);
    keys.send(KeyRequest::Delete(first.id.clone())).await;
    keys.world.garage.lose(&keys.blog);
    keys.restore(&backup, false, WithoutOwner).await;
    after(&mut keys.story, 700).await;
    keys.assert_reason("web", "KeyReady");
}
