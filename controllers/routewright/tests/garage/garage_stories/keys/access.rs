//! Stories of access that a key's own entries do not give: `keyPermissions` and `localAliases` of buckets, and `allBuckets`.

use super::*;

const NONE: Permissions = Permissions::NONE;
const WRITE: Permissions = Permissions::new(false, true, false);

impl Keys {
    async fn edit_bucket(&mut self, namespace: &str, name: &str, spec: Value) {
        self.story
            .server
            .edit("GarageBucket", namespace, name, json!({"spec": spec}));
        self.story.settle().await;
    }

    async fn edit_blog(&mut self, spec: Value) {
        self.edit_bucket("web", "blog", spec).await;
    }

    async fn add_bucket(&mut self, namespace: &str, name: &str, mut spec: Value) -> BucketId {
        spec["clusterRef"] = json!({"name": "garage", "namespace": "web"});
        let mut bucket = blog_with(spec);
        bucket["metadata"] = json!({"namespace": namespace, "name": name});
        self.add([bucket]).await;
        self.world.garage.bucket_by_alias(name).await.unwrap().id
    }

    #[track_caller]
    fn assert_bucket(&self, namespace: &str, name: &str, start: &str) {
        let ready = ready_of(self.story.server.get("GarageBucket", namespace, name).as_ref());
        assert!(ready.starts_with(start), "{ready}");
    }

    fn current(&self, namespace: &str) -> KeyInfo {
        self.info(&self.published(namespace)).unwrap()
    }

    /// The bucket that the key of `web` reaches under this alias.
    fn resolve(&self, alias: &str) -> Option<BucketId> {
        self.current("web").resolve_alias(alias).cloned()
    }

    async fn assert_idle(&mut self) {
        self.world.garage.clear_log();
        assert_eq!(after(&mut self.story, 1000).await, NOTHING);
        assert_eq!(writes(self.story.restart(&key_flags()).await), NOTHING);
        assert_eq!(self.world.garage.writes(), []);
    }
}

fn bare_key(namespace: &str) -> Value {
    key_in(
        namespace,
        json!({"bucketPermissions": [], "rotation": {"overlap": "10m"}}),
    )
}

/// Entries of a bucket for the key `app` of its namespace.
fn request(permissions: Permissions, aliases: &[&str]) -> Value {
    let mut entry = json!(permissions);
    entry["keyRef"] = json!({"name": "app"});
    let aliases: Vec<_> = aliases
        .iter()
        .map(|alias| json!({"keyRef": "app", "alias": alias}))
        .collect();
    json!({"keyPermissions": Vec::from_iter((permissions != NONE).then_some(entry)), "localAliases": aliases})
}

#[tokio::test(start_paused = true)]
async fn a_permission_goes_only_when_neither_bucket_nor_key_asks_for_it() {
    let reading = entries(json!({"bucketRef": {"name": "blog"}, "read": true}));
    let mut keys = Keys::with([key(reading.clone())]).await;
    keys.edit_blog(request(READ_WRITE, &[])).await;
    assert_eq!(keys.access("web"), READ_WRITE);
    keys.assert_bucket("web", "blog", "True/BucketReady");
    keys.assert_idle().await;
    keys.edit("web", json!({"spec": {"bucketPermissions": []}})).await;
    keys.edit("web", json!({"spec": reading})).await;
    assert_eq!(keys.world.garage.writes(), []);
    keys.edit_blog(request(NONE, &[])).await;
    assert_eq!(
        (keys.access("web"), keys.world.garage.writes()),
        (READ, vec![Call::DenyBucketKey])
    );
    keys.assert_idle().await;
}

