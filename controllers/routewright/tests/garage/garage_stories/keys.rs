//! Stories of keys: their life, every row of bad input, hostile tenants, and the cost of a thousand.

use std::{collections::BTreeSet, time::Duration};

use routewright_garage::{
    admin::{
        AdminErrorClass, BucketId, Call, Credentials, GarageAdmin, KeyInfo, KeyRequest, KeySettings,
        Permissions,
    },
    key::{FOREIGN_FINALIZER, KeyReason},
    testing::Fault,
};
use serde_json::{Value, json};

use super::world::*;
use crate::{key_objects::*, support::*};

mod access;
mod created;
mod departure;
mod doubt;
mod endpoint;
mod restore;

/// The operator with the cluster `web/garage`, the ready bucket `web/blog`, and a tenant's namespace `team`.
struct Keys {
    world: World,
    story: Story,
    blog: BucketId,
}

impl Keys {
    async fn begin() -> Self {
        let (world, server) = (World::new(), server(false));
        server.namespace("team");
        for object in [token(TOKEN), handle(), blog()] {
            put(&server, object);
        }
        let mut story = Story::beside(server, &key_flags(), Some(world.access())).await;
        story.settle().await;
        let blog = world.only().await.id;
        world.calls();
        Self { world, story, blog }
    }

    async fn with(objects: impl IntoIterator<Item = Value>) -> Self {
        let mut keys = Self::begin().await;
        keys.add(objects).await;
        keys
    }

    async fn add(&mut self, objects: impl IntoIterator<Item = Value>) -> Vec<String> {
        objects
            .into_iter()
            .for_each(|object| put(&self.story.server, object));
        written(&mut self.story).await
    }

    async fn edit(&mut self, namespace: &str, change: Value) {
        self.story.server.edit("GarageKey", namespace, "app", change);
        self.story.settle().await;
    }

    async fn delete(&mut self, kind: &str, namespace: &str, name: &str) {
        assert!(self.story.server.delete(kind, namespace, name));
        self.story.settle().await;
    }

    async fn send(&self, request: KeyRequest) {
        self.world.garage.send_key_request(&request).await.unwrap();
    }

    /// A key that an administrator made, with read on the blog.
    async fn add_foreign_key(&self) -> KeyInfo {
        self.send(KeyRequest::Import(credentials(1), "by hand".into()))
            .await;
        self.send(KeyRequest::Allow(credentials(1).id, self.blog.clone(), READ))
            .await;
        self.info(&credentials(1)).unwrap()
    }

    fn info(&self, credentials: &Credentials) -> Option<KeyInfo> {
        self.world
            .garage
            .all_keys()
            .into_iter()
            .find(|key| key.credentials() == *credentials)
    }

    fn published(&self, namespace: &str) -> Credentials {
        published(&self.story.server, namespace)
            .unwrap_or_else(|| panic!("no Secret: {}", self.ready(namespace)))
    }

    /// The permissions on the blog of the key in the Secret.
    fn access(&self, namespace: &str) -> Permissions {
        self.info(&self.published(namespace))
            .unwrap()
            .permissions_on(&self.blog)
    }

    fn object(&self, namespace: &str) -> Option<Value> {
        self.story.server.get("GarageKey", namespace, "app")
    }

    fn ready(&self, namespace: &str) -> String {
        ready_of(self.object(namespace).as_ref())
    }

    #[track_caller]
    fn assert_reason(&self, namespace: &str, reason: &str) {
        assert!(
            self.ready(namespace).contains(&format!("/{reason}: ")),
            "{}",
            self.ready(namespace)
        );
    }
}

fn key(spec: Value) -> Value {
    key_in("web", spec)
}

/// Lets objects of this kind in `team` use these kinds in `web`.
fn grant(from: &str, to: &str) -> Value {
    json!({
        "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageReferenceGrant",
        "metadata": {"namespace": "web", "name": format!("{from}-{to}").to_lowercase()},
        "spec": {"from": [{"kind": from, "namespace": "team"}], "to": [{"kind": to}]},
    })
}

/// Lets keys in `team` use the cluster and the buckets of `web`.
fn key_grants() -> [Value; 2] {
    ["GarageCluster", "GarageBucket"].map(|to| grant("GarageKey", to))
}

fn entries(entry: Value) -> Value {
    json!({"bucketPermissions": [entry]})
}

#[tokio::test(start_paused = true)]
async fn a_key_is_created_once_costs_nothing_while_idle_and_goes_with_its_object() {
    let mut keys = Keys::begin().await;
    let record = "PATCH(merge) garagekeys/status app -> 200";
    assert_eq!(
        keys.add([key(json!({}))]).await,
        [
            "PATCH(merge) garagekeys app -> 200",
            record,
            record,
            "EVENT Normal KeyCreated",
            record,
            "APPLY secrets app -> 201",
            "APPLY garagekeys/status app -> 200",
            "EVENT Normal KeyReady",
        ]
    );
    assert_eq!(
        keys.world.garage.writes(),
        [Call::CreateKey, Call::AllowBucketKey]
    );
    assert_eq!(keys.access("web"), READ_WRITE);
    let secret = keys.story.server.get("Secret", "web", "app").unwrap();
    let values = ["endpoint", "host", "scheme", "region"].map(|name| read_entry(&secret, name).unwrap());
    assert_eq!(
        values,
        [
            "http://garage.example.com:3900",
            "garage.example.com:3900",
            "http",
            "garage"
        ]
    );
    assert!(
        keys.story
            .metrics()
            .contains("garage_keys{reason=\"KeyReady\"} 1")
    );

    assert_eq!(after(&mut keys.story, 3600).await, NOTHING);
    assert_eq!(writes(keys.story.restart(&key_flags()).await), NOTHING);
    let calls = keys.story.server.calls();
    let lists: Vec<_> = calls
        .iter()
        .filter(|c| c.resource == "secrets" && c.name.is_empty() && c.user == OPERATOR)
        .collect();
    assert!(
        !lists.is_empty() && lists.iter().all(|call| call.selector.contains("managed-by")),
        "{lists:?}"
    );

    keys.delete("GarageKey", "web", "app").await;
    assert_eq!((keys.object("web"), keys.world.garage.all_keys()), (None, vec![]));
}

