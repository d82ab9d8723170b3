//! A controller as the supervisor sees it: a name, requirements, a factory and a state. Starts nothing.

use std::{sync::Arc, time::Duration};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::worker::DRAIN;
use crate::cache::WatchGuard;
use crate::kind::ApiKind;
use crate::metrics::{Metrics, StateLabel};

/// A controller that ran for this long starts its back-off anew.
pub(super) const STABLE: Duration = Duration::from_secs(120);

named_enum! {
    /// The lifecycle state of a controller.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
    pub enum UnitState {
        /// The controller's feature is off.
        Disabled,
        /// An API that it requires is not served (or not known to be). Not an error.
        WaitingForApi,
        /// Its caches are warm or warming; another process leads, or the renewal of the Lease is overdue.
        WaitingForLease,
        /// The controller waits for its caches to sync.
        Syncing,
        /// The controller reconciles.
        Running,
        /// The controller finishes its running reconciles.
        Stopping,
        /// The controller ended or panicked, and restarts after a back-off.
        Restarting,
    }
}

/// The argument of each start of a controller.
#[derive(Clone)]
pub struct StartContext {
    /// Stop when this is cancelled: drain, then return.
    pub stop: CancellationToken,
    pub(super) report: Arc<dyn Fn(UnitState) + Send + Sync>,
}

impl StartContext {
    /// Reports that the caches have synced and the controller reconciles.
    pub fn running(&self) {
        if !self.stop.is_cancelled() {
            (self.report)(UnitState::Running);
        }
    }
}

type StartWatches = Arc<dyn Fn() -> Vec<WatchGuard> + Send + Sync>;
type RunUnit = Arc<dyn Fn(StartContext) -> BoxFuture<'static, ()> + Send + Sync>;

/// One controller as the supervisor sees it.
pub struct Unit {
    pub(super) name: String,
    pub(super) features: Vec<&'static str>,
    pub(super) enabled: bool,
    pub(super) requires: Vec<ApiKind>,
    pub(super) lease: bool,
    pub(super) drain: Duration,
    pub(super) warm: StartWatches,
    pub(super) run: RunUnit,
}

impl Unit {
    /// A controller under a unique name. `run` is called at each start, and returns after the stop of its context.
    pub fn new(
        name: impl Into<String>,
        run: impl Fn(StartContext) -> BoxFuture<'static, ()> + Send + Sync + 'static,
    ) -> Self {
        Self {
            name: name.into(),
            features: Vec::new(),
            enabled: true,
            requires: Vec::new(),
            lease: true,
            drain: DRAIN,
            warm: Arc::new(Vec::new),
            run: Arc::new(run),
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the kinds that the unit waits for. A disabled unit waits for none.
    pub(crate) fn required(&self) -> &[ApiKind] {
        if self.enabled { &self.requires } else { &[] }
    }

    /// Names of the features that switch it on, for `/readyz?verbose`.
    #[must_use]
    pub fn features(mut self, features: &[&'static str]) -> Self {
        self.features = features.to_vec();
        self
    }

    /// Sets whether the unit may run at all.
    #[must_use]
    pub fn enabled(mut self, enabled: bool) -> Self {
        self.enabled = enabled;
        self
    }

    /// Kinds that must be served.
    #[must_use]
    pub fn requires(mut self, kinds: &[ApiKind]) -> Self {
        self.requires = kinds.to_vec();
        self
    }

    /// Runs on followers too.
    #[must_use]
    pub fn without_lease(mut self) -> Self {
        self.lease = false;
        self
    }

    /// Sets the limit for finishing running reconciles, as in `ControllerSpec::drain`. The unit is cancelled a little later.
    #[must_use]
    pub fn drain(mut self, drain: Duration) -> Self {
        self.drain = drain;
        self
    }

    /// Watches that run as long as the required APIs are served, with or without the lease.
    #[must_use]
    pub fn warm(mut self, start: impl Fn() -> Vec<WatchGuard> + Send + Sync + 'static) -> Self {
        self.warm = Arc::new(start);
        self
    }
}

/// The status of a controller, for the probes.
#[derive(Clone, Debug)]
pub struct UnitStatus {
    /// Its name.
    pub name: String,
    /// The features that switch it on.
    pub features: Vec<&'static str>,
    /// The lifecycle state.
    pub state: UnitState,
    /// Required kinds that are not served.
    pub missing: Vec<ApiKind>,
    /// Restarts in this process.
    pub restarts: u64,
    /// Restarts since the controller last ran stably.
    pub restarts_in_a_row: u32,
}

/// A supervised unit with its current state.
pub(super) struct UnitHandle {
    pub(super) unit: Unit,
    pub(super) history: Mutex<UnitHistory>,
    pub(super) metrics: Metrics,
}

#[derive(Clone, Copy)]
pub(super) struct UnitHistory {
    pub(super) state: UnitState,
    pub(super) since: Instant,
    pub(super) restarts: u64,
    pub(super) in_a_row: u32,
}

impl UnitHistory {
    /// Whether the controller has been running for [`STABLE`].
    pub(super) fn is_stable(&self) -> bool {
        self.state == UnitState::Running && self.since.elapsed() >= STABLE
    }
}

impl UnitHandle {
    pub(super) fn set_state(&self, state: UnitState) {
        let mut history = self.history.lock();
        if history.is_stable() {
            history.in_a_row = 0;
        }
        let old = std::mem::replace(&mut history.state, state);
        if old != state {
            history.since = Instant::now();
        }
        drop(history);
        for each in UnitState::ALL {
            let label = StateLabel {
                controller: self.unit.name.clone(),
                state: each.as_str(),
            };
            self.metrics
                .controller_state
                .get_or_create(&label)
                .set(i64::from(each == state));
        }
        if old != state {
            tracing::info!(controller = %self.unit.name, from = old.as_str(), to = state.as_str(), "the controller changed its state");
        }
    }
}
