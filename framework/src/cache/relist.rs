//! Begins a new list for a watch that is open, for a new leader, whose watch may be dead, or after the upgrade of a CRD.
//! Never touches the store.

use std::time::Duration;

use futures::{StreamExt as _, stream::BoxStream};
use kube::runtime::watcher::{Error, Event};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until, timeout},
};

use crate::backoff::{Backoff, Jitter};
use crate::error::{ErrorClass, classify};

/// First and longest pause after a list that failed.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(60));
/// The longest wait for the first page. The open watch is not read meanwhile.
const PAGE_LIMIT: Duration = Duration::from_secs(15);

pub(super) type Events<K> = BoxStream<'static, Result<Event<K>, Error>>;

/// The requests for a new list of one watch.
pub(crate) struct Relist {
    requests: watch::Receiver<u64>,
    served: u64,
    not_before: Instant,
    backoff: Backoff,
}

impl Relist {
    /// Follows a count of requests.
    pub(crate) fn new(requests: watch::Receiver<u64>) -> Self {
        Self {
            requests,
            served: 0,
            not_before: Instant::now(),
            backoff: Backoff::new(BACKOFF.0, BACKOFF.1, Jitter::random()),
        }
    }

    /// The count of requests when the latest list began, or was forbidden.
    pub(crate) fn served(&self) -> u64 {
        self.served
    }

    /// Records that a list begins for another reason; it serves every request so far.
    pub(crate) fn serve_all(&mut self) {
        self.served = *self.requests.borrow();
    }

    /// Completes when a request is open and the pause after a failure is over.
    pub(crate) async fn due(&mut self) {
        // The sender lives as long as the watch.
        let _ = self.requests.wait_for(|count| *count > self.served).await;
        sleep_until(self.not_before).await;
    }

    /// Returns the first event after `Init` of a new watcher, and its other events; `None` if its list fails.
    pub(crate) async fn begin<K: 'static>(&mut self, events: Events<K>) -> Option<(Event<K>, Events<K>)> {
        let requests = *self.requests.borrow();
        let mut events = events.skip(1).boxed();
        match timeout(PAGE_LIMIT, events.next()).await {
            Ok(Some(Ok(first))) => {
                self.served = requests;
                self.backoff.reset();
                return Some((first, events));
            }
            // A retry cannot fix a missing permission.
            Ok(Some(Err(Error::InitialListFailed(error)))) if classify(&error).0 == ErrorClass::Forbidden => {
                self.served = requests;
            }
            _ => self.not_before = Instant::now() + self.backoff.next_wait(),
        }
        None
    }
}
