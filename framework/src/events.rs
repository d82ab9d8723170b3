//! Kubernetes events about reconciled objects. One call per event, so callers publish transitions only.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")] async fn main() {
//! # use {kube::Resource, reconcile_kit::events::{EventSink, KubeEvents, Note}};
//! # let (server, mut page) = (fake_apiserver::ApiServer::new(), k8s_openapi::api::core::v1::ConfigMap::default());
//! # (page.metadata.namespace, page.metadata.name) = (Some("default".into()), Some("home".into()));
//! let note = Note { warning: true, reason: "TooLong".into(), message: "shorten spec.text".into() };
//! KubeEvents::new(server.client(), "pages", None).publish(&page.object_ref(&()), &note).await;
//! assert_eq!(server.list("Event", "default")[0]["reason"], "TooLong");
//! # }
//! ```

use std::sync::Arc;

use async_trait::async_trait;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::{
    Client, Resource,
    runtime::events::{Event, EventType, Recorder, Reporter},
};
use parking_lot::Mutex;

use crate::error::{bounded, classify_with_cause};

/// Publishes events. A trait, so that layers can be tested alone. A failure never fails the reconcile.
#[async_trait]
pub trait EventSink: Send + Sync + 'static {
    /// Publishes one event about this object.
    async fn publish(&self, about: &ObjectReference, note: &Note);
}

/// Drops events.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoEvents;

#[async_trait]
impl EventSink for NoEvents {
    async fn publish(&self, _: &ObjectReference, _: &Note) {}
}

/// [`EventSink`] by events.k8s.io. Nothing is remembered: kube's recorder keeps every event for minutes and walks through
/// all of them at each publish, which ten thousand new objects pay for in memory and time. Callers publish transitions
/// only, so there is nothing to fold into a series.
#[derive(Clone)]
pub struct KubeEvents {
    client: Client,
    reporter: Reporter,
    /// Why the last event was not published, if it was not.
    problem: Arc<Mutex<Option<String>>>,
}

impl KubeEvents {
    /// Events report `controller` and, where given, the pod as their source.
    pub fn new(client: Client, controller: &str, instance: Option<String>) -> Self {
        let reporter = Reporter {
            controller: controller.to_owned(),
            instance,
        };
        Self {
            client,
            reporter,
            problem: Arc::default(),
        }
    }

    /// Logs a problem once, until it changes or an event is published.
    fn warn(&self, reason: &str, problem: &str) {
        let mut known = self.problem.lock();
        if known.as_deref() != Some(problem) {
            tracing::warn!(
                reason,
                "an event is not published, and others may not be: {problem}"
            );
            *known = Some(problem.to_owned());
        }
    }
}

/// events.k8s.io allows this many bytes in a note.
const MAX_NOTE: usize = 1024;

#[async_trait]
impl EventSink for KubeEvents {
    async fn publish(&self, about: &ObjectReference, note: &Note) {
        let event = Event {
            type_: if note.warning {
                EventType::Warning
            } else {
                EventType::Normal
            },
            reason: note.reason.to_string(),
            note: Some(bounded(&note.message, MAX_NOTE).into_owned()),
            action: "Reconcile".to_owned(),
            secondary: None,
        };
        let recorder = Recorder::new(self.client.clone(), self.reporter.clone());
        if let Err(error) = recorder.publish(&event, about).await {
            self.warn(&note.reason, &classify_with_cause(&error).1);
        } else {
            self.problem.lock().take();
        }
    }
}

/// An event besides the transitions of conditions.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Note {
    /// `Warning` rather than `Normal`.
    pub warning: bool,
    /// CamelCase reason.
    pub reason: std::borrow::Cow<'static, str>,
    /// For people.
    pub message: String,
}

impl Note {
    pub(crate) fn warning(reason: &'static str, message: String) -> Self {
        Self {
            warning: true,
            reason: reason.into(),
            message,
        }
    }
}

/// Reference to a typed object.
pub fn reference<K: Resource<DynamicType = ()>>(object: &K) -> ObjectReference {
    object.object_ref(&())
}
