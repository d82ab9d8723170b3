//! The timings and limits of the actors.

use std::{sync::Arc, time::Duration};

use reconcile_kit::backoff::{Jitter, doubled};
use tokio::time::Instant;

use crate::metrics::TykMeter;

/// The timings and limits of the actors.
#[derive(Clone, Debug)]
pub struct SyncSettings {
    /// A batch starts after this time without a new job.
    pub gather: Duration,
    /// The longest wait of the first job of a batch. A gateway reloads once a second, so a job that misses the batch waits
    /// for the next reload.
    pub crowd: Duration,
    /// The number of jobs with APIs from which a batch takes in further jobs before its reload. Also the most changes and
    /// removals that such a batch takes in when its time is over.
    pub join_from: usize,
    /// Such a batch stays open for the first duration per job, and at most for the second, counted from its oldest job.
    pub join_for: (Duration, Duration),
    /// An open batch stops taking jobs this long after the arrival of a change or removal of an API that Tyk may serve.
    pub join_urgent: Duration,
    /// An open batch reloads after this time without a new job.
    pub join_quiet: Duration,
    /// A reload whose call fails after the first duration still runs, as long as Tyk answers reads. The actor gives up
    /// after the second.
    pub slow_reload: (Duration, Duration),
    /// The most that slow reloads add to the pause between batches.
    pub gather_most: Duration,
    /// How long a job waits for the job of another route: one that frees its host and path, writes a document that it
    /// names, or changes a document that names one of its removals.
    pub hold: Duration,
    /// The rate limit for drift checks of documents and certificates.
    pub checks_per_second: u32,
    /// The time between two checks of one document, give or take a fifth.
    pub check_every: Duration,
    /// The longest time without any check, so that the actor notices a gateway that has lost everything.
    pub canary: Duration,
    /// Concurrent requests per connection.
    pub parallel: usize,
    /// First and longest wait between two probes of a Tyk that is down.
    pub backoff: (Duration, Duration),
    /// Limits the wait between two probes, but not the back-off of a document.
    pub probe_every: Duration,
    /// A batch probes Tyk after this time without an answer, and ends if the probe gets none. `None` waits for each call.
    pub probe_after: Option<Duration>,
    /// The number of routes that are notified at once, and the pause after each such burst.
    pub burst: (usize, Duration),
    /// The waits between the reads of a document that Tyk does not show after a reload.
    pub settle: Vec<Duration>,
    /// A document counts as lost when it is still missing after this time. A gateway that is starting answers
    /// before it has loaded its files.
    pub recheck: Duration,
    /// A gateway that has shown a document within this time has loaded its files.
    pub proof: Duration,
    /// Delay between a start and the sweep for documents of deleted routes, give or take a fifth. By then, routes that the
    /// user restores together with the operator are back, and their documents are known.
    pub sweep_after: Duration,
    /// A sweep before this time spares the documents whose route is missing, and removes them then.
    pub spare_until: Option<Instant>,
    /// An actor that has nothing to do and knows nothing ends after this.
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
            join_from: 32,
            join_for: (Duration::from_millis(15), Duration::from_secs(15)),
            join_urgent: Duration::from_secs(1),
            join_quiet: Duration::from_millis(150),
            slow_reload: (Duration::from_secs(5), Duration::from_secs(600)),
            gather_most: Duration::from_secs(5),
            hold: Duration::from_secs(3),
            checks_per_second: 20,
            check_every: Duration::from_secs(300),
            canary: Duration::from_secs(30),
            parallel: 8,
            backoff: (Duration::from_secs(1), Duration::from_secs(60)),
            probe_every: Duration::MAX,
            probe_after: None,
            burst: (50, Duration::from_millis(100)),
            settle: vec![
                Duration::from_millis(300),
                Duration::from_millis(700),
                Duration::from_secs(1),
            ],
            recheck: Duration::from_secs(2),
            proof: Duration::from_secs(2),
            sweep_after: Duration::from_secs(300),
            spare_until: None,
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

    /// Returns how much longer a document without a route is spared.
    pub(super) fn spare_for(&self, now: Instant) -> Option<Duration> {
        self.spare_until.filter(|at| *at > now).map(|at| at - now)
    }

    /// Returns the jittered wait after `failures` earlier failures.
    pub(super) fn retry_wait(&self, (first, longest): (Duration, Duration), failures: u32) -> Duration {
        self.jitter.around(doubled(first, longest, failures), 0.2)
    }
}
