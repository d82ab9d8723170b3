//! The routes that one member has not confirmed, and when to ask them for their jobs again. Reads no clock.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use reconcile_kit::backoff::doubled;
use tokio::time::Instant;

use crate::{
    client::{TykError, TykErrorClass},
    objects::Key,
    sync::Done,
};

/// The wait before a route whose job failed is asked again.
const RETRY: Duration = Duration::from_secs(1);
/// First and longest wait before a route that has sent no job is asked again.
const REMIND: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(60));
/// After this time without any answer, the remaining routes are taken to have no job: a route that cannot be planned must
/// not keep every new Pod from starting. Longer than a reconcile may hold its slot.
const STALL: Duration = Duration::from_secs(90);
/// After this many server errors about its documents, a route no longer holds the marker back.
const MAX_FAILURES: u8 = 2;

#[derive(Debug)]
pub(super) struct Backlog {
    /// With the number of server errors about their documents.
    open: BTreeMap<Key, u8>,
    /// The routes with trouble in this member. Their status changes when the member begins or ceases to count.
    troubled: BTreeSet<Key>,
    moved_at: Instant,
    remind_at: Instant,
    reminders: u32,
}

/// Whether a later try may succeed although the documents stay as they are.
fn may_pass(done: &Done) -> bool {
    done.list_errors()
        .any(|error| error.class != TykErrorClass::Refused)
}

/// Whether the member would fail handshakes. What Tyk refuses is missing on every member, so it does not count.
fn lacks_certificates(route: &Key, done: &Done) -> bool {
    let lacks_ports = route.find_gateway().is_some() && !done.troubled.is_empty() && may_pass(done);
    lacks_ports || done.certificates.values().any(TykError::is_transient)
}

impl Backlog {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            open: BTreeMap::new(),
            troubled: BTreeSet::new(),
            moved_at: now,
            remind_at: now + REMIND.0,
            reminders: 0,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    pub(super) fn has(&self, route: &Key) -> bool {
        self.open.contains_key(route)
    }

    pub(super) fn has_trouble(&self) -> bool {
        !self.troubled.is_empty()
    }

    /// Adds the routes that exist when the member joins. Later routes send their jobs by themselves, and count only if those
    /// fail, so a stream of new routes holds nothing back.
    pub(super) fn add(&mut self, routes: BTreeSet<Key>) {
        self.open.extend(routes.into_iter().map(|route| (route, 0)));
    }

    pub(super) fn forget(&mut self, route: &Key) {
        self.open.remove(route);
        self.troubled.remove(route);
    }

    /// `is_down`: the member does not answer at all, which is no fault of the route's documents.
    pub(super) fn record(&mut self, route: &Key, done: &Done, is_down: bool, now: Instant) {
        let failures = self.open.remove(route);
        if failures.is_some() {
            self.moved_at = now;
        }
        if done.is_clean() {
            self.troubled.remove(route);
            return;
        }
        let is_news = self.troubled.insert(route.clone());
        let failures = failures.or(is_news.then_some(0)).unwrap_or(MAX_FAILURES);
        if is_down {
            self.open.insert(route.clone(), 0);
        } else if lacks_certificates(route, done) {
            self.open.insert(route.clone(), 0);
            self.moved_at = now;
        } else if may_pass(done) && failures + 1 < MAX_FAILURES {
            self.open.insert(route.clone(), failures + 1);
            (self.moved_at, self.remind_at) = (now, self.remind_at.min(now + RETRY));
        }
    }

    /// Returns the routes to ask now that the member answers.
    pub(super) fn resume(&mut self, now: Instant) -> Vec<Key> {
        (self.moved_at, self.remind_at, self.reminders) = (now, now + REMIND.0, 0);
        self.list_open()
    }

    pub(super) fn routes(&self) -> impl Iterator<Item = &Key> {
        self.open.keys()
    }

    pub(super) fn list_open(&self) -> Vec<Key> {
        self.routes().cloned().collect()
    }

    pub(super) fn list_troubled(&self) -> Vec<Key> {
        self.troubled.iter().cloned().collect()
    }

    pub(super) fn remind_at(&self) -> Option<Instant> {
        (!self.is_empty()).then_some(self.remind_at)
    }

    /// Returns the routes to ask again. Drops those that neither are `wanted` nor have trouble. `is_busy`: jobs are under way.
    pub(super) fn remind(&mut self, wanted: Option<&BTreeSet<Key>>, is_busy: bool, now: Instant) -> Vec<Key> {
        if let Some(wanted) = wanted {
            let is_due = |route: &Key| wanted.contains(route) || self.troubled.contains(route);
            self.open.retain(|route, _| is_due(route));
        }
        self.reminders += 1;
        self.remind_at = now + doubled(REMIND.0, REMIND.1, self.reminders / 4);
        let routes = self.list_open();
        if now >= self.moved_at + STALL {
            tracing::warn!(
                routes = routes.len(),
                "HTTPRoutes send no job to a replica of Tyk, which goes on without them"
            );
            self.open.clear();
        }
        if is_busy { Vec::new() } else { routes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sync::Trouble;

    fn failed(class: TykErrorClass) -> Done {
        Done {
            troubled: [("a".to_owned(), Trouble::Failed(TykError::new(class, "")))].into(),
            ..Done::default()
        }
    }

    fn of_one_route() -> (Backlog, Key, Instant) {
        let (route, now) = (Key::new("n", "r"), Instant::now());
        let mut backlog = Backlog::new(now);
        backlog.add([route.clone()].into());
        (backlog, route, now)
    }

    #[test]
    fn a_refused_document_holds_nothing_back_and_a_server_error_only_once() {
        let (mut backlog, route, now) = of_one_route();
        backlog.record(&route, &failed(TykErrorClass::Refused), false, now);
        assert!(backlog.is_empty() && backlog.has_trouble());
        let (mut backlog, route, now) = of_one_route();
        let emptied = [(); 3].map(|()| {
            backlog.record(&route, &failed(TykErrorClass::Failing), false, now);
            backlog.is_empty()
        });
        assert_eq!(emptied, [false, true, true]);
    }

    #[test]
    fn a_certificate_holds_the_member_back_while_the_store_fails() {
        for (class, is_held) in [(TykErrorClass::Failing, true), (TykErrorClass::Refused, false)] {
            let (mut backlog, route, mut now) = of_one_route();
            let done = Done {
                certificates: [("c".to_owned(), TykError::new(class, ""))].into(),
                ..Done::default()
            };
            for _ in 0..20 {
                backlog.record(&route, &done, false, now);
                now += REMIND.0;
                backlog.remind(None, false, now);
            }
            assert_eq!(backlog.has(&route), is_held, "{class:?}");
        }
    }

    #[test]
    fn a_route_stays_open_however_often_the_member_is_down() {
        let (mut backlog, route, now) = of_one_route();
        for _ in 0..9 {
            backlog.record(&route, &failed(TykErrorClass::Unreachable), true, now);
        }
        assert_eq!(backlog.resume(now + STALL), std::slice::from_ref(&route));
        backlog.record(&route, &Done::default(), false, now);
        assert!(backlog.is_empty() && !backlog.has_trouble());
    }

    #[test]
    fn a_route_without_a_job_is_asked_again_and_given_up_at_last() {
        let (mut backlog, route, now) = of_one_route();
        let wanted = BTreeSet::from([route.clone()]);
        assert_eq!(backlog.remind(Some(&wanted), false, now + REMIND.0), [route]);
        assert!(!backlog.is_empty());
        backlog.remind(Some(&wanted), false, now + STALL);
        assert!(backlog.is_empty());
    }
}
