//! Loses the objects of a cluster and brings them back with new uids, as a backup tool or a GitOps repository does. Garage
//! stays as it is.

use std::time::Duration;

use serde_json::{Value, json};

use super::{LENT, STEADY, accidents::settle, end_state::list_credentials, steps::build_object};
use crate::{
    judge::{OPERATOR_NAMESPACE, RESTORE},
    random::Random,
    universe,
    world::World,
};

const KINDS: [&str; 4] = [
    "GarageCluster",
    "GarageReferenceGrant",
    "GarageBucket",
    "GarageKey",
];
const ROTATE: &str = "routewright.dev/rotate";
/// The annotations by which the cluster's owner lets restored objects take keys and buckets by name.
pub(super) const KEYS_CONSENT: &str = "routewright.dev/restore-keys";
pub(super) const BUCKETS_CONSENT: &str = "routewright.dev/restore-buckets";

/// One way to restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restore {
    /// The statuses come back, under the field manager of the backup tool.
    pub(super) has_statuses: bool,
    /// Without a status, a bucket has its id pinned. Otherwise the cluster's owner consents to its alias.
    pub(super) has_pinned_ids: bool,
    /// The Secrets of the keys come back, without their owners.
    pub(super) has_secrets: bool,
    /// The operator's annotations and finalizers come back.
    pub(super) has_metadata: bool,
    /// The operator runs while the objects arrive.
    pub(super) is_operator_first: bool,
    /// The backup is made during the overlap of a rotation.
    pub(super) is_rotating: bool,
    /// Decides the order of the objects.
    pub(super) seed: u64,
}

/// Whether a bucket still waits for its alias.
fn has_unnamed_bucket(world: &World) -> bool {
    let buckets = world.server.list("GarageBucket", "");
    buckets
        .iter()
        .map(|bucket| &bucket["status"])
        .any(|status| status["globalAlias"].is_null() && status["conditions"][0]["reason"] != "AliasTaken")
}

impl Restore {
    /// Brings the world into the state of the backup. Returns whether it got there.
    pub(super) fn prepare(&self, world: &mut World) -> bool {
        // Only a status proves that a bucket with a reservation alias is this object's. Without it, a person must step in.
        if !self.has_statuses && has_unnamed_bucket(world) {
            world.run_until(world.now() + Duration::from_secs(90));
        }
        if !self.has_statuses && self.loses_record_of_lent_key(world) {
            world.server.delete("GarageKey", "web", LENT);
            if !settle(world) {
                return false;
            }
        }
        if !self.is_rotating || world.server.get("GarageKey", "web", STEADY).is_none() {
            return true;
        }
        let before = list_credentials(world);
        let request = json!({"metadata": {"annotations": {ROTATE: self.seed.to_string()}}});
        world.server.edit("GarageKey", "web", STEADY, request);
        world.run_until(world.now() + Duration::from_secs(30));
        list_credentials(world) != before
    }

    /// Only its status tells which permissions a key by hand had before its import. Its Secret vouches for those that the
    /// objects ask for by reference. Routewright must leave the others alone, so the user removes such an object first.
    fn loses_record_of_lent_key(&self, world: &World) -> bool {
        let Some(key) = world.server.get("GarageKey", "web", LENT) else {
            return false;
        };
        let mut entries = key["spec"]["bucketPermissions"].as_array().into_iter().flatten();
        !self.has_secrets
            || world.server.get("Secret", "web", LENT).is_none()
            || entries.any(|entry| entry["globalAlias"].is_string())
    }