#[tokio::test(start_paused = true)]
async fn the_template_shapes_the_secret_and_a_renamed_secret_goes() {
    let mut keys = Keys::with([key(json!({}))]).await;
    let Credentials { id, secret } = keys.published("web");
    let connect_to = json!({"s3ApiEndpoint": "https://s3.example.com"});
    let change = json!({"spec": {"connectTo": connect_to, "s3Api": {"region": "eu"}}});
    keys.story.server.edit("GarageCluster", "web", "garage", change);
    let template = json!({
        "name": "s3", "labels": {"team": "a"}, "accessKeyIdKey": "ID", "includeBucketName": true,
        "includeCredentialsFile": true, "credentialsFileProfile": "site", "additionalData": {"style": "path"},
    });
    keys.edit("web", json!({"spec": {"secretTemplate": template}}))
        .await;
    assert_eq!(keys.story.server.get("Secret", "web", "app"), None);
    let live = keys.story.server.get("Secret", "web", "s3").unwrap();
    let file = format!(
        "[site]\naws_access_key_id = {id}\naws_secret_access_key = {}\n",
        secret.expose()
    );
    let values =
        ["ID", "endpoint", "region", "bucket", "style", "credentials"].map(|n| read_entry(&live, n).unwrap());
    assert_eq!(
        values,
        [id.as_str(), "https://s3.example.com", "eu", "blog", "path", &file]
    );
    assert_eq!(
        (
            read_entry(&live, "access-key-id"),
            &live["metadata"]["labels"]["team"]
        ),
        (None, &json!("a"))
    );
}

#[tokio::test(start_paused = true)]
async fn the_secret_follows_the_url_of_the_website_and_the_condition_explains_its_absence() {
    let mut keys = Keys::with([key(json!({"secretTemplate": {"includeWebsiteUrl": true}}))]).await;
    let read = |keys: &Keys| {
        let secret = keys.story.server.get("Secret", "web", "app").unwrap();
        ["website-url", "SITE"].map(|name| read_entry(&secret, name).unwrap_or_default())
    };
    assert_eq!(read(&keys), ["http://blog.site.test", ""]);
    assert_eq!(
        keys.ready("web"),
        "True/KeyReady: the key has its permissions, and the Secret holds it"
    );
    let rename = |name: &str| json!({"spec": {"secretTemplate": {"websiteUrlKey": name}}});
    keys.edit("web", rename("region")).await;
    assert!(read(&keys) == ["", ""] && keys.ready("web").contains("websiteUrlKey is taken"));
    keys.edit("web", rename("SITE")).await;
    let change = json!({"spec": {"globalAlias": "news"}});
    keys.story.server.edit("GarageBucket", "web", "blog", change);
    keys.story.settle().await;
    assert_eq!(read(&keys), ["", "http://news.site.test"]);

    let change = json!({"spec": {"website": {"enabled": false}}});
    keys.story.server.edit("GarageBucket", "web", "blog", change);
    let written = written(&mut keys.story).await;
    assert!(
        written.contains(&"EVENT Warning WebsiteUrlMissing".to_owned()),
        "{written:?}"
    );
    assert!(read(&keys) == ["", ""] && keys.ready("web").contains("has no status.websiteUrl"));
    keys.assert_reason("web", "KeyReady");
    assert_eq!(after(&mut keys.story, 1000).await, NOTHING);
}

#[tokio::test(start_paused = true)]
async fn drift_is_repaired_and_permissions_given_by_hand_stay() {
    let mut keys = Keys::with([key(json!({}))]).await;
    let (first, other) = (
        keys.published("web"),
        keys.world.garage.create_bucket("other").await.unwrap().id,
    );
    let settings = keys.info(&first).unwrap().settings();
    keys.send(KeyRequest::Allow(first.id.clone(), other.clone(), READ))
        .await;
    keys.send(KeyRequest::Allow(
        first.id.clone(),
        keys.blog.clone(),
        Permissions::ALL,
    ))
    .await;
    keys.send(KeyRequest::Deny(first.id.clone(), keys.blog.clone(), READ))
        .await;
    keys.send(KeyRequest::Update(
        first.id.clone(),
        KeySettings {
            create_bucket: true,
            ..settings.clone()
        },
    ))
    .await;
    after(&mut keys.story, 340).await;
    assert_eq!(
        (keys.access("web"), keys.info(&first).unwrap().settings()),
        (READ_WRITE, settings)
    );

    keys.delete("Secret", "web", "app").await;
    assert_eq!(keys.published("web"), first);
    keys.story.stop().await;
    keys.story.server.edit(
        "Secret",
        "web",
        "app",
        json!({"data": source_in("web", &credentials(7))["data"]}),
    );
    keys.story.restart(&key_flags()).await;
    assert_eq!(keys.published("web"), first);

    keys.edit("web", json!({"spec": {"bucketPermissions": []}})).await;
    assert_eq!(
        (
            keys.access("web"),
            keys.info(&first).unwrap().permissions_on(&other)
        ),
        (Permissions::NONE, READ)
    );

    keys.send(KeyRequest::Delete(first.id.clone())).await;
    assert!(
        after(&mut keys.story, 400)
            .await
            .contains(&"EVENT Warning KeyReplaced".to_owned())
    );
    assert!(keys.info(&keys.published("web")).is_some());
}

#[tokio::test(start_paused = true)]
async fn keys_and_buckets_combine_freely() {
    let mut keys = Keys::with([
        grant("GarageKey", "GarageCluster"),
        grant("GarageKey", "GarageBucket"),
    ])
    .await;
    let one = keys.world.garage.create_bucket("one").await.unwrap().id;
    let two = keys.world.garage.create_bucket("two").await.unwrap().id;
    let several = json!({"bucketPermissions": [
        {"bucketRef": {"name": "blog"}, "read": true}, {"globalAlias": "blog", "owner": true},
        {"globalAlias": "one", "read": true}, {"bucketId": two.as_str(), "read": true, "write": true},
    ]});
    keys.add([key(several), key_in("team", json!({}))]).await;
    let info = keys.info(&keys.published("web")).unwrap();
    let found = [&keys.blog, &one, &two].map(|bucket| info.permissions_on(bucket));
    assert_eq!(found, [Permissions::new(true, false, true), READ, READ_WRITE]);
    keys.delete("GarageKey", "web", "app").await;
    assert_eq!(keys.access("team"), READ_WRITE);
}

