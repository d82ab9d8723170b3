//! The oracle of the histories with keys: computes from the objects what each key must have in a quiet world, and compares.
//! Shares no decision with the product, and covers only the specs that `steps` draws.

use std::collections::{BTreeMap, BTreeSet};

use futures::FutureExt as _;
use routewright_garage::admin::{BucketInfo, GarageAdmin as _, KeyInfo, Permissions};
use serde_json::{Value, json};

use super::{BYSTANDER, EARLIER, LENT};
use crate::{oracle::Judgement, universe, world::World};

/// Permissions by the global alias of a bucket.
type PermissionsByBucket = BTreeMap<String, Permissions>;

/// The objects and the Garage of a quiet world.
struct EndState {
    objects: Vec<Value>,
    keys: Vec<KeyInfo>,
    /// The global alias of each bucket, by id.
    buckets: BTreeMap<String, String>,
    /// The id of the bucket that each alias leads to.
    aliases: BTreeMap<String, String>,
    has_restored: bool,
}

/// The permitted wishes for one key.
#[derive(Default)]
struct Wishes {
    permissions: PermissionsByBucket,
    /// The buckets that ask for each local alias.
    aliases: BTreeMap<String, BTreeSet<String>>,
    /// The object is refused as a whole: its keys get nothing new.
    is_refused: bool,
    /// An entry of the key's own spec cannot be fulfilled.
    has_bad_entry: bool,
}

impl Wishes {
    fn permit(&mut self, bucket: &str, permissions: Permissions) {
        if permissions != Permissions::NONE {
            let all = self.permissions.entry(bucket.to_owned()).or_default();
            *all = *all | permissions;
        }
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn name_object(object: &Value) -> (&str, &str) {
    (
        text(&object["metadata"]["namespace"]),
        text(&object["metadata"]["name"]),
    )
}

fn resolve<'a>(reference: &'a Value, from: &'a str) -> (&'a str, &'a str) {
    (
        reference["namespace"].as_str().unwrap_or(from),
        text(&reference["name"]),
    )
}

fn read_permissions(entry: &Value) -> Permissions {
    Permissions::new(
        entry["read"] == true,
        entry["write"] == true,
        entry["owner"] == true,
    )
}

fn is_ready(object: &Value) -> bool {
    list(&object["status"]["conditions"]).any(|one| one["type"] == "Ready" && one["status"] == "True")
}

fn is_marked(key: &KeyInfo, object: &Value) -> bool {
    key.name
        .ends_with(&format!(" {}]", text(&object["metadata"]["uid"])))
}

fn holds(secret: &Value, key: &KeyInfo) -> bool {
    let encode = |text: &str| json!(k8s_openapi::ByteString(text.into()));
    secret["data"]["access-key-id"] == encode(key.access_key_id.as_str())
        && secret["data"]["secret-access-key"] == encode(key.secret_access_key.expose())
}

/// Judges the keys, Secrets and buckets of a quiet world, and adds the verdicts on its accidents.
pub fn judge_end(world: &World) -> Judgement {
    judge_state(&EndState::of(world), world.accidents.judgement.clone())
}

/// Whether the world is as it must be in the end, and no work waits.
pub(super) fn is_settled(world: &World) -> bool {
    let state = EndState {
        // A takeover is complete when the key has the new uid.
        has_restored: false,
        ..EndState::of(world)
    };
    let judgement = judge_state(&state, Judgement::default());
    let is_idle = |key: &Value| {
        let status = &key["status"];
        let request = &key["metadata"]["annotations"]["routewright.dev/rotate"];
        state.gather_wishes(key).is_refused
            || (status["sweepAfter"].is_null()
                && (name_object(key).1 == LENT || request.is_null() || *request == status["rotationRequest"]))
    };
    let is_made = |bucket: &Value| {
        bucket["status"]["bucketId"].is_string() && bucket["metadata"]["deletionTimestamp"].is_null()
    };
    judgement.violations.is_empty()
        && judgement.skipped.is_empty()
        && state.list_kind("GarageKey").all(is_idle)
        && state.list_kind("GarageBucket").all(is_made)
}

/// Returns the id of the valid key in the Secret of each GarageKey that must have one, by namespace and name.
pub(super) fn list_credentials(world: &World) -> BTreeMap<String, String> {
    let state = EndState::of(world);
    // Lenient: a refused object gets no Secret back.
    let served = state
        .list_kind("GarageKey")
        .filter(|object| !state.gather_wishes(object).is_refused);
    let find = |object: &Value| {
        let secret = state.find("Secret", name_object(object))?;
        let key = state.keys.iter().find(|key| holds(secret, key))?;
        Some((
            format!("Secret {:?}", name_object(object)),
            key.access_key_id.to_string(),
        ))
    };
    served.filter_map(find).collect()
}

fn judge_state(state: &EndState, mut judgement: Judgement) -> Judgement {
    // A shortened history may lack the cluster or the grant that every whole history has.
    if state.find("GarageCluster", ("web", "garage")).is_none()
        || !state.is_granted(("GarageBucket", "evil"), ("GarageCluster", "web"))
    {
        judgement.skip("keys: no cluster for both teams");
        return judgement;
    }
    for key in &state.keys {
        state.judge_owner(key, &mut judgement);
    }
    for object in state.list_kind("GarageKey") {
        state.judge_key(object, &mut judgement);
    }
    for object in state.list_kind("GarageBucket") {
        state.judge_bucket(object, &mut judgement);
    }
    judgement
}

impl EndState {
    fn of(world: &World) -> Self {
        let garage = &world.sites.garage(0).expect("the platform has a Garage").garage;
        let buckets = garage.all_buckets();
        let follow = |alias: &String| {
            let bucket = garage.bucket_by_alias(alias).now_or_never()?.ok()?;
            Some((alias.clone(), bucket.id.to_string()))
        };
        let name = |bucket: &BucketInfo| (bucket.id.to_string(), bucket.global_aliases.join(","));
        Self {
            objects: world.objects(),
            keys: garage.all_keys(),
            buckets: buckets.iter().map(name).collect(),
            aliases: buckets
                .iter()
                .flat_map(|bucket| &bucket.global_aliases)
                .filter_map(follow)
                .collect(),
            has_restored: world.accidents.has_restored,
        }
    }

