//! Decides when a watch that is open lists again: for a new leader, whose watch may be dead, or after the upgrade of a CRD.
//! Never touches the store.

use std::time::Duration;

use futures::stream::BoxStream;
use kube::runtime::watcher::{Error, Event};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

use crate::backoff::{Backoff, Jitter};
use crate::error::ErrorClass;

/// First and longest pause after a list that failed.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(60));

pub(super) type Events<K> = BoxStream<'static, Result<Event<K>, Error>>;

/// The requests for a new list of one watch.
pub(crate) struct Relist {
    requests: watch::Receiver<u64>,
    served: u64,
    not_before: Instant,
    backoff: Backoff,
    failure: Option<String>,
}

impl Relist {
    /// Follows a count of requests.
    pub(crate) fn new(requests: watch::Receiver<u64>) -> Self {
        Self {
            requests,
            served: 0,
            not_before: Instant::now(),
            backoff: Backoff::new(BACKOFF.0, BACKOFF.1, Jitter::random()),
            failure: None,
        }
    }

    /// The count of requests when the latest list began, or was forbidden.
    pub(crate) fn served(&self) -> u64 {
        self.served
    }

    /// Records that a list begins for another reason; it serves every request so far.
    pub(crate) fn serve_all(&mut self) {
        self.served = self.requested();
    }

    /// Completes when a request is open and the pause after a failure is over.
    pub(crate) async fn due(&mut self) {
        // The sender lives as long as the watch.
        let _ = self.requests.wait_for(|count| *count > self.served).await;
        sleep_until(self.not_before).await;
    }

    /// The count of requests so far.
    pub(crate) fn requested(&self) -> u64 {
        *self.requests.borrow()
    }

    /// Records that the first page of the list for this count of `requests` has arrived.
    pub(crate) fn record_begin(&mut self, requests: u64) {
        self.served = requests;
        self.backoff.reset();
        self.failure = None;
    }

    /// Records that the list for this count of `requests` failed. Returns whether the failure differs from the last one.
    pub(crate) fn record_failure(&mut self, requests: u64, class: ErrorClass, message: &str) -> bool {
        match class {
            // A retry cannot fix a missing permission.
            ErrorClass::Forbidden => self.served = requests,
            _ => self.not_before = Instant::now() + self.backoff.next_wait().max(class.least_pause()),
        }
        self.failure.replace(message.to_owned()).as_deref() != Some(message)
    }
}
