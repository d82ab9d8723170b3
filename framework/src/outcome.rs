//! The result of a reconcile, and the time of the next one. Data only.

use std::{fmt, time::Duration};

use crate::error::ErrorClass;
use crate::kind::ApiKind;

/// The share by which the runner lengthens or shortens each wait.
pub(crate) const JITTER: f64 = 0.1;

/// The end of a reconcile that did not fail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Nothing more to do until something changes.
    Done,
    /// Look again after this time even if nothing changes.
    RequeueAfter(Duration),
    /// Something outside is missing; a change of it will trigger, and `retry` is the safety net.
    Waiting {
        /// Low-cardinality name of what is waited for.
        reason: &'static str,
        /// Look again after this time.
        retry: Duration,
    },
    /// Not done here and now, on purpose (not the leader, back-off not over).
    Skipped(&'static str),
    /// The reconcile failed, and the status shows it. A report may return this: the retry layer then counts the failure and
    /// backs off by its class, but delays no trigger.
    Failed {
        /// Why, for metrics and traces.
        class: ErrorClass,
        /// The delay of the retry. In a report this is an upper limit, and `None` leaves the delay to the retry layer.
        retry: Option<Duration>,
    },
}

impl Outcome {
    /// Stable label for metrics and traces; the first two are controller-runtime's words.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Done => "success",
            Self::RequeueAfter(_) => "requeue_after",
            Self::Waiting { .. } => "waiting",
            Self::Skipped(_) => "skipped",
            Self::Failed { .. } => "error",
        }
    }

    /// When to look again, if at all.
    pub fn retry(&self) -> Option<Duration> {
        match self {
            Self::RequeueAfter(d) | Self::Waiting { retry: d, .. } => Some(*d),
            Self::Failed { retry, .. } => *retry,
            Self::Done | Self::Skipped(_) => None,
        }
    }

    /// The same outcome, but looked at again no later than `after`.
    pub fn no_later_than(self, after: Option<Duration>) -> Self {
        let Some(after) = after else { return self };
        match self {
            Self::Done => Self::RequeueAfter(after),
            Self::RequeueAfter(d) => Self::RequeueAfter(d.min(after)),
            Self::Waiting { reason, retry } => Self::Waiting {
                reason,
                retry: retry.min(after),
            },
            Self::Failed { class, retry } => Self::Failed {
                class,
                retry: Some(retry.map_or(after, |d| d.min(after))),
            },
            Self::Skipped(why) => Self::Skipped(why),
        }
    }

    /// Like [`Self::no_later_than`], for a deadline that the runner's jitter must not delay by more than a second.
    ///
    /// The next reconcile may come early, and then asks again with the time that is left.
    pub fn with_deadline(self, left: Option<Duration>) -> Self {
        let undelayed = |left: Duration| left.saturating_add(Duration::from_secs(1)).div_f64(1.0 + JITTER);
        self.no_later_than(left.map(|left| left.min(undelayed(left))))
    }
}

/// Why a plan holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HoldReason {
    /// A feature flag is off.
    FeatureOff(&'static str),
    /// A required API is not served.
    ApiAbsent(ApiKind),
    /// Presence of a required API has not been determined yet.
    ApiUnknown(ApiKind),
    /// The object is being deleted, and the controller has nothing to clean up.
    Terminating,
}

impl fmt::Display for HoldReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::FeatureOff(feature) => write!(f, "the feature {feature} is disabled in the operator"),
            Self::ApiAbsent(kind) => write!(f, "the API server does not serve {kind}; install its CRD"),
            Self::ApiUnknown(kind) => write!(f, "the operator does not know yet whether {kind} is served"),
            Self::Terminating => f.write_str("the object is being deleted"),
        }
    }
}
