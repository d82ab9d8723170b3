//! Words the events and log lines about a status, and publishes each event once. Writes no status.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition as MetaCondition;

use super::{
    change::{LiveStatus, StatusChange},
    condition::{Transition, find},
    overwrites::hash,
    progress::RECONCILING,
};
use crate::api::Target;
use crate::events::{EventSink, Note};
use crate::object::Object;
use crate::outcome::Outcome;
use crate::per_object::PerObject;
use crate::request::ObjectId;
use crate::status::report::Report;

/// Publishes the notes that the previous report about an object did not have.
pub(crate) struct Publisher {
    pub(super) sink: Arc<dyn EventSink>,
    /// Hashes of each object's last notes. An object without notes has a value too, which marks it as reconciled before.
    pub(crate) last: PerObject<Box<[u64]>>,
}

impl Publisher {
    pub(super) fn has_published(&self, id: ObjectId<'_>, note: &Note) -> bool {
        id.find(&self.last, |last| last.contains(&hash(note))) == Some(true)
    }

    /// The first reconcile after a start repeats no event, unless `is_news` or the object waits for its deletion: no status
    /// shows the obstacle, and events expire soon. A warning also goes to the log, unless it is `logged` already.
    pub(crate) async fn publish<K: Object>(
        &self,
        object: &K,
        notes: &[Note],
        logged: &[Note],
        is_news: bool,
    ) {
        let id = ObjectId::of(object.meta());
        let hashes = || notes.iter().map(hash).collect();
        let before = id.find(&self.last, |last| std::mem::replace(last, hashes()));
        if before.is_none() {
            self.last.insert(id.namespace, id.name, id.uid, hashes());
            if !is_news && object.meta().deletion_timestamp.is_none() {
                return;
            }
        }
        let (before, ObjectId { namespace, name, .. }) = (before.unwrap_or_default(), id);
        for note in notes.iter().filter(|note| !before.contains(&hash(note))) {
            if note.warning && !logged.contains(note) {
                tracing::warn!(kind = %K::kind(&()), namespace, name, reason = %note.reason, "{}", note.message);
            }
            self.sink.publish(&object.object_ref(&()), note).await;
        }
    }

    /// Warns that another client writes the same status.
    pub(super) async fn warn_of_overwrites<K: Object>(
        &self,
        object: &K,
        change: &StatusChange,
        live: &LiveStatus,
    ) {
        let message = format!(
            "another client keeps overwriting this status: {}. Does a second operator, or a second \
             installation of this one, watch this object? Let only one of them do so. Until then, writes \
             back off to one every 10 minutes",
            describe_difference(change, live)
        );
        let ObjectId { namespace, name, .. } = ObjectId::of(object.meta());
        tracing::warn!(kind = &*K::kind(&()), namespace, name, "{message}");
        let note = Note::warning("StatusContested", message);
        self.sink.publish(&object.object_ref(&()), &note).await;
    }
}

/// Describes the first difference between the live status and our own.
fn describe_difference(change: &StatusChange, live: &LiveStatus) -> String {
    let show = |c: &MetaCondition| format!("{} ({})", c.status, c.reason);
    let against = live.conditions.iter().find_map(|theirs| {
        let ours = find(&change.conditions, &theirs.type_)?;
        let differs =
            (&ours.status, &ours.reason, &ours.message) != (&theirs.status, &theirs.reason, &theirs.message);
        differs.then_some((theirs, ours))
    });
    if let Some((theirs, ours)) = against {
        return format!(
            "its condition {} is {}, and would be {}",
            ours.type_,
            show(theirs),
            show(ours)
        );
    }
    if let Some(ours) = change
        .conditions
        .iter()
        .find(|c| find(&live.conditions, &c.type_).is_none())
    {
        return format!(
            "its condition {} is not there, and would be {}",
            ours.type_,
            show(ours)
        );
    }
    let names = change.fields.keys().chain(live.fields.keys());
    let differing = names
        .copied()
        .find(|name| change.fields.get(name) != live.fields.get(name));
    match differing {
        Some(name) => format!("status.{name} differs from what it would be"),
        None => "a condition is there that would not be".to_owned(),
    }
}

/// Returns the text of a transition. A condition without a message gets a text too, so that the user sees no empty line.
fn describe_transition(transition: &Transition) -> String {
    match (&transition.status, transition.message.is_empty()) {
        (Some(status), true) => format!("condition {} is {status}", transition.type_),
        (None, true) => format!("condition {} is over", transition.type_),
        (_, false) => transition.message.clone(),
    }
}

pub(super) fn log_transition(
    target: Target<'_>,
    entry: Option<(&str, &str)>,
    transition: &Transition,
    is_warning: bool,
) {
    let (field, entry) = entry.unzip();
    // The level of a log call must be a constant.
    macro_rules! log {
        ($level:ident) => {
            tracing::$level!(
                kind = target.kind.kind,
                namespace = target.namespace,
                name = target.name,
                field,
                entry,
                condition = transition.type_,
                status = transition.status.as_deref().unwrap_or("removed"),
                reason = transition.reason,
                "{}",
                describe_transition(transition)
            )
        };
    }
    if is_warning { log!(warn) } else { log!(info) }
}

/// A condition that is not true is a warning, unless the controller only waits for an outside change.
pub(super) fn is_warning(transition: &Transition, report: &Report) -> bool {
    transition.type_ != RECONCILING
        && !matches!(report.outcome, Outcome::Waiting { .. })
        && transition.status.as_ref().is_some_and(|status| status != "True")
}

pub(super) fn transition_notes(change: &StatusChange, report: &Report) -> Vec<Note> {
    let to_note = |t: &Transition| Note {
        warning: is_warning(t, report),
        reason: match t.status {
            Some(_) => t.reason.clone().into(),
            None => format!("{}Removed", t.type_).into(),
        },
        message: describe_transition(t),
    };
    let transitions = change.transitions.iter();
    transitions
        .filter(|t| t.type_ != RECONCILING)
        .map(to_note)
        .collect()
}
