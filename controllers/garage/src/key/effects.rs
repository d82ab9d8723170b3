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
    absences::Absences,
    controller::{KeyController, VerifiedKey, identify_key},
    drive::{KeyDriver, KeyRecorder},
    inputs::{Goal, WantedKey, truncate_to_seconds},
    metrics::KeyMeter,
    plan::{KeyPlan, KeyWork},
    problem::{KeyProblem, KeyReason},
    record::KeyRecord,
    report::KeyState,
    restored::adopt_secret,
    secret::read_credentials,
    step::{KeyChange, KeyEnd, ServedKey},
    validate::find_import_secret,
};
use crate::{
    admin::{Credentials, GarageAdmin, KeyId},
    connect_only::{Followed, admin_access::Access},
    facts::{foreign_key::is_foreign, key::CachedKey, metadata::namespace_of, reference::cluster_of_key},
    last_access::LastAccess,
};

/// Keeps a deleted GarageKey until its key is deleted or released.
pub const FINALIZER: &str = "routewright.dev/garage-key";

/// Returns the time of day, for rotation and expiry.
pub type Clock = Arc<dyn Fn() -> Timestamp + Send + Sync>;

/// The calls of [`KeyController`] to Garage.
pub(crate) struct KeyEffects {
    access: Arc<dyn Access>,
    last_access: LastAccess,
    client: Client,
    keys: Handle<CachedKey>,
    verified: PerObject<VerifiedKey>,
    absences: PerObject<Absences>,
    /// The time of each object's first run, and whether a run found an import with a restored Secret and no record.
    first_runs: PerObject<Option<(Timestamp, bool)>>,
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
            last_access: LastAccess(context.per_object::<KeyController, _>()),
            client: context.client.clone(),
            keys: context.cache(),
            verified: controller.verified.clone(),
            absences: controller.absences.clone(),
            first_runs: context.per_object::<KeyController, _>(),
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
            KeyPlan::Work(work) => work,
        };
        let end = match &work.target {
            Some(target) => self.drive_with_cluster(key, work, target, owner).await?,
            None => self.drive_without_cluster(key, work, owner).await?,
        };
        Ok(match end {
            KeyEnd::Served(served) => Some(self.publish_key(key, work, served).await?),
            KeyEnd::Refused(problem) => Some(KeyState::Refused(problem)),
            KeyEnd::Gone { unverified } => {
                if let Some(id) = unverified {
                    self.warn_left(key, &id, "Garage does not show the key as one of this object")
                        .await;
                }
                None
            }
        })
    }

    async fn drive_with_cluster(
        &self,
        key: &GarageKey,
        work: &KeyWork,
        target: &Followed,
        owner: &OwnerPatch,
    ) -> Result<KeyEnd, ReconcileError> {
        let admin = self.access.admin(&target.cluster, false).await;
        let admin = admin.inspect(|admin| self.last_access.remember(&key.metadata, admin));
        match (
            admin.or_else(|verdict| self.last_access.recall(&key.metadata).ok_or(verdict)),
            &work.wanted.goal,
        ) {
            (Ok(admin), _) => self.drive_key(key, work, admin.as_ref(), owner).await,
            (Err(_), Goal::Restrict(problem)) => Ok(KeyEnd::Refused(problem.clone())),
            (Err(verdict), _) => {
                let (namespace, name) = cluster_of_key(key);
                let message = format!(
                    "GarageCluster {namespace}/{name}: {}{}",
                    target.prefix, verdict.message
                );
                Ok(KeyEnd::Refused(KeyReason::ClusterNotReady.because(message)))
            }
        }
    }

    /// Finishes a deletion with the last client of the object, or else leaves the keys in Garage.
    async fn drive_without_cluster(
        &self,
        key: &GarageKey,
        work: &KeyWork,
        owner: &OwnerPatch,
    ) -> Result<KeyEnd, ReconcileError> {
        if let Some(admin) = self.last_access.recall(&key.metadata) {
            match self.drive_key(key, work, admin.as_ref(), owner).await {
                Err(error) if !self.last_access.may_retry(&key.metadata, &error) => {}
                end => return end,
            }
        }
        for id in work.record.keys() {
            self.warn_left(key, id, "the GarageCluster is gone").await;
        }
        Ok(KeyEnd::Gone { unverified: None })
    }

    async fn drive_key(
        &self,
        key: &GarageKey,
        work: &KeyWork,
        admin: &dyn GarageAdmin,
        owner: &OwnerPatch,
    ) -> Result<KeyEnd, ReconcileError> {
        let ((namespace, name, uid), now) = (identify_key(key), truncate_to_seconds((self.clock)()));
        let mut wanted = self.complete_import(key, work).await?;
        let absences = self
            .absences
            .with(namespace, name, uid, |absences| absences.clone());
        wanted.absences = absences.unwrap_or_default();
        wanted.absences.now = now;
        let has_only_secret = work.record.current.is_none()
            && wanted.import.is_some()
            && wanted.restore.secret == wanted.import;
        (wanted.restore.began_at, wanted.restore.has_lost_record) =
            self.first_runs.update(namespace, name, uid, |first| {
                let (began_at, has_lost_record) = first.get_or_insert((now, false));
                *has_lost_record |= has_only_secret;
                (*began_at, *has_lost_record)
            });
        let mut driver = KeyDriver {
            wanted: &wanted,
            absences: wanted.absences.clone(),
            recorder: &StatusRecorder {
                effects: self,
                key,
                owner,
            },
            record: work.record.clone(),
            now,
            is_token_limited: false,
        };
        let mut end = driver.drive(admin).await;
        let is_denied = end
            .as_ref()
            .is_err_and(|error| error.class == ErrorClass::Forbidden && !error.of_api_server);
        if (is_denied || driver.is_token_limited)
            && let Some(target) = &work.target
            && let Ok(admin) = self.access.admin(&target.cluster, true).await
        {
            self.last_access.remember(&key.metadata, &admin);
            // The token may have changed since it was read.
            end = driver.drive(admin.as_ref()).await;
        }
        self.absences.insert(namespace, name, uid, driver.absences);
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
                let known = work
                    .credentials
                    .clone()
                    .filter(|known| Some(&known.id) == recorded);
                known.or_else(|| wanted.restore.secret.clone()).ok_or(problem)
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
        let is_holder = |other: &CachedKey| {
            other.metadata.uid != key.metadata.uid
                && cluster_of_key(other) == cluster_of_key(key)
                && KeyRecord::of(other.status.as_ref()).keys().any(|held| held == id)
        };
        !self.keys.store().filter(is_holder).is_empty()
    }

    async fn publish_key(
        &self,
        key: &GarageKey,
        work: &KeyWork,
        served: ServedKey,
    ) -> Result<KeyState, ReconcileError> {
        let restored = work.secret_version.as_ref().filter(|_| served.may_adopt_secret);
        let state = self.remember(key, work, served);
        let Some(version) = restored else {
            return Ok(state);
        };
        adopt_secret(&self.client, key, version).await?;
        Ok(KeyState::Publishing)
    }

    /// Hands the credentials to the next plan. The first Secret waits for all permissions, and so do the Pods that need it.
    fn remember(&self, key: &GarageKey, work: &KeyWork, mut served: ServedKey) -> KeyState {
        served.problem = work.problem.clone().or(served.problem);
        let has_secret =
            work.credentials.is_some() || key.status.as_ref().is_some_and(|s| s.secret_ref.is_some());
        if served.problem.is_some() && !has_secret && !served.may_adopt_secret && !served.is_inherited {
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
        self.meter.count_left();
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

    fn wants_finalizer(key: &CachedKey) -> bool {
        !is_foreign(key)
    }

    async fn perform(
        &self,
        request: &Request<CachedKey>,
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
        request: &Request<CachedKey>,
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
            KeyChange::Restored => {
                format!(
                    "took over the key {id}; permissions on buckets that no object names count as given by hand"
                )
            }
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

    async fn announce_orphan(&self, id: &KeyId) {
        let why =
            "An earlier GarageKey with this namespace and name made a key that this object has no proof for";
        self.effects.warn_left(self.key, id, why).await;
    }

    async fn announce_stray(&self, id: &KeyId) {
        let message =
            format!("deleted the key {id}, which had the marker of this object and no record in its status");
        self.effects
            .publish(self.key, true, "StrayKeyDeleted", message)
            .await;
    }
}
