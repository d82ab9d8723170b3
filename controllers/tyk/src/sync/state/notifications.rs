//! The routes that must submit their job again: now, when a link is up, or when a host and path is free.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    time::Duration,
};

use tokio::time::Instant;

use crate::objects::Key;

/// A route that still wants this Tyk retries within less than half of this time.
const WAIT_EXPIRES: Duration = Duration::from_secs(900);

#[derive(Debug, Default)]
pub(crate) struct Notifications {
    queue: VecDeque<Key>,
    queued: BTreeSet<Key>,
    awaiting_link: BTreeMap<Key, Instant>,
    awaiting_slot: HashMap<u64, BTreeSet<Key>>,
}

impl Notifications {
    pub(super) fn is_idle(&self) -> bool {
        self.awaiting_link.is_empty() && self.queue.is_empty()
    }

    /// Returns the routes that are queued or wait for a link.
    pub(super) fn routes(&self) -> impl Iterator<Item = &Key> {
        self.queue.iter().chain(self.awaiting_link.keys())
    }

    pub(crate) fn has_queued(&self) -> bool {
        !self.queue.is_empty()
    }

    pub(crate) fn enqueue_route(&mut self, route: &Key) {
        if self.queued.insert(route.clone()) {
            self.queue.push_back(route.clone());
        }
    }

    pub(crate) fn take_routes(&mut self, most: usize) -> Vec<Key> {
        let most = most.min(self.queue.len());
        let routes: Vec<Key> = self.queue.drain(..most).collect();
        for route in &routes {
            self.queued.remove(route);
        }
        routes
    }

    pub(crate) fn wait_for_link(&mut self, route: &Key) {
        self.awaiting_link.insert(route.clone(), Instant::now());
    }

    pub(super) fn expire_link_waits(&mut self) {
        self.awaiting_link.retain(|_, at| at.elapsed() < WAIT_EXPIRES);
    }

    pub(super) fn end_link_waits(&mut self) {
        for route in std::mem::take(&mut self.awaiting_link).keys() {
            self.enqueue_route(route);
        }
    }

    pub(crate) fn wait_for_slot(&mut self, slot: u64, route: &Key) {
        self.awaiting_slot.entry(slot).or_default().insert(route.clone());
    }

    /// Notifies the routes that wait for a slot, and those whose documents Tyk `renamed` because of it.
    pub(super) fn end_slot_waits(&mut self, slot: u64, renamed: &BTreeSet<Key>) {
        let waiting = self.awaiting_slot.remove(&slot).unwrap_or_default();
        waiting.union(renamed).for_each(|route| self.enqueue_route(route));
    }

    pub(super) fn cancel_waits(&mut self, route: &Key) {
        self.awaiting_link.remove(route);
        for routes in self.awaiting_slot.values_mut() {
            routes.remove(route);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_waiting_route_is_notified_once_and_a_deleted_route_never() {
        let (mut routes, waiting, deleted) =
            (Notifications::default(), Key::new("n", "a"), Key::new("n", "b"));
        for route in [&waiting, &deleted] {
            routes.wait_for_link(route);
            routes.wait_for_slot(1, route);
        }
        routes.cancel_waits(&deleted);
        routes.end_link_waits();
        routes.end_slot_waits(1, &BTreeSet::new());
        assert_eq!(routes.take_routes(9), [waiting]);
        assert!(routes.is_idle());
    }
}
