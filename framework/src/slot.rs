//! The worker slot of one reconcile, which the reconcile can release while it waits for another system. The ready queue
//! counts the slots; the caller bounds the number of reconciles that wait.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")] async fn main() {
//! # let slot = reconcile_kit::slot::Slot::default();
//! # let slow_system = async { "done" };
//! // In `Effects::perform`, the slot is `request.slot`.
//! assert_eq!(slot.release_during(slow_system).await, "done");
//! # }
//! ```

use std::{fmt, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The worker slot of one reconcile. Clones share the slot. The default belongs to no worker, and releases nothing.
#[derive(Clone, Default)]
pub struct Slot(Option<Arc<HeldSlot<dyn Fn() + Send + Sync>>>);

struct HeldSlot<R: ?Sized> {
    /// Limits the reconciles of a controller that continue after a wait: many waits can end in one moment.
    resumed: Arc<Semaphore>,
    permit: Mutex<Option<OwnedSemaphorePermit>>,
    release: R,
}

impl Slot {
    /// `release` hands the slot back to the ready queue, and must be safe to repeat.
    pub(crate) fn new(resumed: Arc<Semaphore>, release: impl Fn() + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(HeldSlot {
            resumed,
            permit: Mutex::default(),
            release,
        })))
    }

    /// Lets other objects use the slot during `wait`. The reconcile stays the only one of its object, a trigger runs after
    /// the reconcile, and time limits and the drain at shutdown still apply.
    ///
    /// A waiting reconcile keeps its memory, and the framework does not limit their number: the caller must.
    pub async fn release_during<T>(&self, wait: impl Future<Output = T>) -> T {
        let Some(held) = &self.0 else {
            return wait.await;
        };
        (held.release)();
        *held.permit.lock() = None;
        let output = wait.await;
        // The semaphore is never closed.
        let permit = Arc::clone(&held.resumed).acquire_owned().await.ok();
        *held.permit.lock() = permit;
        output
    }
}

impl fmt::Debug for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Slot")
    }
}
