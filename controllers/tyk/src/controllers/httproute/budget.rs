//! Limits the bytes that reconciles hold while they wait for Tyk, with or without a worker slot. Knows nothing of the documents' content.

use std::{
    collections::HashMap,
    pin::pin,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use reconcile_kit::slot::Slot;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A route with up to this many bytes never waits: the worker slots and the [`WaitingRoom`] bound their sum.
const SMALL: usize = 128 << 10;
/// The bytes that all larger routes share. One route has about 2 MiB at most.
const SHARED: u32 = 8 << 20;
/// The bytes that all reconciles without a worker slot share: enough for about 1 000 routes with one API each.
const ROOM: u32 = 13 << 20;
/// The memory of a waiting reconcile apart from its APIs: futures, plan and job.
const BYTES_PER_RECONCILE: usize = 10 << 10;
/// The memory of one id in the plan, the job and the batch, apart from its document.
const BYTES_PER_ID: usize = 1 << 10;

/// Lets one route of a namespace at a time queue for bytes, so that namespaces take turns.
type Turnstile = tokio::sync::Mutex<()>;

/// The bytes that large routes share.
pub(super) struct Budget {
    bytes: Arc<Semaphore>,
    turnstiles: Mutex<HashMap<String, Weak<Turnstile>>>,
}

/// Reserved bytes, returned on drop. The default has none.
#[derive(Clone, Debug, Default)]
pub(super) struct Reservation(Option<Arc<OwnedSemaphorePermit>>);

impl Reservation {
    pub(super) fn covers(&self, bytes: usize) -> bool {
        let reserved = self.0.as_ref().map_or(SMALL, |permit| permit.num_permits());
        count_permits(bytes) as usize <= reserved
    }
}

// Plans compare equal whatever they have reserved.
impl PartialEq for Reservation {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Budget {
    pub(super) fn new() -> Self {
        Self {
            bytes: Arc::new(Semaphore::new(SHARED as usize)),
            turnstiles: Mutex::default(),
        }
    }

    /// Waits until these bytes are free.
    pub(super) async fn reserve_bytes(&self, namespace: &str, bytes: usize) -> Reservation {
        let turnstile = self.find_turnstile(namespace);
        let _turn = turnstile.lock().await;
        let permit = Arc::clone(&self.bytes)
            .acquire_many_owned(count_permits(bytes))
            .await;
        // The semaphore is never closed.
        Reservation(permit.ok().map(Arc::new))
    }

    fn find_turnstile(&self, namespace: &str) -> Arc<Turnstile> {
        let mut turnstiles = self.turnstiles.lock();
        turnstiles.retain(|_, turnstile| turnstile.strong_count() > 0);
        let turnstile: Arc<Turnstile> = turnstiles
            .get(namespace)
            .and_then(Weak::upgrade)
            .unwrap_or_default();
        turnstiles.insert(namespace.to_owned(), Arc::downgrade(&turnstile));
        turnstile
    }
}

/// Lets reconciles wait for Tyk without a worker slot, so that many routes share one reload.
pub(super) struct WaitingRoom(Semaphore);

impl WaitingRoom {
    pub(super) fn new() -> Self {
        Self(Semaphore::new(ROOM as usize))
    }

    /// Awaits Tyk's answer to a route with this many `ids` and `bytes` of documents. The route keeps its slot while the room
    /// is full, and if the answer needs no request.
    pub(super) async fn wait<T>(
        &self,
        slot: &Slot,
        (ids, bytes): (usize, usize),
        answer: impl Future<Output = T>,
    ) -> T {
        let cost = BYTES_PER_RECONCILE + ids * BYTES_PER_ID + bytes;
        let mut answer = pin!(answer);
        tokio::select! {
            biased;
            answer = &mut answer => answer,
            _permit = self.0.acquire_many(count_permits(cost)) => slot.release_during(answer).await,
        }
    }
}

fn count_permits(bytes: usize) -> u32 {
    u32::try_from(bytes).map_or(SHARED, |bytes| bytes.min(SHARED))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn large_routes_of_namespaces_take_turns() {
        let (budget, order) = (Budget::new(), Mutex::new(String::new()));
        let routes = ["a", "a", "a", "a", "b"].map(async |namespace| {
            let reservation = budget.reserve_bytes(namespace, usize::MAX).await;
            assert!(reservation.covers(usize::MAX));
            order.lock().push_str(namespace);
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        });
        futures::future::join_all(routes).await;
        assert_eq!(*order.lock(), "aabaa");
    }
}
