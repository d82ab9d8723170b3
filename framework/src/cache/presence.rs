//! A snapshot of the kinds that the API server serves. Only discovery decides; watches on the CRDs (by name, metadata only)
//! say when to ask it. A failing watch, an EOF, a 5xx or a time-out never says "absent": the last known state stays.

use std::{
    collections::HashMap,
    sync::{Arc, atomic::AtomicBool, atomic::Ordering},
    time::Duration,
};

use arc_swap::ArcSwap;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{Client, core::PartialObjectMeta};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, timeout},
};
use tokio_util::task::AbortOnDropHandle;

use super::{
    Relister, WatchHub,
    change::{Change, Listener},
    handle::Handle,
    scope::{Scope, Selector},
};
use crate::backoff::{Backoff, Jitter};
use crate::error::{ErrorClass, classify_with_cause};
use crate::kind::ApiKind;
use crate::metrics::{KindLabel, Metrics};

/// Whether the API server serves a kind, as far as is known now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ApiState {
    /// Not determined yet.
    Unknown,
    /// Served in the version asked for.
    Served,
    /// Not served.
    Absent,
}

/// A snapshot of the served kinds. Cheap: asked before every plan.
pub trait PresenceSnapshot: Send + Sync + 'static {
    /// Whether this kind is served in this version.
    fn presence(&self, kind: &ApiKind) -> ApiState;
}

impl<F: Fn(&ApiKind) -> ApiState + Send + Sync + 'static> PresenceSnapshot for F {
    fn presence(&self, kind: &ApiKind) -> ApiState {
        self(kind)
    }
}

/// The discovery interval while the CRDs cannot be watched, or disagree with discovery.
const POLL: Duration = Duration::from_secs(30);
/// A discovery answer must come within this time.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);
/// The delays of the repeated discovery after a CRD changes. Discovery lags behind a CRD in both directions.
const AFTER_CHANGE: [Duration; 4] = [
    Duration::from_millis(300),
    Duration::from_secs(1),
    Duration::from_secs(3),
    Duration::from_secs(7),
];
/// A served kind must be missing for this long before it counts as absent; longer while its CRD is there (a version that is
/// switched off, or an API server that is just starting).
const ABSENT_AFTER: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(10));

/// The delay of the relist after a CRD's spec changes. The API server ends the old watches after about a second.
const RELIST_AFTER: Duration = Duration::from_secs(5);

/// The provider of a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A CRD, `<plural>.<group>`: may come and go.
    Crd,
    /// Built into the API server: confirmed once by discovery.
    Builtin,
}

type Snapshot = HashMap<ApiKind, ApiState>;

/// The snapshot. Cheap to clone; watching ends with the last clone.
#[derive(Clone, Debug)]
pub struct Presence {
    apis: Arc<ApiStates>,
    tasks: Arc<parking_lot::Mutex<Vec<AbortOnDropHandle<()>>>>,
}

#[derive(Debug, Default)]
struct ApiStates {
    snapshot: ArcSwap<Snapshot>,
    changed: watch::Sender<u64>,
    metrics: Option<Metrics>,
    /// Signals that the schema of a kind may have changed.
    schemas: parking_lot::Mutex<HashMap<ApiKind, watch::Sender<()>>>,
}

impl ApiStates {
    fn schema_signal(&self, kind: ApiKind) -> watch::Sender<()> {
        self.schemas.lock().entry(kind).or_default().clone()
    }

    fn set(&self, kind: ApiKind, state: ApiState) {
        let mut changed = false;
        self.snapshot.rcu(|old| {
            let mut new = Snapshot::clone(old);
            changed = new.insert(kind, state) != Some(state);
            new
        });
        if !changed {
            return;
        }
        if let Some(metrics) = &self.metrics {
            let label = KindLabel {
                kind: kind.to_string(),
            };
            metrics
                .api_served
                .get_or_create(&label)
                .set(i64::from(state == ApiState::Served));
        }
        tracing::info!(kind = %kind, state = ?state, "the availability of an API changed");
        self.changed.send_modify(|n| *n += 1);
    }

    fn get(&self, kind: &ApiKind) -> ApiState {
        self.snapshot
            .load()
            .get(kind)
            .copied()
            .unwrap_or(ApiState::Unknown)
    }
}

impl Presence {
    /// Creates a snapshot that follows no kind yet.
    pub fn new(metrics: &Metrics) -> Self {
        Self {
            apis: Arc::new(ApiStates {
                metrics: Some(metrics.clone()),
                ..ApiStates::default()
            }),
            tasks: Arc::default(),
        }
    }