    fn list_kind(&self, kind: &'static str) -> impl Iterator<Item = &Value> {
        self.objects.iter().filter(move |object| object["kind"] == kind)
    }

    fn find(&self, kind: &'static str, name: (&str, &str)) -> Option<&Value> {
        self.list_kind(kind).find(|object| name_object(object) == name)
    }

    /// Both ends are a kind and a namespace.
    fn is_granted(&self, from: (&str, &str), to: (&str, &str)) -> bool {
        let spec = json!({"from": [{"kind": from.0, "namespace": from.1}], "to": [{"kind": to.0}]});
        let mut grants = self.list_kind("GarageReferenceGrant");
        from.1 == to.1 || grants.any(|grant| name_object(grant).0 == to.1 && grant["spec"] == spec)
    }

    fn list_keys_of(&self, object: &Value) -> Vec<&KeyInfo> {
        let is_lent = |key: &KeyInfo| key.name == LENT && name_object(object).1 == LENT;
        let (namespace, name) = name_object(object);
        let is_inherited =
            |key: &KeyInfo| self.has_restored && key.name.contains(&format!(" {namespace}/{name} "));
        self.keys
            .iter()
            .filter(|key| is_marked(key, object) || is_lent(key) || is_inherited(key))
            .collect()
    }

    fn gather_wishes(&self, object: &Value) -> Wishes {
        let (own, spec, mut wishes) = (name_object(object), &object["spec"], Wishes::default());
        if !self.is_granted(("GarageKey", own.0), ("GarageCluster", "web")) {
            wishes.is_refused = true;
            return wishes;
        }
        let (is_admin, everywhere) = (own.0 == "web", read_permissions(&spec["allBuckets"]));
        wishes.is_refused = !is_admin && everywhere != Permissions::NONE;
        for bucket in self.buckets.values().filter(|_| is_admin) {
            wishes.permit(bucket, everywhere);
        }
        for entry in list(&spec["bucketPermissions"]) {
            let bucket = match entry["globalAlias"].as_str() {
                Some(alias) => {
                    Some(alias).filter(|_| is_admin && self.buckets.values().any(|one| one == alias))
                }
                None => {
                    let named = resolve(&entry["bucketRef"], own.0);
                    let bucket = self.find("GarageBucket", named);
                    let bucket =
                        bucket.filter(|_| self.is_granted(("GarageKey", own.0), ("GarageBucket", named.0)));
                    bucket.map(|bucket| text(&bucket["spec"]["globalAlias"]))
                }
            };
            match bucket {
                Some(bucket) => wishes.permit(bucket, read_permissions(entry)),
                None => wishes.has_bad_entry = true,
            }
        }
        for bucket in self.list_kind("GarageBucket") {
            let (namespace, spec) = (name_object(bucket).0, &bucket["spec"]);
            let is_granted = self.is_granted(("GarageBucket", namespace), ("GarageKey", own.0));
            for entry in list(&spec["keyPermissions"])
                .filter(|one| is_granted && resolve(&one["keyRef"], namespace) == own)
            {
                wishes.permit(text(&spec["globalAlias"]), read_permissions(entry));
            }
            for entry in list(&spec["localAliases"]).filter(|one| (namespace, text(&one["keyRef"])) == own) {
                let askers = wishes
                    .aliases
                    .entry(text(&entry["alias"]).to_owned())
                    .or_default();
                askers.insert(text(&spec["globalAlias"]).to_owned());
            }
        }
        wishes
    }

