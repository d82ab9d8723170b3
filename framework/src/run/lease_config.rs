//! The settings of the leader election and their validation.

use std::time::Duration;

/// The name and the timing of the Lease.
#[derive(Clone, Debug)]
pub struct LeaseConfig {
    /// Namespace of the Lease.
    pub namespace: String,
    /// Name of the Lease.
    pub name: String,
    /// Identity of this process. Must be unique per process, also after a restart, e.g. the Pod's name and a random end: a
    /// process takes a Lease with its identity for its own.
    pub identity: String,
    /// Beginning of the field manager of the writes to the Lease; the identity is its end.
    pub field_manager: String,
    /// How long other candidates wait after they last saw a renewal, in seconds.
    pub duration: u64,
    /// How long before the end of `duration` renewing begins, in seconds. Must be shorter than `duration`.
    pub grace: u64,
    /// How long this process still acts after sending its last successful renewal. Must be shorter than `duration`: the
    /// difference is room for requests on their way. Must be longer than `duration - grace`, the time between renewals.
    pub fence: Duration,
}

/// A [`LeaseConfig`] that cannot work.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("leader election: {0}")]
pub struct InvalidLease(String);

/// The timings of a Lease in seconds, which fit together. The default is 15, 10 and 5.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseTiming {
    duration: u16,
    renew_deadline: u16,
    retry_period: u16,
}

impl Default for LeaseTiming {
    fn default() -> Self {
        Self {
            duration: 15,
            renew_deadline: 10,
            retry_period: 5,
        }
    }
}

impl LeaseTiming {
    /// Followers wait for `duration` after the last renewal that they saw. The holder renews every `retry_period`, and writes
    /// for `renew_deadline` after sending a successful renewal.
    ///
    /// # Errors
    /// Unless `0 < retry_period < renew_deadline < duration`.
    pub fn new(duration: u16, renew_deadline: u16, retry_period: u16) -> Result<Self, InvalidLease> {
        let why = if retry_period == 0 {
            "the retry period must be at least 1 s"
        } else if renew_deadline <= retry_period {
            "the renew deadline must be longer than the retry period, or the leader pauses before each renewal"
        } else if duration <= renew_deadline {
            "the lease duration must be longer than the renew deadline, or two replicas write at once"
        } else {
            return Ok(Self {
                duration,
                renew_deadline,
                retry_period,
            });
        };
        Err(InvalidLease(why.to_owned()))
    }
}

impl LeaseConfig {
    /// Replaces `duration`, `grace` and `fence`.
    #[must_use]
    pub fn with_timing(self, timing: LeaseTiming) -> Self {
        Self {
            duration: timing.duration.into(),
            grace: (timing.duration - timing.retry_period).into(),
            fence: Duration::from_secs(timing.renew_deadline.into()),
            ..self
        }
    }

    /// 15 seconds, renewed every 5, acting for 10.
    pub fn new(
        namespace: impl Into<String>,
        name: impl Into<String>,
        identity: impl Into<String>,
        field_manager: impl Into<String>,
    ) -> Self {
        Self {
            namespace: namespace.into(),
            name: name.into(),
            identity: identity.into(),
            field_manager: field_manager.into(),
            duration: 15,
            grace: 10,
            fence: Duration::from_secs(10),
        }
    }

    /// Checks that the fields fit together.
    ///
    /// # Errors
    /// The field that does not fit, and why.
    pub fn validate(&self) -> Result<(), InvalidLease> {
        let refuse = |why: String| Err(InvalidLease(why));
        for (field, value) in [
            ("namespace", &self.namespace),
            ("name", &self.name),
            ("identity", &self.identity),
            ("field_manager", &self.field_manager),
        ] {
            if value.is_empty() {
                return refuse(format!("{field} is empty"));
            }
        }
        let (duration, grace) = (self.duration, self.grace);
        if duration == 0 || i32::try_from(duration).is_err() {
            return refuse(format!("duration {duration} s: must be 1 to {} s", i32::MAX));
        }
        if grace == 0 || grace >= duration {
            return refuse(format!(
                "grace {grace} s: must be at least 1 s and shorter than the duration of {duration} s"
            ));
        }
        let (fence, renew) = (self.fence, duration - grace);
        if fence >= Duration::from_secs(duration) {
            return refuse(format!(
                "fence {fence:?}: must be shorter than the duration of {duration} s, or two processes act at once"
            ));
        }
        if fence <= Duration::from_secs(renew) {
            return refuse(format!(
                "fence {fence:?}: must be longer than the {renew} s between two renewals (duration - grace)"
            ));
        }
        Ok(())
    }
}