    /// Begins to follow these kinds. The first mention of a kind counts.
    pub fn follow(
        &self,
        client: &Client,
        hub: &WatchHub,
        kinds: impl IntoIterator<Item = (ApiKind, Origin)>,
    ) {
        let apis = &self.apis;
        let mut groups = HashMap::<(&str, &str), Vec<FollowedKind>>::new();
        for (kind, origin) in kinds {
            if apis.snapshot.load().contains_key(&kind) {
                continue;
            }
            apis.set(kind, ApiState::Unknown);
            let crd = (origin == Origin::Crd).then(|| {
                let name = format!("{}.{}", kind.plural, kind.group);
                hub.metadata::<CustomResourceDefinition>(
                    &Scope::All,
                    &Selector::fields(format!("metadata.name={name}")),
                )
            });
            if let Some(crd) = &crd {
                let schema = apis.schema_signal(kind);
                let task = tokio::spawn(relist_after_upgrades(crd.clone(), kind, hub.relister(), schema));
                self.tasks.lock().push(AbortOnDropHandle::new(task));
            }
            groups
                .entry((kind.group, kind.version))
                .or_default()
                .push(FollowedKind {
                    kind,
                    crd,
                    missing_since: None,
                });
        }
        for members in groups.into_values() {
            let task = tokio::spawn(follow_group(client.clone(), Arc::clone(apis), members));
            self.tasks.lock().push(AbortOnDropHandle::new(task));
        }
    }

    /// A snapshot without watching, changed by [`Presence::set`]; for tests and for tools.
    pub fn fixed(states: impl IntoIterator<Item = (ApiKind, ApiState)>) -> Self {
        let this = Self {
            apis: Arc::default(),
            tasks: Arc::default(),
        };
        for (kind, state) in states {
            this.set(kind, state);
        }
        this
    }

    /// Changes the snapshot by hand.
    pub fn set(&self, kind: ApiKind, state: ApiState) {
        self.apis.set(kind, state);
    }

    /// Whether a kind is served, without any call. `Unknown` for kinds that are not watched.
    pub fn get(&self, kind: &ApiKind) -> ApiState {
        self.apis.get(kind)
    }

    /// Whether all these kinds are served.
    pub fn all_served(&self, kinds: &[ApiKind]) -> bool {
        kinds.iter().all(|k| self.get(k) == ApiState::Served)
    }

    /// Counts changes; wakes at each.
    pub fn changed(&self) -> watch::Receiver<u64> {
        self.apis.changed.subscribe()
    }

    /// Wakes after the CRD of a followed kind was upgraded or deleted.
    pub(crate) fn schema_changed(&self, kind: ApiKind) -> watch::Receiver<()> {
        self.apis.schema_signal(kind).subscribe()
    }
}

impl PresenceSnapshot for Presence {
    fn presence(&self, kind: &ApiKind) -> ApiState {
        self.get(kind)
    }
}

type CrdWatch = Handle<PartialObjectMeta<CustomResourceDefinition>>;

/// One kind of a group version.
struct FollowedKind {
    kind: ApiKind,
    crd: Option<CrdWatch>,
    missing_since: Option<Instant>,
}

impl FollowedKind {
    /// Whether the CRD exists; `None` while its watch is not healthy.
    fn crd_exists(&self) -> Option<bool> {
        let crd = self.crd.as_ref()?;
        (crd.is_ready() && crd.problem().is_none()).then(|| !crd.store().is_empty())
    }

    /// Whether discovery can rest until a CRD changes.
    fn is_settled(&self, apis: &ApiStates) -> bool {
        let state = apis.get(&self.kind);
        match (&self.crd, self.crd_exists()) {
            // built in: once is enough
            (None, _) => state == ApiState::Served,
            (Some(_), Some(exists)) => state != ApiState::Unknown && exists == (state == ApiState::Served),
            (Some(_), None) => false,
        }
    }

    /// Records a discovery result. Returns the time until a missing kind counts as absent.
    fn record_discovery(&mut self, apis: &ApiStates, served: bool, now: Instant) -> Option<Duration> {
        if served {
            self.missing_since = None;
            apis.set(self.kind, ApiState::Served);
            return None;
        }
        if apis.get(&self.kind) != ApiState::Served {
            apis.set(self.kind, ApiState::Absent);
            return None;
        }
        let since = *self.missing_since.get_or_insert(now);
        let patience = match self.crd_exists() {
            Some(true) => ABSENT_AFTER.1,
            _ => ABSENT_AFTER.0,
        };
        let waited = now.duration_since(since);
        if waited >= patience {
            self.missing_since = None;
            apis.set(self.kind, ApiState::Absent);
            return None;
        }
        Some(patience - waited)
    }
}

/// Signals `listed` at the end of the first list of a CRD, and `changed` at each later change.
fn build_crd_listener<K>(changed: Arc<Notify>, listed: Arc<Notify>) -> Listener<K> {
    let first = AtomicBool::new(true);
    Box::new(move |change| match change {
        Change::Ready => {
            first.store(false, Ordering::Relaxed);
            listed.notify_one();
        }
        Change::Stopped => first.store(true, Ordering::Relaxed),
        // The first list is no news: discovery is asked anyway.
        _ if first.load(Ordering::Relaxed) => {}
        Change::Applied { .. } | Change::Deleted { .. } => changed.notify_one(),
    })
}

