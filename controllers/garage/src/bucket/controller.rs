//! Joins `plan` and `report` to the framework. No decision lives here.

use reconcile_kit::{Controller, End, Outcome, PerObject, Plan, ReconcileError, Report, Request};

use super::{
    BucketPlan, BucketState, DRIFT, KeyCheck, OldAliases, emptying_consent::note_obstacle, ownership::Rivals,
    plan, progress::add_generation, records::add_records, report, report_error, way_back::add_steps,
};
use crate::facts::{
    Bucket,
    caches::Caches,
    ignored::note_ignored,
    metadata::{name_of, namespace_of},
};

/// Reconciles GarageBuckets with the buckets in Garage.
pub struct BucketController {
    caches: Caches,
    rivals: Rivals,
    keys: Option<KeyCheck>,
    old_aliases: OldAliases,
    new_reservations: PerObject<String>,
}

impl BucketController {
    pub(crate) fn new(
        caches: Caches,
        rivals: Rivals,
        keys: Option<KeyCheck>,
        old_aliases: OldAliases,
        new_reservations: PerObject<String>,
    ) -> Self {
        Self {
            caches,
            rivals,
            keys,
            old_aliases,
            new_reservations,
        }
    }

    fn take_reservation(&self, bucket: &Bucket) -> Option<String> {
        let (meta, mut taken) = (&bucket.metadata, None);
        self.new_reservations
            .remove_if(namespace_of(meta), name_of(meta), |uid, alias| {
                taken = (meta.uid.as_deref() == Some(uid)).then(|| std::mem::take(alias));
                true
            });
        taken
    }
}

impl Controller for BucketController {
    type Object = Bucket;
    type Plan = BucketPlan;
    type Done = BucketState;
    const NAME: &'static str = "garage-bucket";

    async fn plan(&self, request: &Request<Bucket>) -> Result<Plan<BucketPlan>, ReconcileError> {
        let claimed_by = match self.rivals.claimed_by(&request.object) {
            None => self
                .rivals
                .find_heir(&request.object)?
                .map(|heir| heir.to_string()),
            holder => holder,
        };
        let mut planned = plan(&request.object, &self.caches, claimed_by)?;
        if let (BucketPlan::Work(work), Some(keys)) = (&mut planned, &self.keys)
            && work.wanted.deletion.is_none()
        {
            // The controller of keys carries out the fields that a bucket alone must refuse.
            work.wanted.unsupported = None;
            work.unserved = keys.find_unserved(&request.object)?;
        }
        if let BucketPlan::Work(work) = &mut planned {
            work.known.rival_reservations = self.rivals.list_reservations(&request.object);
            work.known.held_aliases = self.old_aliases.list_held(&request.object, work);
        }
        Ok(Plan::new(planned))
    }

    fn report(&self, bucket: &Bucket, end: End<'_, Self>) -> Report {
        let holds_alias = matches!(
            &end,
            End::Settled { plan: BucketPlan::Work(work), done: BucketState::Ready(_), .. } if !work.known.held_aliases.is_empty()
        );
        let mut report = match end {
            // A problem with the rules comes before a key's, because the old rules may still delete objects.
            End::Settled {
                plan: BucketPlan::Work(work),
                done: done @ BucketState::Ready(status),
                ..
            } if status.rules.problem.is_none() => match &work.unserved {
                Some(unserved) => unserved.amend_report(report(bucket, done)),
                None => report(bucket, done),
            },
            End::Settled { done, .. } => report(bucket, done),
            End::Held(_) => Report::untouched(Outcome::Done),
            End::Failed(error) => report_error(bucket, error),
        };
        if holds_alias && report.outcome == Outcome::RequeueAfter(DRIFT) {
            report.outcome = Outcome::RequeueAfter(self.old_aliases.find_recheck(bucket));
        }
        let report = add_steps(note_obstacle(report, bucket, &self.caches, &self.rivals), bucket);
        note_ignored(
            add_generation(add_records(report, bucket, self.take_reservation(bucket)), bucket),
            bucket.extra.additions().ignored.as_deref(),
        )
    }
}
