//! Publishes the Warnings about specs on which no controller reports: grants, and buckets and clusters whose controller is disabled.

use std::{collections::HashSet, sync::Arc, time::Duration};

use kube::{Resource, ResourceExt as _};
use reconcile_kit::{
    Context, Note,
    cache::{Cached, Change, Handle},
    events::EventSink as _,
};
use tokio::sync::Notify;

use crate::{
    bucket::BucketController,
    facts::{
        CachedCluster, Grant,
        bucket::Bucket,
        grant_review::{GrantWarning, list_warnings},
        ignored::warn_of_ignored,
    },
};

/// The interval at which a replica with an unpublished warning checks whether it leads.
const LEADER_POLL: Duration = Duration::from_secs(10);

/// The most events for one version of an object. `routewright check` lists all findings of a grant.
const MOST_EVENTS: usize = 8;

/// A kind whose spec may do less or more than it seems to.
pub(crate) trait Reviewed: Cached + Resource<DynamicType = ()> {
    fn list_notes(&self) -> Vec<Note>;
}

impl Reviewed for Grant {
    fn list_notes(&self) -> Vec<Note> {
        list_warnings(self)
            .into_iter()
            .map(|GrantWarning { reason, message }| Note {
                warning: true,
                reason: reason.into(),
                message,
            })
            .collect()
    }
}

impl Reviewed for Bucket {
    fn list_notes(&self) -> Vec<Note> {
        Vec::from_iter(self.extra.additions().ignored.as_deref().map(warn_of_ignored))
    }
}

impl Reviewed for CachedCluster {
    fn list_notes(&self) -> Vec<Note> {
        Vec::from_iter(self.extra.ignored.as_deref().map(warn_of_ignored))
    }
}

fn changes_notes<K: Reviewed>(change: &Change<K>) -> bool {
    match change {
        Change::Applied { old, new } => {
            old.as_deref().map(K::list_notes).unwrap_or_default() != new.list_notes()
        }
        Change::Deleted { old } => !old.list_notes().is_empty(),
        _ => true,
    }
}

/// Warns once per object, text and process.
pub(crate) fn warn_of_flaws<K: Reviewed>(
    context: &Context,
    objects: Handle<K>,
) -> impl Future<Output = ()> + use<K> {
    let (events, leadership) = (context.events::<BucketController>(), context.leadership.clone());
    async move {
        let changed = Arc::new(Notify::new());
        let notify = Arc::clone(&changed);
        let _listener = objects.listen(Box::new(move |change| {
            if changes_notes(change) {
                notify.notify_one();
            }
        }));
        let identify = |object: &Arc<K>| (object.uid(), object.list_notes());
        let mut published = HashSet::new();
        loop {
            let flawed = objects.store().filter(|object| !object.list_notes().is_empty());
            if !flawed.is_empty() && !leadership.is_leader() {
                tokio::time::sleep(LEADER_POLL).await;
                continue;
            }
            for object in flawed
                .iter()
                .filter(|object| !published.contains(&identify(object)))
            {
                for note in object.list_notes().into_iter().take(MOST_EVENTS) {
                    tracing::warn!(
                        kind = &*K::kind(&()),
                        namespace = object.namespace(),
                        name = object.name_any(),
                        "{}",
                        note.message
                    );
                    events.publish(&object.object_ref(&()), &note).await;
                }
            }
            published = flawed.iter().map(identify).collect();
            changed.notified().await;
        }
    }
}