#[tokio::test(start_paused = true)]
async fn a_request_waits_for_its_key_is_repaired_follows_a_rotation_and_goes_with_its_bucket() {
    let mut keys = Keys::begin().await;
    let foreign = keys.add_foreign_key().await;
    keys.edit_blog(request(READ, &["data"])).await;
    keys.assert_bucket(
        "web",
        "blog",
        "False/KeyNotFound: spec.keyPermissions[0].keyRef: GarageKey web/app",
    );
    assert_eq!(phase(&keys.story), "Ready");
    keys.add([bare_key("web")]).await;
    keys.assert_bucket("web", "blog", "True/BucketReady");
    let (first, blog) = (keys.published("web"), keys.blog.clone());
    let expected = keys.current("web").buckets;
    assert_eq!(
        (keys.access("web"), keys.resolve("data")),
        (READ, Some(blog.clone()))
    );

    keys.send(KeyRequest::Deny(first.id.clone(), blog.clone(), READ))
        .await;
    keys.send(KeyRequest::RemoveAlias(
        first.id.clone(),
        blog.clone(),
        "data".into(),
    ))
    .await;
    after(&mut keys.story, 340).await;
    keys.edit("web", rotation_request("1")).await;
    assert_ne!(keys.published("web"), first);
    assert_eq!(
        [keys.current("web").buckets, keys.info(&first).unwrap().buckets],
        [expected.clone(), expected]
    );

    keys.send(KeyRequest::AddAlias(
        keys.published("web").id,
        blog.clone(),
        "by-hand".into(),
    ))
    .await;
    keys.edit_blog(json!({"deletionPolicy": "Retain"})).await;
    keys.delete("GarageBucket", "web", "blog").await;
    assert_eq!(
        (keys.access("web"), keys.resolve("data"), keys.resolve("by-hand")),
        (NONE, None, Some(blog))
    );
    assert_eq!(keys.info(&first).unwrap().buckets, []);
    assert_eq!(keys.info(&credentials(1)), Some(foreign));
}

#[tokio::test(start_paused = true)]
async fn an_alias_stays_with_the_bucket_that_has_it() {
    let mut keys = Keys::with([bare_key("web")]).await;
    let docs = keys.add_bucket("web", "docs", request(NONE, &["data"])).await;
    keys.send(KeyRequest::AddAlias(
        keys.published("web").id,
        docs.clone(),
        "by-hand".into(),
    ))
    .await;
    for alias in ["by-hand", "data"] {
        keys.edit_blog(request(READ, &[alias])).await;
        let start = format!("False/LocalAliasTaken: spec.localAliases: GarageKey web/app uses {alias:?}");
        keys.assert_bucket("web", "blog", &start);
        keys.assert_reason("web", "KeyReady");
        assert_eq!(
            (keys.resolve(alias), keys.access("web")),
            (Some(docs.clone()), READ)
        );
        keys.assert_idle().await;
    }
    keys.edit("web", rotation_request("1")).await;
    assert_eq!(keys.resolve("data"), Some(docs));
    keys.edit_bucket("web", "docs", request(NONE, &[])).await;
    assert_eq!(keys.resolve("data"), Some(keys.blog.clone()));
    keys.assert_bucket("web", "blog", "True/BucketReady");
}

