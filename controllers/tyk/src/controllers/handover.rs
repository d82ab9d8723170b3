//! Keeps the record of lost requests current, for the next leader.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use tokio::time::sleep;
use tracing::warn;

use crate::{
    contexts::Record,
    sync::{Fleets, LostRequest},
};

const LOOK_EVERY: Duration = Duration::from_secs(1);
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// Never ends. Sends a request only when the list changes.
pub(super) async fn record_lost(sync: Arc<Fleets>, record: Arc<dyn Record>) {
    let mut recorded = BTreeSet::new();
    loop {
        sleep(LOOK_EVERY).await;
        let Some(lost) = sync.list_lost() else {
            recorded.clear();
            continue;
        };
        let lines: BTreeSet<String> = lost.iter().map(LostRequest::format).collect();
        if lines == recorded {
            continue;
        }
        match record.set_lost(&lines).await {
            Ok(()) => recorded = lines,
            Err(why) => {
                warn!(
                    why,
                    "requests without an answer from Tyk cannot be recorded, so the next leader may miss them"
                );
                sleep(RETRY_AFTER).await;
            }
        }
    }
}
