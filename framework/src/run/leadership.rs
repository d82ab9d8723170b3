//! Answers whether this process may act: it holds the Lease and has renewed it recently by its own monotonic clock. The
//! requests for the Lease live in `election`.
//!
//! A *term* lasts until the process learns that another one may have held the Lease. A renewal that is only late *pauses* the
//! term: nothing is written, but the work in progress stays. Each renewal carries the Lease's resourceVersion, so its success
//! proves that no other process has led meanwhile.

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use kube::{Client, Config, client::ClientBuilder};
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

pub use super::lease_config::{InvalidLease, LeaseConfig};
use super::{
    claim::{Claim, FenceClock, LeaderState},
    election::{Candidate, RELEASE_LIMIT, WallClock, wall_clock},
};
use crate::{
    backoff::Jitter, cache::WatchHub, layers::leader_gate::Lease, metrics::Metrics, refusal::RetryAfterLayer,
};

/// A client for the Lease alone: no retries of its own. The election limits the wait for each answer.
///
/// # Errors
/// A configuration that gives no client.
pub fn lease_client(config: &Config) -> Result<Client, kube::Error> {
    let mut config = config.clone();
    config.default_retry = false;
    config.connect_timeout = Some(Duration::from_secs(2));
    config.read_timeout = None;
    config.write_timeout = Some(Duration::from_secs(2));
    Ok(ClientBuilder::try_from(config)?
        .with_layer(&RetryAfterLayer)
        .build())
}

/// Whether this process leads. Cheap to clone and to ask.
#[derive(Clone)]
pub struct Leadership(Arc<LeaderState>);

impl Lease for Leadership {
    fn held(&self) -> bool {
        self.may_act()
    }
}

impl Leadership {
    /// Without election: always the leader.
    pub fn always() -> Self {
        Self::build(Duration::ZERO, true)
    }

    /// Decided by hand with [`Leadership::set`]; for tests and for tools.
    pub fn fixed(leads: bool) -> Self {
        let this = Self::build(Duration::from_secs(100 * 365 * 24 * 3_600), false);
        this.set(leads);
        this
    }

    /// Changes a fixed leadership.
    pub fn set(&self, leads: bool) {
        if leads {
            self.0.clock.record_renewal(Instant::now());
        } else {
            self.0.clock.forget();
        }
        self.0.held.store(leads, Ordering::Release);
        self.0.leads.send_replace(leads);
    }

    fn build(fence: Duration, always: bool) -> Self {
        Self(Arc::new(LeaderState {
            clock: Arc::new(FenceClock::new(fence)),
            always,
            held: AtomicBool::new(always),
            refusals: AtomicU64::new(0),
            relister: OnceLock::new(),
            leads: watch::Sender::new(always),
            decided: watch::Sender::new(()),
            stop: CancellationToken::new(),
            task: Mutex::new(None),
        }))
    }

    /// Begins to compete for the Lease, until [`Leadership::release`] or until the last clone is dropped. `client` must not
    /// pass a write guard that asks this leadership, see [`lease_client`].
    ///
    /// # Errors
    /// A configuration that cannot work.
    pub fn start(config: LeaseConfig, client: Client, metrics: &Metrics) -> Result<Self, InvalidLease> {
        let jitter = (Jitter::random(), Jitter::random(), Jitter::random());
        Self::start_with(config, client, metrics, jitter, wall_clock())
    }

    /// Starts the election with the given jitter and wall clock.
    pub(crate) fn start_with(
        config: LeaseConfig,
        client: Client,
        metrics: &Metrics,
        jitter: (Jitter, Jitter, Jitter),
        wall_clock: WallClock,
    ) -> Result<Self, InvalidLease> {
        config.validate()?;
        let this = Self::build(config.fence, false);
        let claim = this.build_claim(&config.name, metrics);
        let candidate = Candidate::new(config, client, jitter, wall_clock);
        let stop = this.0.stop.clone();
        let task = tokio::spawn(async move {
            claim.publish();
            tokio::select! {
                () = candidate.run(&claim, &stop) => {}
                () = claim.watch_fence() => {}
                () = claim.catch_up() => {}
            }
        });
        *this.0.task.lock() = Some(AbortOnDropHandle::new(task));
        Ok(this)
    }

    fn build_claim(&self, name: &str, metrics: &Metrics) -> Claim {
        Claim {
            shared: Arc::downgrade(&self.0),
            clock: Arc::clone(&self.0.clock),
            stop: self.0.stop.clone(),
            name: name.to_owned(),
            metrics: metrics.clone(),
            is_behind: watch::Sender::new(false),
        }
    }