    /// A key that the operator made has an object, and a key by hand without an object is as it was.
    fn judge_owner(&self, key: &KeyInfo, judgement: &mut Judgement) {
        if self
            .list_kind("GarageKey")
            .any(|object| self.list_keys_of(object).contains(&key))
        {
            return;
        }
        let is_by_hand = [BYSTANDER, LENT].contains(&key.name.as_str());
        judgement.check("keys.leak", &key.name, is_by_hand, "an object", "none");
        self.judge_access(key, Wishes::default(), judgement);
    }

    fn judge_key(&self, object: &Value, judgement: &mut Judgement) {
        let (wishes, keys, status) = (
            self.gather_wishes(object),
            self.list_keys_of(object),
            &object["status"],
        );
        let name = format!("GarageKey {:?}", name_object(object));
        let is_gone = !object["metadata"]["deletionTimestamp"].is_null();
        judgement.check("keys.deletion", &name, !is_gone, "no object", status);
        let should_be_ready = !wishes.is_refused && !wishes.has_bad_entry;
        judgement.check(
            "keys.ready",
            &name,
            is_ready(object) == should_be_ready,
            should_be_ready,
            status,
        );
        // Lenient: a refused object may stop in the middle of a creation or rotation.
        if !wishes.is_refused {
            let ids: Vec<_> = keys.iter().map(|key| key.access_key_id.as_str()).collect();
            let recorded = text(&status["accessKeyId"]);
            judgement.check("keys.leak", &name, ids == [recorded], recorded, ids.join(", "));
            let secret = self.find("Secret", name_object(object));
            // The first Secret waits for all permissions.
            let may_wait = wishes.has_bad_entry && status["secretRef"].is_null();
            let is_right = secret.map_or(may_wait, |secret| keys.iter().all(|key| holds(secret, key)));
            judgement.check("keys.secret", &name, is_right, "the key in Garage", json!(secret));
        }
        for key in keys {
            self.judge_access(key, self.gather_wishes(object), judgement);
        }
    }

