//! The writes and deletions that got no answer. Tyk has no preconditions, so such a request can still undo a later one.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::time::Instant;

/// For this long, a request without an answer may still reach Tyk. TCP gives up after about this time.
pub(in crate::sync) const LATE_WRITE: Duration = Duration::from_secs(15 * 60);

/// Stands for the mark of a placeholder or of an unknown version. No entry wants it.
pub(in crate::sync) const PLACEHOLDER_MARK: u128 = 0;

#[derive(Debug)]
struct Doubt {
    /// The mark of each lost write; `None` for a deletion.
    requests: Vec<Option<u128>>,
    lost_at: Instant,
    look_at: Instant,
}

#[derive(Debug, Default)]
pub(in crate::sync) struct Doubts(BTreeMap<Arc<str>, Doubt>);

impl Doubts {
    /// Records a lost request, which is looked after at `look_at` and then ever more rarely.
    pub(in crate::sync) fn record(&mut self, id: &Arc<str>, request: Option<u128>, look_at: Instant) {
        let mut requests = self.0.remove(id).map(|old| old.requests).unwrap_or_default();
        // Two different requests contradict every state.
        if requests.len() < 2 && !requests.contains(&request) {
            requests.push(request);
        }
        let doubt = Doubt {
            requests,
            lost_at: Instant::now(),
            look_at,
        };
        self.0.insert(Arc::clone(id), doubt);
    }

    /// Whether a lost request would leave something else than the mark `wanted`, or than nothing.
    pub(in crate::sync) fn contradicts(&self, id: &str, wanted: Option<u128>) -> bool {
        let doubt = self.0.get(id);
        doubt.is_some_and(|doubt| doubt.requests.iter().any(|request| *request != wanted))
    }

    pub(in crate::sync) fn ids(&self) -> impl Iterator<Item = &Arc<str>> {
        self.0.keys()
    }

    pub(in crate::sync) fn next_at(&self) -> Option<Instant> {
        self.0.values().map(|doubt| doubt.look_at).min()
    }

    /// Ends the doubts whose last look is over. Returns the ids under which a lost write may have left a file.
    pub(super) fn take_ended(&mut self, now: Instant) -> Vec<Arc<str>> {
        let has_ended = |doubt: &Doubt| doubt.look_at <= now && doubt.lost_at + LATE_WRITE < doubt.look_at;
        let ended = self.0.extract_if(.., |_, doubt| has_ended(doubt));
        let written = ended.filter(|(_, doubt)| doubt.requests.iter().any(Option::is_some));
        written.map(|(id, _)| id).collect()
    }

    /// Returns the ids to look after now. The last look comes after [`LATE_WRITE`], and has `rest` for its work.
    pub(super) fn take_due(&mut self, now: Instant, rest: Duration) -> Vec<Arc<str>> {
        let mut due = Vec::new();
        for (id, doubt) in self.0.iter_mut().filter(|(_, doubt)| doubt.look_at <= now) {
            let end = doubt.lost_at + LATE_WRITE;
            doubt.look_at = match now < end {
                true => end.min(now + (now - doubt.lost_at)),
                false => now + rest,
            };
            due.push(Arc::clone(id));
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_lost_write_is_looked_after_ever_more_rarely_until_it_cannot_arrive() {
        let (mut doubts, began, first) = (Doubts::default(), Instant::now(), Duration::from_secs(30));
        doubts.record(&"a".into(), Some(1), began + first);
        assert!(doubts.contradicts("a", None) && !doubts.contradicts("a", Some(1)));
        for second in [30, 60, 120, 240, 480, 900] {
            let now = began + Duration::from_secs(second);
            assert_eq!(doubts.next_at(), Some(now));
            assert!(doubts.take_ended(now).is_empty());
            assert_eq!(doubts.take_due(now, first), ["a".into()]);
        }
        assert_eq!(doubts.take_ended(began + LATE_WRITE + first), ["a".into()]);
        assert_eq!(doubts.next_at(), None);
    }
}
