//! The queue between the listeners of the watches and the task that feeds the model. Interprets no message.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use super::cached::Content;
use crate::objects::{Key, Kind};

/// An event of a watch. The number is the position of the watch among the kinds, or among the CRDs.
pub(super) enum Message {
    Seen {
        source: usize,
        key: Key,
        content: Content,
        /// The object needs a reconcile even if its verdict is unchanged.
        reconcile: bool,
    },
    Gone(usize, Key),
    /// The metadata of a Secret or ConfigMap changed, or the object was deleted.
    Announced(Kind, Key),
    /// A CRD of Gateway API, with its bundle-version if it has one; or that there is no such CRD.
    Crd(usize, Option<Option<String>>),
    /// Whether the API server serves an optional kind. Its watch runs only while it is served.
    Served(Kind, bool),
    Ready(usize),
    CrdReady(usize),
    Stopped(usize),
    CrdStopped(usize),
    /// See [`Inbox::flush`].
    Flush(oneshot::Sender<()>),
}

/// The message queue. Listeners push while they hold a lock of their watch, so no operation may be slow.
#[derive(Clone, Default)]
pub(super) struct Inbox(Arc<(Mutex<Vec<Message>>, Notify)>);

impl Inbox {
    pub(super) fn push(&self, message: Message) {
        self.0.0.lock().push(message);
        self.0.1.notify_one();
    }

    /// Completes when every answer follows from the messages so far, or waits for a content that they announced.
    pub(super) async fn flush(&self) {
        let (flushed, done) = oneshot::channel();
        self.push(Message::Flush(flushed));
        // The feed answers by dropping the sender.
        let _ = done.await;
    }

    pub(super) fn drain(&self) -> Vec<Message> {
        std::mem::take(&mut *self.0.0.lock())
    }

    pub(super) async fn arrived(&self) {
        self.0.1.notified().await;
    }
}
