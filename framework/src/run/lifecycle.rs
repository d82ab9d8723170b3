//! The life of one unit: it starts when its APIs are served and the lease is held, stops when either is lost, and restarts
//! after it ends or panics. Knows no other unit.

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{sync::watch, time::Instant};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use super::{
    leadership::Leadership,
    unit::{STABLE, StartContext, Unit, UnitHandle, UnitState},
};
use crate::{
    backoff::{Backoff, Jitter},
    cache::{ApiState, Presence, WatchGuard},
    metrics::ControllerLabel,
};

/// First wait before a controller that ended is started again, and the longest one.
pub(super) const RESTART: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
/// How long a stopped controller may take beyond its own drain limit.
const STOP_MARGIN: Duration = Duration::from_secs(2);

/// The inputs that decide whether a unit may run.
pub(super) struct StartConditions {
    presence: Presence,
    presence_changed: watch::Receiver<u64>,
    leadership: Leadership,
    leadership_changed: watch::Receiver<bool>,
    /// Refusals when the present run began: one more means that a write was dropped.
    refusals: Option<u64>,
    stop: CancellationToken,
}

/// The action that the start conditions allow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Allowed {
    Stop,
    WaitForApi,
    WaitForLease,
    Run,
}

impl StartConditions {
    pub(super) fn new(presence: &Presence, leadership: &Leadership, stop: &CancellationToken) -> Self {
        Self {
            presence: presence.clone(),
            presence_changed: presence.changed(),
            leadership: leadership.clone(),
            leadership_changed: leadership.changed(),
            refusals: None,
            stop: stop.clone(),
        }
    }

    /// Kinds that a unit needs and that are known not to be served.
    fn list_absent_kinds(&self, unit: &Unit) -> String {
        let absent = unit.requires.iter();
        let absent = absent.filter(|kind| self.presence.get(kind) == ApiState::Absent);
        absent.map(ToString::to_string).collect::<Vec<_>>().join(", ")
    }

    fn allowed(&mut self, unit: &Unit) -> Allowed {
        self.presence_changed.borrow_and_update();
        self.leadership_changed.borrow_and_update();
        if self.stop.is_cancelled() {
            Allowed::Stop
        } else if !self.presence.all_served(&unit.requires) {
            Allowed::WaitForApi
        } else if unit.lease && !self.has_lease() {
            Allowed::WaitForLease
        } else {
            Allowed::Run
        }
    }

    /// A unit starts only while this process leads, and outlasts a pause.
    fn has_lease(&self) -> bool {
        match self.refusals {
            Some(refusals) => self.leadership.is_in_term() && refusals == self.leadership.refusals(),
            None => self.leadership.is_leader(),
        }
    }

    /// Completes when a condition may have changed.
    async fn changed(&mut self) {
        tokio::select! {
            () = self.stop.cancelled() => {}
            _ = self.presence_changed.changed() => {}
            _ = self.leadership_changed.changed() => {}
        }
    }
}

pub(super) async fn supervise_unit(handle: Arc<UnitHandle>, mut conditions: StartConditions) {
    let unit = &handle.unit;
    let mut backoff = Backoff::new(RESTART.0, RESTART.1, Jitter::random());
    let mut warm: Option<Vec<WatchGuard>> = None;
    let mut absent = String::new();
    loop {
        let allowed = conditions.allowed(unit);
        if allowed != Allowed::WaitForApi {
            absent.clear();
        }
        match allowed {
            Allowed::Stop => {
                drop(warm.take());
                handle.set_state(UnitState::Stopping);
                return;
            }
            Allowed::WaitForApi => {
                // The kind is gone, so its cached state is no longer valid.
                drop(warm.take());
                handle.set_state(UnitState::WaitingForApi);
                let now = conditions.list_absent_kinds(unit);
                if now != absent && !now.is_empty() {
                    tracing::info!(controller = %unit.name, missing = now, "the controller waits for kinds that the API server does not serve: install their CRDs");
                }
                absent = now;
                conditions.changed().await;
            }
            Allowed::WaitForLease | Allowed::Run if !start_watches(unit, &mut warm) => {
                wait_for_restart(&handle, &mut backoff, &conditions.stop).await;
            }
            Allowed::WaitForLease => {
                handle.set_state(UnitState::WaitingForLease);
                conditions.changed().await;
            }
            Allowed::Run => {
                handle.set_state(UnitState::Syncing);
                let begun = Instant::now();
                conditions.refusals = Some(conditions.leadership.refusals());
                let was_stopped = run_once(&handle, &mut conditions).await;
                conditions.refusals = None;
                if was_stopped {
                    continue;
                }
                if begun.elapsed() >= STABLE {
                    backoff.reset();
                }
                wait_for_restart(&handle, &mut backoff, &conditions.stop).await;
            }
        }
    }
}

