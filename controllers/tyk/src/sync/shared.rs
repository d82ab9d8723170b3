//! The dependencies of sync, and the part of a member that its batches and checks use. No lock is held across an await.

use std::{
    collections::BTreeSet,
    panic::AssertUnwindSafe,
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures::FutureExt as _;
use parking_lot::{Mutex, MutexGuard};

use super::{Connector, Drifted, LinkListener, LostRequest, Routes, SyncSettings, observed::Observed};
use crate::{
    client::{TykClient, TykError, TykErrorClass, http::MayWrite},
    verdict::Connection,
};

/// The dependencies that all fleets share.
pub(super) struct Outside {
    pub(super) drifted: Drifted,
    /// The uids of the routes whose deletion an earlier leader has recorded.
    pub(super) deleted: Mutex<BTreeSet<String>>,
    /// The lost requests of the previous leader that no fleet has taken over yet.
    pub(super) inherited: Mutex<Vec<LostRequest>>,
    pub(super) routes: OnceLock<Arc<dyn Routes>>,
    pub(super) link_listener: OnceLock<LinkListener>,
    pub(super) report_listener: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

impl Outside {
    /// Keeps lost requests for the next fleet of their Tyk.
    pub(super) fn inherit(&self, requests: Vec<LostRequest>) {
        let mut inherited = self.inherited.lock();
        for lost in requests {
            if !inherited.contains(&lost) {
                inherited.push(lost);
            }
        }
    }
}

/// The dependencies of one member. A Pod has a connector and settings of its own.
#[derive(Clone)]
pub(super) struct Seams {
    pub(super) connector: Arc<dyn Connector>,
    pub(super) may_write: MayWrite,
    pub(super) settings: SyncSettings,
    pub(super) outside: Arc<Outside>,
}

impl Seams {
    pub(super) fn routes(&self) -> Option<&dyn Routes> {
        self.outside.routes.get().map(Arc::as_ref)
    }

    pub(super) fn announce_link(&self, connection: &Connection, is_up: bool) {
        if let Some(listener) = self.outside.link_listener.get() {
            listener(connection, is_up);
        }
    }

    pub(super) async fn connect(&self, connection: &Connection) -> Result<Arc<dyn TykClient>, TykError> {
        let connecting = AssertUnwindSafe(self.connector.connect(connection)).catch_unwind();
        match tokio::time::timeout(Duration::from_secs(30), connecting).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Err(TykError::new(
                TykErrorClass::NoConnection,
                "an internal error while connecting",
            )),
            Err(_) => Err(TykError::new(
                TykErrorClass::NoConnection,
                format!("OperatorContext {} could not be read in time", connection.context),
            )),
        }
    }
}

pub(super) struct Shared {
    pub(super) seams: Seams,
    pub(super) url: String,
    /// The name of this Tyk in annotations ([`Connection::digest`]).
    pub(super) here: String,
    observed: Mutex<Observed>,
}

impl Shared {
    pub(super) fn new(seams: Seams, connection: &Connection) -> Self {
        Self {
            seams,
            url: connection.url.clone(),
            here: connection.digest(),
            observed: Mutex::new(Observed::new(connection)),
        }
    }

    pub(super) fn observed(&self) -> MutexGuard<'_, Observed> {
        self.observed.lock()
    }

    pub(super) fn settings(&self) -> &SyncSettings {
        &self.seams.settings
    }
}
