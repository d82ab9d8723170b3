//! Finds the living objects that name the bucket of a deleted object, as after a rename. `claims` decides among the objects
//! that already record one bucket of one Garage.

use std::{fmt, sync::Arc};

use reconcile_kit::{Object as _, status::condition::find};

use super::{Rivals, retains, rivals::Verification};
use crate::{
    bucket::{RefusalReason, inputs::recorded_id, plan::READY},
    facts::{
        Bucket, NotReady,
        metadata::{name_of, namespace_of},
        protection::{needs_login, needs_mark},
        reference::{build_grant_reference, cluster_of, find_missing_grant, may_adopt, non_empty},
    },
};

/// Two ids that share a run of this many digits are no coincidence. Garage's own list shows 16.
const TELLING_DIGITS: usize = 8;

/// The strength of a successor's claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Standing {
    /// The object cannot adopt the bucket now, perhaps through a slip or an outage. The bucket is not emptied meanwhile.
    Candidate,
    /// The object could adopt the bucket, and would publish a private website. The deleted one stays meanwhile.
    Unprotected,
    /// The object gets the bucket, and the deleted one goes at once.
    Heir,
}

/// An object for which the contents of a bucket must stay. Displays as `namespace/name`.
pub(crate) struct Successor {
    pub object: Arc<Bucket>,
    standing: Standing,
}

impl Successor {
    pub(crate) fn is_unprotected(&self) -> bool {
        self.standing == Standing::Unprotected
    }
}

impl fmt::Display for Successor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let meta = &self.object.metadata;
        write!(f, "{}/{}", namespace_of(meta), name_of(meta))
    }
}

impl Rivals {
    /// Returns the object that inherits the bucket of a deleted object.
    pub(crate) fn find_heir(&self, bucket: &Bucket) -> Result<Option<Successor>, NotReady> {
        Ok(self
            .find_successor(bucket)?
            .filter(|found| found.standing == Standing::Heir))
    }

    /// Returns the successor with the strongest claim. A living object has none.
    pub(crate) fn find_successor(&self, bucket: &Bucket) -> Result<Option<Successor>, NotReady> {
        let Some(id) = recorded_id(bucket).filter(|_| bucket.metadata.deletion_timestamp.is_some()) else {
            return Ok(None);
        };
        let mut successors = Vec::new();
        for object in self.list_claimants(bucket) {
            let named = recorded_id(&object).or(object.spec.bucket_id.as_deref());
            if named == Some(id)
                && object.metadata.deletion_timestamp.is_none()
                && let Some(standing) = self.weigh_claim(bucket, &object, id)?
            {
                successors.push(Successor { object, standing });
            }
        }
        Ok(successors.into_iter().max_by_key(|found| found.standing))
    }

    /// Returns the name of a living object in the same namespace that seems to be a rename with a missing or wrong id.
    pub(crate) fn find_lookalike(&self, bucket: &Bucket) -> Option<String> {
        let found = self.buckets.store().filter(|other| {
            other.metadata.namespace == bucket.metadata.namespace
                && other.metadata.deletion_timestamp.is_none()
                && seems_to_want(bucket, other)
        });
        found
            .iter()
            .map(|other| name_of(&other.metadata).to_owned())
            .min()
    }

    fn weigh_claim(&self, bucket: &Bucket, other: &Bucket, id: &str) -> Result<Option<Standing>, NotReady> {
        if recorded_id(other).is_some() {
            // Another address may lead to this Garage or to a copy. Only the risk to the contents justifies a leftover bucket.
            return Ok((bucket.extra.wants_emptying() && !retains(bucket)).then_some(Standing::Heir));
        }
        let (facts, ours, theirs) = (self.facts.as_ref(), cluster_of(bucket), cluster_of(other));
        let is_same_tenant = bucket.metadata.namespace == other.metadata.namespace;
        // The release records the consent that a tenant needs for its own bucket.
        let is_permitted = find_missing_grant(build_grant_reference(other), facts)?.is_none()
            && ((is_same_tenant && ours == theirs) || may_adopt(other, id, facts)?);
        if !is_permitted {
            return Ok(is_same_tenant.then_some(Standing::Candidate));
        }
        let garage = self.locate_garage(ours, Verification::Refuted);
        if ours == theirs
            || (garage.is_some() && garage == self.locate_garage(theirs, Verification::Verified))
        {
            return Ok(Some(if would_publish(bucket, other) {
                Standing::Unprotected
            } else {
                Standing::Heir
            }));
        }
        // Any tenant can write a GarageCluster, so only those of this Garage's owner count without evidence.
        let may_reach_garage = ours.0 == theirs.0
            || garage.is_none()
            || garage == self.locate_garage(theirs, Verification::Unsettled);
        let has_other_garage = find(other.conditions(), READY)
            .is_some_and(|ready| ready.reason == RefusalReason::BucketNotFound.as_str());
        Ok((is_same_tenant || (may_reach_garage && !has_other_garage)).then_some(Standing::Candidate))
    }
}

/// Whether `other` exposes the private website of `bucket` without protection, and without saying `private: false`.
fn would_publish(bucket: &Bucket, other: &Bucket) -> bool {
    (needs_login(bucket) || needs_mark(bucket))
        && other.spec.website_exposure.is_some()
        && other.extra.additions().private.is_none()
        && !needs_mark(other)
}

/// Whether `other` has no bucket, and asks for the alias of `bucket` or for an id like its own.
fn seems_to_want(bucket: &Bucket, other: &Bucket) -> bool {
    let alias = bucket
        .status
        .as_ref()
        .and_then(|status| status.global_alias.as_deref());
    let wanted = non_empty(&other.spec.global_alias).unwrap_or(name_of(&other.metadata));
    let ids = recorded_id(bucket).zip(other.spec.bucket_id.as_deref());
    recorded_id(other).is_none()
        && (alias == Some(wanted) || ids.is_some_and(|(id, written)| resembles_id(written, id)))
}

fn resembles_id(written: &str, id: &str) -> bool {
    written.as_bytes().windows(TELLING_DIGITS).any(|run| {
        id.as_bytes()
            .chunks(TELLING_DIGITS)
            .any(|part| part.eq_ignore_ascii_case(run))
    })
}
