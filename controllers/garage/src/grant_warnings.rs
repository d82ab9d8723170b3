//! Publishes a Warning on each grant that permits less or more than it seems to. Grants have no controller and no status.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use kube::{Resource as _, ResourceExt as _};
use reconcile_kit::{Context, Note, cache::Handle, events::EventSink as _};
use tokio::sync::Notify;

use crate::{
    bucket::BucketController,
    facts::{Grant, remainder::UNKNOWN_FIELD},
};

/// The interval at which a replica with an unpublished warning checks whether it leads.
const LEADER_POLL: Duration = Duration::from_secs(10);

/// Returns the reason and the message of a grant's Warning.
fn find_warning(grant: &Grant) -> Option<(&'static str, String)> {
    if let Some(flaw) = &grant.spec.flaw {
        let message = format!("this grant permits nothing, because {flaw}; correct or remove the field");
        return Some((UNKNOWN_FIELD, message));
    }
    let message = "spec.to is an empty list, which covers every GarageCluster and GarageBucket of this namespace; list the \
                   targets, delete the grant, or remove the field if you mean all of them";
    let is_empty = grant.spec.to.as_ref().is_some_and(Vec::is_empty);
    is_empty.then(|| ("GrantCoversAll", message.to_owned()))
}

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
        let identify = |grant: &Arc<Grant>| (grant.uid(), find_warning(grant));
        let mut published = BTreeSet::new();
        loop {
            let flawed = grants.store().filter(|grant| find_warning(grant).is_some());
            if !flawed.is_empty() && !leadership.may_act() {
                tokio::time::sleep(LEADER_POLL).await;
                continue;
            }
            for grant in flawed
                .iter()
                .filter(|grant| !published.contains(&identify(grant)))
            {
                let Some((reason, message)) = find_warning(grant) else {
                    continue;
                };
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
            published = flawed.iter().map(identify).collect();
            changed.notified().await;
        }
    }
}
