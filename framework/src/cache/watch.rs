//! The state of one watch, which its handles and its loops share. Outlives each start; sends no request.

use std::{collections::BTreeMap, sync::Arc};

use arc_swap::ArcSwapOption;
use kube::Client;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::{
    change::{Change, Listener, notify},
    scope::{Scope, Selector},
    store::{Cache, Cached},
    store_writer::{Broadcast, StoreWriter},
};
use crate::metrics::{Metrics, WatchLabel};

pub(super) struct SharedWatch<K: Cached> {
    pub(super) label: WatchLabel,
    pub(super) dyntype: K::DynamicType,
    pub(super) scope: Arc<Scope>,
    pub(super) selector: Selector,
    pub(super) metadata_only: bool,
    pub(super) client: Client,
    pub(super) metrics: Metrics,
    /// Held while an event is applied and delivered, so that a new listener misses nothing and receives nothing twice.
    pub(super) gate: Mutex<EventGate<K>>,
    pub(super) users: Mutex<WatchUsers>,
    pub(super) cache: ArcSwapOption<Cache<K>>,
    pub(super) ready: watch::Sender<bool>,
    /// Counts the requests for a relist.
    pub(super) relists: watch::Sender<u64>,
}

#[derive(Default)]
pub(super) struct WatchUsers {
    pub(super) count: usize,
    pub(super) task: Option<AbortOnDropHandle<()>>,
}

pub(super) struct EventGate<K: Cached> {
    /// In the order of registration.
    pub(super) listeners: BTreeMap<u64, Listener<K>>,
    /// The number of the current start.
    pub(super) epoch: u64,
    pub(super) writer: Option<StoreWriter<K>>,
}

impl<K: Cached> SharedWatch<K> {
    /// Creates an empty store and returns the epoch of this start.
    pub(super) fn open_store(&self, namespaces: &[Option<String>]) -> u64 {
        let writer = StoreWriter::new(&self.label.kind, namespaces, self.ready.clone());
        let mut gate = self.gate.lock();
        self.cache.store(Some(Arc::clone(&writer.cache)));
        gate.writer = Some(writer);
        gate.epoch += 1;
        gate.epoch
    }

    /// Changes the store of the start `epoch`, unless that start has ended.
    pub(super) fn write_store(&self, epoch: u64, write: impl FnOnce(&mut StoreWriter<K>, Broadcast<'_, K>)) {
        let gate = &mut *self.gate.lock();
        if let Some(writer) = gate.writer.as_mut().filter(|_| gate.epoch == epoch) {
            write(writer, &|change| broadcast(&gate.listeners, &change));
        }
    }

    pub(super) fn export_sizes(&self, objects: usize, undecodable: usize) {
        let metrics = &self.metrics;
        for (gauge, size) in [
            (&metrics.cache_objects, objects),
            (&metrics.cache_undecodable, undecodable),
        ] {
            let size = i64::try_from(size).unwrap_or(i64::MAX);
            gauge.get_or_create(&self.label).set(size);
        }
    }

    /// Stops the watch and drops the store when the last user leaves.
    pub(super) fn remove_user(&self) {
        let mut users = self.users.lock();
        users.count = users.count.saturating_sub(1);
        if users.count > 0 {
            return;
        }
        let mut gate = self.gate.lock();
        gate.epoch += 1;
        let ended = (users.task.take(), gate.writer.take());
        // In this order: a reader that finds the watch ready and then no cache would take it for an empty one.
        self.ready.send_replace(false);
        self.cache.store(None);
        broadcast(&gate.listeners, &Change::Stopped);
        drop(gate);
        self.export_sizes(0, 0);
        drop(users);
        drop(ended);
    }
}

fn broadcast<K>(listeners: &BTreeMap<u64, Listener<K>>, change: &Change<K>) {
    listeners.values().for_each(|listener| notify(listener, change));
}