    /// Makes this process list the watches of `hub` again when it takes the Lease over, and lead only afterwards, or after
    /// 30 s. A follower's watch may have died unnoticed, and its old objects would undo the last leader's work in systems
    /// that know no resourceVersion. A process that gets the Lease at its first try lists nothing twice. The first hub counts.
    pub fn relist_on_takeover(&self, hub: &WatchHub) {
        let _ = self.0.relister.set(hub.relister());
    }

    /// Whether this process holds the Lease and is within the fence.
    pub fn is_leader(&self) -> bool {
        self.0.always || (self.0.held.load(Ordering::Acquire) && self.0.clock.is_fresh())
    }

    /// Whether the term is paused: the renewal is overdue, and no other holder is known.
    pub fn is_paused(&self) -> bool {
        !self.0.always && self.0.held.load(Ordering::Acquire) && !self.0.clock.is_fresh()
    }

    /// Waits for the end of a pause, by a renewal or by the end of the term. Ask [`Leadership::may_act`] afterwards.
    pub async fn await_renewal(&self) {
        let mut decided = self.0.decided.subscribe();
        while self.is_paused() && decided.changed().await.is_ok() {}
    }

    /// Like [`Leadership::may_act`], but also true in a pause. It tells whether to keep state, and never permits a write.
    pub fn may_continue(&self) -> bool {
        self.is_in_term() || self.may_act()
    }

    pub(super) fn is_in_term(&self) -> bool {
        self.0.always || self.0.held.load(Ordering::Acquire)
    }

    /// Whether this replica leads, for a caller that is about to act. A refusal is counted and wakes the tasks that wait for
    /// a change: refused work must be requeued, even if leadership returns before those tasks notice the loss.
    pub fn may_act(&self) -> bool {
        let yes = self.is_leader();
        if !yes {
            self.0.refusals.fetch_add(1, Ordering::AcqRel);
            self.0.leads.send_modify(|_| ());
        }
        yes
    }

    /// Counts the refusals of [`Leadership::may_act`], and the ended terms, whose paused work is refused.
    pub fn refusals(&self) -> u64 {
        self.0.refusals.load(Ordering::Acquire)
    }

    /// Wakes when leadership is won or lost (also by the clock alone).
    pub fn changed(&self) -> watch::Receiver<bool> {
        self.0.leads.subscribe()
    }

    /// After this moment no write may be started. `None`: no limit if there is no election, none allowed otherwise.
    pub fn deadline(&self) -> Option<Instant> {
        if self.0.always || !self.0.held.load(Ordering::Acquire) {
            return None;
        }
        self.0.clock.deadline()
    }

    /// Gives the lease back, so that the next one need not wait for its end. Nothing may be written afterwards.
    pub async fn release(&self) {
        if self.0.always {
            return;
        }
        self.0.stop.cancel();
        self.0.held.store(false, Ordering::Release);
        self.0.leads.send_replace(false);
        self.0.decided.send_replace(());
        let task = self.0.task.lock().take();
        if let Some(task) = task {
            let _ = timeout(RELEASE_LIMIT + Duration::from_secs(1), task).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;
    use crate::{
        cache::Presence,
        run::{StartContext, Supervisor, Unit, UnitState},
    };

    #[tokio::test(start_paused = true)]
    async fn a_controller_starts_after_a_pause_that_was_never_published() {
        // Given a leader whose fence has passed while its election got no processor
        let fence = Duration::from_secs(10);
        let leadership = Leadership::build(fence, false);
        let claim = leadership.build_claim("lease", &Metrics::default());
        claim.record_renewal(Instant::now());
        tokio::time::sleep(fence).await;
        let supervisor = Supervisor::new(Presence::fixed([]), leadership.clone(), Metrics::default());
        supervisor.add(Unit::new("things", |context: StartContext| {
            context.running();
            context.stop.cancelled_owned().boxed()
        }));
        tokio::time::sleep(fence / 10).await;
        assert_eq!(supervisor.status()[0].state, UnitState::WaitingForLease);

        // When the election sees the answer to its renewal before the end of the fence, then the controller runs
        claim.record_renewal(Instant::now());
        tokio::time::sleep(fence / 10).await;
        assert_eq!(supervisor.status()[0].state, UnitState::Running);
    }
}
