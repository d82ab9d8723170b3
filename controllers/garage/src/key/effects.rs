//! Runs the state machine of keys against Garage and the API server, and remembers the credentials. Builds no report.

use std::sync::Arc;

use async_trait::async_trait;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, Resource as _};
use reconcile_kit::{
    Context, Effects, ErrorClass, Note, OwnerPatch, PerObject, ReconcileError, Request, Undone,
    cache::Handle, events::EventSink, owner::OwnerWrite,
};
use routewright_crds::{GarageKey, GarageKeyStatus, key::KeyImport};

use super::{
    controller::{KeyController, VerifiedKey, identify_key},
    drive::{KeyDriver, KeyRecorder},
    inputs::{Goal, WantedKey, truncate_to_seconds},
    metrics::KeyMeter,
    plan::{KeyPlan, KeyWork},
    problem::{KeyProblem, KeyReason},
    record::KeyRecord,
    report::KeyState,
    secret::read_credentials,
    step::{KeyChange, KeyEnd, ServedKey},
    validate::find_import_secret,
};
use crate::{
    admin::{Credentials, KeyId},
    connect_only::admin_access::Access,
    facts::{
        foreign_key::is_foreign,
        reference::{cluster_of_key, namespace_of},
    },
};

/// Keeps a deleted GarageKey until its key is deleted or released.
pub const FINALIZER: &str = "routewright.dev/garage-key";

/// Returns the time of day, for rotation and expiry.
pub type Clock = Arc<dyn Fn() -> Timestamp + Send + Sync>;

/// The calls of [`KeyController`] to Garage.
pub(crate) struct KeyEffects {
    access: Arc<dyn Access>,
    client: Client,
    keys: Handle<GarageKey>,
    verified: PerObject<VerifiedKey>,
    events: Arc<dyn EventSink>,
    meter: KeyMeter,
    clock: Clock,
}

impl KeyEffects {
    pub(crate) fn new(
        context: &Context,
        controller: &KeyController,
        access: Arc<dyn Access>,
        meter: KeyMeter,
        clock: Option<Clock>,
    ) -> Self {
        Self {
            access,
            client: context.client.clone(),
            keys: context.cache(),
            verified: controller.verified.clone(),
            events: Arc::new(context.events::<KeyController>()),
            meter,
            clock: clock.unwrap_or_else(|| Arc::new(Timestamp::now)),
        }
    }

    /// Returns `None` if the object is deleted and needs no more clean-up.
    async fn carry_out(
        &self,
        key: &GarageKey,
        plan: &KeyPlan,
        owner: &OwnerPatch,
    ) -> Result<Option<KeyState>, ReconcileError> {
        let work = match plan {
            KeyPlan::NotOurs => return Ok(Some(KeyState::Unmanaged)),
            KeyPlan::Blocked(problem) => return Ok(Some(KeyState::Refused(problem.clone()))),
            KeyPlan::Release => return Ok(None),
            KeyPlan::Abandon => {
                for id in KeyRecord::of(key.status.as_ref()).keys() {
                    self.warn_left(key, id, "the GarageCluster is gone").await;
                }
                return Ok(None);
            }
            KeyPlan::Work(work) => work,
        };
        Ok(match self.drive_key(key, work, owner).await? {
            KeyEnd::Served(served) => Some(self.remember(key, work, served)),
            KeyEnd::Refused(problem) => Some(KeyState::Refused(problem)),
            KeyEnd::Gone { unverified } => {
                if let Some(id) = unverified {
                    self.warn_left(key, &id, "nothing proves that the key belongs to this object")
                        .await;
                }
                None
            }
        })
    }

