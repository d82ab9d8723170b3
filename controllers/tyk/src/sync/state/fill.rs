//! What the batches of one replica must know while the replica gets its routes, and whether an earlier process filled it.

use std::collections::BTreeSet;

use crate::objects::Key;

#[derive(Debug, Default)]
pub(crate) struct FillProgress {
    /// The Pod is not ready, and has had its guard. A reload without the guard could let a route answer the probe.
    pub(crate) needs_guard: bool,
    /// The routes whose jobs were still under way when the marker's job was sent, and have not succeeded since.
    awaited: BTreeSet<Key>,
    has_inherited: bool,
}

impl FillProgress {
    pub(crate) fn await_routes(&mut self, routes: BTreeSet<Key>) {
        self.awaited = routes;
    }

    pub(crate) fn record_confirmed(&mut self, route: &Key) {
        self.awaited.remove(route);
    }

    /// Whether the marker may be loaded together with the documents of these routes.
    pub(crate) fn is_complete_with(&self, routes: &BTreeSet<&Key>) -> bool {
        self.awaited.iter().all(|route| routes.contains(route))
    }

    /// Records that Tyk has a document of this installation which this process did not write.
    pub(crate) fn record_inherited(&mut self) {
        self.has_inherited = true;
    }

    pub(crate) fn has_inherited(&self) -> bool {
        self.has_inherited
    }
}
