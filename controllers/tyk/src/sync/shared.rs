//! The data that an actor shares with the pool, its batch and its checks. No lock but `reaching` is held across an await.

use std::{
    collections::BTreeMap,
    panic::AssertUnwindSafe,
    sync::{Arc, OnceLock, atomic::AtomicBool},
    time::Duration,
};

use futures::FutureExt as _;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tracing::{info, warn};

use super::{Connector, Drifted, LinkListener, Routes, SyncSettings, state::SyncState};
use crate::{
    client::{TykClient, TykError, TykErrorClass, UNKNOWN_ID, http::MayWrite},
    objects::{Fingerprint, Key},
    verdict::{Connection, Mode},
};

/// The dependencies of all actors of a pool.
pub(super) struct Seams {
    pub(super) connector: Arc<dyn Connector>,
    pub(super) drifted: Drifted,
    pub(super) may_write: MayWrite,
    pub(super) settings: SyncSettings,
    pub(super) routes: OnceLock<Arc<dyn Routes>>,
    pub(super) link_listener: OnceLock<LinkListener>,
}

impl Seams {
    pub(super) fn announce_link(&self, connection: &Connection, is_up: bool) {
        if let Some(listener) = self.link_listener.get() {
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

    /// Reads the credential again, and returns a new client if Tyk answers it.
    pub(super) async fn probe(&self, connection: &Connection) -> Result<Arc<dyn TykClient>, TykError> {
        let api = self.connect(connection).await?;
        api.get(UNKNOWN_ID).await?;
        Ok(api)
    }
}

pub(super) struct Shared {
    pub(super) seams: Arc<Seams>,
    pub(super) mode: Mode,
    pub(super) url: String,
    /// The name of this Tyk in annotations ([`Connection::digest`]).
    pub(super) here: String,
    /// Wakes the actor for work that came without a job.
    pub(super) wake: Notify,
    /// Lets one reconcile at a time probe an unknown link.
    pub(super) reaching: tokio::sync::Mutex<()>,
    /// The state is from an earlier term. No job may rely on it until the actor has replaced it.
    pub(super) is_outdated: AtomicBool,
    state: Mutex<SyncState>,
    last_reload: Mutex<Duration>,
    latest: Mutex<Arc<Connection>>,
    /// The last link seen of each context that leads to this Tyk.
    current_links: Mutex<BTreeMap<Key, Fingerprint>>,
}

impl Shared {
    pub(super) fn new(seams: Arc<Seams>, connection: &Arc<Connection>) -> Self {
        Self {
            seams,
            mode: connection.mode,
            url: connection.url.to_string(),
            here: connection.digest(),
            wake: Notify::new(),
            reaching: tokio::sync::Mutex::default(),
            is_outdated: AtomicBool::new(false),
            state: Mutex::new(SyncState::new(connection.digest())),
            last_reload: Mutex::default(),
            latest: Mutex::new(Arc::clone(connection)),
            current_links: Mutex::default(),
        }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, SyncState> {
        self.state.lock()
    }

    pub(super) fn settings(&self) -> &SyncSettings {
        &self.seams.settings
    }

    pub(super) fn latest(&self) -> Arc<Connection> {
        Arc::clone(&self.latest.lock())
    }

    pub(super) fn set_latest(&self, connection: &Arc<Connection>) {
        *self.latest.lock() = Arc::clone(connection);
        let mut links = self.current_links.lock();
        links.insert(connection.context.clone(), connection.fingerprint.clone());
    }

    /// Whether the connection's context still has this credential.
    pub(super) fn is_current(&self, connection: &Connection) -> bool {
        let links = self.current_links.lock();
        let fingerprint = links.get(&connection.context);
        fingerprint.is_none_or(|fingerprint| *fingerprint == connection.fingerprint)
    }

    pub(super) fn record_link_down(&self, connection: &Arc<Connection>, error: &TykError) {
        let tyk = &connection.url;
        if self.state().record_link_down(connection, error, self.settings()) {
            warn!(%tyk, context = %connection.context, %error, "Tyk does not answer as it should; it is asked again until it does");
        }
        self.seams.announce_link(connection, false);
        let left = self.state().abandon_orphans(&connection.fingerprint, error);
        if left > 0 {
            warn!(%tyk, left, "no GatewayClass uses this Tyk now: the APIs of deleted HTTPRoutes stay there");
        }
    }

    pub(super) fn record_link_up(&self, connection: &Arc<Connection>) {
        let was_known = self.state().links.is_known(&connection.fingerprint);
        let was_down = self.state().record_link_up(connection);
        if was_down {
            info!(tyk = %connection.url, context = %connection.context, "Tyk answers again");
        }
        if was_down || !was_known {
            self.seams.announce_link(connection, true);
        }
    }

    pub(super) fn record_reload(&self, took: Duration) {
        *self.last_reload.lock() = took;
        self.state().loading.record_reload();
    }

    /// Returns the pause between two batches. A reload takes longer with every loaded API, and the pause grows with it. The
    /// second that a gateway waits before any reload does not count.
    pub(super) fn batch_pause(&self) -> Duration {
        let load = self.last_reload.lock().saturating_sub(Duration::from_secs(1));
        self.settings().gather + load.min(self.settings().gather_most)
    }
}
