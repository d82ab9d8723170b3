//! The routes that one member has to look at, and the troubles of its last looks. A route in neither is served. Reads no clock.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use crate::{
    client::{TykError, TykErrorClass},
    objects::Key,
    sync::{
        Done, SyncSettings, Trouble,
        desired::{Entry, Want},
    },
};

/// After this many tries, a server error about a route's documents no longer holds the marker back.
const MARKER_TRIES: u32 = 2;
/// After this many tries, a removal that no route waits for and that Tyk refuses is given up. So is the copy of a kept API.
pub(in crate::sync) const MAX_TRIES: u32 = 10;

#[derive(Debug)]
struct Setback {
    done: Done,
    tries: u32,
    /// `None` if only the route's next job can help.
    retry_at: Option<Instant>,
    holds_marker: bool,
}

#[derive(Debug, Default)]
pub(in crate::sync) struct Agenda {
    /// The routes for the next batch, and since when they wait.
    pub(in crate::sync) due: BTreeMap<Key, Instant>,
    /// The same for the running batch.
    running: BTreeMap<Key, Instant>,
    setbacks: BTreeMap<Key, Setback>,
    /// The drift that was repaired since each route's last answer.
    pub(in crate::sync) repaired: BTreeMap<Key, BTreeSet<String>>,
}

/// Whether the Pod must not become ready with this result. What Tyk refuses is missing on every Pod, so it does not count.
fn holds_marker(entry: &Entry, done: &Done, tries: u32) -> bool {
    let lacks_ports = entry.route().find_gateway().is_some() && !done.troubled.is_empty();
    let lacks_copy = done.troubled.keys().any(|id| entry.get(id) == Some(&Want::Keep));
    let most = if lacks_copy { MAX_TRIES } else { MARKER_TRIES };
    // Only the repair of its context brings the documents of a held route back.
    let is_held = |trouble: &Trouble| matches!(trouble, Trouble::Failed(error) if error.class == TykErrorClass::NoConnection);
    done.certificates.values().any(TykError::is_transient)
        || (lacks_copy && done.troubled.values().any(is_held))
        || (done.may_pass() && (lacks_ports || tries < most))
}

impl Agenda {
    pub(in crate::sync) fn add(&mut self, route: &Key, now: Instant) {
        self.due.entry(route.clone()).or_insert(now);
    }

    pub(in crate::sync) fn is_running(&self, route: &Key) -> bool {
        self.running.contains_key(route)
    }

    pub(in crate::sync) fn is_pending(&self, route: &Key) -> bool {
        self.due.contains_key(route) || self.is_running(route)
    }

    pub(in crate::sync) fn pending(&self) -> impl Iterator<Item = (&Key, &Instant)> {
        self.due.iter().chain(&self.running)
    }

    /// Returns since when the oldest work waits.
    pub(in crate::sync) fn oldest(&self) -> Option<Instant> {
        self.pending().map(|(_, since)| *since).min()
    }

    pub(in crate::sync) fn troubled(&self) -> impl Iterator<Item = &Key> {
        self.setbacks.keys()
    }

    pub(in crate::sync) fn last_result(&self, route: &Key) -> Done {
        let setback = self.setbacks.get(route);
        setback.map(|setback| setback.done.clone()).unwrap_or_default()
    }

    /// Whether a route holds the marker back, and is not about to be tried again.
    pub(in crate::sync) fn holds_marker(&self) -> bool {
        let mut setbacks = self.setbacks.iter();
        setbacks.any(|(route, setback)| setback.holds_marker && !self.due.contains_key(route))
    }

    /// Whether the removal of an id has ended: with success, at another owner's document, or with a lasting refusal.
    pub(in crate::sync) fn has_ended_removal(&self, route: &Key, id: &str) -> bool {
        let setback = self.setbacks.get(route);
        let has_ended = |setback: &Setback| match setback.done.remaining.get(id) {
            Some(Trouble::Failed(error)) => {
                error.class == TykErrorClass::Refused && setback.tries >= MAX_TRIES
            }
            _ => true,
        };
        !self.is_pending(route) && setback.is_none_or(has_ended)
    }

    pub(in crate::sync) fn begin(&mut self, route: &Key, now: Instant) {
        let since = self.due.remove(route).unwrap_or(now);
        self.running.insert(route.clone(), since);
    }

    /// Puts the routes of a batch that was cut off back.
    pub(in crate::sync) fn put_back(&mut self) {
        self.due.append(&mut self.running);
    }

    /// Records the result of a batch, or one that needed no request.
    pub(in crate::sync) fn record(
        &mut self,
        entry: &Entry,
        done: Done,
        settings: &SyncSettings,
        now: Instant,
    ) {
        let route = entry.route();
        let was_tried = self.running.remove(route).is_some();
        let before = self.setbacks.remove(route).map_or(0, |setback| setback.tries);
        if done.is_clean() {
            return;
        }
        let tries = before.saturating_add(was_tried.into());
        let is_owed = |(id, trouble): (&String, &Trouble)| {
            entry.get(id) == Some(&Want::Owed) && matches!(trouble, Trouble::Failed(_))
        };
        let is_retried = done.may_pass() || done.remaining.iter().any(is_owed);
        let setback = Setback {
            retry_at: is_retried.then(|| now + settings.retry_wait(tries.saturating_sub(1))),
            holds_marker: holds_marker(entry, &done, tries),
            done,
            tries,
        };
        self.setbacks.insert(route.clone(), setback);
    }

    /// Makes the routes due whose back-off is over, and returns when the next one is.
    pub(in crate::sync) fn add_retries(&mut self, now: Instant) -> Option<Instant> {
        for (route, setback) in &mut self.setbacks {
            if setback.retry_at.take_if(|at| *at <= now).is_some() && !self.running.contains_key(route) {
                self.due.entry(route.clone()).or_insert(now);
            }
        }
        self.setbacks
            .values()
            .filter_map(|setback| setback.retry_at)
            .min()
    }

    /// Ends every back-off, because the member answers again.
    pub(in crate::sync) fn hasten(&mut self, now: Instant) {
        for at in self
            .setbacks
            .values_mut()
            .filter_map(|setback| setback.retry_at.as_mut())
        {
            *at = now;
        }
    }
}
