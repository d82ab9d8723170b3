//! Reloads a gateway and finds out when the reload is over. The blocking call alone cannot tell: a client, a proxy or the
//! gateway's own `write_timeout` may end the call while the reload continues. Changes no state.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};

use crate::{
    client::{TykClient, TykError, TykErrorClass},
    sync::{SyncSettings, document},
};

/// The pause between two reads of the witness, and between two calls for a reload.
const PAUSE: Duration = Duration::from_secs(1);

/// A write that only a reload makes visible.
pub(super) struct Witness {
    pub(super) id: Arc<str>,
    pub(super) mark: u128,
}

impl Witness {
    async fn is_served(&self, api: &dyn TykClient) -> Result<bool, TykError> {
        let shown = api.get(&self.id).await?;
        Ok(shown.is_some_and(|shown| document::mark(&shown) == Some(self.mark)))
    }
}

/// Whether a reload may run although its call failed. A Tyk that asks for a pause has refused the call.
fn may_have_started(error: &TykError) -> bool {
    error.is_transient() && error.class != TykErrorClass::Busy
}

/// Returns when the call for the reload succeeds, or when Tyk serves the witness.
pub(super) async fn await_reload(
    api: &dyn TykClient,
    witness: Option<&Witness>,
    settings: &SyncSettings,
) -> Result<(), TykError> {
    let began = Instant::now();
    let (error, witness) = match (api.reload().await, witness) {
        (Err(error), Some(witness)) if may_have_started(&error) => (error, witness),
        (result, _) => return result,
    };
    let (slow, longest) = settings.slow_reload;
    // A call that fails at once has not waited for a reload.
    let end = began
        + if began.elapsed() < slow {
            Duration::ZERO
        } else {
            longest
        };
    let served = async {
        loop {
            match witness.is_served(api).await {
                Ok(true) => return Ok(()),
                Ok(false) if Instant::now() < end => sleep(PAUSE).await,
                _ => return Err(error),
            }
        }
    };
    // The first call may never have arrived, and Tyk may be unable to load the witness.
    let repeated = async {
        loop {
            sleep(PAUSE).await;
            match api.reload().await {
                Err(error) if may_have_started(&error) => {}
                result => return result,
            }
        }
    };
    tokio::select! {
        biased;
        result = served => result,
        result = repeated => result,
    }
}
