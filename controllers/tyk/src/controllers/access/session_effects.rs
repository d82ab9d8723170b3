//! Brings the keys of one TykSession in line with its Secret: writes the present value, and revokes every other one.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;
use kube::ResourceExt as _;
use reconcile_kit::{
    Context, Effects, ErrorClass, Outcome, OwnerPatch, PerObject, ReconcileError, Request, Undone,
};
use routewright_crds::TykSession;
use tokio::time::Instant;

use super::{
    cached::CachedSession,
    keys::{KeyState, KeyWork, REVOCATION_WATCH, STEADY_ROUNDS, revoke_key},
    losses::KeyLedger,
    places::{AccessPlaces, Recorder, describe_error},
    secrets::KeySecrets,
    session::{KeyTarget, SessionController, SessionDone, SessionGoal, SessionPlan},
};
use crate::{
    access::{
        AccessFault,
        record::{Written, name_marker},
        session::{KeySource, KeyValue, WantedKey, name_owner},
    },
    client::{TykError, TykErrorClass},
    objects::Key,
    verdict::Connection,
};

/// The longest wait after a failed call, so that keys return soon after Redis does.
const RETRY: Duration = Duration::from_secs(5);
/// The wait between two looks at a value that another key has. No event tells when that key ends, as it does after a rename.
const TAKEN_STEP: Duration = Duration::from_secs(10);
/// The wait between two looks at a key that is being revoked.
const REVOCATION_STEP: Duration = Duration::from_secs(1);

/// The wait between two looks at a key that Tyk keeps writing back. Tyk's cache takes the key that is stored when it expires.
const CONTESTED_STEP: Duration = Duration::from_millis(100);

/// Why a key was not written.
enum KeyFailure {
    Fault(AccessFault),
    Tyk(TykError),
    Record(ReconcileError),
}

impl From<TykError> for KeyFailure {
    fn from(error: TykError) -> Self {
        Self::Tyk(error)
    }
}

/// A key that is being revoked.
struct Revocation {
    absent_since: Instant,
    returns: u32,
}

/// The last write of keys that clients may be using.
struct KeyRewrite {
    at: Instant,
    keys: Vec<WantedKey>,
    /// How often Tyk has undone the same write.
    returns: u32,
}

/// The changes of one TykSession that a request under way can still undo.
#[derive(Default)]
struct KeyWatches {
    revocations: BTreeMap<Written, Revocation>,
    rewrite: Option<KeyRewrite>,
}

pub(super) struct SessionEffects {
    places: AccessPlaces,
    pub(super) secrets: KeySecrets,
    pub(super) ledger: KeyLedger,
    watches: PerObject<KeyWatches>,
    finalizer: String,
}

/// One reconcile of a TykSession.
struct SessionRun<'a> {
    session: &'a TykSession,
    key: Key,
    owner: String,
    now: i64,
    recorder: Recorder<'a>,
    faults: Vec<AccessFault>,
    has_failed: bool,
    /// Another key has the value.
    is_taken: bool,
    /// The keys that have replaced an earlier state.
    rewritten: Vec<WantedKey>,
}

impl SessionRun<'_> {
    fn fail(&mut self, connection: &Connection, error: &TykError) -> Result<(), ReconcileError> {
        self.faults.push(describe_error(connection, error)?);
        self.has_failed = true;
        Ok(())
    }

    fn expires(&self) -> Option<i64> {
        self.session.spec.expires.filter(|end| *end > 0)
    }

    fn describe_key(&self, target: &KeyTarget) -> WantedKey {
        let alias = self.session.spec.alias.clone();
        WantedKey {
            owner: self.owner.clone(),
            client: self.key.to_string(),
            policies: target.policies.clone(),
            labels: target.labels.clone(),
            alias: alias.unwrap_or_else(|| self.key.to_string()),
            expires: self.expires().unwrap_or_default(),
        }
    }

    /// Records a hash as that of the present value. Another one for the same value is from an earlier hash function, and must go.
    async fn record(&mut self, target: &KeyTarget, hash: &str, fingerprint: &str) -> Result<(), KeyFailure> {
        let mut record = self.recorder.record.clone();
        let is_replaced = |entry: &Written| {
            entry.is_key(&target.place.tyk, fingerprint)
                || (entry.place.tyk == target.place.tyk && entry.hash() == hash)
        };
        let replaced: Vec<Written> = record.0.extract_if(.., is_replaced).collect();
        let older = replaced.iter().filter(|entry| entry.hash() != hash);
        record
            .0
            .extend(older.map(|entry| Written::of_key(&entry.place, entry.hash(), "")));
        record.0.insert(Written::of_key(&target.place, hash, fingerprint));
        self.recorder.write(record).await.map_err(KeyFailure::Record)
    }
}