    async fn drive_key(
        &self,
        key: &GarageKey,
        work: &KeyWork,
        owner: &OwnerPatch,
    ) -> Result<KeyEnd, ReconcileError> {
        let admin = match (
            self.access.admin(&work.target.cluster, false).await,
            &work.wanted.goal,
        ) {
            (Ok(admin), _) => admin,
            (Err(_), Goal::Restrict(problem)) => return Ok(KeyEnd::Refused(problem.clone())),
            (Err(verdict), _) => {
                let (namespace, name) = cluster_of_key(key);
                let message = format!(
                    "GarageCluster {namespace}/{name}: {}{}",
                    work.target.prefix, verdict.message
                );
                return Ok(KeyEnd::Refused(KeyReason::ClusterNotReady.because(message)));
            }
        };
        let mut driver = KeyDriver {
            wanted: &self.complete_import(key, work).await?,
            recorder: &StatusRecorder {
                effects: self,
                key,
                owner,
            },
            record: work.record.clone(),
            now: truncate_to_seconds((self.clock)()),
            is_token_limited: false,
        };
        let end = driver.drive(admin.as_ref()).await;
        let is_denied = end
            .as_ref()
            .is_err_and(|error| error.class == ErrorClass::Forbidden && !error.of_api_server);
        if (is_denied || driver.is_token_limited)
            && let Ok(admin) = self.access.admin(&work.target.cluster, true).await
        {
            // The token may have changed since it was read.
            return driver.drive(admin.as_ref()).await;
        }
        end
    }

    /// Adds the credentials to import. Reads their Secret once per process and generation.
    async fn complete_import(&self, key: &GarageKey, work: &KeyWork) -> Result<WantedKey, ReconcileError> {
        let (mut wanted, recorded) = (work.wanted.clone(), work.record.current.as_ref());
        let Some(import) = &key.spec.import_key else {
            return Ok(wanted);
        };
        let (namespace, name, uid) = identify_key(key);
        let verified = self
            .verified
            .with(namespace, name, uid, |verified| verified.clone());
        let read = match verified.filter(|verified| verified.generation == key.metadata.generation) {
            Some(verified) => Ok(verified.credentials),
            // After the import, the user may delete the source.
            None => self.read_import(key, import).await?.or_else(|problem| {
                work.credentials
                    .clone()
                    .filter(|known| Some(&known.id) == recorded)
                    .ok_or(problem)
            }),
        };
        let problem = match read {
            Ok(credentials) if recorded.is_none_or(|id| *id == credentials.id) => {
                wanted.is_claimed = recorded.is_none() && self.is_claimed(key, &credentials.id);
                wanted.import = Some(credentials);
                return Ok(wanted);
            }
            Ok(_) => KeyReason::ImportFailed.because(
                "spec.importKey: names another key than status.accessKeyId; this object keeps its key, so create another \
                 GarageKey for the other one",
            ),
            Err(problem) => problem,
        };
        if wanted.goal == Goal::Serve {
            wanted.goal = Goal::Restrict(problem);
        }
        Ok(wanted)
    }