#[tokio::test(start_paused = true)]
async fn a_bucket_reaches_a_key_of_another_namespace_only_with_a_grant_that_lists_keys() {
    let mut open = grant("GarageBucket", "GarageCluster");
    open["spec"]["to"] = json!([]);
    let mut keys = Keys::with([open, bare_key("web")]).await;
    let spec = json!({
        "keyPermissions": [{"keyRef": {"name": "app", "namespace": "web"}, "write": true}],
        "localAliases": [{"keyRef": "app", "alias": "blog"}],
    });
    let trap = keys.add_bucket("team", "trap", spec).await;
    keys.assert_bucket(
        "team",
        "trap",
        "False/GrantDenied: spec.keyPermissions[0].keyRef: ",
    );
    assert_eq!(keys.current("web").buckets, []);
    keys.add([grant("GarageBucket", "GarageKey")]).await;
    assert_eq!(
        (keys.current("web").permissions_on(&trap), keys.resolve("blog")),
        (WRITE, None)
    );
    keys.assert_bucket(
        "team",
        "trap",
        "False/KeyNotFound: spec.localAliases[0].keyRef: GarageKey team/app",
    );

    // A namespace that the operator cannot see loses nothing, and does not delay a rotation.
    let (first, scope) = (
        keys.published("web"),
        reconcile_kit::cache::Scope::Namespaces(vec!["web".into()]),
    );
    keys.story
        .restart(&routewright::app::Options { scope, ..key_flags() })
        .await;
    keys.edit("web", rotation_request("1")).await;
    assert_ne!(keys.published("web"), first);
    assert_eq!(keys.current("web").permissions_on(&trap), WRITE);
    keys.delete("GarageReferenceGrant", "web", "garagebucket-garagekey")
        .await;
    assert_eq!(keys.current("web").buckets, []);
}

