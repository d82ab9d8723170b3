//! Publishes a Warning on each grant that permits less or more than it seems to. Grants have no controller and no status.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use kube::{Resource as _, ResourceExt as _};
use reconcile_kit::{Context, Note, cache::Handle, events::EventSink as _};
use tokio::sync::Notify;

use crate::{
    bucket::BucketController,
    facts::{
        Grant,
        grant_review::{GrantWarning, list_warnings},
    },
};

/// The interval at which a replica with an unpublished warning checks whether it leads.
const LEADER_POLL: Duration = Duration::from_secs(10);

/// The most events for one version of a grant. `routewright check` lists all findings.
const MOST_EVENTS: usize = 8;

/// Warns once per grant, text and process.
pub(crate) fn warn_of_flawed_grants(
    context: &Context,
    grants: Handle<Grant>,
) -> impl Future<Output = ()> + use<> {
    let (events, leadership) = (context.events::<BucketController>(), context.leadership.clone());
    async move {
        let changed = Arc::new(Notify::new());
        let notify = Arc::clone(&changed);
        let _listener = grants.listen(Box::new(move |_| notify.notify_one()));
        let identify = |grant: &Arc<Grant>| (grant.uid(), list_warnings(grant));
        let mut published = BTreeSet::new();
        loop {
            let flawed = grants.store().filter(|grant| !list_warnings(grant).is_empty());
            if !flawed.is_empty() && !leadership.is_leader() {
                tokio::time::sleep(LEADER_POLL).await;
                continue;
            }
            for grant in flawed
                .iter()
                .filter(|grant| !published.contains(&identify(grant)))
            {
                for GrantWarning { reason, message } in list_warnings(grant).into_iter().take(MOST_EVENTS) {
                    tracing::warn!(
                        kind = "GarageReferenceGrant",
                        namespace = grant.namespace(),
                        name = grant.name_any(),
                        "{message}"
                    );
                    let note = Note {
                        warning: true,
                        reason: reason.into(),
                        message,
                    };
                    events.publish(&grant.object_ref(&()), &note).await;
                }
            }
            published = flawed.iter().map(identify).collect();
            changed.notified().await;
        }
    }
}
