//! The timings and limits of sync.

use std::{ops::RangeInclusive, sync::Arc, time::Duration};

use reconcile_kit::backoff::{Jitter, doubled};
use tokio::time::Instant;

use crate::metrics::TykMeter;

/// The timings and limits of sync.
#[derive(Clone, Debug)]
pub struct SyncSettings {
    /// A batch starts after this time without a new change.
    pub gather: Duration,
    /// The longest wait of the first change of a batch. A gateway reloads once a second, so a change that misses the batch waits
    /// for the next reload.
    pub crowd: Duration,
    /// The time for the writes of a batch on a member with traffic, unless its reloads are slow.
    pub batch_time: Duration,
    /// The least and the most writes at which such a batch leaves the other routes to the next one.
    pub batch_writes: RangeInclusive<usize>,
    /// A reload whose call fails after the first duration still runs, as long as Tyk answers reads. The member gives up
    /// after the second.
    pub slow_reload: (Duration, Duration),
    /// How long a change waits for that of another route: one that frees its host and path, writes a document that it
    /// names, or changes a document that names one of its removals.
    pub dependency_wait: Duration,
    /// How long a change waits for the jobs of its partners, which must first record their ids in the API server.
    pub succession: Duration,
    /// The rate limit for drift checks of documents and certificates.
    pub checks_per_second: u32,
    /// The time between two checks of one document, give or take a fifth.
    pub check_every: Duration,
    /// The longest time without any check, so that the member notices a gateway that has lost everything. Also the first
    /// wait after a lost request.
    pub canary: Duration,
    /// Concurrent requests per connection.
    pub parallel: usize,
    /// First and longest wait between two probes of a Tyk that is down, and between two tries of other work.
    pub backoff: (Duration, Duration),
    /// Limits the wait between two probes, but not the back-off of a document.
    pub probe_every: Duration,
    /// A batch probes Tyk after this time without an answer, and ends if the probe gets none. `None` waits for each call.
    pub probe_after: Option<Duration>,
    /// The waits between the reads of a document that Tyk does not show after a reload.
    pub settle: Vec<Duration>,
    /// A document counts as lost when it is still missing after this time. A gateway that is starting answers
    /// before it has loaded its files.
    pub recheck: Duration,
    /// A gateway that has shown a document within this time has loaded its files.
    pub proof: Duration,
    /// How long after a start the documents of missing routes are spared. By then, routes that the user restores together
    /// with the operator are back. A single gateway is not swept earlier.
    pub sweep_after: Duration,
    /// A fleet that no class leads to and that holds nothing ends after this.
    pub idle: Duration,
    /// Spreads checks and waits.
    pub jitter: Arc<Jitter>,
    /// Counters.
    pub meter: TykMeter,
}

impl Default for SyncSettings {
    fn default() -> Self {
        Self {
            gather: Duration::from_millis(20),
            crowd: Duration::from_millis(300),
            batch_time: Duration::from_secs(1),
            batch_writes: 32..=usize::MAX,
            slow_reload: (Duration::from_secs(5), Duration::from_secs(600)),
            dependency_wait: Duration::from_secs(3),
            succession: Duration::from_secs(30),
            checks_per_second: 20,
            check_every: Duration::from_secs(300),
            canary: Duration::from_secs(30),
            parallel: 8,
            backoff: (Duration::from_secs(1), Duration::from_secs(60)),
            probe_every: Duration::MAX,
            probe_after: None,
            settle: vec![
                Duration::from_millis(300),
                Duration::from_millis(700),
                Duration::from_secs(1),
            ],
            recheck: Duration::from_secs(2),
            proof: Duration::from_secs(2),
            sweep_after: Duration::from_secs(300),
            idle: Duration::from_secs(60),
            jitter: Arc::new(Jitter::random()),
            meter: TykMeter::default(),
        }
    }
}

impl SyncSettings {
    pub(super) fn next_check_at(&self) -> Instant {
        Instant::now() + self.jitter.around(self.check_every, 0.2)
    }

    /// Returns the jittered wait after `failures` earlier failures.
    pub(super) fn retry_wait(&self, failures: u32) -> Duration {
        self.jitter
            .around(doubled(self.backoff.0, self.backoff.1, failures), 0.2)
    }
}
