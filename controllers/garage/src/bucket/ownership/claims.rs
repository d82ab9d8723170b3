//! The index of objects by bucket id, and the rule that picks the owner. Knows nothing of clusters.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use kube::{ResourceExt as _, runtime::reflector::ObjectRef};
use parking_lot::Mutex;
use reconcile_kit::{
    cache::{Change, Listener},
    run::WorkQueue,
};
use routewright_crds::{DeletionPolicy, GarageBucket};

use crate::{bucket::inputs::recorded_id, facts::Bucket};

/// Objects by the bucket ids that they record or ask for. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Claims(Arc<ClaimTables>);

#[derive(Debug, Default)]
struct ClaimTables {
    by_id: Mutex<HashMap<String, Vec<Key>>>,
    /// The objects that are recording an id, by id, until the cache shows the record.
    reserved: Mutex<HashMap<String, Vec<Key>>>,
    /// The heir of each deleted object that left its bucket to another object, by uid.
    left: Mutex<HashMap<String, String>>,
    /// The uids of the objects whose bucket had another owner at the last check.
    waiting: Mutex<HashSet<String>>,
}

/// Namespace and name.
pub(crate) type Key = (String, String);

fn uid(bucket: &GarageBucket) -> String {
    bucket.metadata.uid.clone().unwrap_or_default()
}

fn key(bucket: &GarageBucket) -> Key {
    (bucket.namespace().unwrap_or_default(), bucket.name_any())
}

fn wanted_id(bucket: &GarageBucket) -> Option<&str> {
    bucket.spec.bucket_id.as_deref().filter(|id| !id.is_empty())
}

/// Returns the distinct ids that an object records or wants.
fn ids(bucket: &GarageBucket) -> impl Iterator<Item = &str> {
    let first = recorded_id(bucket);
    first
        .into_iter()
        .chain(wanted_id(bucket).filter(move |id| Some(*id) != first))
}

impl Claims {
    /// Reserves `id` for this object, or returns another object whose reservation `counts`.
    pub(crate) fn reserve_id(
        &self,
        bucket: &GarageBucket,
        id: &str,
        counts: impl Fn(&Key) -> bool,
    ) -> Option<Key> {
        let own = key(bucket);
        let mut reserved = self.0.reserved.lock();
        let takers = reserved.entry(id.to_owned()).or_default();
        let other = takers.iter().find(|taker| **taker != own && counts(taker));
        if let Some(other) = other {
            return Some(other.clone());
        }
        if !takers.contains(&own) {
            takers.push(own);
        }
        None
    }

    /// Ends the reservations of an object.
    pub(crate) fn release_id(&self, bucket: &GarageBucket) {
        let own = key(bucket);
        self.0.reserved.lock().retain(|_, takers| {
            takers.retain(|taker| *taker != own);
            !takers.is_empty()
        });
    }

    /// Returns the object that inherits the bucket from this object, which is being deleted. `holder` chooses the heir, and
    /// the choice is final. `holder` receives a predicate for the objects that it must skip because they have left the
    /// bucket too.
    pub(crate) fn choose_heir(
        &self,
        bucket: &GarageBucket,
        holder: impl FnOnce(&dyn Fn(&GarageBucket) -> bool) -> Option<String>,
    ) -> Option<String> {
        // The lock is held throughout, so that concurrent callers choose in turn.
        let mut left = self.0.left.lock();
        if let Some(to) = left.get(&uid(bucket)) {
            return Some(to.clone());
        }
        let to = holder(&|other| left.contains_key(&uid(other)))?;
        left.insert(uid(bucket), to.clone());
        Some(to)
    }

    /// Records whether another object owns this object's bucket.
    pub(crate) fn set_waiting(&self, bucket: &GarageBucket, waits: bool) {
        let mut waiting = self.0.waiting.lock();
        match waits {
            true => waiting.insert(uid(bucket)),
            false => waiting.remove(&uid(bucket)),
        };
    }

    pub(crate) fn is_waiting(&self, bucket: &GarageBucket) -> bool {
        self.0.waiting.lock().contains(&uid(bucket))
    }