#[tokio::test(start_paused = true)]
async fn a_tenant_gets_no_foreign_bucket_through_its_own_requests() {
    let grants = ["GarageKey", "GarageBucket"].map(|from| grant(from, "GarageCluster"));
    let mut keys = Keys::with(grants.into_iter().chain([bare_key("team")])).await;
    let id = keys.blog.to_string();
    for (spec, status, says) in [
        (json!(id), json!({}), "False/BucketScopeDenied"),
        (
            Value::Null,
            json!({"bucketId": id, "globalAlias": "blog"}),
            "False/BucketClaimed",
        ),
    ] {
        let mut thief = blog_with(request(Permissions::ALL, &["loot"]));
        (thief["metadata"]["namespace"], thief["status"]) = (json!("team"), status);
        thief["spec"]["clusterRef"]["namespace"] = json!("web");
        if spec.is_string() {
            thief["spec"]["bucketId"] = spec;
        }
        keys.add([thief]).await;
        after(&mut keys.story, 340).await;
        keys.assert_bucket("team", "blog", says);
        keys.assert_reason("team", "KeyReady");
        assert_eq!(keys.current("team").buckets, []);
        keys.delete("GarageBucket", "team", "blog").await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_imported_key_keeps_its_earlier_permissions_and_aliases() {
    let mut keys = Keys::begin().await;
    keys.add_foreign_key().await;
    keys.send(KeyRequest::AddAlias(
        credentials(1).id,
        keys.blog.clone(),
        "theirs".into(),
    ))
    .await;
    let before = keys.world.garage.all_keys();
    let mut spec = importing();
    spec["bucketPermissions"] = json!([]);
    keys.add([source_in("web", &credentials(1)), key(spec)]).await;
    keys.edit_blog(request(READ_WRITE, &["theirs", "ours"])).await;
    keys.edit("web", json!({"spec": {"allBuckets": {"owner": true}}}))
        .await;
    assert!(
        keys.ready("web")
            .starts_with("False/Unsupported: spec.allBuckets: ")
    );
    assert_eq!(
        (keys.access("web"), keys.resolve("ours")),
        (READ_WRITE, Some(keys.blog.clone()))
    );
    keys.delete("GarageKey", "web", "app").await;
    assert_eq!(keys.world.garage.all_keys(), before);
}

#[tokio::test(start_paused = true)]
async fn a_bad_entry_names_its_field_and_leaves_the_key_ready() {
    let mut far = key(json!({"clusterRef": {"name": "far"}}));
    let mut invalid = key(json!({"name": "a\nb"}));
    (far["metadata"]["name"], invalid["metadata"]["name"]) = (json!("far"), json!("invalid"));
    let mut keys = Keys::with([bare_key("web"), far, invalid]).await;
    let naming = |name: &str| json!({"keyPermissions": [{"keyRef": {"name": name}, "read": true}]});
    #[rustfmt::skip]
    let rows = [
        (request(NONE, &["UPPER"]), "InvalidSpec: spec.localAliases[0].alias: ", 0),
        (json!({"localAliases": [{"keyRef": "", "alias": "data"}]}), "InvalidSpec: spec.localAliases[0].keyRef: must name", 0),
        (request(NONE, &["one", "two", "three", "four", "five"]), "InvalidSpec: spec.localAliases: has more than 4", 4),
        (naming("far"), "InvalidSpec: spec.keyPermissions[0].keyRef: GarageKey web/far belongs to another", 0),
        (naming("invalid"), "KeyNotReady: spec.keyPermissions[0].keyRef: GarageKey web/invalid has not confirmed", 0),
    ];
    for (spec, start, aliases) in rows {
        keys.edit_blog(spec).await;
        keys.assert_bucket("web", "blog", &format!("False/{start}"));
        keys.assert_reason("web", "KeyReady");
        let buckets = keys.current("web").buckets;
        assert_eq!(
            buckets.iter().flat_map(|bucket| &bucket.local_aliases).count(),
            aliases
        );
        keys.assert_idle().await;
        keys.edit_blog(request(NONE, &[])).await;
        keys.assert_bucket("web", "blog", "True/BucketReady");
        // The record of a removed alias goes at the next look.
        after(&mut keys.story, 60).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_mistyped_entry_is_stored_and_reported_and_revokes_nothing() {
    let mut keys = Keys::with([bare_key("web")]).await;
    let permission = |entry: Value| json!({"keyPermissions": [entry], "localAliases": []});
    let alias = |entry: Value| json!({"keyPermissions": [], "localAliases": [entry]});
    let other = json!({"keyRef": {"name": "other"}, "read": true});
    let mut many = vec![other; 256];
    many.push(json!({"keyRef": {"name": "app"}, "owner": true}));
    #[rustfmt::skip]
    let rows = [
        (permission(json!({"read": true})), "keyPermissions[0].keyRef: must name a GarageKey; set keyRef.name"),
        (permission(json!({"keyRef": {"nmae": "app"}, "read": true})), "keyPermissions[0].keyRef: must name"),
        (permission(json!({"keyRef": {"name": "a".repeat(254)}, "read": true})), "keyPermissions[0].keyRef: must name"),
        (permission(json!({"keyRef": 3, "read": true})), "keyPermissions[0].keyRef: must name"),
        (permission(json!({})), "keyPermissions[0]: set keyRef.name"),
        (permission(json!({"keyRef": {"name": "app"}, "write": "true"})), "keyPermissions[0]: set keyRef.name, and write read, write and owner as true"),
        (json!({"keyPermissions": many}), "keyPermissions: has 257 entries, and the limit is 256; remove some"),
        (alias(json!({"alias": "data"})), "localAliases[0].keyRef: must name a GarageKey of this namespace; set"),
        (alias(json!({"keyRef": {"name": "app"}, "alias": "data"})), "localAliases[0].keyRef: must name"),
        (alias(json!({"keyRef": "app"})), "localAliases[0].alias: is missing or no text; set"),
        (alias(json!({"keyRef": "app", "alias": "a".repeat(64)})), "localAliases[0].alias: must have 3 to 63"),
        (json!({"localAliases": vec![json!({}); 300]}), "localAliases: has 300 entries, and the limit is 256"),
    ];
    for (spec, message) in rows {
        keys.edit_blog(request(READ_WRITE, &["data"])).await;
        keys.world.garage.clear_log();
        keys.edit_blog(spec.clone()).await;
        keys.assert_bucket("web", "blog", &format!("False/InvalidSpec: spec.{message}"));
        keys.assert_reason("web", "KeyReady");
        assert_eq!(keys.world.garage.writes(), [], "{message}");
        keys.assert_idle().await;
        let stored = keys.story.server.get("GarageBucket", "web", "blog").unwrap();
        for (list, entries) in spec.as_object().unwrap() {
            assert_eq!(&stored["spec"][list], entries);
        }
        // The corrected lists revoke at once, although no version of them may name the key.
        keys.edit_blog(request(NONE, &[])).await;
        assert_eq!(
            (keys.access("web"), keys.resolve("data")),
            (NONE, None),
            "{message}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_mistyped_entry_keeps_its_access_through_a_rotation_but_not_without_a_grant() {
    let grants = ["GarageCluster", "GarageKey"].map(|to| grant("GarageBucket", to));
    let mut keys = Keys::with(grants.into_iter().chain([bare_key("web")])).await;
    keys.edit_blog(request(READ, &["data"])).await;
    keys.edit_blog(json!({"keyPermissions": [{"read": true}], "localAliases": [{}]}))
        .await;
    let before = keys.published("web");
    keys.edit("web", rotation_request("1")).await;
    assert_ne!(keys.published("web"), before);
    assert_eq!(
        (keys.access("web"), keys.resolve("data")),
        (READ, Some(keys.blog.clone()))
    );

    let entry = json!({"keyRef": {"name": "app", "namespace": "web"}, "write": true});
    let shared = keys
        .add_bucket("team", "shared", json!({"keyPermissions": [entry]}))
        .await;
    keys.edit_bucket("team", "shared", json!({"keyPermissions": [{"write": true}]}))
        .await;
    assert_eq!(keys.current("web").permissions_on(&shared), WRITE);
    keys.delete("GarageReferenceGrant", "web", "garagebucket-garagekey")
        .await;
    assert_eq!(keys.current("web").permissions_on(&shared), NONE);
}

#[tokio::test(start_paused = true)]
async fn a_bucket_is_not_ready_before_garage_has_the_permission() {
    let mut keys = Keys::with([bare_key("web")]).await;
    keys.world.lacks(&[Call::AllowBucketKey]);
    keys.edit_blog(request(READ, &[])).await;
    keys.assert_bucket("web", "blog", "False/KeyNotReady");
    keys.world.lacks(&[]);
    after(&mut keys.story, 400).await;
    keys.assert_bucket("web", "blog", "True/BucketReady");
}

#[tokio::test(start_paused = true)]
async fn the_last_name_of_a_bucket_does_not_block_the_key() {
    let mut keys = Keys::with([bare_key("web")]).await;
    keys.edit_blog(request(NONE, &["data"])).await;
    // Garage refuses each attempt. A node that is behind refuses too, so there are several.
    for _ in 0..10 {
        keys.world
            .garage
            .fail(Call::RemoveBucketAlias, Fault::Before(AdminErrorClass::Invalid));
    }
    keys.edit_blog(request(READ, &[])).await;
    after(&mut keys.story, 60).await;
    assert_eq!(
        (keys.access("web"), keys.resolve("data")),
        (READ, Some(keys.blog.clone()))
    );
    keys.assert_idle().await;
}

#[tokio::test(start_paused = true)]
async fn all_buckets_reaches_new_and_foreign_buckets_and_revokes_only_what_it_gave() {
    let mut keys = Keys::begin().await;
    let old = keys.world.garage.create_bucket("old").await.unwrap().id;
    let mut spec = entries(json!({"bucketRef": {"name": "blog"}, "write": true}));
    spec["allBuckets"] = json!({"read": true});
    keys.add([key(spec)]).await;
    let docs = keys.add_bucket("web", "docs", json!({})).await;
    assert_eq!(keys.current("web").permissions_on(&docs), READ);
    let new = keys.world.garage.create_bucket("new").await.unwrap().id;
    keys.send(KeyRequest::Allow(keys.published("web").id, old.clone(), WRITE))
        .await;
    after(&mut keys.story, 340).await;
    let found =
        |keys: &Keys| [&keys.blog, &old, &docs, &new].map(|id| keys.current("web").permissions_on(id));
    assert_eq!(found(&keys), [READ_WRITE, READ_WRITE, READ, READ]);
    keys.assert_idle().await;

    // An invalid spec revokes nothing by itself, and does not delay a revocation.
    keys.edit("web", json!({"spec": {"name": "a\nb"}})).await;
    assert_eq!(found(&keys), [READ_WRITE, READ_WRITE, READ, READ]);
    keys.edit("web", json!({"spec": {"allBuckets": null}})).await;
    assert_eq!(found(&keys), [WRITE, WRITE, NONE, NONE]);
}

#[tokio::test(start_paused = true)]
async fn all_buckets_stops_before_the_key_becomes_unreadable() {
    let mut keys = Keys::with([key(json!({"allBuckets": {"owner": true}}))]).await;
    for n in 0..2000 {
        keys.world
            .garage
            .create_bucket(&format!("bucket-{n}"))
            .await
            .unwrap();
    }
    after(&mut keys.story, 340).await;
    assert!(
        keys.ready("web").contains("more than 2000 buckets"),
        "{}",
        keys.ready("web")
    );
    assert_eq!(
        (keys.access("web"), keys.current("web").buckets.len()),
        (Permissions::ALL, 1)
    );
    let first = keys.published("web");
    let spec = json!({"bucketPermissions": [], "rotation": {"overlap": "0s"}});
    keys.edit("web", json!({"spec": spec})).await;
    keys.edit("web", rotation_request("1")).await;
    after(&mut keys.story, 10).await;
    assert_eq!(
        (keys.info(&first), keys.access("web")),
        (None, Permissions::new(false, false, true))
    );
}

#[tokio::test(start_paused = true)]
async fn a_token_that_may_not_list_buckets_or_add_aliases_stops_neither_secret_nor_rotation() {
    let mut keys = Keys::begin().await;
    keys.world.lacks(&[Call::AddBucketAlias]);
    keys.edit_blog(request(NONE, &["data"])).await;
    let spec = json!({"bucketPermissions": [], "allBuckets": {"read": true}, "rotation": {"overlap": "0s"}});
    keys.add([key(spec)]).await;
    let first = keys.published("web");
    keys.assert_reason("web", "KeyReady");
    keys.assert_bucket("web", "blog", "False/KeyNotReady");
    keys.world.lacks(&[Call::AddBucketAlias, Call::ListBuckets]);
    keys.edit("web", rotation_request("1")).await;
    after(&mut keys.story, 10).await;
    assert_eq!((keys.info(&first), keys.access("web")), (None, READ));
    keys.assert_reason("web", "Unsupported");
    keys.world.lacks(&[]);
    after(&mut keys.story, 400).await;
    keys.assert_reason("web", "KeyReady");
    keys.assert_bucket("web", "blog", "True/BucketReady");
}

#[tokio::test(start_paused = true)]
async fn an_overlap_ends_while_an_addition_keeps_failing() {
    let mut keys = Keys::with([bare_key("web")]).await;
    let first = keys.published("web");
    keys.edit("web", rotation_request("1")).await;
    keys.world.lacks(&[Call::AllowBucketKey]);
    keys.edit_blog(request(READ, &[])).await;
    assert!(keys.info(&first).is_some());
    keys.edit("web", json!({"spec": {"rotation": {"overlap": "0s"}}}))
        .await;
    after(&mut keys.story, 400).await;
    assert_eq!(keys.info(&first), None);
}

#[tokio::test(start_paused = true)]
async fn a_bucket_does_not_trust_a_key_that_vanished_or_that_another_operator_took() {
    let mut keys = Keys::with([bare_key("web")]).await;
    keys.edit_blog(request(READ, &[])).await;
    for call in [Call::CreateKey, Call::AllowBucketKey] {
        keys.send(KeyRequest::Delete(keys.published("web").id)).await;
        for _ in 0..40 {
            keys.world
                .garage
                .fail(call, Fault::Before(AdminErrorClass::Unavailable));
        }
        after(&mut keys.story, 400).await;
        keys.assert_bucket("web", "blog", "False/KeyNotReady");
        after(&mut keys.story, 20_000).await;
        keys.assert_bucket("web", "blog", "True/BucketReady");
    }
    keys.world.lacks(&[Call::GetKeyInfo]);
    after(&mut keys.story, 400).await;
    keys.assert_bucket("web", "blog", "False/KeyNotReady");
    keys.world.lacks(&[]);
    after(&mut keys.story, 1000).await;
    keys.assert_bucket("web", "blog", "True/BucketReady");
    keys.edit("web", json!({"metadata": {"finalizers": [FOREIGN_FINALIZER]}}))
        .await;
    keys.assert_bucket("web", "blog", "False/KeyNotReady");
}

/// A bucket of `team`, which has no grant, that names the key of `web`.
fn intruder(n: usize) -> Value {
    let entry = json!({"keyRef": {"name": "app", "namespace": "web"}, "read": true});
    let mut bucket = blog_with(json!({"keyPermissions": [entry]}));
    bucket["metadata"] = json!({"namespace": "team", "name": format!("intruder-{n}")});
    bucket
}

#[tokio::test(start_paused = true)]
async fn a_tenant_without_a_grant_neither_wakes_a_key_nor_displaces_its_requests() {
    let mut keys = Keys::with([bare_key("web")]).await;
    after(&mut keys.story, 10).await;
    keys.world.garage.clear_log();
    keys.add((0..256).map(intruder)).await;
    let log = keys.world.garage.log();
    assert!(log.iter().all(|(call, _)| *call != Call::GetKeyInfo), "{log:?}");

    let docs = keys.add_bucket("web", "docs", request(READ, &[])).await;
    for verb in ["list", "watch"] {
        keys.story.server.deny(OPERATOR, verb, "namespaces");
    }
    let mut selecting = grant("GarageBucket", "GarageKey");
    selecting["spec"]["from"] =
        json!([{"kind": "GarageBucket", "namespaceSelector": {"matchLabels": {"a": "b"}}}]);
    keys.add([selecting]).await;
    after(&mut keys.story, 340).await;
    assert_eq!(keys.current("web").permissions_on(&docs), READ);
    // The key still reconciles, although it cannot judge the grant.
    keys.edit_bucket("web", "docs", request(READ_WRITE, &[])).await;
    assert_eq!(keys.current("web").permissions_on(&docs), READ_WRITE);
}

#[tokio::test(start_paused = true)]
async fn a_missing_key_does_not_hide_a_bad_rule() {
    let mut keys = Keys::begin().await;
    let mut spec = request(READ, &[]);
    spec["lifecycle"] = json!({"rules": [{"id": "without-action"}]});
    keys.edit_blog(spec).await;
    keys.assert_bucket("web", "blog", "False/InvalidRules");
    keys.edit_blog(json!({"lifecycle": null})).await;
    keys.assert_bucket("web", "blog", "False/KeyNotFound");
}

#[tokio::test(start_paused = true)]
async fn a_paused_key_keeps_its_buckets_ready_until_they_ask_for_more() {
    let mut keys = Keys::with([bare_key("web")]).await;
    keys.edit_blog(request(READ, &[])).await;
    let pause = |value: Value| json!({"metadata": {"annotations": {"routewright.dev/reconcile": value}}});
    keys.edit("web", pause(json!("paused"))).await;
    keys.assert_bucket("web", "blog", "True/BucketReady");
    keys.edit_blog(request(READ_WRITE, &[])).await;
    keys.assert_bucket("web", "blog", "False/KeyNotReady");
    assert_eq!(keys.access("web"), READ);
    keys.edit("web", pause(Value::Null)).await;
    keys.assert_bucket("web", "blog", "True/BucketReady");
    assert_eq!(keys.access("web"), READ_WRITE);
}