    /// A key has the union of the wishes and of its earlier access. A refused one has at most that.
    fn judge_access(&self, key: &KeyInfo, mut wishes: Wishes, judgement: &mut Judgement) {
        if [BYSTANDER, LENT].contains(&key.name.as_str()) {
            wishes.permit(universe::FOREIGN_ALIAS, EARLIER.1);
            wishes
                .aliases
                .insert(EARLIER.0.into(), [universe::FOREIGN_ALIAS.into()].into());
        }
        let (mut found, mut aliases) = (Wishes::default(), BTreeMap::new());
        for entry in &key.buckets {
            let bucket = &self.buckets[entry.id.as_str()];
            found.permit(bucket, entry.permissions);
            aliases.extend(entry.local_aliases.iter().map(|alias| (alias, bucket)));
        }
        let (found, wanted) = (found.permissions, &wishes.permissions);
        let is_within = |(bucket, has): (&String, &Permissions)| {
            wanted.get(bucket).is_some_and(|all| *all | *has == *all)
        };
        let is_right = found == *wanted || (wishes.is_refused && found.iter().all(is_within));
        judgement.check(
            if self.has_restored {
                "keys.restore.permissions"
            } else {
                "keys.permissions"
            },
            &key.name,
            is_right,
            format!("{wanted:?}"),
            format!("{found:?}"),
        );
        // Lenient: any of the buckets that ask for one alias may have it.
        let wanted = &wishes.aliases;
        let is_right = aliases
            .iter()
            .all(|(alias, bucket)| wanted.get(*alias).is_some_and(|all| all.contains(*bucket)))
            && (wishes.is_refused || aliases.len() == wanted.len());
        judgement.check(
            "keys.aliases",
            &key.name,
            is_right,
            format!("{wanted:?}"),
            format!("{aliases:?}"),
        );
    }

    /// A bucket is ready exactly when its alias leads to it and each of its entries is in effect.
    fn judge_bucket(&self, bucket: &Value, judgement: &mut Judgement) {
        let (namespace, spec) = (name_object(bucket).0, &bucket["spec"]);
        let find_serving = |named: (&str, &str)| {
            let object = self.find("GarageKey", named)?;
            let is_granted = self.is_granted(("GarageBucket", namespace), ("GarageKey", named.0));
            self.list_keys_of(object)
                .pop()
                .filter(|_| is_granted && !self.gather_wishes(object).is_refused)
        };
        let has_alias = |entry: &Value| {
            let key = find_serving((namespace, text(&entry["keyRef"])));
            let id = key.and_then(|key| key.resolve_alias(text(&entry["alias"])));
            id.is_some_and(|id| bucket["status"]["bucketId"] == id.as_str())
        };
        let name = format!("GarageBucket {:?}", name_object(bucket));
        let (id, holder) = (
            text(&bucket["status"]["bucketId"]),
            self.aliases.get(text(&spec["globalAlias"])),
        );
        let is_taken = holder.is_some_and(|holder| holder != id);
        if is_ready(bucket) {
            let is_right = holder.is_some() && !is_taken;
            judgement.check("keys.bucket.alias", &name, is_right, id, format!("{holder:?}"));
        }
        // Only the buckets that are named after their alias have rivals.
        let has_lost_race = is_taken && name_object(bucket).1 == spec["globalAlias"];
        let expected = !has_lost_race
            && list(&spec["localAliases"]).all(has_alias)
            && list(&spec["keyPermissions"])
                .all(|entry| find_serving(resolve(&entry["keyRef"], namespace)).is_some());
        judgement.check(
            "keys.bucket",
            name,
            is_ready(bucket) == expected,
            expected,
            &bucket["status"],
        );
    }
}
