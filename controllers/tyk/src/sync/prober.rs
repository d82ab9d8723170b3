//! Asks a Tyk whether a connection works, apart from any job. Uses the clients and the back-off of the members, and changes
//! no member's state. The caller decides when to ask.

use std::{sync::Arc, time::Duration};

use super::{Fleets, LinkListener};
use crate::{
    client::{TykClient, TykError, TykErrorClass, UNKNOWN_ID},
    phrases::NO_ANSWER,
    verdict::Connection,
};

/// Shorter than the client's own limit, so that a corrected URL does not wait long for the probe of the wrong one.
const PROBE_LIMIT: Duration = Duration::from_secs(10);

impl Fleets {
    /// Reads the credential and returns a client. Sends nothing to Tyk.
    pub(crate) async fn build_client(&self, connection: &Connection) -> Result<Arc<dyn TykClient>, TykError> {
        self.seams.connect(connection).await
    }

    /// Asks for a document that does not exist. Only a Tyk that accepts the credential answers "not found" in its own words.
    pub(crate) async fn send_probe(&self, client: &dyn TykClient) -> Result<(), TykError> {
        let answer = tokio::time::timeout(PROBE_LIMIT, client.get(UNKNOWN_ID)).await;
        let late = |_| TykError::new(TykErrorClass::Unreachable, format!("{NO_ANSWER} {PROBE_LIMIT:?}"));
        answer.map_err(late)?.map(drop)
    }

    /// Returns the wait before the next probe, after `failures` earlier failures.
    pub(crate) fn retry_wait(&self, failures: u32) -> Duration {
        self.seams.settings.retry_wait(failures)
    }

    /// Sets the one listener that learns when a member finds a link up or down.
    pub(crate) fn listen_to_links(&self, listener: LinkListener) {
        let _ = self.seams.outside.link_listener.set(listener);
    }
}