    pub(super) fn perform(&self, world: &mut World) {
        let downtime = Duration::from_secs(if self.is_operator_first { 1 } else { 20 });
        for replica in 0..world.installations[0].replicas.len() {
            world.power_off(0, replica, downtime, 0);
        }
        world.server.delete("Lease", OPERATOR_NAMESPACE, "rw-leader");
        let mut secrets = world.server.list("Secret", "");
        secrets.retain(|secret| self.has_secrets && secret["metadata"]["ownerReferences"].is_array());
        let mut objects: Vec<_> = KINDS
            .iter()
            .flat_map(|kind| world.server.list(kind, ""))
            .collect();
        let consent = self.list_namespaces_without_proof(&objects, &secrets);
        for object in &objects {
            let (kind, namespace, name) = universe::id_of(object);
            let release = json!({"metadata": {"finalizers": null}});
            world.server.edit_and_delete(&kind, &namespace, &name, release);
        }
        world.server.collect_garbage();
        if self.is_operator_first {
            // The operator cannot know that a bucket which gives a key a permission is still to come.
            world.judge.excuse(RESTORE, world.now() + Duration::from_secs(60));
            world.run_until(world.now() + Duration::from_secs(3));
        }
        if !self.has_statuses {
            self.lead_to_buckets(&mut objects);
        }
        let mut random = Random::seeded(self.seed);
        objects.sort_by_cached_key(|_| random.number());
        for object in secrets.into_iter().chain(objects) {
            let (_, namespace, name) = universe::id_of(&object);
            world.copy(self.adapt(object, &consent), &namespace, &name, self.has_statuses);
            world.run_until(world.now() + Duration::from_millis(random.between(1, 800)));
        }
    }

    /// Lists the namespaces with a key that comes back with neither its status nor its Secret.
    fn list_namespaces_without_proof(&self, objects: &[Value], secrets: &[Value]) -> String {
        let keys = objects
            .iter()
            .map(universe::id_of)
            .filter(|id| id.0 == "GarageKey");
        let secrets: Vec<_> = secrets
            .iter()
            .map(universe::id_of)
            .map(|id| (id.1, id.2))
            .collect();
        let unproven = keys
            .map(|id| (id.1, id.2))
            .filter(|key| !self.has_statuses && !secrets.contains(key));
        unproven.map(|key| key.0).collect::<Vec<_>>().join(",")
    }

    /// Returns the object as the backup has it, with the edits that the manual asks for.
    fn adapt(&self, mut object: Value, consent: &str) -> Value {
        let (kind, ..) = universe::id_of(&object);
        if let Some(metadata) = object["metadata"].as_object_mut() {
            metadata.remove("ownerReferences");
            if !self.has_metadata && kind != "Secret" {
                metadata.remove("finalizers");
                let annotations = metadata.get_mut("annotations").and_then(Value::as_object_mut);
                annotations
                    .into_iter()
                    .for_each(|all| all.retain(|name, _| [ROTATE, BUCKETS_CONSENT].contains(&name.as_str())));
            }
        }
        if kind == "GarageCluster" {
            object["metadata"]["annotations"][KEYS_CONSENT] = json!(consent);
        }
        object
    }

    /// Gives each bucket without a status a way back: its id with a grant for the second team, or consent to its alias.
    fn lead_to_buckets(&self, objects: &mut Vec<Value>) {
        let (mut ids, mut aliases) = (Vec::new(), Vec::new());
        for bucket in objects.iter_mut().filter(|one| one["kind"] == "GarageBucket") {
            let (_, namespace, _) = universe::id_of(bucket);
            match bucket["status"]["globalAlias"].as_str() {
                Some(alias) if !self.has_pinned_ids && bucket["spec"]["bucketId"].is_null() => {
                    aliases.push(format!("{namespace}/{alias}"));
                }
                _ => {
                    bucket["spec"]["bucketId"] = bucket["status"]["bucketId"].clone();
                    ids.extend((namespace == "evil").then(|| bucket["status"]["bucketId"].clone()));
                }
            }
        }
        for cluster in objects.iter_mut().filter(|one| one["kind"] == "GarageCluster") {
            cluster["metadata"]["annotations"][BUCKETS_CONSENT] = json!(aliases.join(","));
        }
        let spec = json!({"from": [{"kind": "GarageBucket", "namespace": "evil"}],
                          "to": [{"kind": "GarageCluster", "bucketIds": ids}]});
        objects.retain(|object| object["metadata"]["name"] != "adoption");
        objects.push(build_object("GarageReferenceGrant", ("web", "adoption"), spec));
    }
}