    async fn read_import(
        &self,
        key: &GarageKey,
        import: &KeyImport,
    ) -> Result<Result<Credentials, KeyProblem>, ReconcileError> {
        let name = match find_import_secret(key, import) {
            Ok(name) => name,
            Err(problem) => return Ok(Err(problem)),
        };
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), namespace_of(&key.metadata));
        let read = match secrets
            .get(name)
            .await
            .map_err(|error| ReconcileError::from_kube("get", &error))
        {
            Ok(secret) => read_credentials(&secret, &import.access_key_id_key, &import.secret_access_key_key),
            Err(error) if error.class == ErrorClass::NotFound => Err("does not exist; create it".to_owned()),
            Err(error) if error.class == ErrorClass::Forbidden => Err(error.message),
            Err(error) => return Err(error),
        };
        Ok(read.map_err(|why| {
            KeyReason::ImportFailed.because(format!("spec.importKey.secretRef: Secret {name}: {why}"))
        }))
    }

    fn is_claimed(&self, key: &GarageKey, id: &KeyId) -> bool {
        let is_holder = |other: &GarageKey| {
            other.metadata.uid != key.metadata.uid
                && cluster_of_key(other) == cluster_of_key(key)
                && KeyRecord::of(other.status.as_ref()).keys().any(|held| held == id)
        };
        !self.keys.store().filter(is_holder).is_empty()
    }

    /// Hands the credentials to the next plan. The first Secret waits for all permissions, and so do the Pods that need it.
    fn remember(&self, key: &GarageKey, work: &KeyWork, mut served: ServedKey) -> KeyState {
        served.problem = work.problem.clone().or(served.problem);
        let has_secret =
            work.credentials.is_some() || key.status.as_ref().is_some_and(|s| s.secret_ref.is_some());
        if served.problem.is_some() && !has_secret {
            return KeyState::Served(served);
        }
        let (namespace, name, uid) = identify_key(key);
        let verified = VerifiedKey {
            credentials: served.credentials.clone(),
            generation: key.metadata.generation,
        };
        self.verified.insert(namespace, name, uid, verified);
        match work.credentials.as_ref() == Some(&served.credentials) {
            true => KeyState::Served(served),
            false => KeyState::Publishing,
        }
    }

    async fn warn_left(&self, key: &GarageKey, id: &KeyId, why: &str) {
        let message = format!(
            "{why}. The key {id}, if it exists, stays valid in Garage with its permissions: check it with `garage key info`"
        );
        self.publish(key, true, "LeftInGarage", message).await;
    }

    async fn publish(&self, key: &GarageKey, warning: bool, reason: &'static str, message: String) {
        let (namespace, name, _) = identify_key(key);
        match warning {
            true => tracing::warn!(namespace, name, reason, "{message}"),
            false => tracing::info!(namespace, name, reason, "{message}"),
        }
        let note = Note {
            warning,
            reason: reason.into(),
            message,
        };
        self.events.publish(&key.object_ref(&()), &note).await;
    }
}

impl Effects<KeyController> for KeyEffects {
    fn finalizer(&self) -> Option<&str> {
        Some(FINALIZER)
    }

    fn wants_finalizer(key: &GarageKey) -> bool {
        !is_foreign(key)
    }

    async fn perform(
        &self,
        request: &Request<GarageKey>,
        plan: &KeyPlan,
        owner: &OwnerPatch,
    ) -> Result<KeyState, ReconcileError> {
        Ok(self
            .carry_out(&request.object, plan, owner)
            .await?
            .unwrap_or(KeyState::Unmanaged))
    }

    async fn undo(
        &self,
        request: &Request<GarageKey>,
        plan: &KeyPlan,
        owner: &OwnerPatch,
    ) -> Result<Undone<KeyState>, ReconcileError> {
        Ok(self
            .carry_out(&request.object, plan, owner)
            .await?
            .map_or(Undone::Released, Undone::Pending))
    }
}

/// Patches the status of a key, and announces changes of the current key.
struct StatusRecorder<'a> {
    effects: &'a KeyEffects,
    key: &'a GarageKey,
    owner: &'a OwnerPatch,
}

#[async_trait]
impl KeyRecorder for StatusRecorder<'_> {
    async fn persist(&self, record: &KeyRecord, change: Option<KeyChange>) -> Result<(), ReconcileError> {
        let stored = self.owner.write(&OwnerWrite::Status(record.to_patch())).await?;
        let status = stored
            .get("status")
            .cloned()
            .and_then(|s| serde_json::from_value::<GarageKeyStatus>(s).ok());
        // Without its record, a key could leak and a permission could never be revoked.
        if KeyRecord::of(status.as_ref()) != *record {
            let message =
                "the installed CRD of GarageKey drops fields of the status; install the CRD of this release";
            return Err(ReconcileError::new(ErrorClass::Invalid, message));
        }
        let (Some(change), Some(id)) = (change, &record.current) else {
            return Ok(());
        };
        let message = match change {
            KeyChange::Created => format!("created the key {id}"),
            KeyChange::Imported => format!("imported the key {id}"),
            KeyChange::Rotated => {
                format!("the key {id} replaces the previous key, which stays valid for the overlap")
            }
            KeyChange::Replaced => {
                format!("the key vanished from Garage, so {id} replaces it; restart its clients")
            }
        };
        self.effects.meter.count_change(change);
        self.effects
            .publish(self.key, change == KeyChange::Replaced, change.as_str(), message)
            .await;
        Ok(())
    }
}
