//! The two signals that kstatus reads, and with it `helm --wait` and Flux: `status.observedGeneration` and the condition
//! `Reconciling`. Pure. A controller lists them in its [`StatusContract`](super::StatusContract), and adds them to its reports.
//!
//! kstatus takes an object without a status for ready, so give `status` the default `{observedGeneration: -1}` in the CRD.

use kube::core::ObjectMeta;

use super::{
    condition::{Condition, ConditionStatus},
    report::{Report, StatusField},
};
use crate::{object::Object, outcome::Outcome};

/// The field of `status` with the generation that the conditions describe.
pub const OBSERVED_GENERATION: &str = "observedGeneration";
/// The condition that is True while an object is not ready, and absent otherwise. Its transitions cause no events.
pub const RECONCILING: &str = "Reconciling";

/// The characters of a message that [`RECONCILING`] repeats.
const MESSAGE_CHARS: usize = 1024;

fn cut_message(message: &str) -> String {
    message.chars().take(MESSAGE_CHARS).collect()
}

/// Whether `status.observedGeneration` is the object's generation.
pub fn is_observed(object: &impl Object) -> bool {
    let observed = object.status_field(OBSERVED_GENERATION);
    observed.and_then(|value| value.as_i64()) == object.meta().generation
}

impl Report {
    /// Sets [`OBSERVED_GENERATION`], unless the report leaves the status untouched.
    #[must_use]
    pub fn observing(self, meta: &ObjectMeta) -> Self {
        match meta.generation.filter(|_| !self.untouched) {
            Some(generation) => self.field(OBSERVED_GENERATION, StatusField::Set(generation.into())),
            None => self,
        }
    }

    /// Repeats the first condition that is not True as [`RECONCILING`]. kstatus ignores every other type but `Ready`.
    #[must_use]
    pub fn with_reconciling(self) -> Self {
        let mut conditions = self.conditions.iter();
        let unmet = conditions.find(|condition| condition.status != ConditionStatus::True);
        match unmet.map(|unmet| Condition::new(RECONCILING, true, unmet.reason, cut_message(&unmet.message)))
        {
            Some(reconciling) => self.condition(reconciling),
            None => self,
        }
    }

    /// Creates the report about an object on which the controller has no verdict, so that kstatus does not wait for one.
    ///
    /// The report only advances an [`OBSERVED_GENERATION`] that exists. It leaves an object with conditions to their writer.
    pub fn without_verdict(object: &impl Object) -> Self {
        let is_awaited = object.status_field(OBSERVED_GENERATION).is_some() && !is_observed(object);
        if is_awaited && object.conditions().is_empty() {
            Self::new(Outcome::Done).observing(object.meta())
        } else {
            Self::untouched(Outcome::Done)
        }
    }
}