fn lack_of_keys() -> TykError {
    TykError::new(
        TykErrorClass::Refused,
        "only an open-source gateway takes the keys of TykSessions",
    )
}

impl SessionEffects {
    pub(super) fn new(context: &Context, places: AccessPlaces) -> Self {
        Self {
            secrets: KeySecrets::new(context),
            ledger: KeyLedger::default(),
            watches: context.per_object::<SessionController, _>(),
            finalizer: name_marker(&places.controller).into_owned(),
            places,
        }
    }

    /// Makes one Tyk have the key.
    async fn write_key(
        &self,
        run: &mut SessionRun<'_>,
        target: &KeyTarget,
        connection: &std::sync::Arc<Connection>,
        value: &KeyValue,
    ) -> Result<(), KeyFailure> {
        let source = KeySource::of(run.session);
        if let Some(why) = value.check_for(&connection.org) {
            return Err(KeyFailure::Fault(source.refuse_value("InvalidValue", why)));
        }
        let client = self.places.sync.find_client(connection).await?;
        let work = KeyWork {
            api: client.keys().ok_or_else(lack_of_keys)?,
            org: &connection.org,
            value,
            wanted: run.describe_key(target),
        };
        let fingerprint = value.fingerprint(&run.key);
        let recorded = run
            .recorder
            .record
            .0
            .iter()
            .find(|entry| entry.is_key(&target.place.tyk, &fingerprint));
        let recorded = recorded.map(|entry| entry.hash().to_owned());
        let mut state = work.inspect(recorded.as_deref()).await?;
        // Any user can write the annotation, so only the value tells whose key a write would replace.
        let is_lost = state == KeyState::Missing && self.ledger.is_holder(&target.place, value, &run.key);
        if recorded.is_some() && state != KeyState::Served && !is_lost {
            state = work.inspect(None).await?;
        }
        let is_taken = state == KeyState::Foreign
            || (state == KeyState::Missing && !self.ledger.claim(&target.place, value, &run.key));
        if is_taken {
            self.ledger.release(&run.key);
            run.is_taken = true;
            return Err(KeyFailure::Fault(source.refuse_value(
                "Conflict",
                "another key has already; choose another value",
            )));
        }
        let hash = match recorded {
            Some(hash) if state == KeyState::Served => hash,
            _ => {
                if recorded.is_none() && state == KeyState::Missing {
                    let hash = work.write_provisional(run.now).await?;
                    run.record(target, &hash, &fingerprint).await?;
                }
                let hash = work.write().await?;
                run.record(target, &hash, &fingerprint).await?;
                let is_replaced = state == KeyState::Outdated;
                // A lasting key also replaces its provisional one.
                run.rewritten
                    .extend((is_replaced || recorded.is_none()).then(|| work.wanted.clone()));
                if is_replaced || recorded.is_none() || run.expires().is_some() {
                    work.verify(&hash, if is_replaced { STEADY_ROUNDS } else { 1 })
                        .await?;
                }
                tracing::info!(session = %run.key, tyk = %connection.url, "Tyk key written");
                hash
            }
        };
        self.ledger.confirm(&target.place, value, &run.key, &hash);
        Ok(())
    }

