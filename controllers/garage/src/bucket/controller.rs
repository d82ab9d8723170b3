//! Joins `plan` and `report` to the framework. No decision lives here.

use std::sync::Arc;

use reconcile_kit::{Controller, End, Outcome, Plan, ReconcileError, Report, Request};
use routewright_crds::GarageBucket;

use super::{BucketPlan, BucketState, ownership::Rivals, plan, report, report_error};
use crate::facts::Facts;

/// Reconciles GarageBuckets with the buckets in Garage.
pub struct BucketController {
    facts: Arc<dyn Facts>,
    rivals: Rivals,
}

impl BucketController {
    pub(crate) fn new(facts: Arc<dyn Facts>, rivals: Rivals) -> Self {
        Self { facts, rivals }
    }
}

impl Controller for BucketController {
    type Object = GarageBucket;
    type Plan = BucketPlan;
    type Done = BucketState;
    const NAME: &'static str = "garage-bucket";

    async fn plan(&self, request: &Request<GarageBucket>) -> Result<Plan<BucketPlan>, ReconcileError> {
        let claimed_by = self.rivals.claimed_by(&request.object);
        Ok(Plan::new(plan(&request.object, self.facts.as_ref(), claimed_by)?))
    }

    fn report(&self, bucket: &GarageBucket, end: End<'_, Self>) -> Report {
        match end {
            End::Settled { done, .. } => report(bucket, done),
            End::Held(_) => Report::untouched(Outcome::Done),
            End::Failed(error) => report_error(bucket, error),
        }
    }
}
