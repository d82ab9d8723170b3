//! The registry of controllers and of the watches of optional kinds, and the order of their shutdown. Knows no product:
//! controllers are names and factories.

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures::{FutureExt, future::BoxFuture};
use parking_lot::Mutex;
use tokio::{task::JoinSet, time::Instant};
use tokio_util::sync::CancellationToken;

use super::{
    leadership::Leadership,
    lifecycle::{RESTART, StartConditions, supervise_unit},
    unit::{Unit, UnitHandle, UnitHistory, UnitState, UnitStatus},
};
use crate::backoff::{Backoff, Jitter};
use crate::cache::{ApiState, Cached, Handle, Presence, WatchGuard};
use crate::kind::ApiKind;
use crate::metrics::Metrics;

/// How long the cache of a kind that appeared may take before its owners are enqueued anyway.
const WARM_LIMIT: Duration = Duration::from_secs(10);

/// The registry of controllers. Cheap to clone.
#[derive(Clone)]
pub struct Supervisor {
    presence: Presence,
    leadership: Leadership,
    metrics: Metrics,
    stop: CancellationToken,
    /// Every controller has finished: the caches of optional kinds may stop.
    finished: CancellationToken,
    units: Arc<Mutex<Vec<Arc<UnitHandle>>>>,
    tasks: Arc<Mutex<JoinSet<()>>>,
    followers: Arc<Mutex<JoinSet<()>>>,
}

impl Supervisor {
    /// A supervisor without controllers.
    pub fn new(presence: Presence, leadership: Leadership, metrics: Metrics) -> Self {
        Self {
            presence,
            leadership,
            metrics,
            stop: CancellationToken::new(),
            finished: CancellationToken::new(),
            units: Arc::default(),
            tasks: Arc::default(),
            followers: Arc::default(),
        }
    }

    /// Takes a controller under supervision.
    pub fn add(&self, unit: Unit) {
        let handle = Arc::new(UnitHandle {
            unit,
            history: Mutex::new(UnitHistory {
                state: UnitState::Disabled,
                since: Instant::now(),
                restarts: 0,
                in_a_row: 0,
            }),
            metrics: self.metrics.clone(),
        });
        self.units.lock().push(Arc::clone(&handle));
        if !handle.unit.enabled {
            handle.set_state(UnitState::Disabled);
            return;
        }
        handle.set_state(UnitState::WaitingForApi);
        let conditions = StartConditions::new(&self.presence, &self.leadership, &self.stop);
        self.tasks.lock().spawn(supervise_unit(handle, conditions));
    }

    /// Keeps the cache of an optional kind of an always-on owner: `start` when it is served, returning a future that
    /// completes when the cache is warm; `stop` when it is gone; `after` once after each change, when the cache is warm (or
    /// takes too long), so that every object of the owner is reconciled.
    pub fn supervise_kind(
        &self,
        kind: ApiKind,
        start: impl Fn() -> BoxFuture<'static, ()> + Send + Sync + 'static,
        stop: impl Fn() + Send + Sync + 'static,
        after: impl Fn(ApiState) + Send + Sync + 'static,
    ) {
        let (presence, ended) = (self.presence.clone(), self.finished.clone());
        self.followers.lock().spawn(async move {
            let mut backoff = Backoff::new(RESTART.0, RESTART.1, Jitter::random());
            loop {
                let follow = follow_kind(&presence, &ended, kind, &start, &stop, &after);
                if AssertUnwindSafe(follow).catch_unwind().await.is_ok() {
                    return;
                }
                tracing::error!(%kind, "following an optional kind panicked");
                tokio::select! {
                    () = ended.cancelled() => return,
                    () = tokio::time::sleep(backoff.next_wait()) => {}
                }
            }
        });
    }

    /// [`Supervisor::supervise_kind`] for one watch: runs while its kind is served, its store goes with the kind.
    pub fn supervise_watch<C: Cached>(
        &self,
        kind: ApiKind,
        watch: &Handle<C>,
        after: impl Fn(ApiState) + Send + Sync + 'static,
    ) {
        let guard = Arc::new(Mutex::new(None::<WatchGuard>));
        let (slot, watch) = (Arc::clone(&guard), watch.clone());
        self.supervise_kind(
            kind,
            move || {
                *slot.lock() = Some(watch.start());
                watch.ready().boxed()
            },
            move || {
                let stopped = guard.lock().take();
                drop(stopped);
            },
            after,
        );
    }

    /// Returns the status of every controller.
    pub fn status(&self) -> Vec<UnitStatus> {
        self.units
            .lock()
            .iter()
            .map(|handle| {
                let history = *handle.history.lock();
                let missing = handle.unit.required().iter().copied();
                UnitStatus {
                    name: handle.unit.name.clone(),
                    features: handle.unit.features.clone(),
                    state: history.state,
                    missing: missing
                        .filter(|k| self.presence.get(k) != ApiState::Served)
                        .collect(),
                    restarts: history.restarts,
                    restarts_in_a_row: if history.is_stable() { 0 } else { history.in_a_row },
                }
            })
            .collect()
    }

    /// Cancelled when [`Supervisor::shutdown`] begins.
    pub fn stopping(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// Stops all controllers, waits until they have drained, then stops the caches that they read. The lease should be kept
    /// until then.
    pub async fn shutdown(&self) {
        self.stop.cancel();
        let mut tasks = std::mem::take(&mut *self.tasks.lock());
        while tasks.join_next().await.is_some() {}
        self.finished.cancel();
        let mut followers = std::mem::take(&mut *self.followers.lock());
        while followers.join_next().await.is_some() {}
    }
}

async fn follow_kind(
    presence: &Presence,
    ended: &CancellationToken,
    kind: ApiKind,
    start: &(dyn Fn() -> BoxFuture<'static, ()> + Send + Sync),
    stop: &(dyn Fn() + Send + Sync),
    after: &(dyn Fn(ApiState) + Send + Sync),
) {
    let mut changed = presence.changed();
    let mut known = ApiState::Unknown;
    loop {
        changed.borrow_and_update();
        let state = presence.get(&kind);
        if state != known {
            known = state;
            if state == ApiState::Served {
                let warm = tokio::time::timeout(WARM_LIMIT, start());
                // A kind that vanishes again while its cache warms up is seen in the next round.
                tokio::select! {
                    () = ended.cancelled() => break,
                    _ = warm => {}
                    () = wait_until_unserved(presence, kind) => {}
                }
            } else {
                stop();
            }
            after(state);
        }
        tokio::select! {
            () = ended.cancelled() => break,
            woken = changed.changed() => if woken.is_err() { break },
        }
    }
    stop();
}

async fn wait_until_unserved(presence: &Presence, kind: ApiKind) {
    let mut changed = presence.changed();
    while presence.get(&kind) == ApiState::Served {
        if changed.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}
