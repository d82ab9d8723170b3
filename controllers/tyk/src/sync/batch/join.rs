//! Decides how long a large batch postpones its reload for further jobs, and takes those jobs in. `run` sends them.

use std::{collections::HashSet, sync::atomic::Ordering};

use tokio::time::{Instant, sleep_until};

use super::Batch;
use crate::{objects::Key, sync::queue::Queued, verdict::Mode};

impl Batch<'_> {
    /// Whether other jobs may join. A Dashboard has no reload to share, and a failing document may be slow.
    pub(super) fn can_grow(&self) -> bool {
        let state = self.shared.state();
        let has_failures = |queued: &Queued| state.documents.has_failures(&queued.job);
        self.mode == Mode::OpenSource && !self.jobs.iter().any(has_failures)
    }

    /// Adds the jobs that have arrived, or that arrive in a moment. Returns `false` if the batch must reload now.
    pub(super) async fn admit_jobs(&mut self) -> bool {
        let now = Instant::now();
        let is_open = !self.is_closed && self.session.broken().is_none();
        let Some(end) = self.closes_at().filter(|_| is_open) else {
            return false;
        };
        self.is_closed = now >= end;
        let mut joining = self.take_joining();
        if joining.is_empty() && !self.is_closed {
            sleep_until(end.min(now + self.settings.join_quiet)).await;
            joining = self.take_joining();
        }
        // A gateway can restart during a long batch, so later reads prove again that it has loaded its files. Only without
        // a served document would that proof cost a reload each time.
        let has_removals = joining.iter().any(|queued| !queued.job.remove.is_empty());
        let has_neighbour = self.shared.state().documents.served_ids().next().is_some();
        let has_joined = !joining.is_empty();
        self.loaded &= !(has_joined && (has_removals || has_neighbour));
        self.jobs.append(&mut joining);
        has_joined
    }

    /// Returns the end of the time for joining; `None` for a small batch. The time grows with the number of jobs, so a steady
    /// trickle cannot keep a batch open. Jobs that only remove do not count.
    fn closes_at(&self) -> Option<Instant> {
        let oldest = self.jobs.iter().map(|queued| queued.since).min()?;
        let count =
            self.jobs.iter().filter(|queued| queued.has_apis()).count() + self.queue.lock().count_with_apis();
        let (per_job, longest) = self.settings.join_for;
        let open = per_job.saturating_mul(u32::try_from(count).unwrap_or(u32::MAX));
        let end = (count >= self.settings.join_from).then(|| oldest + open.min(longest))?;
        let deadline = self.urgent_since().map(|since| since + self.settings.join_urgent);
        Some(deadline.map_or(end, |deadline| end.min(deadline)))
    }

    /// Returns since when a change or removal waits for a reload, in this batch or behind it. One tenant's new routes must not
    /// keep another tenant's deleted route or revoked backend served.
    fn urgent_since(&self) -> Option<Instant> {
        let queued = self.queue.lock().urgent_since();
        let orphans = self.shared.state().orphans.next_at();
        let joined = self.jobs.iter().filter_map(Queued::urgent_since);
        joined.chain(queued).chain(orphans).min()
    }

    /// A closed batch takes a few urgent jobs: they may have arrived during its last writes, and cost little.
    fn take_joining(&self) -> Vec<Queued> {
        if self.shared.is_outdated.load(Ordering::SeqCst) {
            return Vec::new();
        }
        let orphans = self.orphans.iter().map(|(job, _)| job);
        let jobs = self.jobs.iter().map(|queued| &queued.job).chain(orphans);
        let routes: HashSet<&Key> = jobs.map(|job| &job.owner.route).collect();
        let link = &self.session.connection.fingerprint;
        let mut room = 0..self.settings.join_from;
        let admits = |queued: &Queued| !self.is_closed || (queued.is_urgent && room.next().is_some());
        self.queue.lock().take_joining(link, &routes, admits)
    }
}
