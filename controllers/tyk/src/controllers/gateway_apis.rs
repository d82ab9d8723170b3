//! The steps that are alike for all APIs which a Gateway owns. No annotation records these APIs: sync knows their ids, and its
//! sweep finds those that an earlier process has left.

use std::{sync::Arc, time::Duration};

use reconcile_kit::{ErrorClass, Outcome};

use super::handshakes::CERTIFICATE_RETRY;
use crate::{
    client::TykErrorClass,
    index::Index,
    sync::{Done, Fleets, Job},
    verdict::Connection,
};

/// The pause between two looks at the routes that still need an API which is to go, and the longest wait for them.
pub(super) const CLOSING: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(20));

/// The removal of a Gateway's APIs from one Tyk.
pub(super) struct Leftovers {
    pub(super) connection: Arc<Connection>,
    pub(super) job: Job,
}

/// Lists the APIs of an owner that its job for the Tyk `own` does not write.
pub(super) fn list_leftovers(
    sync: &Fleets,
    index: &Index,
    own: &Connection,
    written: &Job,
) -> Vec<Leftovers> {
    let mut found = Vec::new();
    for (connection, mut ids) in sync.known_ids(&written.owner.route) {
        let mut job = Job::new(written.owner.clone());
        if connection.tyk() == own.tyk() {
            ids.retain(|id| written.apis.iter().all(|api| *api.id != **id));
        } else {
            let wanted = written.apis.iter();
            job.wanted_elsewhere = wanted.map(|api| (own.digest(), api.id.to_string())).collect();
        }
        if !ids.is_empty() && !index.is_plane_gone(&connection.context, &connection.digest()) {
            job.remove = ids.into_iter().collect();
            found.push(Leftovers { connection, job });
        }
    }
    found
}

/// Returns the outcome of a job. A refusal backs off, and any other failure is tried again soon.
pub(super) fn judge_job(done: &Done) -> Outcome {
    if done.is_clean() {
        return Outcome::Done;
    }
    let is_refused = done
        .list_errors()
        .all(|error| error.class == TykErrorClass::Refused);
    Outcome::Failed {
        class: ErrorClass::Transient,
        retry: (!is_refused).then_some(CERTIFICATE_RETRY),
    }
}
