//! Limits the memory of the reconciles that wait for Tyk without a worker slot. Knows nothing of the documents' content.

use std::pin::pin;

use reconcile_kit::slot::Slot;
use tokio::sync::Semaphore;

/// The bytes that all reconciles without a worker slot share: enough for about 1 000 routes with one API each.
const ROOM: u32 = 11 << 20;
/// The memory of a waiting reconcile apart from its APIs: futures, plan and job.
const BYTES_PER_RECONCILE: usize = 10 << 10;
/// The memory of one id in the plan, the job and the batch.
const BYTES_PER_ID: usize = 1 << 10;

/// Lets reconciles wait for Tyk without a worker slot, so that many routes share one reload.
pub(super) struct WaitingRoom(Semaphore);

impl WaitingRoom {
    pub(super) fn new() -> Self {
        Self(Semaphore::new(ROOM as usize))
    }

    /// Awaits Tyk's answer to a route with this many `ids`. The route keeps its slot while the room is full, and if the answer
    /// needs no request.
    pub(super) async fn wait<T>(&self, slot: &Slot, ids: usize, answer: impl Future<Output = T>) -> T {
        let cost =
            u32::try_from(BYTES_PER_RECONCILE + ids * BYTES_PER_ID).map_or(ROOM, |bytes| bytes.min(ROOM));
        let mut answer = pin!(answer);
        tokio::select! {
            biased;
            answer = &mut answer => answer,
            _permit = self.0.acquire_many(cost) => slot.release_during(answer).await,
        }
    }
}
