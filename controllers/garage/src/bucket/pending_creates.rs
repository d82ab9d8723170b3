//! Remembers create calls that Garage did not answer: such a call can take effect after its object is gone. Nothing here
//! is persisted, so a new process assumes an unanswered call where one would matter.

use std::time::Duration;

use reconcile_kit::PerObject;
use tokio::time::Instant;

use super::{Creation, WantedBucket};
use crate::admin::{AdminError, AdminErrorClass, BucketInfo, CALL_TIMEOUT};

/// The time during which an unanswered create can take effect: twice the longest call.
pub(super) const GRACE: Duration = Duration::from_secs(2 * CALL_TIMEOUT.as_secs());

/// The pause after an unanswered create. Garage's nodes compare their buckets every 10 s.
const PAUSE: Duration = Duration::from_secs(12);

/// Each object's unanswered creates.
#[derive(Debug, Default)]
pub(super) struct PendingCreates {
    /// The start times of the calls.
    sent: PerObject<Vec<Instant>>,
    /// The end and the error of the last call.
    failed: PerObject<(Instant, AdminError)>,
}

impl PendingCreates {
    fn update<R>(&self, bucket: &WantedBucket, change: impl FnOnce(&mut Vec<Instant>) -> R) -> R {
        self.sent
            .update(&bucket.namespace, &bucket.name, &bucket.uid, change)
    }

    /// Runs a create call. Its answer does not settle earlier calls.
    pub(super) async fn track(
        &self,
        bucket: &WantedBucket,
        create: impl Future<Output = Result<BucketInfo, AdminError>>,
    ) -> Result<BucketInfo, AdminError> {
        // Record the create first, so that the record stays if the caller drops this future.
        self.update(bucket, |sent| sent.push(Instant::now()));
        let answer = create.await;
        if let (Err(error), false) = (&answer, is_final(&answer)) {
            let failure = (Instant::now(), error.clone());
            self.failed
                .insert(&bucket.namespace, &bucket.name, &bucket.uid, failure);
        }
        if is_final(&answer) && self.update(bucket, |sent| sent.pop().is_none() || sent.is_empty()) {
            self.forget(&bucket.namespace, &bucket.name);
        }
        answer
    }

    /// Repeats the error of an unanswered create during [`PAUSE`]. A node that is behind does not find the bucket of that
    /// call, and would make a second one.
    pub(super) fn check_pause(&self, bucket: &WantedBucket) -> Result<(), AdminError> {
        let recent = |(at, error): &mut (Instant, AdminError)| (at.elapsed() < PAUSE).then(|| error.clone());
        let error = self
            .failed
            .with(&bucket.namespace, &bucket.name, &bucket.uid, recent);
        error.flatten().map_or(Ok(()), Err)
    }

    /// Assumes that a crashed process sent a create just now, unless a create is already pending.
    pub(super) fn presume(&self, bucket: &WantedBucket) {
        if self.state_of(bucket) == Creation::Settled {
            self.update(bucket, |sent| sent.push(Instant::now()));
        }
    }

    pub(super) fn state_of(&self, bucket: &WantedBucket) -> Creation {
        let latest = |sent: &mut Vec<Instant>| sent.last().copied();
        let latest = self
            .sent
            .with(&bucket.namespace, &bucket.name, &bucket.uid, latest);
        match latest.flatten() {
            None => Creation::Settled,
            Some(sent) if sent.elapsed() < GRACE => Creation::Open,
            Some(_) => Creation::Late,
        }
    }

    pub(super) fn forget(&self, namespace: &str, name: &str) {
        self.sent.remove(namespace, name);
        self.failed.remove(namespace, name);
    }
}

/// Whether the call can have no later effect.
fn is_final(answer: &Result<BucketInfo, AdminError>) -> bool {
    match answer {
        Ok(_) => true,
        Err(error) => match error.class() {
            // The server refused the call, or it was not sent.
            AdminErrorClass::Conflict
            | AdminErrorClass::AliasTaken
            | AdminErrorClass::Invalid
            | AdminErrorClass::NotFound
            | AdminErrorClass::NotEmpty
            | AdminErrorClass::Unauthorized
            | AdminErrorClass::Redirect
            | AdminErrorClass::Fenced => true,
            // Some nodes may have the bucket.
            AdminErrorClass::Unavailable
            | AdminErrorClass::Timeout
            | AdminErrorClass::Connect
            | AdminErrorClass::Garbage
            | AdminErrorClass::TooLarge => false,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        admin::{Call, GarageAdmin},
        testing::{FakeGarage, Fault},
    };

    fn object(name: &str) -> WantedBucket {
        WantedBucket {
            name: name.into(),
            ..WantedBucket::default()
        }
    }

    async fn create(creations: &PendingCreates, garage: &FakeGarage, fault: Option<Fault>) {
        if let Some(fault) = fault {
            garage.fail(Call::CreateBucket, fault);
        }
        let call = garage.create_bucket("garage-rsv-1");
        let _ = tokio::time::timeout(CALL_TIMEOUT, creations.track(&object("u"), call)).await;
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_settles_a_creation_and_its_absence_keeps_it_open_for_a_while() {
        use AdminErrorClass as E;
        for (fault, expected) in [
            (None, Creation::Settled),
            (Some(Fault::Before(E::Conflict)), Creation::Settled),
            (Some(Fault::Before(E::Unauthorized)), Creation::Settled),
            (Some(Fault::Before(E::Unavailable)), Creation::Open),
            (Some(Fault::AfterEffect(E::Timeout)), Creation::Open),
            (Some(Fault::AfterEffect(E::Connect)), Creation::Open),
            (Some(Fault::AfterEffect(E::Garbage)), Creation::Open),
            (Some(Fault::Hang), Creation::Open),
        ] {
            let creations = PendingCreates::default();
            create(&creations, &FakeGarage::new(), fault).await;
            assert_eq!(creations.state_of(&object("u")), expected, "{fault:?}");
            assert_eq!(creations.state_of(&object("another")), Creation::Settled);
            tokio::time::advance(GRACE).await;
            let later = if expected == Creation::Open {
                Creation::Late
            } else {
                expected
            };
            assert_eq!(creations.state_of(&object("u")), later, "{fault:?}");
            creations.forget("", "u");
            assert_eq!(creations.state_of(&object("u")), Creation::Settled);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_second_creation_that_is_answered_does_not_settle_the_first() {
        let (creations, garage) = (PendingCreates::default(), FakeGarage::new());
        create(&creations, &garage, Some(Fault::Hang)).await;
        create(&creations, &garage, None).await;
        assert_eq!(creations.state_of(&object("u")), Creation::Open);
    }

    #[tokio::test(start_paused = true)]
    async fn what_another_process_may_have_sent_is_counted_from_the_first_thought_of_it() {
        let creations = PendingCreates::default();
        creations.presume(&object("u"));
        tokio::time::advance(GRACE / 2).await;
        creations.presume(&object("u"));
        assert_eq!(creations.state_of(&object("u")), Creation::Open);
        tokio::time::advance(GRACE / 2).await;
        assert_eq!(creations.state_of(&object("u")), Creation::Late);
    }
}
