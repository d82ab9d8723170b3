//! The histories with GarageKeys: their world, and the checks at each write. `steps` draws them and `end_state` judges their
//! end. They have seeds of their own, so they change no other history.

mod accident_steps;
mod accidents;
mod end_state;
mod restore;
mod steps;

use fake_apiserver::ApiServer;
use routewright_garage::admin::{
    Credentials, GarageAdmin as _, KeyId, KeyInfo, KeyRequest, Permissions, SecretKey,
};
use serde_json::{Value, json};
use tracing::subscriber::DefaultGuard;

pub(crate) use self::steps::{KeyAuthor, build_grant, build_object, create};
pub use self::{
    accidents::{Accident, Accidents, end_accident},
    end_state::judge_end,
    steps::write,
};
use crate::{
    host::Host,
    judge::Judge,
    net::Write,
    outside::{Outside, Sites},
    universe,
    world::World,
};

/// The seeds from this one on give histories with keys.
pub const FIRST_SEED: u64 = 1_000_000_000;
/// The seeds from this one on add [accidents](Accident).
pub const FIRST_ACCIDENT_SEED: u64 = 2_000_000_000;

/// A key that a user made by hand, and that no object names.
const BYSTANDER: &str = "bystander";
/// A key that a user made by hand, and that a GarageKey imports.
const LENT: &str = "lent";
/// A GarageKey whose wishes never change, so that it must never lose anything.
const STEADY: &str = "steady";
/// The local alias and the permissions that both keys by hand have on the bucket by hand.
const EARLIER: (&str, Permissions) = ("theirs", Permissions::new(true, false, false));

fn build_credentials(name: &str) -> Credentials {
    Credentials {
        id: KeyId::parse(&format!("GK-by-hand-{name}")).expect("the id is valid"),
        secret: SecretKey::parse(&format!("secret-of-the-key-{name}")).expect("the secret is valid"),
    }
}

/// Whether the history is one with keys.
pub fn has_keys(world: &World) -> bool {
    world.installations.iter().any(|one| one.flags.keys)
}

/// Installs the CRD, and makes the keys by hand and the Secret to import from.
pub fn prepare(server: &ApiServer, sites: &Sites, judge: &Judge, host: &mut Host) {
    let crds = routewright_crds::all().expect("the CRDs are generated");
    server.create(json!(crds.iter().find(|crd| crd.spec.names.kind == "GarageKey")));
    let garage = sites.garage(0).expect("the platform has a Garage").garage.clone();
    host.run(async {
        let bucket = garage
            .bucket_by_alias(universe::FOREIGN_ALIAS)
            .await
            .expect("it is there")
            .id;
        for name in [BYSTANDER, LENT] {
            let credentials = build_credentials(name);
            judge.keep_in_secrets(credentials.secret.expose());
            for request in [
                KeyRequest::Import(credentials.clone(), name.into()),
                KeyRequest::Allow(credentials.id.clone(), bucket.clone(), EARLIER.1),
                KeyRequest::AddAlias(credentials.id, bucket.clone(), EARLIER.0.into()),
            ] {
                garage.send_key_request(&request).await.expect("Garage takes it");
            }
        }
    });
    let (lent, encode) = (build_credentials(LENT), |text: &str| {
        k8s_openapi::ByteString(text.into())
    });
    server.create(json!({
        "apiVersion": "v1", "kind": "Secret", "type": "Opaque", "metadata": {"namespace": "web", "name": "source"},
        "data": {"access-key-id": encode(lent.id.as_str()), "secret-access-key": encode(lent.secret.expose())},
    }));
}

/// A change of a key in Garage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyEdit {
    /// Counts among the keys that the operator made.
    nth: usize,
    /// The key is deleted. Otherwise it loses its permissions and aliases.
    is_deleted: bool,
}

impl KeyEdit {
    /// Makes the change.
    pub fn perform(self, world: &mut World) {
        let garage = world
            .sites
            .garage(0)
            .expect("the platform has a Garage")
            .garage
            .clone();
        let mut keys = garage.all_keys();
        keys.retain(|key| ![BYSTANDER, LENT].contains(&key.name.as_str()));
        let Some(key) = keys.get(self.nth % keys.len().max(1)) else {
            return;
        };
        let id = || key.access_key_id.clone();
        let mut requests = Vec::from_iter(self.is_deleted.then(|| KeyRequest::Delete(id())));
        for bucket in key.buckets.iter().filter(|_| !self.is_deleted) {
            requests.push(KeyRequest::Deny(id(), bucket.id.clone(), Permissions::ALL));
            let aliases = bucket.local_aliases.iter().cloned();
            requests.extend(aliases.map(|alias| KeyRequest::RemoveAlias(id(), bucket.id.clone(), alias)));
        }
        for request in requests {
            world
                .run_outside(garage.send_key_request(&request))
                .expect("Garage takes it");
        }
    }
}

/// Describes a request for the story and for [`judge_call`]: the name of its key comes first.
pub fn describe_request(request: &KeyRequest, mut keys: impl Iterator<Item = KeyInfo>) -> String {
    let key = keys.find(|key| Some(&key.access_key_id) == request.key());
    format!("{} {request:?}", key.map(|key| key.name).unwrap_or_default())
}

/// Returns the rule that a change in Garage breaks.
pub fn judge_call(call: &Outside, is_restoring: bool) -> Option<&'static str> {
    match (call.about.split(' ').next()?, call.call.as_str()) {
        (BYSTANDER, _) | (LENT, "UpdateKey" | "DeleteKey") => Some("a key of another owner is changed"),
        (STEADY, "DenyBucketKey" | "RemoveBucketAlias") if !is_restoring => {
            Some("a key loses access that is still wanted")
        }
        _ => None,
    }
}

/// Returns the faults of a write of a Secret.
pub fn judge_secret(write: &Write<'_>) -> Vec<String> {
    let is_foreign = |secret: &&Value| secret["metadata"]["ownerReferences"][0]["kind"] != "GarageKey";
    // A backup tool restores the operator's Secret with its labels and without its owner.
    let is_restored = |secret: &&Value| {
        let metadata = &secret["metadata"];
        metadata["ownerReferences"].is_null()
            && metadata["labels"]["app.kubernetes.io/managed-by"] == "routewright"
    };
    let before = write.before.filter(|secret| !is_restored(secret));
    let foreign = before.into_iter().chain(write.after).filter(is_foreign);
    foreign
        .map(|_| "the Secret has no GarageKey as owner".to_owned())
        .collect()
}

/// Hands each line of the log to the judge.
struct LogReader(Judge);

impl std::io::Write for LogReader {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        self.0
            .check_access_keys("the log", &String::from_utf8_lossy(line));
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Searches the log of a history with keys for secrets, unless `--log` prints it.
pub fn watch_log(world: &World) -> Option<DefaultGuard> {
    let judge = world.judge.clone();
    (has_keys(world) && !tracing::dispatcher::has_been_set()).then(|| {
        let subscriber =
            tracing_subscriber::fmt().with_env_filter("info,routewright=trace,reconcile_kit=debug");
        tracing::subscriber::set_default(subscriber.with_writer(move || LogReader(judge.clone())).finish())
    })
}
