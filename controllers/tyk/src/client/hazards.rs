//! Remembers which APIs of a gateway must not be read by their ids. Sends nothing.
//!
//! Such a read ends Tyk if the document has a cycle of references. A prepared document has none, but a Pod's folder may hold
//! one from an earlier version of the operator. The list of all APIs shows that document without harm.

use std::collections::BTreeSet;

use super::Listed;

/// A list that always fails must not stop every route, so reads go ahead after this many failures.
const MOST_FAILURES: u32 = 3;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Survey {
    #[default]
    Due,
    /// A gateway that is starting lists nothing, so another list is due after a reload.
    Provisional,
    Done,
}

#[derive(Default)]
pub(super) struct Hazards {
    survey: Survey,
    has_reloaded: bool,
    failures: u32,
    ids: BTreeSet<String>,
}

impl Hazards {
    pub(super) fn needs_list(&self, id: &str) -> bool {
        (self.survey == Survey::Due && self.failures < MOST_FAILURES) || self.has(id)
    }

    pub(super) fn has(&self, id: &str) -> bool {
        self.ids.contains(id)
    }

    pub(super) fn add(&mut self, id: &str) {
        self.ids.insert(id.to_owned());
    }

    /// An id that the list lacks stays a hazard, because the next reload may load its file.
    pub(super) fn record_list(&mut self, all: &[Listed]) {
        for listed in all {
            if listed.hazard.is_some() {
                self.add(&listed.id);
            } else {
                self.ids.remove(&listed.id);
            }
        }
        self.survey = if all.is_empty() && !self.has_reloaded {
            Survey::Provisional
        } else {
            Survey::Done
        };
    }

    pub(super) fn record_failed_list(&mut self) {
        self.failures = self.failures.saturating_add(1);
    }

    pub(super) fn record_reload(&mut self) {
        self.has_reloaded = true;
        if self.survey == Survey::Provisional {
            self.survey = Survey::Due;
        }
    }

    /// The read may have ended Tyk.
    pub(super) fn record_lost_read(&mut self) {
        (self.survey, self.has_reloaded, self.failures) = (Survey::Due, false, 0);
    }
}
