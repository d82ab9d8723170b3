//! Tells the synchronisation with Tyk which routes and policies exist.

use std::{collections::BTreeSet, sync::Arc};

use super::access::PolicyBoard;
use crate::{index::Index, objects::Key, sync::Routes, verdict::Connection};

/// The routes of the cluster, used to find APIs whose route is gone.
pub(super) struct IndexedRoutes {
    pub(super) index: Index,
    pub(super) controller: String,
    pub(super) board: Option<PolicyBoard>,
}

impl Routes for IndexedRoutes {
    fn installation(&self) -> Option<(String, String)> {
        Some((self.index.cluster()?, self.controller.clone()))
    }
    fn exists(&self, route: &Key) -> Option<bool> {
        match route.find_policy() {
            Some(policy) => self.board.as_ref()?.exists(&policy),
            None => self.index.exists(route),
        }
    }
    fn has_policies(&self) -> bool {
        self.board.is_some()
    }
    fn leads_to(&self, connection: &Connection) -> bool {
        let same = |led: &Arc<Connection>| led.mode == connection.mode && led.tyk() == connection.tyk();
        self.index.is_context_in_use(&connection.context) || self.index.connections().iter().any(same)
    }
    fn list_served(&self, connection: &Connection) -> Option<BTreeSet<Key>> {
        let mut served = self.index.list_served(connection)?;
        if let Some(board) = &self.board {
            served.extend(board.list_served(connection, &self.controller)?);
        }
        Some(served)
    }
}
