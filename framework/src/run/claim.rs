//! The result of the election, which the candidate writes and `Leadership` reads. Never reads or writes the Lease.

use std::{
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep_until, timeout},
};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use crate::{cache::Relister, metrics::Metrics};

/// The longest time that a new leader waits for its caches: one kind that cannot be listed must not stop every controller.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(30);

pub(super) struct LeaderState {
    pub(super) clock: Arc<FenceClock>,
    pub(super) always: bool,
    pub(super) held: AtomicBool,
    pub(super) refusals: AtomicU64,
    /// See `Leadership::relist_on_takeover`.
    pub(super) relister: OnceLock<Relister>,
    pub(super) leads: watch::Sender<bool>,
    /// Wakes the work that waits for the end of a pause.
    pub(super) decided: watch::Sender<()>,
    pub(super) stop: CancellationToken,
    pub(super) task: Mutex<Option<AbortOnDropHandle<()>>>,
}

/// The deadline until which the last renewal lets this process act.
#[derive(Debug)]
pub(super) struct FenceClock {
    base: Instant,
    fence: Duration,
    /// Nanoseconds after `base`; 0 is the past.
    deadline: AtomicU64,
    renewed: Notify,
}

impl FenceClock {
    pub(super) fn new(fence: Duration) -> Self {
        Self {
            base: Instant::now(),
            fence,
            deadline: AtomicU64::new(0),
            renewed: Notify::new(),
        }
    }

    pub(super) fn record_renewal(&self, sent: Instant) {
        let deadline = (sent + self.fence).duration_since(self.base);
        let nanos = u64::try_from(deadline.as_nanos()).unwrap_or(u64::MAX);
        self.deadline.fetch_max(nanos, Ordering::AcqRel);
        self.renewed.notify_one();
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        match self.deadline.load(Ordering::Acquire) {
            0 => None,
            nanos => Some(self.base + Duration::from_nanos(nanos)),
        }
    }

    pub(super) fn is_fresh(&self) -> bool {
        self.deadline().is_some_and(|d| Instant::now() < d)
    }

    pub(super) fn forget(&self) {
        self.deadline.store(0, Ordering::Release);
    }
}

/// Publishes the result of the election to the rest of the process. Does not keep the leadership alive.
pub(super) struct Claim {
    pub(super) shared: Weak<LeaderState>,
    pub(super) clock: Arc<FenceClock>,
    pub(super) stop: CancellationToken,
    pub(super) name: String,
    pub(super) metrics: Metrics,
    /// The caches may lack the changes of another holder's term.
    pub(super) is_behind: watch::Sender<bool>,
}

impl Claim {
    /// The API server confirmed a renewal that was sent at this moment.
    pub(super) fn record_renewal(&self, sent: Instant) {
        let is_behind = *self.is_behind.borrow();
        let fence_end = self.clock.deadline();
        self.clock.record_renewal(sent);
        self.set_held(!is_behind);
        // Other tasks read the clock themselves, so they may wait out a pause that `watch_fence` had no turn to publish.
        if fence_end.is_some_and(|end| end <= Instant::now())
            && let Some(shared) = self.shared.upgrade()
        {
            shared.leads.send_modify(|_| ());
        }
    }

    /// This process holds the Lease after another one may have acted.
    pub(super) fn take_over(&self) {
        self.set_held(false);
        self.is_behind.send_replace(self.relister().is_some());
    }

    fn relister(&self) -> Option<Relister> {
        self.shared.upgrade()?.relister.get().cloned()
    }

    /// Lists the caches again after each takeover, and lets the process lead then. Never completes.
    pub(super) async fn catch_up(&self) {
        let mut is_behind = self.is_behind.subscribe();
        loop {
            // The sender lives as long as this.
            let _ = is_behind.wait_for(|is_behind| *is_behind).await;
            if let Some(relister) = self.relister() {
                let listed = tokio::select! {
                    biased;
                    // A later takeover needs later lists.
                    _ = is_behind.changed() => continue,
                    listed = timeout(CATCH_UP_LIMIT, relister.relist()) => listed,
                };
                if listed.is_err() {
                    tracing::warn!(
                        lease = %self.name,
                        "the new leader could not list every watched kind again within {} s, and starts with the caches that it has",
                        CATCH_UP_LIMIT.as_secs()
                    );
                }
            }
            self.is_behind.send_replace(false);
            self.set_held(self.clock.is_fresh());
        }
    }

    /// Another process holds the Lease, or none.
    pub(super) fn record_loss(&self) {
        self.clock.forget();
        self.set_held(false);
    }

    /// The last renewal still lets this process act.
    pub(super) fn is_fresh(&self) -> bool {
        self.clock.is_fresh()
    }

    fn set_held(&self, held: bool) {
        let Some(shared) = self.shared.upgrade() else {
            return;
        };
        if shared.held.swap(held, Ordering::AcqRel) && !held {
            // The term is over, and its paused work is dropped. `publish` sees no change after a pause.
            shared.refusals.fetch_add(1, Ordering::AcqRel);
            shared.leads.send_modify(|_| ());
        }
        // A release may have come in between.
        if self.stop.is_cancelled() {
            shared.held.store(false, Ordering::Release);
        }
        self.publish();
        shared.decided.send_replace(());
    }

    pub(super) fn publish(&self) {
        let Some(shared) = self.shared.upgrade() else {
            return;
        };
        let leads = shared.held.load(Ordering::Acquire) && self.clock.is_fresh();
        let changed = shared
            .leads
            .send_if_modified(|old| std::mem::replace(old, leads) != leads);
        self.metrics.leader.set(i64::from(leads));
        if changed {
            tracing::info!(leads, lease = %self.name, "the leadership of this replica changed");
        }
    }

    /// Publishes the end of the fence when it comes. Never completes.
    pub(super) async fn watch_fence(&self) {
        loop {
            let end = self.clock.deadline().filter(|end| Instant::now() < *end);
            tokio::select! {
                () = self.clock.renewed.notified() => {}
                () = async {
                    match end {
                        Some(end) => sleep_until(end).await,
                        None => std::future::pending().await,
                    }
                } => self.publish(),
            }
        }
    }
}