#[tokio::test(start_paused = true)]
async fn a_key_that_names_one_bucket_twice_keeps_its_permissions_while_the_cluster_is_not_running() {
    let twice = json!({"bucketPermissions": [
        {"globalAlias": "blog", "write": true}, {"bucketRef": {"name": "blog"}, "read": true},
    ]});
    let mut keys = Keys::with([key(twice)]).await;
    assert_eq!(keys.access("web"), READ_WRITE);
    for _ in 0..1000 {
        let fault = Fault::Before(AdminErrorClass::Connect);
        keys.world.garage.fail(Call::GetClusterHealth, fault);
    }
    after(&mut keys.story, 400).await;
    keys.assert_reason("web", "ClusterNotReady");
    assert_eq!(keys.access("web"), READ_WRITE);
    keys.edit(
        "web",
        json!({"spec": entries(json!({"globalAlias": "blog", "write": true}))}),
    )
    .await;
    assert_eq!(keys.access("web"), READ_WRITE - READ);
}

#[tokio::test(start_paused = true)]
async fn a_key_is_rotated_by_period_and_on_request_and_the_old_one_lasts_for_the_overlap() {
    let mut keys = Keys::with([key(json!({"rotation": {"every": "1h", "overlap": "10m"}}))]).await;
    let first = keys.published("web");
    after(&mut keys.story, 3550).await;
    assert_eq!(keys.published("web"), first);
    after(&mut keys.story, 100).await;
    let second = keys.published("web");
    assert!(second != first && keys.access("web") == READ_WRITE);
    // A request during the overlap waits for its end.
    keys.edit("web", rotation_request("now")).await;
    after(&mut keys.story, 480).await;
    assert_eq!(
        (
            keys.info(&first).unwrap().permissions_on(&keys.blog),
            keys.published("web")
        ),
        (READ_WRITE, second.clone())
    );
    after(&mut keys.story, 160).await;
    let third = keys.published("web");
    assert!(keys.info(&first).is_none() && keys.info(&second).is_some() && third != second);
    after(&mut keys.story, 1200).await;
    assert_eq!(
        (keys.world.garage.all_keys().len(), keys.published("web")),
        (1, third)
    );
    assert!(
        keys.story
            .metrics()
            .contains("garage_key_changes_total{change=\"KeyRotated\"} 2")
    );
}

#[tokio::test(start_paused = true)]
async fn a_rotation_keeps_the_entry_of_another_client() {
    let mut keys = Keys::with([key(json!({}))]).await;
    let first = keys.published("web");
    let entry = json!({"data": {"RESTIC_PASSWORD": k8s_openapi::ByteString(b"kept".to_vec())}});
    keys.story.server.edit("Secret", "web", "app", entry);
    keys.edit("web", rotation_request("1")).await;
    after(&mut keys.story, 10).await;
    assert_ne!(keys.published("web"), first);
    let live = keys.story.server.get("Secret", "web", "app").unwrap();
    assert_eq!(read_entry(&live, "RESTIC_PASSWORD").unwrap(), "kept");
}