/// Lists a kind again after each change of its CRD's spec. An open watch keeps the old schema for a moment, and prunes the new
/// fields of the objects written meanwhile. The next watch resumes behind those writes, so the cache would lack the fields.
async fn relist_after_upgrades(crd: CrdWatch, kind: ApiKind, relister: Relister, schema: watch::Sender<()>) {
    let upgraded = Arc::new(Notify::new());
    let (signal, deleted) = (Arc::clone(&upgraded), schema.clone());
    let _guard = crd.listen(Box::new(move |change| {
        if matches!(change, Change::Deleted { .. }) {
            deleted.send_replace(());
        }
        if let Change::Applied { old: Some(old), new } = change
            && old.metadata.generation != new.metadata.generation
            && new.metadata.deletion_timestamp.is_none()
        {
            signal.notify_one();
        }
    }));
    loop {
        upgraded.notified().await;
        tokio::time::sleep(RELIST_AFTER).await;
        schema.send_replace(());
        relister.refresh_kind(kind);
    }
}

/// Follows the kinds of one group version: one discovery answer is about all of them.
async fn follow_group(client: Client, apis: Arc<ApiStates>, mut members: Vec<FollowedKind>) {
    let (changed, listed) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let crds = members.iter().filter_map(|member| member.crd.as_ref());
    let _guards: Vec<_> = crds
        .map(|crd| {
            (
                crd.listen(build_crd_listener(changed.clone(), listed.clone())),
                crd.start(),
            )
        })
        .collect();
    let Some((group, version)) = members.first().map(|m| (m.kind.group, m.kind.version)) else {
        return;
    };
    let jitter = Jitter::random();
    let mut backoff = Backoff::new(Duration::from_secs(1), POLL, Jitter::random());
    let mut after_change = AFTER_CHANGE.len();
    let mut ask = true;
    let mut look_again = false;
    let mut problem: Option<String> = None;
    loop {
        let mut wait: Option<Duration> = None;
        let mut sooner = |other: Duration| wait = Some(wait.map_or(other, |w: Duration| w.min(other)));
        if ask {
            match discover(&client, group, version).await {
                Ok(kinds) => {
                    backoff.reset();
                    if problem.take().is_some() {
                        tracing::info!(group, version, "discovery works again");
                    }
                    let now = Instant::now();
                    for member in &mut members {
                        let served = kinds
                            .iter()
                            .any(|(kind, plural)| kind == member.kind.kind && plural == member.kind.plural);
                        if let Some(patience) = member.record_discovery(&apis, served, now) {
                            sooner(patience);
                        }
                    }
                }
                Err((class, error)) => {
                    if problem.as_ref() != Some(&error) {
                        tracing::warn!(
                            group,
                            version,
                            "discovery fails and is tried again, the last known state stays: {error}"
                        );
                        problem = Some(error);
                    }
                    sooner(backoff.next_wait().max(class.least_pause()));
                }
            }
        }
        let settled = members.iter().all(|m| m.is_settled(&apis));
        if std::mem::take(&mut look_again) && !settled {
            after_change = 0;
        }
        if ask && let Some(next) = AFTER_CHANGE.get(after_change) {
            sooner(*next);
            after_change += 1;
        }
        let due = wait.is_some();
        let wait = wait.unwrap_or_else(|| jitter.around(POLL, 0.2));
        tokio::select! {
            () = changed.notified() => {
                after_change = 0;
                ask = true;
            }
            () = listed.notified() => {
                look_again = true;
                ask = true;
            }
            // Settled kinds need no discovery. This check notices a CRD watch that has failed meanwhile.
            () = tokio::time::sleep(wait) => ask = due || !members.iter().all(|m| m.is_settled(&apis)),
        }
    }
}

/// Kinds (with plural) of a group version; none if it is not served at all.
async fn discover(
    client: &Client,
    group: &str,
    version: &str,
) -> Result<Vec<(String, String)>, (ErrorClass, String)> {
    let asked = async {
        if group.is_empty() {
            client.list_core_api_resources(version).await
        } else {
            client
                .list_api_group_resources(&format!("{group}/{version}"))
                .await
        }
    };
    match timeout(ANSWER_LIMIT, asked).await {
        Err(_) => Err((ErrorClass::Timeout, "no answer in time".to_owned())),
        Ok(Ok(list)) => Ok(list.resources.into_iter().map(|r| (r.kind, r.name)).collect()),
        // Only the API server's own "not found" is an answer.
        Ok(Err(kube::Error::Api(status))) if status.code == 404 => Ok(Vec::new()),
        Ok(Err(error)) => Err(classify_with_cause(&error)),
    }
}
