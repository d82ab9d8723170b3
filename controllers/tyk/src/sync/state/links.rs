//! The health of the links to one Tyk. A link is a connection with one credential, named by its fingerprint.

use std::{collections::BTreeMap, sync::Arc};

use tokio::time::Instant;

use crate::{client::TykError, objects::Fingerprint, sync::SyncSettings, verdict::Connection};

#[derive(Debug)]
struct LinkHealth {
    connection: Arc<Connection>,
    /// The first error since the link went down.
    error: Option<TykError>,
    failures: u32,
    probe_at: Option<Instant>,
}

impl LinkHealth {
    fn up(connection: &Arc<Connection>) -> Self {
        Self {
            connection: Arc::clone(connection),
            error: None,
            failures: 0,
            probe_at: None,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Links(BTreeMap<Fingerprint, LinkHealth>);

impl Links {
    pub(crate) fn is_known(&self, link: &Fingerprint) -> bool {
        self.0.contains_key(link)
    }

    pub(crate) fn is_down(&self, link: &Fingerprint) -> bool {
        self.error(link).is_some()
    }

    pub(crate) fn error(&self, link: &Fingerprint) -> Option<&TykError> {
        self.0.get(link)?.error.as_ref()
    }

    pub(crate) fn connection(&self, link: &Fingerprint) -> Option<Arc<Connection>> {
        Some(Arc::clone(&self.0.get(link)?.connection))
    }

    /// Returns `Ok` if any link is up, or else the first error; `None` if no link is known.
    pub(crate) fn summarise(&self) -> Option<Result<(), TykError>> {
        let best = self.0.values().min_by_key(|health| health.error.is_some())?;
        Some(best.error.clone().map_or(Ok(()), Err))
    }

    /// Brings the scheduled probes forward.
    pub(super) fn hasten(&mut self, now: Instant) {
        for at in self.0.values_mut().filter_map(|health| health.probe_at.as_mut()) {
            *at = now;
        }
    }

    pub(super) fn failures(&self, link: &Fingerprint) -> u32 {
        self.0.get(link).map_or(0, |health| health.failures)
    }

    /// Returns how many links are up and how many are down.
    pub(super) fn count(&self) -> (i64, i64) {
        let down = self.0.values().filter(|health| health.error.is_some()).count();
        ((self.0.len() - down) as i64, down as i64)
    }

    /// Records a failure and schedules the next probe. Returns whether the link has just gone down.
    pub(super) fn record_down(
        &mut self,
        connection: &Arc<Connection>,
        error: &TykError,
        settings: &SyncSettings,
    ) -> bool {
        let health = self.0.entry(connection.fingerprint.clone());
        let health = health.or_insert_with(|| LinkHealth::up(connection));
        health.connection = Arc::clone(connection);
        let wait = settings.retry_wait(settings.backoff, health.failures);
        health.probe_at = Some(Instant::now() + wait.min(settings.probe_every));
        health.failures = health.failures.saturating_add(1);
        let was_up = health.error.is_none();
        health.error.get_or_insert_with(|| error.clone());
        was_up
    }

    /// Returns whether the link was down.
    pub(super) fn record_up(&mut self, connection: &Arc<Connection>) -> bool {
        let link = connection.fingerprint.clone();
        let old = self.0.insert(link, LinkHealth::up(connection));
        old.is_some_and(|old| old.error.is_some())
    }

    pub(crate) fn retain(&mut self, keep: impl Fn(&Connection) -> bool) {
        self.0.retain(|_, health| keep(&health.connection));
    }

    pub(crate) fn next_probe_at(&self) -> Option<Instant> {
        self.0.values().filter_map(|health| health.probe_at).min()
    }

    pub(crate) fn take_due_probes(&mut self, now: Instant) -> Vec<Arc<Connection>> {
        let due = self.0.values_mut().filter_map(|health| {
            health.probe_at.take_if(|at| *at <= now)?;
            Some(Arc::clone(&health.connection))
        });
        due.collect()
    }
}