    /// Writes the present value to the targets. Returns the value; `None` if the key has none now.
    async fn serve(
        &self,
        run: &mut SessionRun<'_>,
        targets: &[KeyTarget],
    ) -> Result<Option<KeyValue>, ReconcileError> {
        if let Some(end) = run.expires().filter(|end| *end <= run.now) {
            let end = Timestamp::from_second(end).unwrap_or_default();
            run.faults.push(AccessFault::new(
                "Expired",
                format!("spec.expires: the key has ended at {end}; set a later time, or delete the object"),
            ));
            return Ok(None);
        }
        let value = match self.secrets.read(run.session).await? {
            Ok(value) => value,
            Err(fault) => {
                run.faults.push(fault);
                return Ok(None);
            }
        };
        for target in targets.iter().filter(|target| target.is_ready) {
            let Ok(Some(connection)) = self.places.find_connection(&target.place).await else {
                let message = format!(
                    "OperatorContext {} gives no connection; see its status",
                    target.place.context
                );
                run.faults.push(AccessFault::new("TykFailed", message));
                run.has_failed = true;
                continue;
            };
            match self.write_key(run, target, &connection, &value).await {
                Ok(()) => {}
                Err(KeyFailure::Fault(fault)) => run.faults.push(fault),
                Err(KeyFailure::Tyk(error)) => run.fail(&connection, &error)?,
                Err(KeyFailure::Record(error)) => return Err(error),
            }
        }
        Ok(Some(value))
    }

    /// Reports a write that Tyk keeps undoing, and returns the wait until the next look at a recent one. The waits double.
    fn watch_rewrite(&self, run: &mut SessionRun<'_>) -> Option<Duration> {
        let uid = run.session.uid().unwrap_or_default();
        let keys = std::mem::take(&mut run.rewritten);
        let (age, returns) = self
            .watches
            .update(&run.key.namespace, &run.key.name, &uid, |watches| {
                if !keys.is_empty() {
                    let undone = watches.rewrite.take().filter(|last| last.keys == keys);
                    let (at, returns) = (Instant::now(), undone.map_or(0, |last| last.returns + 1));
                    watches.rewrite = Some(KeyRewrite { at, keys, returns });
                }
                watches
                    .rewrite
                    .take_if(|last| last.at.elapsed() >= REVOCATION_WATCH);
                watches
                    .rewrite
                    .as_ref()
                    .map(|last| (last.at.elapsed(), last.returns))
            })?;
        if returns > 1 {
            let message = "Tyk writes the earlier key back while clients use it; set local_session_cache.disable_cached_session_state of the gateway";
            run.faults.push(AccessFault::new("RevocationPending", message));
            return Some(CONTESTED_STEP);
        }
        Some(age.min(REVOCATION_WATCH.saturating_sub(age)).max(REVOCATION_STEP))
    }

    /// Takes one step of a revocation, and returns whether it is complete.
    async fn revoke(&self, run: &mut SessionRun<'_>, entry: &Written) -> Result<bool, ReconcileError> {
        let connection = match self.places.resolve(&entry.place).await {
            Ok(Some(connection)) => connection,
            Ok(None) => return Ok(true),
            Err(fault) => {
                run.faults.push(fault);
                run.has_failed = true;
                return Ok(false);
            }
        };
        let result = async {
            let client = self.places.sync.find_client(&connection).await?;
            let api = client.keys().ok_or_else(lack_of_keys)?;
            let was_there = revoke_key(api, entry.hash(), &run.owner).await?;
            api.check_redis().await.map(|()| was_there)
        };
        let result = result.await;
        let uid = run.session.uid().unwrap_or_default();
        let (is_complete, returns) =
            self.watches
                .update(&run.key.namespace, &run.key.name, &uid, |watches| {
                    let all = &mut watches.revocations;
                    let absent_since = Instant::now();
                    let revocation = all.entry(entry.clone()).or_insert(Revocation {
                        absent_since,
                        returns: 0,
                    });
                    if result != Ok(false) {
                        revocation.absent_since = absent_since;
                        revocation.returns += u32::from(result.is_ok());
                    }
                    let state = (
                        revocation.absent_since.elapsed() >= REVOCATION_WATCH,
                        revocation.returns,
                    );
                    all.retain(|other, _| other != entry || !state.0);
                    state
                });
        match result {
            Err(error) => run.fail(&connection, &error)?,
            Ok(_) if returns > 3 && !is_complete => {
                let message = "Tyk writes the revoked key back while clients use it; set local_session_cache.disable_cached_session_state of the gateway";
                run.faults.push(AccessFault::new("RevocationPending", message));
            }
            Ok(_) => {}
        }
        Ok(is_complete)
    }
}

