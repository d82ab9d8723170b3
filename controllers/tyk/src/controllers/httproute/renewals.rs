//! Gives the APIs that Tyk keeps of a route the listeners' present certificates. Of several certificates for one name, Tyk
//! shows that of its last API to every client of the port. So one kept API could hold a renewal back from other routes.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use super::{controller::RoutePlan, jobs::list_untouched, outcome::SyncResult, sync_plan::SyncPlan};
use crate::{
    client::{TykError, TykErrorClass},
    controllers::handshakes::Handshakes,
    data_plane::managed::is_managed,
    index::{Answer, Index},
    sync::{Fleets, Job, PackedApi, Renewal, Trouble, renew_copies},
    translate::{certificate_id, identity},
    verdict::{CertificateUse, KeptCertificates, PortDemand},
};

/// No drift check reads a kept API, and an edit in Tyk can bring an old certificate back.
const RECHECK: Duration = Duration::from_secs(300);

/// Lists the recorded APIs that stay as they are, and may name an entry of Tyk's store.
pub(super) fn list_kept(index: &Index, plan: &RoutePlan, result: &SyncResult) -> Vec<KeptCertificates> {
    let mut all = plan.verdict.kept_certificates.to_vec();
    if !result.refused_ids.is_empty() {
        let plans = plan.verdict.apis.iter();
        all.extend(plans.filter_map(|api| KeptCertificates::of(api, [identity(api)])));
    }
    for (gateway, ids) in &plan.verdict.keep {
        // These APIs may be older than the move of the certificates into the port APIs.
        if let Answer::Known(PortDemand::Serve(ports)) = index.ports(gateway)
            && ports.is_embedded
            && !is_managed(&ports.connection)
            && ports.list_certificates().next().is_some()
            && ports.list_certificates().all(|used| used.certificate.has_key())
        {
            all.push(KeptCertificates {
                ids: ids.iter().cloned().collect(),
                gateway: gateway.clone(),
                connection: Arc::clone(&ports.connection),
                certificates: Vec::new(),
            });
        }
    }
    all.retain_mut(|kept| {
        let tyk = kept.connection.digest();
        kept.ids
            .retain(|id| result.recorded.has_at_tyk(&tyk, id) && is_unwritten(id, plan, result));
        !kept.ids.is_empty()
    });
    all
}

fn is_unwritten(id: &str, plan: &RoutePlan, result: &SyncResult) -> bool {
    let is_kept = plan.wanted.keep.contains(id) && plan.wanted.apis.iter().all(|api| api.id != id);
    is_kept || result.refused_ids.contains(id)
}

fn name_certificates(kept: &KeptCertificates) -> BTreeMap<String, CertificateUse> {
    let (org, all) = (&kept.connection.org, kept.certificates.iter());
    all.map(|used| (certificate_id(org, &used.certificate), used.clone()))
        .collect()
}

/// A kept API whose certificates are out of date.
struct Outdated<'a> {
    kept: &'a KeptCertificates,
    renewed: Arc<PackedApi>,
}

/// The renewal of one route, after its other jobs.
pub(super) struct Renewer<'a> {
    pub(super) sync: &'a Fleets,
    pub(super) handshakes: &'a Handshakes,
    pub(super) plan: &'a RoutePlan,
    pub(super) sync_plan: &'a SyncPlan,
}

impl Renewer<'_> {
    pub(super) async fn renew(&self, mut all: Vec<KeptCertificates>, result: &mut SyncResult) {
        result.recheck = Some(RECHECK);
        all.sort_by(|a, b| a.connection.tyk().cmp(&b.connection.tyk()));
        for of_tyk in all.chunk_by(|a, b| a.connection.tyk() == b.connection.tyk()) {
            match self.find_outdated(of_tyk, result).await {
                Ok(outdated) => self.write(&outdated, result).await,
                Err(error) => result.record_failure(&error),
            }
        }
    }

    /// Fails unless every replica answers: the copy of one must not replace an unknown document of another.
    async fn find_outdated<'k>(
        &self,
        all: &'k [KeptCertificates],
        result: &mut SyncResult,
    ) -> Result<Vec<Outdated<'k>>, TykError> {
        let by_id: BTreeMap<&str, &KeptCertificates> = all
            .iter()
            .flat_map(|kept| kept.ids.iter().map(move |id| (id.as_str(), kept)))
            .collect();
        let owner = &self.plan.owner;
        let mut outdated = Vec::new();
        for (id, kept) in by_id {
            let answers = self.sync.read_copies(&kept.connection, id).await;
            let failure = answers.iter().find_map(|answer| answer.as_ref().err().cloned());
            let shown = answers.into_iter().flatten().flatten().collect();
            let wanted: Vec<String> = name_certificates(kept).into_keys().collect();
            let renewal = renew_copies(id, shown, owner, &wanted);
            if let Some(error) = failure {
                if renewal != Renewal::Needless {
                    result.record_held_renewal(kept, id, &owner.route, &error.message);
                }
                return Err(error);
            }
            match renewal {
                Renewal::Needless => {}
                Renewal::Blocked(why) => result.record_held_renewal(kept, id, &owner.route, why),
                Renewal::Due(renewed) => {
                    if wanted.is_empty() && !self.handshakes.await_embedded(&kept.gateway).await {
                        let why = "Tyk does not serve the embedded certificates yet";
                        return Err(TykError::new(TykErrorClass::Failing, why));
                    }
                    outdated.push(Outdated { kept, renewed });
                }
            }
        }
        Ok(outdated)
    }

    async fn write(&self, outdated: &[Outdated<'_>], result: &mut SyncResult) {
        let Some(connection) = outdated.first().map(|one| &one.kept.connection) else {
            return;
        };
        // A job names all certificates of its route.
        let tasks = self.sync_plan.tasks.iter();
        let of_tasks = tasks
            .filter(|task| task.connection.tyk() == connection.tyk())
            .flat_map(|task| task.certificates.clone());
        let own = outdated.iter().flat_map(|one| name_certificates(one.kept));
        let job = Job {
            apis: outdated.iter().map(|one| Arc::clone(&one.renewed)).collect(),
            certificates: own.chain(of_tasks).collect(),
            ..Job::new(self.plan.owner.clone())
        };
        let done = self.sync.submit(connection, job).await;
        // Otherwise the next edit in Tyk would count as drift.
        self.sync.keep(&list_untouched(self.plan, self.sync_plan));
        for Outdated { kept, renewed } in outdated {
            let mut ids = name_certificates(kept).into_keys();
            let of_upload = ids.find_map(|id| done.certificates.get(&id));
            result.awaits_store |= of_upload.is_some_and(|error| error.class == TykErrorClass::Failing);
            let why = match (of_upload, done.troubled.get(&*renewed.id)) {
                (Some(error), _) | (None, Some(Trouble::Failed(error))) => {
                    result.record_failure(error);
                    error.message.clone()
                }
                (None, Some(trouble)) => trouble.to_string(),
                (None, None) => continue,
            };
            result.record_held_renewal(kept, &renewed.id, &self.plan.owner.route, &why);
        }
    }
}
