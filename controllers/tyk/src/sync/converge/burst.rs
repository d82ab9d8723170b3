//! Cuts a burst into batches, so that its first routes and the changes of other namespaces do not wait for all of its writes.
//! Pure.

use std::{
    borrow::Cow,
    collections::{BTreeSet, HashMap, HashSet},
    time::Duration,
};

use tokio::time::Instant;

use super::{dependencies::Dependencies, partners};
use crate::{
    model::intersect_hosts,
    objects::{Key, KeyKind},
    sync::{
        SyncSettings,
        desired::{Entry, Want},
        diff::{Purpose, diff},
        observed::Observed,
    },
    verdict::ApiPlan,
};

/// How fast a member was in its last batch with writes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Speed {
    pub(super) per_write: Duration,
    pub(super) reload: Duration,
}

/// What waits in one line: the routes of a namespace, or its policies.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Queue<'a> {
    namespace: Cow<'a, str>,
    has_policies: bool,
}

impl<'a> Queue<'a> {
    fn of(route: &'a Key) -> Self {
        Self {
            namespace: Cow::Borrowed(&route.namespace),
            has_policies: route.kind == KeyKind::PolicyOwner,
        }
    }

    fn into_owned(self) -> Queue<'static> {
        Queue {
            namespace: Cow::Owned(self.namespace.into_owned()),
            has_policies: self.has_policies,
        }
    }
}

/// Sizes the batches of one member.
#[derive(Default)]
pub(super) struct Bound {
    pub(super) speed: Speed,
    /// The queues of which the last batch left something over.
    backlog: HashSet<Queue<'static>>,
}

impl Bound {
    /// Returns the routes of the next batch, or `None` if it takes all `entries`. Those are sorted by age.
    pub(super) fn cut(
        &mut self,
        entries: &[&Entry],
        observed: &Observed,
        settings: &SyncSettings,
        now: Instant,
    ) -> Option<BTreeSet<Key>> {
        let routes = entries.iter().map(|entry| entry.route());
        let taken = cut(
            entries,
            observed,
            self.count_writes(routes.clone(), settings),
            now,
        );
        let left = routes.filter(|route| taken.as_ref().is_some_and(|taken| !taken.contains(route)));
        let queues: HashSet<Queue<'_>> = left.map(Queue::of).collect();
        self.backlog = queues.into_iter().map(Queue::into_owned).collect();
        taken
    }

    /// Counts the writes that fit into one batch. They may take twice as long as a reload, so that slow reloads stay rare.
    /// A batch that only continues a burst takes twice as many, because none of its queues waits for its first answer.
    fn count_writes<'a>(&self, mut routes: impl Iterator<Item = &'a Key>, settings: &SyncSettings) -> usize {
        let mut time = settings.batch_time.max(2 * self.speed.reload);
        if routes.all(|route| self.backlog.contains(&Queue::of(route))) {
            time *= 2;
        }
        let count = time.as_nanos().checked_div(self.speed.per_write.as_nanos());
        let count = count.and_then(|count| usize::try_from(count).ok());
        let limits = &settings.batch_writes;
        count.unwrap_or(usize::MAX).clamp(*limits.start(), *limits.end())
    }
}

/// Returns the routes of a batch with about `limit` writes, or `None` for all.
fn cut(entries: &[&Entry], observed: &Observed, limit: usize, now: Instant) -> Option<BTreeSet<Key>> {
    let mut taken = take_turns(entries, limit, |entry| {
        diff(entry, observed, Purpose::Answer, now).writes.len()
    });
    if taken.len() == entries.len() || entries.iter().any(|entry| has_unknown_places(entry)) {
        return None;
    }
    let mut count = 0;
    while std::mem::replace(&mut count, taken.len()) < taken.len() {
        taken = partners::spread_wait(add_narrower(taken, entries), entries);
    }
    let batch = entries.iter().filter(|entry| taken.contains(entry.route()));
    let batch: Vec<&Entry> = batch.copied().collect();
    let (alone, together) = (
        Dependencies::new(observed, batch.clone()),
        Dependencies::new(observed, entries.to_vec()),
    );
    let needs_rest = batch
        .iter()
        .any(|entry| alone.must_wait(entry) && !together.must_wait(entry));
    (!needs_rest).then_some(taken)
}

/// Takes entries until they have `limit` writes. Namespaces take turns, and so do the routes and the policies of each.
fn take_turns(entries: &[&Entry], limit: usize, count_writes: impl Fn(&Entry) -> usize) -> BTreeSet<Key> {
    let mut queued: HashMap<Queue<'_>, usize> = HashMap::new();
    let mut turns = Vec::new();
    for &entry in entries {
        let route = entry.route();
        let ahead = queued.entry(Queue::of(route)).or_default();
        if *ahead < limit {
            let writes = count_writes(entry);
            turns.push((*ahead, writes, route));
            *ahead += writes;
        }
    }
    turns.sort_by_key(|(ahead, ..)| *ahead);
    let mut total = 0;
    let taken = turns.into_iter().take_while(|(_, writes, _)| {
        let before = total;
        total += writes;
        before < limit
    });
    taken.map(|(.., route)| route.clone()).collect()
}

fn list_plans(entry: &Entry) -> &[ApiPlan] {
    let verdict = entry.present().find_map(|api| api.verdict());
    verdict.map_or(&[], |verdict| &verdict.apis)
}

/// Whether a route may get a document whose host and path no plan shows, such as the copy of a kept API.
fn has_unknown_places(entry: &Entry) -> bool {
    let is_route = matches!(entry.route().kind, KeyKind::Plain | KeyKind::GrpcRoute);
    let lacks_plans = entry.present().next().is_some() && list_plans(entry).is_empty();
    is_route && (lacks_plans || entry.has(&Want::Keep))
}

/// Whether `wide` gets requests of `narrow` while that API is missing.
fn covers(wide: &ApiPlan, narrow: &ApiPlan) -> bool {
    match (wide.host.as_deref(), narrow.host.as_deref()) {
        (own, other) if own == other => narrow.path.starts_with(&wide.path),
        (Some(own), Some(other)) => intersect_hosts(own, other) == Some(other),
        (own, _) => own.is_none(),
    }
}

/// Adds the routes whose requests a taken route would get in the meantime. An open `/` must not come before a protected `/admin`.
fn add_narrower(mut taken: BTreeSet<Key>, entries: &[&Entry]) -> BTreeSet<Key> {
    let (batch, rest): (Vec<&Entry>, Vec<&Entry>) =
        entries.iter().partition(|entry| taken.contains(entry.route()));
    let wide: Vec<&ApiPlan> = batch.into_iter().flat_map(list_plans).collect();
    let narrower = rest.into_iter().filter(|entry| {
        let mut plans = list_plans(entry).iter();
        plans.any(|narrow| wide.iter().any(|wide| covers(wide, narrow)))
    });
    taken.extend(narrower.map(|entry| entry.route().clone()));
    taken
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_batch_without_a_newcomer_is_long() {
        let (shop, lab) = (Key::new("shop", "a"), Key::new("lab", "a"));
        let mut bound = Bound {
            speed: Speed {
                per_write: Duration::from_millis(10),
                reload: Duration::from_secs(1),
            },
            ..Bound::default()
        };
        let settings = SyncSettings::default();
        assert_eq!(bound.count_writes([&shop].into_iter(), &settings), 200);
        bound.backlog.insert(Queue::of(&shop).into_owned());
        assert_eq!(bound.count_writes([&shop].into_iter(), &settings), 400);
        assert_eq!(bound.count_writes([&shop, &lab].into_iter(), &settings), 200);
    }
}
