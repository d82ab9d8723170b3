//! Builds the jobs of a route for `sync`, and adjusts their results. Sends no request.

use std::{collections::BTreeSet, sync::Arc};

use super::{
    controller::RoutePlan,
    sync_plan::{SyncPlan, TykTask},
};
use crate::{
    client::TykErrorClass,
    sync::{Done, Job, Trouble, Untouched},
};

/// `digest` covers the wanted documents.
pub(super) fn build_task_job(plan: &RoutePlan, sync_plan: &SyncPlan, task: &TykTask, digest: &str) -> Job {
    Job {
        owner: plan.owner.clone(),
        apis: task.apis.iter().map(|write| Arc::clone(&write.api)).collect(),
        remove: task.remove.iter().cloned().collect(),
        wanted_elsewhere: find_wanted_elsewhere(plan, &task.place.tyk, &task.remove),
        certificates: task.certificates.clone(),
        // If the annotation lists more ids than are wanted, the process may have ended between recording and writing
        // them. If its digest is another one, the documents have changed since they were written.
        trusted: plan.is_confirmed
            && plan.recorded_digest.as_deref() == Some(digest)
            && sync_plan.leftovers.is_empty()
            && task.remove.is_empty()
            // Tyk has other certificates in place of these.
            && task.certificates.values().all(|used| used.certificate.has_key())
            && task
                .apis
                .iter()
                .all(|write| plan.recorded.has(&task.place, &write.api.id)),
        partners: Vec::new(),
    }
}

/// Builds the job that removes leftovers from `tyk`.
pub(super) fn build_removal_job(plan: &RoutePlan, tyk: &str, mut remove: BTreeSet<String>) -> Job {
    // If this is the old Tyk under a new URL, a task has just written the wanted ids there. They must stay.
    for api in &plan.wanted.apis {
        if api.connection.digest() == tyk {
            remove.remove(&api.id);
        }
    }
    Job {
        wanted_elsewhere: find_wanted_elsewhere(plan, tyk, &remove),
        remove: remove.into_iter().collect(),
        ..Job::new(plan.owner.clone())
    }
}

/// Lists the recorded APIs that stay as they are, and the Tyks that get documents.
pub(super) fn list_untouched(plan: &RoutePlan, sync_plan: &SyncPlan) -> Untouched {
    let is_refused = |id: &String| {
        plan.wanted
            .apis
            .iter()
            .any(|api| api.id == *id && api.document.is_err())
    };
    let is_written = |id: &String| {
        plan.wanted
            .apis
            .iter()
            .any(|api| api.id == *id && api.document.is_ok())
    };
    let mut kept = Vec::new();
    if !(plan.wanted.keep.is_empty() && sync_plan.refused.is_empty()) {
        for (place, ids) in sync_plan.before.places() {
            let ids = ids
                .iter()
                .filter(|id| (plan.wanted.keep.contains(*id) || is_refused(id)) && !is_written(id));
            kept.extend(ids.map(|id| (place.tyk.clone(), id.clone())));
        }
    }
    Untouched {
        owner: plan.owner.clone(),
        kept,
        is_held: plan.verdict.is_held,
        busy: sync_plan
            .tasks
            .iter()
            .map(|task| Arc::clone(&task.connection))
            .collect(),
    }
}

/// See [`Job::wanted_elsewhere`].
fn find_wanted_elsewhere(plan: &RoutePlan, tyk: &str, remove: &BTreeSet<String>) -> Vec<(String, String)> {
    let apis = plan.wanted.apis.iter().filter(|api| remove.contains(&api.id));
    apis.map(|api| (api.connection.digest(), api.id.clone()))
        .filter(|(there, _)| there != tyk)
        .collect()
}

/// Replaces the answers of a Tyk in the errors: a Tyk that no GatewayClass leads to may be any server, and its answers do not
/// belong into the events of a route.
pub(super) fn redact_errors(done: &mut Done) {
    for trouble in done.remaining.values_mut() {
        if let Trouble::Failed(error) = trouble {
            tracing::info!(%error, "APIs of an HTTPRoute could not be deleted from a Tyk that no GatewayClass names now");
            error.message = match error.class {
                TykErrorClass::Unreachable => "it does not answer",
                TykErrorClass::Failing | TykErrorClass::Busy => "it answers with an error that may pass",
                TykErrorClass::Denied => "it does not take the credential",
                TykErrorClass::Refused => "it refuses the request",
                TykErrorClass::NoConnection => "no connection can be made",
                TykErrorClass::Fenced => "this process does not hold the lease",
            }
            .to_owned();
        }
    }
}
