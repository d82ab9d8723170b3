//! The links of one member. A link is the present connection of one context, with its health.

use std::{collections::BTreeMap, sync::Arc};

use tokio::time::Instant;

use crate::{
    client::{TykClient, TykError},
    objects::Key,
    sync::SyncSettings,
    verdict::Connection,
};

/// A link that Tyk answers on.
#[derive(Clone)]
pub(in crate::sync) struct WorkingLink {
    pub(in crate::sync) connection: Arc<Connection>,
    pub(in crate::sync) client: Arc<dyn TykClient>,
}

pub(in crate::sync) struct Link {
    connection: Arc<Connection>,
    /// The client, or the first error since the link went down; `None` before the first probe ends.
    health: Option<Result<Arc<dyn TykClient>, TykError>>,
    /// The failures since work last succeeded. A probe does not reset them: Tyk may answer it and fail every reload.
    pub(in crate::sync) failures: u32,
    pub(in crate::sync) failing_since: Instant,
    probe_at: Option<Instant>,
}

impl Link {
    pub(in crate::sync) fn error(&self) -> Option<&TykError> {
        self.health.as_ref()?.as_ref().err()
    }

    pub(in crate::sync) fn working(&self) -> Option<WorkingLink> {
        Some(WorkingLink {
            connection: Arc::clone(&self.connection),
            client: Arc::clone(self.health.as_ref()?.as_ref().ok()?),
        })
    }

    pub(in crate::sync) fn status(&self) -> Option<Result<(), TykError>> {
        Some(self.health.as_ref()?.as_ref().map(drop).map_err(Clone::clone))
    }
}

#[derive(Default)]
pub(in crate::sync) struct Links(BTreeMap<Key, Link>);

impl Links {
    /// Keeps one link for each connection. A changed credential is another link, and the old one is not used again.
    pub(in crate::sync) fn follow(&mut self, connections: &BTreeMap<Key, Arc<Connection>>, now: Instant) {
        self.0
            .retain(|context, link| connections.get(context) == Some(&link.connection));
        for (context, connection) in connections {
            self.0.entry(context.clone()).or_insert_with(|| Link {
                connection: Arc::clone(connection),
                health: None,
                failures: 0,
                failing_since: now,
                probe_at: Some(now),
            });
        }
    }

    /// Returns the link of a context. Without a context, returns one that works, or else one that still may.
    pub(in crate::sync) fn choose(&self, context: Option<&Key>) -> Option<&Link> {
        let rank = |link: &&Link| match link.health {
            Some(Ok(_)) => 0,
            None => 1,
            Some(Err(_)) => 2,
        };
        match context {
            Some(context) => self.0.get(context),
            None => self.0.values().min_by_key(rank),
        }
    }

    pub(in crate::sync) fn has_failure(&self) -> bool {
        self.0.values().any(|link| link.error().is_some())
    }

    /// Returns how many links are up and how many are down.
    pub(in crate::sync) fn count(&self) -> (i64, i64) {
        let count = |is_up| {
            let known = self.0.values().filter_map(|link| link.health.as_ref());
            known.filter(|health| health.is_ok() == is_up).count() as i64
        };
        (count(true), count(false))
    }

    /// Returns `None` if the context has another connection by now.
    fn find(&mut self, connection: &Connection) -> Option<&mut Link> {
        let link = self.0.get_mut(&connection.context);
        link.filter(|link| *link.connection == *connection)
    }

    /// Records a failure and schedules the next probe. Returns whether the link has just gone down.
    pub(in crate::sync) fn record_down(
        &mut self,
        connection: &Connection,
        error: &TykError,
        settings: &SyncSettings,
    ) -> bool {
        let Some(link) = self.find(connection) else {
            return false;
        };
        let now = Instant::now();
        if link.failures == 0 {
            link.failing_since = now;
        }
        link.probe_at = Some(now + settings.retry_wait(link.failures).min(settings.probe_every));
        link.failures = link.failures.saturating_add(1);
        let is_news = link.error().is_none();
        if is_news {
            link.health = Some(Err(error.clone()));
        }
        is_news
    }

    /// Returns the health that the link had, or `Some(Ok)` if it is not in use.
    pub(in crate::sync) fn record_up(&mut self, working: WorkingLink) -> Option<Result<(), TykError>> {
        let Some(link) = self.find(&working.connection) else {
            return Some(Ok(()));
        };
        let before = link.status();
        link.health = Some(Ok(working.client));
        link.probe_at = None;
        before
    }

    /// Ends the back-off of the links that are up, because no work is left that failed on them.
    pub(in crate::sync) fn record_success(&mut self) {
        for link in self.0.values_mut().filter(|link| link.error().is_none()) {
            link.failures = 0;
        }
    }

    /// Brings the scheduled probes forward.
    pub(super) fn hasten(&mut self, now: Instant) {
        for at in self.0.values_mut().filter_map(|link| link.probe_at.as_mut()) {
            *at = now;
        }
    }

    pub(in crate::sync) fn next_probe_at(&self) -> Option<Instant> {
        self.0.values().filter_map(|link| link.probe_at).min()
    }

    pub(in crate::sync) fn take_due_probes(&mut self, now: Instant) -> Vec<Arc<Connection>> {
        let due = self.0.values_mut().filter_map(|link| {
            link.probe_at.take_if(|at| *at <= now)?;
            Some(Arc::clone(&link.connection))
        });
        due.collect()
    }
}
