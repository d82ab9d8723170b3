//! The clients that an actor keeps between batches, one per link.

use std::{collections::HashMap, sync::Arc};

use super::shared::Shared;
use crate::{client::TykClient, objects::Fingerprint, verdict::Connection};

/// Several contexts may hold different credentials for one Tyk.
const MAX_CLIENTS: usize = 8;

type LinkClient = (Arc<Connection>, Arc<dyn TykClient>);

#[derive(Default)]
pub(super) struct LinkClients(HashMap<Fingerprint, LinkClient>);

impl LinkClients {
    pub(super) fn get(&self, link: &Fingerprint) -> Option<LinkClient> {
        self.0.get(link).cloned()
    }

    pub(super) fn insert(&mut self, connection: Arc<Connection>, api: Arc<dyn TykClient>) {
        self.0.insert(connection.fingerprint.clone(), (connection, api));
    }

    /// Keeps the client that a batch ended with. After `None`, the next batch reads the credential again.
    pub(super) fn replace(&mut self, connection: &Arc<Connection>, api: Option<Arc<dyn TykClient>>) {
        let Some(api) = api else {
            self.0.remove(&connection.fingerprint);
            return;
        };
        if self.0.len() >= MAX_CLIENTS && !self.0.contains_key(&connection.fingerprint) {
            self.0.clear();
        }
        self.insert(Arc::clone(connection), api);
    }

    /// Drops the clients and links whose context now has another credential. The old credential is neither used nor probed
    /// again.
    pub(super) fn drop_outdated(&mut self, shared: &Shared) {
        self.0.retain(|_, (connection, _)| shared.is_current(connection));
        shared.state().links.retain(|link| shared.is_current(link));
    }

    /// Returns a client whose link is not known to be down.
    pub(super) fn find_working(&self, shared: &Shared) -> Option<LinkClient> {
        let state = shared.state();
        let working = self.0.iter().find(|(link, _)| !state.links.is_down(link));
        working.map(|(_, client)| client.clone())
    }

    /// Returns a connection that is not known to be down, preferably the latest.
    pub(super) fn usable_connection(&self, shared: &Shared) -> Option<Arc<Connection>> {
        let latest = shared.latest();
        if !shared.state().links.is_down(&latest.fingerprint) {
            return Some(latest);
        }
        self.find_working(shared).map(|(connection, _)| connection)
    }
}
