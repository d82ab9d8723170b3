//! Asks a Tyk whether a connection works, apart from any job. Changes no member's state.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;

use super::{LinkListener, Prober, shared::Seams};
use crate::{
    client::{TykClient, TykError, TykErrorClass, UNKNOWN_ID},
    verdict::Connection,
};

/// Shorter than the client's own limit, so that a corrected URL does not wait long for the probe of the wrong one.
const PROBE_LIMIT: Duration = Duration::from_secs(10);

#[async_trait]
impl Prober for Seams {
    async fn build_client(&self, connection: &Connection) -> Result<Arc<dyn TykClient>, TykError> {
        self.connect(connection).await
    }

    async fn send_probe(&self, client: &dyn TykClient) -> Result<(), TykError> {
        let answer = tokio::time::timeout(PROBE_LIMIT, client.get(UNKNOWN_ID)).await;
        let late = |_| {
            TykError::new(
                TykErrorClass::Unreachable,
                format!("no answer within {PROBE_LIMIT:?}"),
            )
        };
        answer.map_err(late)?.map(drop)
    }

    fn retry_wait(&self, failures: u32) -> Duration {
        self.settings.retry_wait(failures)
    }

    fn listen(&self, listener: LinkListener) {
        let _ = self.outside.link_listener.set(listener);
    }
}