    /// Holds one lock throughout: a rival that misses the object for a moment could delete their common bucket.
    fn replace(&self, bucket: &GarageBucket, new: Option<&GarageBucket>) {
        let (mut map, gone) = (self.0.by_id.lock(), key(bucket));
        for id in ids(bucket) {
            if let Some(keys) = map.get_mut(id) {
                keys.retain(|key| *key != gone);
                if keys.is_empty() {
                    map.remove(id);
                }
            }
        }
        for id in new.into_iter().flat_map(ids) {
            map.entry(id.to_owned()).or_default().push(key(bucket));
        }
    }

    /// Returns the other objects that record or want one of this object's ids.
    pub(crate) fn find_others(&self, bucket: &GarageBucket) -> Vec<Key> {
        let (map, own) = (self.0.by_id.lock(), key(bucket));
        let keys = ids(bucket).filter_map(|id| map.get(id)).flatten();
        let mut others: Vec<Key> = keys.filter(|key| **key != own).cloned().collect();
        others.sort();
        others.dedup();
        others
    }

    /// Maintains the index, and requeues the other claimants of an id when a claim appears, changes or ends.
    pub(crate) fn listener(&self, queue: &WorkQueue<Bucket>) -> Listener<Bucket> {
        let (claims, queue) = (self.clone(), queue.clone());
        let wake = move |claims: &Self, bucket: &GarageBucket| {
            for (namespace, name) in claims.find_others(bucket) {
                queue.push(ObjectRef::new(&name).within(&namespace));
            }
        };
        Box::new(move |change| match change {
            Change::Applied { old: Some(old), new } if has_same_claim(old, new) => {
                // A corrected spec can turn a successor into an heir.
                if recorded_id(new).is_none() && old.metadata.generation != new.metadata.generation {
                    wake(&claims, new);
                }
            }
            Change::Applied { old, new } => {
                claims.replace(old.as_ref().unwrap_or(new), Some(new));
                if let Some(old) = old {
                    wake(&claims, old);
                }
                // The object is in the index now, or no longer refers to that id.
                claims.release_id(new);
                wake(&claims, new);
            }
            Change::Deleted { old } => {
                claims.replace(old, None);
                claims.release_id(old);
                claims.0.left.lock().remove(&uid(old));
                claims.0.waiting.lock().remove(&uid(old));
                wake(&claims, old);
            }
            Change::Stopped => claims.0.by_id.lock().clear(),
            Change::Ready => {}
        })
    }
}

fn has_same_claim(old: &GarageBucket, new: &GarageBucket) -> bool {
    recorded_id(old) == recorded_id(new)
        && wanted_id(old) == wanted_id(new)
        && old.metadata.deletion_timestamp == new.metadata.deletion_timestamp
}

/// Returns the object in `others` that holds the bucket that `bucket` records or wants to adopt, or `None` if no other
/// object holds it.
///
/// An object that only wants the id yields to every object that records it. Among those, the oldest living object holds
/// the bucket. If all are deleted, each removes the bucket itself, unless an older one retains it: the older object may
/// have left the bucket to this one, perhaps in another process.
pub(crate) fn holder<'a>(bucket: &GarageBucket, others: &'a [Arc<Bucket>]) -> Option<&'a Bucket> {
    let own = recorded_id(bucket);
    let id = own.or_else(|| wanted_id(bucket))?;
    let deleting = |b: &GarageBucket| b.metadata.deletion_timestamp.is_some();
    let age = |b: &GarageBucket| (b.metadata.creation_timestamp.clone(), key(b));
    let has = |other: &GarageBucket| {
        let older = age(other) < age(bucket);
        match (own.is_some(), deleting(bucket), deleting(other)) {
            (false, ..) => true,
            (true, false, other_goes) => older && !other_goes,
            (true, true, other_goes) => !other_goes || (older && retains(other)),
        }
    };
    others
        .iter()
        .map(Arc::as_ref)
        .filter(|other| {
            other.metadata.uid != bucket.metadata.uid && recorded_id(other) == Some(id) && has(other)
        })
        .min_by_key(|other| (deleting(other), age(other)))
}

