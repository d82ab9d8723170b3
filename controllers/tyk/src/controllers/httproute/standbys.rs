//! Asks Tyk which APIs of a route are open although they must not be, and returns their replacements. `access::standby` decides.

use std::sync::Arc;

use super::sync_plan::{TykTask, WantedApi, translate_api};
use crate::{
    sync::{Done, Fleets, PackedApi, Trouble},
    translate::identity,
    verdict::{RouteVerdict, Spared, Standby},
};

/// The standbys that must be written.
#[derive(Debug, Default)]
pub(super) struct DueStandbys {
    pub(super) apis: Vec<WantedApi>,
    /// A member did not show a document that stays, so the route must ask again.
    pub(super) is_unsure: bool,
}

pub(super) async fn find_due(sync: &Fleets, standbys: &[Standby]) -> DueStandbys {
    let mut due = DueStandbys::default();
    for standby in standbys {
        let id = identity(&standby.plan);
        if due.apis.iter().any(|api| api.id == id) {
            continue;
        }
        let mut is_due = standby.spared == Spared::Nothing;
        if !is_due {
            let answers = sync.read_copies(&standby.plan.connection, &id).await;
            let has_errors = answers.iter().any(Result::is_err);
            let is_complete = !answers.is_empty() && !has_errors;
            let shown: Vec<_> = answers.into_iter().flatten().flatten().collect();
            is_due = standby.is_due(&shown, is_complete);
            due.is_unsure |= has_errors && !is_due;
        }
        due.apis
            .extend(is_due.then(|| translate_api(&standby.plan, PackedApi::from)));
    }
    due
}

/// Lists a standby for each document with authentication, networks or a login that Tyk has refused. Tyk goes on serving the one before.
pub(super) fn list_refused(verdict: &RouteVerdict, task: &TykTask, done: &Done) -> Vec<Standby> {
    let has_login = verdict.parents.iter().any(|parent| parent.has_login);
    let plans = verdict
        .apis
        .iter()
        .filter(|plan| plan.connection.tyk() == task.connection.tyk());
    plans
        .filter_map(|plan| match done.troubled.get(&identity(plan))? {
            Trouble::Failed(error) if error.lacks_check() => Some(Standby::of(plan, Spared::Nothing)),
            trouble if trouble.is_refusal() => Standby::of_refused(plan, has_login),
            _ => None,
        })
        .collect()
}

impl DueStandbys {
    pub(super) fn list_documents(&self) -> Vec<Arc<PackedApi>> {
        self.apis
            .iter()
            .filter_map(|api| api.document.clone().ok())
            .collect()
    }
}