#[tokio::test(start_paused = true)]
async fn a_rotation_waits_for_the_first_secret() {
    let mut spec = entries(json!({"bucketRef": {"name": "none"}, "read": true}));
    spec["rotation"] = json!({"overlap": "0s"});
    let mut keys = Keys::with([key(spec)]).await;
    let first = keys.world.garage.all_keys();
    keys.edit("web", rotation_request("1")).await;
    after(&mut keys.story, 400).await;
    assert_eq!(keys.world.garage.all_keys(), first);
    keys.edit("web", json!({"spec": {"bucketPermissions": []}})).await;
    after(&mut keys.story, 10).await;
    assert_ne!(keys.published("web"), first[0].credentials());
    assert_eq!(keys.world.garage.all_keys().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn the_old_key_stays_while_the_secret_cannot_be_written() {
    let mut keys = Keys::with([key(json!({"rotation": {"overlap": "0s"}}))]).await;
    let first = keys.published("web");
    let rule = keys.story.server.deny(OPERATOR, "patch", "secrets");
    keys.edit("web", rotation_request("1")).await;
    after(&mut keys.story, 1000).await;
    keys.assert_reason("web", "SecretNotWritten");
    assert_eq!(
        (keys.published("web"), keys.access("web")),
        (first.clone(), READ_WRITE)
    );
    keys.story.server.undeny(rule);
    after(&mut keys.story, 400).await;
    assert_eq!((keys.info(&first), keys.access("web")), (None, READ_WRITE));
}

#[tokio::test(start_paused = true)]
async fn a_key_expires_in_garage_and_can_be_extended() {
    let time = jiff::Timestamp::from_second(now().as_second() + 100).unwrap();
    let mut keys = Keys::with([key(json!({"expiresAt": time.to_string()}))]).await;
    keys.assert_reason("web", "KeyReady");
    assert_eq!(keys.info(&keys.published("web")).unwrap().expiration, Some(time));
    after(&mut keys.story, 120).await;
    keys.assert_reason("web", "KeyExpired");
    keys.edit("web", json!({"spec": {"expiresAt": null}})).await;
    keys.assert_reason("web", "KeyReady");
    assert_eq!(keys.info(&keys.published("web")).unwrap().expiration, None);
}

#[tokio::test(start_paused = true)]
async fn the_deletion_policy_decides_about_generated_and_imported_keys() {
    for (is_imported, policy, left) in [
        (false, Some("Retain"), Some(READ_WRITE)),
        (true, Some("Retain"), Some(READ_WRITE)),
        (true, None, Some(Permissions::NONE)),
        (true, Some("Delete"), None),
    ] {
        let spec = if is_imported { importing() } else { json!({}) };
        let mut keys = Keys::with([source_in("web", &credentials(2)), key(spec)]).await;
        let used = keys.published("web");
        assert_eq!(used == credentials(2), is_imported);
        keys.edit("web", json!({"spec": {"deletionPolicy": policy}}))
            .await;
        keys.delete("GarageKey", "web", "app").await;
        let found = keys.info(&used).map(|key| key.permissions_on(&keys.blog));
        assert_eq!(
            (keys.object("web"), found),
            (None, left),
            "{is_imported} {policy:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_import_that_garage_refuses_names_the_form_of_credentials() {
    let mut keys = Keys::begin().await;
    for _ in 0..10 {
        keys.world
            .garage
            .fail(Call::ImportKey, Fault::Before(AdminErrorClass::Invalid));
    }
    keys.add([source_in("web", &credentials(2)), key(importing())])
        .await;
    keys.assert_reason("web", "ImportFailed");
    assert!(keys.ready("web").contains("GK and 24 hexadecimal digits"));
    assert_eq!(keys.object("web").unwrap()["status"]["phase"], "Failed");
}

#[tokio::test(start_paused = true)]
async fn an_import_of_an_existing_key_only_lends_it_permissions() {
    let mut keys = Keys::begin().await;
    let before = keys.add_foreign_key().await;
    keys.add([source_in("web", &credentials(1)), key(importing())])
        .await;
    assert_eq!(keys.access("web"), READ_WRITE);
    let idle = keys.story.pass(Duration::from_secs(1000)).await;
    assert!(
        lines(&idle)
            .iter()
            .all(|line| line.starts_with("GET secrets garage-admin"))
    );
    // Neither an expiry, nor the loss of the source, nor Delete reaches the key itself.
    keys.delete("Secret", "web", "source").await;
    keys.edit(
        "web",
        json!({"spec": {"deletionPolicy": "Delete", "expiresAt": "2020-01-01T00:00:00Z"}}),
    )
    .await;
    keys.assert_reason("web", "Unsupported");
    keys.delete("GarageKey", "web", "app").await;
    assert_eq!(
        (keys.object("web"), keys.world.garage.all_keys()),
        (None, vec![before])
    );
}

#[tokio::test(start_paused = true)]
async fn a_tenant_cannot_import_a_key_without_its_secret_or_take_one_from_another_object() {
    let mut keys = Keys::with([grant("GarageKey", "GarageCluster"), key(json!({}))]).await;
    let (victim, before) = (keys.published("web"), keys.world.garage.all_keys());
    let guess = Credentials {
        id: victim.id.clone(),
        ..credentials(3)
    };
    let mut thief = key_in("team", importing());
    thief["spec"]["deletionPolicy"] = json!("Delete");
    keys.add([source_in("team", &guess), thief]).await;
    keys.assert_reason("team", "ImportFailed");
    keys.story.server.edit(
        "Secret",
        "team",
        "source",
        json!({"data": source_in("team", &victim)["data"]}),
    );
    after(&mut keys.story, 70).await;
    keys.assert_reason("team", "KeyClaimed");
    assert_eq!(published(&keys.story.server, "team"), None);
    keys.delete("GarageKey", "team", "app").await;
    assert_eq!(
        (keys.object("team"), keys.world.garage.all_keys()),
        (None, before)
    );
}

#[tokio::test(start_paused = true)]
async fn a_forged_status_or_name_reaches_no_key_of_another_object() {
    for field in ["accessKeyId", "previousAccessKeyId"] {
        let mut keys = Keys::with([grant("GarageKey", "GarageCluster"), key(json!({}))]).await;
        let victim = keys.info(&keys.published("web")).unwrap();
        keys.add([key_in(
            "team",
            json!({"name": victim.name, "bucketPermissions": []}),
        )])
        .await;
        let mut status = keys.object("team").unwrap()["status"].clone();
        let past = "2020-01-01T00:00:00Z";
        (status[field], status["replacedAt"], status["sweepAfter"]) =
            (json!(victim.access_key_id.as_str()), json!(past), json!(past));
        status["managedPermissions"] = json!([{"bucketId": keys.blog.as_str(), "bucket": "web/blog", "read": true, "write": true, "owner": true}]);
        status["secretRef"] = json!({"name": "garage-admin", "namespace": "web"});
        keys.story.server.set_status("GarageKey", "team", "app", status);
        keys.edit("team", rotation_request("1")).await;
        keys.assert_reason(
            "team",
            if field == "accessKeyId" {
                "KeyNotOwned"
            } else {
                "KeyReady"
            },
        );
        assert_ne!(keys.published("team").id, victim.access_key_id);
        assert_eq!(keys.access("team"), Permissions::NONE);
        keys.delete("GarageKey", "team", "app").await;
        assert_eq!(
            (keys.object("team"), keys.info(&victim.credentials())),
            (None, Some(victim))
        );
        assert!(keys.story.server.get("Secret", "web", "garage-admin").is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn a_forged_bucket_status_gives_no_permission_and_takes_none() {
    let grants = [
        grant("GarageKey", "GarageCluster"),
        grant("GarageBucket", "GarageCluster"),
    ];
    let mut keys = Keys::with(grants.into_iter().chain([key(json!({}))])).await;
    let mut forged = blog_with(json!({"clusterRef": {"name": "garage", "namespace": "web"}}));
    forged["metadata"]["namespace"] = json!("team");
    forged["status"] = json!({"bucketId": keys.blog.as_str(), "globalAlias": "blog"});
    keys.add([
        forged,
        key_in(
            "team",
            entries(json!({"bucketRef": {"name": "blog"}, "read": true})),
        ),
    ])
    .await;
    after(&mut keys.story, 340).await;
    keys.assert_reason("team", "BucketClaimed");
    let holders = keys
        .world
        .garage
        .all_keys()
        .into_iter()
        .filter(|key| !key.buckets.is_empty());
    assert_eq!(
        holders.map(|key| key.credentials()).collect::<Vec<_>>(),
        [keys.published("web")]
    );
}

#[tokio::test(start_paused = true)]
async fn a_removed_grant_revokes_the_permission_even_if_the_spec_is_invalid() {
    for (to, is_invalid) in [
        ("GarageBucket", false),
        ("GarageBucket", true),
        ("GarageCluster", false),
    ] {
        let grants = [
            grant("GarageKey", "GarageCluster"),
            grant("GarageKey", "GarageBucket"),
        ];
        let mut keys = Keys::with(grants.into_iter().chain([key_in("team", json!({}))])).await;
        if is_invalid {
            keys.edit("team", json!({"spec": {"allBuckets": {"read": true}}}))
                .await;
        }
        assert_eq!(keys.access("team"), READ_WRITE);
        keys.delete(
            "GarageReferenceGrant",
            "web",
            &format!("garagekey-{}", to.to_lowercase()),
        )
        .await;
        assert_eq!(keys.access("team"), Permissions::NONE, "{to}");
        keys.add([grant("GarageKey", to)]).await;
        assert_eq!(keys.access("team") == READ_WRITE, !is_invalid, "{to}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_expiry_at_either_end_of_time_reaches_garage_and_does_not_block_the_deletion() {
    let mut keys = Keys::with([key(json!({}))]).await;
    for (text, stored, reason) in [
        ("1969-01-01T00:00:00Z", "1970-01-01T00:00:00Z", "KeyExpired"),
        ("9999-12-31T23:59:59Z", "9999-12-30T22:00:00Z", "KeyReady"),
    ] {
        keys.edit("web", json!({"spec": {"expiresAt": text}})).await;
        keys.assert_reason("web", reason);
        assert_eq!(
            keys.info(&keys.published("web")).unwrap().expiration,
            Some(stored.parse().unwrap())
        );
    }
    assert_eq!(after(&mut keys.story, 400).await, NOTHING);
    let mut status = keys.object("web").unwrap()["status"].clone();
    status["expiresAt"] = json!("9999-12-31T23:59:59Z");
    keys.story.server.set_status("GarageKey", "web", "app", status);
    keys.delete("GarageKey", "web", "app").await;
    assert_eq!((keys.object("web"), keys.world.garage.all_keys()), (None, vec![]));
}

#[tokio::test(start_paused = true)]
async fn an_imported_key_loses_its_permissions_even_if_the_tenant_hides_the_secret() {
    for is_deleted in [false, true] {
        let mut keys = Keys::with(key_grants()).await;
        let before = keys.add_foreign_key().await;
        keys.add([source_in("team", &credentials(1)), key_in("team", importing())])
            .await;
        assert_eq!(keys.access("team"), READ_WRITE);
        let wrong = Credentials {
            id: credentials(1).id,
            ..credentials(3)
        };
        let data = json!({"data": source_in("team", &wrong)["data"]});
        keys.story.server.edit("Secret", "team", "source", data);
        keys.edit("team", json!({"spec": {"secretTemplate": {"name": "../x"}}}))
            .await;
        keys.story.restart(&key_flags()).await;
        assert!(
            !keys
                .object("team")
                .unwrap()
                .to_string()
                .contains(credentials(1).secret.expose())
        );
        match is_deleted {
            true => keys.delete("GarageKey", "team", "app").await,
            false => {
                keys.delete("GarageReferenceGrant", "web", "garagekey-garagebucket")
                    .await
            }
        }
        assert_eq!(keys.world.garage.all_keys(), [before], "{is_deleted}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_copied_import_proof_revokes_nothing() {
    let mut keys = Keys::with(key_grants()).await;
    keys.add_foreign_key().await;
    keys.add([
        source_in("web", &credentials(1)),
        key(importing()),
        key_in("team", importing()),
    ])
    .await;
    let status = keys.object("web").unwrap()["status"].clone();
    assert!(status["importProof"].is_string());
    keys.story.server.set_status("GarageKey", "team", "app", status);
    keys.delete("GarageKey", "team", "app").await;
    assert_eq!((keys.object("team"), keys.access("web")), (None, READ_WRITE));
}

#[tokio::test(start_paused = true)]
async fn a_key_that_the_status_forgot_goes_at_the_next_creation_or_with_the_object() {
    let mut keys = Keys::with([key(json!({"rotation": {"overlap": "10m"}}))]).await;
    let first = keys.published("web");
    let forgotten = KeyRequest::Create(keys.info(&first).unwrap().settings());
    let count = |keys: &Keys| keys.world.garage.all_keys().len();

    keys.story.server.set_status("GarageKey", "web", "app", json!({}));
    after(&mut keys.story, 500).await;
    assert_eq!(keys.published("web"), first);
    assert_eq!((count(&keys), keys.access("web")), (1, READ_WRITE));

    keys.send(forgotten.clone()).await;
    keys.edit("web", rotation_request("1")).await;
    after(&mut keys.story, 700).await;
    assert_eq!((count(&keys), keys.access("web")), (1, READ_WRITE));

    keys.send(forgotten).await;
    keys.send(KeyRequest::Delete(keys.published("web").id)).await;
    after(&mut keys.story, 400).await;
    assert_eq!((count(&keys), keys.access("web")), (1, READ_WRITE));

    keys.story.stop().await;
    keys.story.server.set_status("GarageKey", "web", "app", json!({}));
    assert!(keys.story.server.delete("GarageKey", "web", "app"));
    keys.story.restart(&key_flags()).await;
    assert_eq!((keys.object("web"), count(&keys)), (None, 0));
}

#[tokio::test(start_paused = true)]
async fn a_creation_that_fails_slowly_backs_off() {
    let mut keys = Keys::begin().await;
    for _ in 0..100 {
        keys.world
            .garage
            .fail(Call::CreateKey, Fault::Late(AdminErrorClass::Timeout));
    }
    keys.add([key(json!({}))]).await;
    after(&mut keys.story, 600).await;
    let attempts = keys.world.garage.writes().len();
    assert!((3..=20).contains(&attempts), "{attempts}");
    keys.assert_reason("web", "GarageUnavailable");
}

#[tokio::test(start_paused = true)]
async fn a_removed_grant_waits_neither_for_the_phase_of_the_cluster_nor_for_a_rotation() {
    for (call, reason) in [
        (Call::GetClusterHealth, "ClusterNotReady"),
        (Call::CreateKey, "GarageUnavailable"),
    ] {
        let mut keys = Keys::with(key_grants().into_iter().chain([key_in("team", json!({}))])).await;
        for _ in 0..1000 {
            keys.world
                .garage
                .fail(call, Fault::Before(AdminErrorClass::Connect));
        }
        after(&mut keys.story, 400).await;
        keys.edit("team", rotation_request("1")).await;
        keys.assert_reason("team", reason);
        assert_eq!(keys.access("team"), READ_WRITE, "{call}");
        keys.delete("GarageReferenceGrant", "web", "garagekey-garagebucket")
            .await;
        assert_eq!(keys.access("team"), Permissions::NONE, "{call}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_rotation_carries_over_the_permissions_on_a_held_bucket() {
    let rotating = key(json!({"rotation": {"overlap": "0s"}}));
    let mut keys = Keys::with([grant("GarageBucket", "GarageCluster"), rotating]).await;
    let first = keys.published("web");
    keys.world.lacks(&[Call::AllowBucketKey]);
    keys.edit("web", rotation_request("1")).await;
    assert_eq!(
        (keys.world.garage.all_keys().len(), keys.published("web")),
        (2, first.clone())
    );
    let mut rival = blog_with(json!({"clusterRef": {"name": "garage", "namespace": "web"}}));
    rival["metadata"]["namespace"] = json!("team");
    rival["status"] = json!({"bucketId": keys.blog.as_str(), "globalAlias": "blog"});
    keys.add([rival]).await;
    keys.world.lacks(&[]);
    after(&mut keys.story, 700).await;
    keys.assert_reason("web", "BucketClaimed");
    assert_eq!((keys.info(&first), keys.access("web")), (None, READ_WRITE));
}

#[tokio::test(start_paused = true)]
async fn the_overlap_follows_the_spec_and_ends_even_if_the_spec_is_invalid() {
    let mut keys = Keys::with([key(json!({}))]).await;
    let first = keys.published("web");
    keys.edit("web", rotation_request("1")).await;
    keys.edit("web", json!({"spec": {"rotation": {"overlap": "10m"}}}))
        .await;
    keys.edit("web", json!({"spec": {"rotation": {"overlap": "soon"}}}))
        .await;
    after(&mut keys.story, 500).await;
    assert!(keys.info(&first).is_some());
    after(&mut keys.story, 500).await;
    keys.assert_reason("web", "InvalidSpec");
    assert_eq!((keys.info(&first), keys.access("web")), (None, READ_WRITE));
}

#[tokio::test(start_paused = true)]
async fn bad_input_names_its_field_gives_no_secret_and_causes_no_further_write() {
    let template = |template: Value| json!({"secretTemplate": template});
    let import = |import: Value| json!({"importKey": import});
    let (source, zeros) = (json!({"name": "source"}), "0".repeat(64));
    #[rustfmt::skip]
    let rows = [
        ("web", json!({"clusterRef": {"name": "garage", "kubeConfigSecretRef": {}}}), "InvalidSpec", "kubeConfigSecretRef"),
        ("web", json!({"clusterRef": {"name": "none"}}), "ClusterNotReady", "web/none: not found"),
        ("storage", json!({}), "GrantDenied", "may not use GarageCluster web/garage"),
        ("team", json!({}), "GrantDenied", "may not use GarageBucket web/blog"),
        ("team", entries(json!({"globalAlias": "blog", "read": true})), "NotPermitted", "[0].globalAlias"),
        ("team", entries(json!({"bucketId": zeros, "read": true})), "NotPermitted", "[0].bucketId"),
        ("team", json!({"permissions": {"createBucket": true}}), "NotPermitted", "createBucket"),
        ("team", json!({"allBuckets": {"read": true}}), "NotPermitted", "spec.allBuckets"),
        ("web", json!({"name": "a\nb"}), "InvalidSpec", "spec.name"),
        ("web", json!({"expiresAt": "2100-01-01T00:00:00Z", "neverExpires": true}), "InvalidSpec", "spec.neverExpires"),
        ("web", json!({"expiresAt": "2020-01-01T00:00:00Z", "bucketPermissions": []}), "KeyExpired", "spec.expiresAt"),
        ("web", json!({"expiresAt": "2100-01-01T00:00:00+99:00"}), "InvalidSpec", "spec.expiresAt: is not a time"),
        ("web", json!({"rotation": {"every": "soon"}}), "InvalidSpec", "spec.rotation.every"),
        ("web", json!({"rotation": {"every": "59s"}}), "InvalidSpec", "at least 1m"),
        ("web", json!({"rotation": {"overlap": "-1h"}}), "InvalidSpec", "spec.rotation.overlap"),
        ("web", json!({"rotation": {"every": "1d", "overlap": "24h"}}), "InvalidSpec", "must be shorter"),
        ("web", entries(json!({"read": true})), "InvalidSpec", "exactly one of"),
        ("web", entries(json!({"bucketId": zeros, "globalAlias": "blog"})), "InvalidSpec", "exactly one of"),
        ("web", entries(json!({"bucketId": "abc"})), "InvalidSpec", "[0].bucketId"),
        ("web", entries(json!({"globalAlias": "garage-rsv-1"})), "InvalidSpec", "[0].globalAlias"),
        ("web", entries(json!({"bucketId": zeros, "read": true})), "BucketNotFound", "Garage has no bucket 000"),
        ("web", entries(json!({"globalAlias": "none", "read": true})), "BucketNotFound", "Garage has no bucket none"),
        ("web", entries(json!({"bucketRef": {"name": "none"}})), "BucketNotFound", "web/none does not exist"),
        ("web", entries(json!({"bucketRef": {"name": "no"}})), "BucketNotReady", "web/no is not ready"),
        ("web", entries(json!({"bucketRef": {"name": "far"}})), "InvalidSpec", "another GarageCluster"),
        ("web", template(json!({"type": "kubernetes.io/service-account-token"})), "InvalidSpec", "secretTemplate.type"),
        ("web", template(json!({"name": "../x"})), "InvalidSpec", "secretTemplate.name"),
        ("web", template(json!({"name": "garage-admin"})), "SecretNotWritten", "Secret garage-admin exists"),
        ("web", template(json!({"labels": {"a": "b c"}})), "InvalidSpec", "secretTemplate.labels"),
        ("web", template(json!({"annotations": {"routewright.dev/adopt": "x"}})), "InvalidSpec", "secretTemplate.annotations"),
        ("web", template(json!({"regionKey": "a/b"})), "InvalidSpec", "cannot name an entry"),
        ("web", template(json!({"additionalData": {"secret-access-key": "x"}})), "InvalidSpec", "two entries"),
        ("web", template(json!({"credentialsFileProfile": "a]\n"})), "InvalidSpec", "credentialsFileProfile"),
        ("web", json!({"secretTemplate": {"includeBucketName": true}, "bucketPermissions": []}), "InvalidSpec", "includeBucketName"),
        ("web", import(json!({})), "InvalidSpec", "must name a Secret"),
        ("web", import(json!({"accessKeyId": "GK12345678", "secretAccessKey": TOKEN})), "Unsupported", "inline credentials"),
        ("team", import(json!({"secretRef": {"name": "source", "namespace": "web"}})), "InvalidSpec", "secretRef.namespace"),
        ("web", import(json!({"secretRef": {"name": "app"}})), "InvalidSpec", "that this object writes"),
        ("web", import(json!({"secretRef": {"name": "none"}})), "ImportFailed", "does not exist"),
        ("web", import(json!({"secretRef": source, "secretAccessKeyKey": "x"})), "ImportFailed", "entry \"x\""),
        ("web", import(json!({"secretRef": {"name": "garage-admin"}, "accessKeyIdKey": "admin-token", "secretAccessKeyKey": "admin-token"})), "ImportFailed", "begins with GK"),
        ("web", importing(), "ImportFailed", "was deleted in Garage"),
        ("web", json!({"importKey": {"secretRef": source}, "rotation": {}}), "InvalidSpec", "cannot be rotated"),
    ];
    let mut others = [blog(), blog_with(json!({"clusterRef": {"name": "far"}}))];
    (others[0]["metadata"]["name"], others[1]["metadata"]["name"]) = (json!("no"), json!("far"));
    let mut keys = Keys::with(others).await;
    keys.add([
        grant("GarageKey", "GarageCluster"),
        source_in("web", &credentials(4)),
    ])
    .await;
    keys.send(KeyRequest::Import(credentials(4), "gone".into())).await;
    keys.send(KeyRequest::Delete(credentials(4).id)).await;
    let admin_token = keys.story.server.get("Secret", "web", "garage-admin");
    for (namespace, spec, reason, text) in rows {
        keys.add([key_in(namespace, spec.clone())]).await;
        let ready = keys.ready(namespace);
        assert!(
            ready.starts_with(&format!("False/{reason}: ")) && ready.contains(text),
            "{spec}: {ready}"
        );
        assert!(
            !keys.object(namespace).unwrap()["status"]
                .to_string()
                .contains(TOKEN)
        );
        assert_eq!(published(&keys.story.server, namespace), None, "{spec}");
        let is_harmless = |key: &KeyInfo| key.buckets.is_empty() || reason == "SecretNotWritten";
        assert!(keys.world.garage.all_keys().iter().all(is_harmless), "{spec}");
        assert_eq!(after(&mut keys.story, 400).await, NOTHING, "{spec}");
        keys.delete("GarageKey", namespace, "app").await;
        assert_eq!(
            (keys.object(namespace), keys.world.garage.all_keys()),
            (None, vec![]),
            "{spec}"
        );
    }
    assert_eq!(
        keys.story.server.get("Secret", "web", "garage-admin"),
        admin_token
    );
}

#[tokio::test(start_paused = true)]
async fn an_outage_or_an_unwatched_cluster_is_reported_and_a_lost_cluster_releases_the_object() {
    let mut keys = Keys::with([grant("GarageKey", "GarageCluster")]).await;
    keys.add([key_in("team", json!({"bucketPermissions": []}))]).await;
    for (class, reason) in [
        (AdminErrorClass::Connect, "GarageUnavailable"),
        (AdminErrorClass::Invalid, "ReconcileFailed"),
    ] {
        keys.world.garage.fail(Call::GetKeyInfo, Fault::Before(class));
        keys.story
            .server
            .edit("GarageKey", "team", "app", json!({"spec": {"name": reason}}));
        tokio::time::sleep(Duration::from_millis(300)).await;
        keys.assert_reason("team", reason);
        assert_eq!(keys.object("team").unwrap()["status"]["phase"], "Ready");
        after(&mut keys.story, 400).await;
        keys.assert_reason("team", "KeyReady");
    }
    let scope = reconcile_kit::cache::Scope::Namespaces(vec!["team".into()]);
    keys.story
        .restart(&routewright::app::Options { scope, ..key_flags() })
        .await;
    keys.delete("GarageKey", "team", "app").await;
    keys.assert_reason("team", "ClusterNotVisible");
    keys.delete("GarageCluster", "web", "garage").await;
    assert!(
        keys.story
            .restart(&key_flags())
            .await
            .contains(&"EVENT Warning LeftInGarage".to_owned())
    );
    assert_eq!(
        (keys.object("team"), keys.world.garage.all_keys().len()),
        (None, 1)
    );
}

#[tokio::test(start_paused = true)]
async fn a_creation_that_arrives_late_leaves_no_key() {
    for is_deleted in [false, true] {
        let mut keys = Keys::begin().await;
        keys.world
            .garage
            .fail(Call::CreateKey, Fault::Before(AdminErrorClass::Timeout));
        keys.add([key(json!({}))]).await;
        after(&mut keys.story, 5).await;
        let settings = keys.info(&keys.published("web")).unwrap().settings();
        if is_deleted {
            keys.delete("GarageKey", "web", "app").await;
            keys.assert_reason("web", "CreationUnanswered");
        }
        keys.send(KeyRequest::Create(settings)).await;
        after(&mut keys.story, 150).await;
        assert_eq!(keys.world.garage.all_keys().len(), usize::from(!is_deleted));
        assert!(
            keys.object("web")
                .is_none_or(|key| key["status"].get("sweepAfter").is_none())
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_kill_at_any_write_to_the_api_server_leaks_no_key() {
    use fake_apiserver::{Crash, Matcher};
    let mut points = 0;
    for is_rotation in [false, true] {
        for writes in 0.. {
            let mut keys = Keys::begin().await;
            let object = key(json!({"rotation": {"overlap": "0s"}}));
            if is_rotation {
                keys.add([object.clone()]).await;
            }
            keys.story
                .server
                .kill_after(Matcher::any().user(OPERATOR), writes, Crash::Hang);
            match is_rotation {
                true => keys.edit("web", rotation_request("1")).await,
                false => drop(keys.add([object]).await),
            }
            if !keys.story.server.is_killed() {
                break;
            }
            points += 1;
            keys.story.stop().await;
            keys.story.server.revive();
            keys.story.restart(&key_flags()).await;
            after(&mut keys.story, 200).await;
            keys.assert_reason("web", "KeyReady");
            assert_eq!(
                (keys.world.garage.all_keys().len(), keys.access("web")),
                (1, READ_WRITE),
                "{writes}"
            );
        }
    }
    assert!(points >= 14, "{points}");
}

#[tokio::test(start_paused = true)]
async fn a_key_of_another_operator_is_left_alone_and_cleanup_frees_ours() {
    let mut keys = Keys::begin().await;
    let mut foreign = key_in("team", json!({}));
    foreign["metadata"]["finalizers"] = json!([FOREIGN_FINALIZER]);
    assert_eq!(keys.add([foreign]).await, NOTHING);
    keys.add([key(json!({}))]).await;
    keys.story.stop().await;
    let freed = routewright::cli::cleanup::release_keys(&keys.story.server.client(), &[])
        .await
        .unwrap();
    assert_eq!((freed, keys.access("web")), (1, READ_WRITE));
    assert_eq!(
        keys.object("team").unwrap()["metadata"]["finalizers"],
        json!([FOREIGN_FINALIZER])
    );
}

#[tokio::test(start_paused = true)]
async fn a_crd_that_drops_the_record_gets_no_key() {
    let mut keys = Keys::begin().await;
    let name = "garagekeys.garage.rajsingh.info";
    let mut crd = keys
        .story
        .server
        .get("CustomResourceDefinition", "", name)
        .unwrap();
    let status = crd
        .pointer_mut("/spec/versions/0/schema/openAPIV3Schema/properties/status")
        .unwrap();
    status
        .as_object_mut()
        .unwrap()
        .remove("x-kubernetes-preserve-unknown-fields");
    status["properties"].as_object_mut().unwrap().remove("sweepAfter");
    keys.story.server.update(crd);
    after(&mut keys.story, 10).await;
    keys.add([key(json!({}))]).await;
    assert!(
        keys.ready("web").contains("install the CRD of this release"),
        "{}",
        keys.ready("web")
    );
    assert_eq!(keys.world.garage.all_keys(), []);
}

#[tokio::test(start_paused = true)]
async fn a_thousand_keys_cost_a_bounded_number_of_requests() {
    const KEYS: usize = 1000;
    let mut keys = Keys::begin().await;
    let named = |n| {
        let mut key = key(json!({}));
        key["metadata"]["name"] = json!(format!("app-{n}"));
        key
    };
    let written = keys.add((0..KEYS).map(named)).await;
    let count = |keys: &Keys, call| {
        keys.world
            .garage
            .log()
            .iter()
            .filter(|(made, _)| *made == call)
            .count()
    };
    assert!(written.len() <= 9 * KEYS, "{}", written.len());
    assert_eq!(keys.world.garage.writes().len(), 2 * KEYS);
    assert!(
        count(&keys, Call::GetKeyInfo) <= 4 * KEYS,
        "{}",
        count(&keys, Call::GetKeyInfo)
    );
    assert!(
        keys.story
            .metrics()
            .contains("garage_keys{reason=\"KeyReady\"} 1000")
    );
    // One interval of drift checks: the API server sees only the admin token's reads, about one a minute.
    keys.world.calls();
    let idle = lines(&keys.story.pass(Duration::from_secs(340)).await);
    assert!(
        idle.len() <= 14
            && idle
                .iter()
                .all(|line| line.starts_with("GET secrets garage-admin")),
        "{idle:?}"
    );
    assert_eq!(
        (count(&keys, Call::GetKeyInfo), count(&keys, Call::ListKeys)),
        (KEYS, 0)
    );
    assert_eq!(keys.world.garage.writes(), []);
}

#[tokio::test(start_paused = true)]
async fn a_paused_key_changes_neither_garage_nor_its_secret_and_its_deletion_waits() {
    use super::pause::pause;
    let mut keys = Keys::with([key(json!({}))]).await;
    let first = keys.published("web");
    keys.edit("web", pause(true)).await;
    keys.assert_reason("web", "Paused");
    keys.world.calls();
    keys.edit("web", rotation_request("1")).await;
    keys.delete("Secret", "web", "app").await;
    assert_eq!(after(&mut keys.story, 7200).await, NOTHING);
    assert_eq!(published(&keys.story.server, "web"), None);
    assert_eq!(keys.world.garage.writes(), []);

    keys.edit("web", pause(false)).await;
    keys.assert_reason("web", "KeyReady");
    assert_ne!(keys.published("web"), first);

    keys.edit("web", pause(true)).await;
    keys.world.calls();
    keys.delete("GarageKey", "web", "app").await;
    after(&mut keys.story, 7200).await;
    assert!(keys.ready("web").contains("the deletion waits"));
    assert_eq!(keys.world.garage.writes(), []);
    keys.edit("web", pause(false)).await;
    assert_eq!((keys.object("web"), keys.world.garage.all_keys()), (None, vec![]));
}

#[test]
fn every_reason_of_keys_is_explained_and_played() {
    let (page, stories) = (
        include_str!("../../../../../docs/src/reference/garage-conditions.md"),
        concat!(include_str!("keys.rs"), include_str!("keys/doubt.rs")),
    );
    let table = page.split("<!-- key-reasons:").nth(1).unwrap();
    let explained: BTreeSet<_> = table
        .lines()
        .filter_map(|row| row.strip_prefix("| `")?.split('`').next())
        .collect();
    assert_eq!(explained, KeyReason::ALL.map(KeyReason::as_str).into());
    for reason in explained {
        assert!(stories.contains(&format!("\"{reason}\"")), "{reason}");
    }
}