/// Whether the bucket stays when the object is deleted.
pub(crate) fn retains(bucket: &GarageBucket) -> bool {
    !matches!(bucket.spec.deletion_policy, None | Some(DeletionPolicy::Delete))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const ID: &str = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff";

    /// A bucket with this name and creation year. The name is also its uid.
    fn bucket(name: &str, year: u32, records: bool, deleting: bool) -> Arc<Bucket> {
        let mut object = json!({
            "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket",
            "metadata": {
                "name": name, "namespace": "team", "uid": name, "creationTimestamp": format!("{year}-01-01T00:00:00Z"),
            },
            "spec": { "clusterRef": { "name": "garage" }, "bucketId": ID },
        });
        if records {
            object["status"] = json!({ "bucketId": ID });
        }
        if deleting {
            object["metadata"]["deletionTimestamp"] = json!("2030-01-01T00:00:00Z");
        }
        Arc::new(serde_json::from_value(object).unwrap())
    }

    #[test]
    fn the_oldest_that_records_a_bucket_has_it_and_who_goes_leaves_it() {
        let (old, new) = (2020, 2025);
        for (own, other, has_it) in [
            // wanted only
            ((new, false, false), (old, true, false), false),
            ((old, false, false), (new, true, false), false),
            ((old, false, false), (new, true, true), false),
            ((old, false, false), (new, false, false), true),
            // both record it
            ((old, true, false), (new, true, false), true),
            ((new, true, false), (old, true, false), false),
            ((new, true, false), (old, true, true), true),
            ((old, true, true), (new, true, false), false),
            ((new, true, true), (old, true, false), false),
            // both go: each removes it, and the second finds it gone
            ((old, true, true), (new, true, true), true),
            ((new, true, true), (old, true, true), true),
            // made in the same second: by name
            ((old, true, false), (old, true, false), true),
            // the other only wants it
            ((new, true, true), (old, false, false), true),
        ] {
            let mine = bucket("a", own.0, own.1, own.2);
            let theirs = bucket("b", other.0, other.1, other.2);
            let holder = holder(&mine, std::slice::from_ref(&theirs)).map(|b| b.name_any());
            assert_eq!(holder.is_none(), has_it, "{own:?} {other:?}: {holder:?}");
        }
    }

    #[test]
    fn of_two_that_go_an_older_one_that_retains_the_bucket_keeps_it() {
        let retained = |b: Arc<Bucket>| {
            let mut b = Bucket::clone(&b);
            b.spec.deletion_policy = Some(DeletionPolicy::Retain);
            Arc::new(b)
        };
        let (old, new) = (bucket("a", 2020, true, true), bucket("b", 2025, true, true));
        assert!(holder(&new, &[retained(old.clone())]).is_some());
        assert!(holder(&old, &[retained(new)]).is_none(), "the older one decides");
    }

    #[test]
    fn of_three_exactly_one_has_it_whoever_goes() {
        for going in 0..8_u32 {
            let all: Vec<_> = (0..3_u32)
                .map(|n| bucket(&format!("b{n}"), 2020, true, going & (1 << n) != 0))
                .collect();
            let having: Vec<_> = all.iter().filter(|b| holder(b, &all).is_none()).collect();
            // If all go, each removes it.
            let expected = if going == 7 { 3 } else { 1 };
            assert_eq!(having.len(), expected, "{going:03b}: {having:?}");
        }
    }

    #[test]
    fn the_index_knows_who_is_about_an_id_and_wakes_the_others() {
        let claims = Claims::default();
        let queue = WorkQueue::<Bucket>::default();
        let tell = claims.listener(&queue);
        let (one, two) = (
            bucket("one", 2020, true, false),
            bucket("two", 2021, false, false),
        );
        tell(&Change::Applied {
            old: None,
            new: one.clone(),
        });
        assert_eq!(claims.find_others(&one), []);
        tell(&Change::Applied {
            old: None,
            new: two.clone(),
        });
        assert_eq!(claims.find_others(&one), [("team".to_owned(), "two".to_owned())]);
        assert_eq!(claims.find_others(&two), [("team".to_owned(), "one".to_owned())]);
        let recorded = bucket("two", 2021, true, false);
        tell(&Change::Applied {
            old: Some(two),
            new: recorded.clone(),
        });
        assert_eq!(
            claims.find_others(&one).len(),
            1,
            "once, though it asks for it and records it"
        );
        tell(&Change::Deleted { old: recorded });
        assert_eq!(claims.find_others(&one), []);
        tell(&Change::Stopped);
        assert!(claims.0.by_id.lock().is_empty());
    }

    #[test]
    fn who_is_about_to_record_an_id_keeps_others_from_it_until_that_shows() {
        let claims = Claims::default();
        let tell = claims.listener(&WorkQueue::default());
        let (one, two) = (
            bucket("one", 2020, false, false),
            bucket("two", 2021, false, false),
        );
        let all = |_: &Key| true;
        assert_eq!(claims.reserve_id(&one, ID, all), None);
        assert_eq!(
            claims.reserve_id(&one, ID, all),
            None,
            "its own note is no hindrance"
        );
        let first = Some(("team".to_owned(), "one".to_owned()));
        assert_eq!(claims.reserve_id(&two, ID, all), first);
        // what does not concern the id, such as an annotation, changes nothing
        tell(&Change::Applied {
            old: Some(one.clone()),
            new: one.clone(),
        });
        assert_eq!(claims.reserve_id(&two, ID, all), first);
        tell(&Change::Applied {
            old: Some(one),
            new: bucket("one", 2020, true, false),
        });
        assert_eq!(
            claims.reserve_id(&two, ID, all),
            None,
            "the index says it from now on"
        );
    }

    #[test]
    fn a_note_that_does_not_count_keeps_no_object_from_an_id() {
        let claims = Claims::default();
        let (one, two) = (
            bucket("one", 2020, false, false),
            bucket("two", 2021, false, false),
        );
        let none = |_: &Key| false;
        assert_eq!(claims.reserve_id(&one, ID, none), None);
        assert_eq!(claims.reserve_id(&two, ID, none), None);
        claims.release_id(&one);
        claims.release_id(&two);
        assert!(claims.0.reserved.lock().is_empty());
    }

    #[test]
    fn of_two_that_go_one_leaves_the_bucket_and_never_both() {
        for first in [0, 1] {
            let claims = Claims::default();
            let all = [bucket("one", 2020, true, true), bucket("two", 2021, true, true)];
            // the cache lags, so the first object to ask sees the other one as alive
            let leaves = |who: usize, other: &str| {
                let has_left = |gone: &dyn Fn(&GarageBucket) -> bool| {
                    all.iter()
                        .any(|b| b.name_any() == other && gone(b))
                        .then(|| other.to_owned())
                };
                claims.choose_heir(&all[who], |gone| match has_left(gone) {
                    Some(_) => None,
                    None => Some(other.to_owned()),
                })
            };
            let names = ["one", "two"];
            let second = 1 - first;
            assert_eq!(leaves(first, names[second]).as_deref(), Some(names[second]));
            assert_eq!(leaves(second, names[first]), None, "it is the last one");
            assert_eq!(
                leaves(first, names[second]).as_deref(),
                Some(names[second]),
                "for good"
            );
        }
    }

    #[test]
    fn a_claimant_stays_in_the_index_while_its_claim_changes() {
        let claimant = |name: &str, deleted: Option<&str>| {
            let object = serde_json::json!({
                "metadata": {"namespace": "web", "name": name, "deletionTimestamp": deleted},
                "spec": {"clusterRef": {"name": "garage"}}, "status": {"bucketId": "ab".repeat(32)},
            });
            Arc::new(serde_json::from_value::<Bucket>(object).unwrap())
        };
        let (old, new) = (claimant("a", None), claimant("a", Some("2026-01-01T00:00:00Z")));
        let (claims, rival) = (Claims::default(), claimant("b", None));
        let listener = claims.listener(&WorkQueue::default());
        listener(&Change::Applied {
            old: None,
            new: old.clone(),
        });
        let change = Change::Applied { old: Some(old), new };
        let writer = std::thread::spawn(move || (0..20_000).for_each(|_| listener(&change)));
        while !writer.is_finished() {
            assert_eq!(claims.find_others(&rival).len(), 1);
        }
    }
}