/// Starts the watches of a controller unless they run; false if that panicked.
fn start_watches(unit: &Unit, warm: &mut Option<Vec<WatchGuard>>) -> bool {
    if warm.is_none() {
        match std::panic::catch_unwind(AssertUnwindSafe(|| (unit.warm)())) {
            Ok(guards) => *warm = Some(guards),
            Err(_) => tracing::error!(controller = %unit.name, "starting the watches panicked"),
        }
    }
    warm.is_some()
}

/// Counts a controller that ended by itself, and waits before it is started again.
async fn wait_for_restart(handle: &UnitHandle, backoff: &mut Backoff, stop: &CancellationToken) {
    handle.set_state(UnitState::Restarting);
    {
        let mut history = handle.history.lock();
        history.restarts += 1;
        history.in_a_row = history.in_a_row.saturating_add(1);
    }
    let label = ControllerLabel::new(&handle.unit.name);
    handle.metrics.controller_restarts.get_or_create(&label).inc();
    tokio::select! {
        () = stop.cancelled() => {}
        () = tokio::time::sleep(backoff.next_wait()) => {}
    }
}

/// Runs a controller once. Returns true if the supervisor stopped it.
async fn run_once(handle: &Arc<UnitHandle>, conditions: &mut StartConditions) -> bool {
    let unit = &handle.unit;
    let stop = CancellationToken::new();
    let (reporter, reported) = (Arc::clone(handle), Arc::new(Mutex::new(UnitState::Syncing)));
    let own_state = Arc::clone(&reported);
    let context = StartContext {
        stop: stop.clone(),
        report: Arc::new(move |state| {
            let mut reported = reported.lock();
            *reported = state;
            reporter.set_state(state);
        }),
    };
    let run = Arc::clone(&unit.run);
    // In a task of its own: a panic, also in the factory, ends this task and nothing else.
    let mut task = AbortOnDropHandle::new(tokio::spawn(async move { run(context).await }));
    let why = loop {
        tokio::select! {
            ended = &mut task => {
                tracing::error!(controller = %unit.name, panicked = ended.is_err(), "the controller ended by itself");
                return false;
            }
            () = conditions.changed() => match conditions.allowed(unit) {
                Allowed::Run if unit.lease && conditions.leadership.is_paused() => handle.set_state(UnitState::WaitingForLease),
                Allowed::Run => handle.set_state(*own_state.lock()),
                why => break why,
            },
        }
    };
    handle.set_state(UnitState::Stopping);
    stop.cancel();
    // Running reconciles may finish only while the lease is held.
    if why == Allowed::WaitForLease {
        task.abort();
    }
    let limit = unit.drain + STOP_MARGIN;
    let lost = async {
        while conditions.leadership.is_leader() || !unit.lease {
            if conditions.leadership_changed.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    };
    tokio::select! {
        _ = &mut task => return true,
        () = tokio::time::sleep(limit) => {
            tracing::warn!(controller = %unit.name, "the controller did not stop in time and is cancelled");
        }
        // The lease may also go while the controller drains.
        () = lost => {}
    }
    task.abort();
    let _ = task.await;
    true
}
