//! The results of the probes, by OperatorContext, and the time of each next probe. Sends no request and reads no clock.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use reconcile_kit::Condition;
use tokio::time::Instant;

use super::condition::Diagnosis;
use crate::{
    client::{TykClient, TykError, TykErrorClass},
    objects::Key,
    verdict::Connection,
};

/// The shortest time between two probes that sync asks for. It limits the status writes while a Tyk flaps.
const PAUSE: Duration = Duration::from_secs(10);

/// The end of one probe.
pub(super) enum Probed {
    /// The client asked Tyk.
    Asked(Arc<dyn TykClient>, Result<(), TykError>),
    /// There is no client.
    NotConnected(TykError),
}

/// The knowledge about one connection.
struct ProbeRecord {
    connection: Arc<Connection>,
    /// Kept, so that later probes need no request to the API server. A changed credential is another connection.
    client: Option<Arc<dyn TykClient>>,
    /// `None` until a probe is conclusive.
    shown: Option<Diagnosis>,
    /// The result of the previous probe, shown or not.
    previous: Option<Diagnosis>,
    failures: u32,
    probed_at: Instant,
    due_at: Option<Instant>,
}

/// The health of the connections of our classes. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct ConnectionHealth(Arc<Mutex<BTreeMap<Key, ProbeRecord>>>);

impl ConnectionHealth {
    fn read<R>(&self, connection: &Connection, read: impl FnOnce(&ProbeRecord) -> Option<R>) -> Option<R> {
        let records = self.0.lock();
        let record = records.get(&connection.context)?;
        (*record.connection == *connection).then(|| read(record))?
    }

    /// Returns when to probe a connection; `None` while it works.
    pub(super) fn due_at(&self, connection: &Connection, now: Instant) -> Option<Instant> {
        self.read(connection, |record| Some(record.due_at))
            .unwrap_or(Some(now))
    }

    pub(super) fn client(&self, connection: &Connection) -> Option<Arc<dyn TykClient>> {
        self.read(connection, |record| record.client.clone())
    }

    pub(super) fn diagnosis(&self, connection: &Connection) -> Option<Diagnosis> {
        self.read(connection, |record| record.shown.clone())
    }

    /// Returns the condition of a class with these connections: the first failure, or else the success of the first
    /// connection. Returns `None` while a result is missing that could be a failure.
    pub(crate) fn summarise(&self, connections: &[Arc<Connection>]) -> Option<Condition> {
        let all: Vec<_> = connections.iter().map(|one| self.diagnosis(one)).collect();
        let failed = all.iter().flatten().find(|one| !one.is_connected());
        let first = all
            .iter()
            .flatten()
            .next()
            .filter(|_| all.iter().all(Option::is_some));
        failed.or(first).map(Diagnosis::to_condition)
    }

    /// Records a probe. `wait` gives the back-off after a number of earlier failures.
    pub(super) fn record_probe(
        &self,
        connection: &Arc<Connection>,
        probed: Probed,
        now: Instant,
        wait: impl FnOnce(u32) -> Duration,
    ) {
        let mut records = self.0.lock();
        let old = records.remove(&connection.context);
        let old = old.filter(|old| old.connection == *connection);
        let (shown, previous, failures) =
            old.map_or((None, None, 0), |old| (old.shown, old.previous, old.failures));
        let (client, error) = match probed {
            Probed::Asked(client, answer) => (Some(client), answer.err()),
            Probed::NotConnected(error) => (None, Some(error)),
        };
        let found = Diagnosis::of_probe(connection, error.as_ref());
        let is_repeated = previous.as_ref() == Some(&found);
        let is_news = match (&client, &error) {
            // A failure of the API server says nothing about Tyk, and a Secret that has just changed fails once.
            (None, Some(error)) => error.class == TykErrorClass::NoConnection && is_repeated,
            // An error text that varies with each try must not cause a status write each time.
            _ => is_repeated || !shown.as_ref().is_some_and(|shown| shown.has_same_reason(&found)),
        };
        let record = ProbeRecord {
            connection: Arc::clone(connection),
            client,
            shown: if is_news { Some(found.clone()) } else { shown },
            previous: Some(found),
            failures: error.as_ref().map_or(0, |_| failures.saturating_add(1)),
            probed_at: now,
            due_at: error.map(|_| now + wait(failures)),
        };
        records.insert(connection.context.clone(), record);
    }

    /// Brings the probes forward whose result contradicts a member, and returns their contexts. The member's finding itself is
    /// not shown: a member also calls a link down that fails only for writes, and then alternates between up and down.
    pub(crate) fn record_hint(&self, link: &Connection, is_up: bool) -> Vec<Key> {
        let mut contexts = Vec::new();
        for (context, record) in self.0.lock().iter_mut() {
            if record.connection.fingerprint == link.fingerprint && record.due_at.is_none() != is_up {
                let soon = record.probed_at + PAUSE;
                record.due_at = Some(record.due_at.map_or(soon, |due| due.min(soon)));
                contexts.push(context.clone());
            }
        }
        contexts
    }

    /// Drops the result and the client of a context.
    pub(super) fn forget(&self, context: &Key) {
        self.0.lock().remove(context);
    }

    /// Drops everything: results from an earlier term as leader prove nothing.
    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}
