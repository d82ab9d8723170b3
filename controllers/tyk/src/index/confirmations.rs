//! The state behind `served`: the confirmed verdicts, and the reconciles that wait for Tyk.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use tokio::sync::Notify;

use crate::{
    objects::Key,
    verdict::{Changes, RouteVerdict},
};

#[derive(Default)]
pub(super) struct ServedVerdicts {
    /// Has no entry for a route that this term has not confirmed yet.
    pub(super) confirmed: BTreeMap<Key, Arc<RouteVerdict>>,
    /// The reconciles that wait for Tyk, by route or port owner.
    pub(super) waiting: BTreeMap<Key, Weak<Notify>>,
}

impl ServedVerdicts {
    pub(super) fn wake(&self, changes: &Changes) {
        let ports = changes.gateways.iter().map(Key::to_port_owner);
        let owners = changes.routes.iter().cloned().chain(ports);
        let waiting = owners.filter_map(|owner| self.waiting.get(&owner)?.upgrade());
        waiting.for_each(|changed| changed.notify_one());
    }
}