impl Effects<SessionController> for SessionEffects {
    fn finalizer(&self) -> Option<&str> {
        Some(&self.finalizer)
    }

    // The finalizer comes with the annotation, in one patch.
    fn wants_finalizer(_: &CachedSession) -> bool {
        false
    }

    fn on_gone(&self, namespace: &str, name: &str) {
        self.ledger.release(&Key::new(namespace, name));
    }

    async fn perform(
        &self,
        request: &Request<CachedSession>,
        plan: &SessionPlan,
        owner: &OwnerPatch,
    ) -> Result<SessionDone, ReconcileError> {
        let session = &*request.object;
        let key = Key::of(session);
        let mut run = SessionRun {
            session,
            owner: name_owner(&self.places.find_cluster()?, &self.places.controller, &key),
            key,
            now: Timestamp::now().as_second(),
            recorder: Recorder::new(session, &self.places.controller, owner),
            faults: Vec::new(),
            has_failed: false,
            is_taken: false,
            rewritten: Vec::new(),
        };
        let (targets, value) = match &plan.goal {
            SessionGoal::Serve(targets) => (targets.as_slice(), self.serve(&mut run, targets).await?),
            _ => ([].as_slice(), None),
        };
        let fingerprint = value.as_ref().map(|value| value.fingerprint(&run.key));
        let is_wanted = |entry: &Written| {
            let is_there = |target: &KeyTarget| {
                fingerprint
                    .as_ref()
                    .is_some_and(|own| entry.is_key(&target.place.tyk, own))
            };
            plan.goal == SessionGoal::Keep || targets.iter().any(is_there)
        };
        let mut record = run.recorder.record.clone();
        let unwanted: Vec<Written> = record
            .0
            .iter()
            .filter(|entry| !is_wanted(entry))
            .cloned()
            .collect();
        for entry in &unwanted {
            self.ledger
                .forget_key(&entry.place, &run.key, entry.hash(), value.as_ref());
            if self.revoke(&mut run, entry).await? {
                record.0.remove(entry);
            }
        }
        // The framework removes the finalizer of a deleted key.
        if !(request.deleting && record.0.is_empty()) {
            run.recorder.write(record.clone()).await?;
        }
        let outcome = match run.has_failed {
            true => Outcome::Failed {
                class: ErrorClass::Transient,
                retry: Some(RETRY),
            },
            false => Outcome::Done,
        };
        let next_look = self.watch_rewrite(&mut run);
        let is_revoking = !run.has_failed && !record.0.iter().all(is_wanted);
        let left = run
            .expires()
            .and_then(|end| u64::try_from(end - run.now).ok())
            .filter(|left| *left > 0);
        Ok(SessionDone {
            hash: record
                .0
                .iter()
                .find(|entry| is_wanted(entry))
                .map(|entry| entry.hash().to_owned()),
            is_held: !record.0.is_empty(),
            outcome: outcome
                .no_later_than(is_revoking.then_some(REVOCATION_STEP))
                .no_later_than(run.is_taken.then_some(TAKEN_STEP))
                .no_later_than(next_look)
                .with_deadline(left.map(|left| Duration::from_secs(left.min(3600)))),
            faults: run.faults,
        })
    }

    async fn undo(
        &self,
        request: &Request<CachedSession>,
        plan: &SessionPlan,
        owner: &OwnerPatch,
    ) -> Result<Undone<SessionDone>, ReconcileError> {
        let done = self.perform(request, plan, owner).await?;
        Ok(if done.is_held {
            Undone::Pending(done)
        } else {
            Undone::Released
        })
    }
}
