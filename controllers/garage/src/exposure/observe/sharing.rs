//! Finds buckets that expose the same hostname. Indexes the hostnames in their status and follows the changes of the bucket
//! cache. Sends no request.

use std::{collections::BTreeSet, sync::Arc};

use kube::runtime::reflector::ObjectRef;
use parking_lot::Mutex;
use reconcile_kit::{
    cache::{Change, Listener},
    run::WorkQueue,
};
use routewright_crds::GarageBucket;

use crate::facts::{
    Bucket,
    metadata::{name_of, namespace_of},
};

/// A bucket in the index. The order is by age; buckets of one second are ordered by name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct IndexedBucket {
    /// The creation time in seconds since 1970.
    created: i64,
    /// Namespace and name in one allocation. The space between them sorts before every character of a name.
    key: Box<str>,
}

impl IndexedBucket {
    fn of(bucket: &GarageBucket) -> Self {
        let metadata = &bucket.metadata;
        let created = metadata.creation_timestamp.as_ref();
        Self {
            created: created.map_or(i64::MAX, |at| at.0.as_second()),
            key: [namespace_of(metadata), name_of(metadata)].join(" ").into(),
        }
    }

    fn split_key(&self) -> (&str, &str) {
        self.key.split_once(' ').unwrap_or_default()
    }
}

/// A hostname that another bucket exposes too.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SharedHostname {
    pub hostname: String,
    /// Namespace of the older bucket; empty if only a child of another namespace is known.
    pub namespace: String,
    pub name: String,
}

impl SharedHostname {
    /// The message for a bucket of `namespace`. It does not name a bucket of another namespace: any hostname can be tried.
    pub fn describe(&self, namespace: &str) -> String {
        let (hostname, there, name) = (&self.hostname, &self.namespace, &self.name);
        if there == namespace {
            format!("{hostname} is also exposed by GarageBucket {there}/{name}, which is older")
        } else if there.is_empty() {
            format!("{hostname} is also exposed by a GarageBucket of another namespace")
        } else {
            format!("{hostname} is also exposed by an older GarageBucket of another namespace")
        }
    }
}

/// Pairs of hostname and bucket, the oldest bucket first. Most hostnames have one bucket, so a list for each would waste memory.
#[derive(Debug, Default)]
struct HostnameIndex(BTreeSet<(Box<str>, IndexedBucket)>);

impl HostnameIndex {
    /// Replaces the hostnames of a bucket. Returns the buckets to requeue: for each changed hostname the next younger one,
    /// because a message names only the next older one. So a change costs one reconcile per hostname.
    fn replace_hostnames(
        &mut self,
        bucket: &IndexedBucket,
        old: &[String],
        new: &[String],
    ) -> Vec<IndexedBucket> {
        let mut concerned = Vec::new();
        for host in old.iter().chain(new) {
            let entry = (host.as_str().into(), bucket.clone());
            let has_changed = match new.contains(host) {
                true => !old.contains(host) && self.0.insert(entry.clone()),
                false => self.0.remove(&entry),
            };
            if has_changed
                && let Some((other_host, younger)) = self.0.range(&entry..).find(|other| **other != entry)
                && **other_host == **host
            {
                concerned.push(younger.clone());
            }
        }
        concerned.sort();
        concerned.dedup();
        concerned
    }

    /// Returns the next older bucket for each of these hostnames that has one.
    fn find_older(&self, bucket: &IndexedBucket, hostnames: &[String]) -> Vec<SharedHostname> {
        let shared = |host: &String| {
            let entry = (Box::from(host.as_str()), bucket.clone());
            let (other_host, older) = self.0.range(..entry).next_back()?;
            let (namespace, name) = older.split_key();
            (**other_host == **host).then(|| SharedHostname {
                hostname: host.clone(),
                namespace: namespace.to_owned(),
                name: name.to_owned(),
            })
        };
        hostnames.iter().filter_map(shared).collect()
    }
}

/// The hostnames that a bucket's status says are exposed or redirected.
fn read_exposed_hostnames(bucket: &Bucket) -> Vec<String> {
    let status = bucket.status.as_ref();
    let served = status.and_then(|status| status.website_exposure.as_ref()?.hostnames.as_deref());
    [
        served.unwrap_or_default(),
        &bucket.extra.additions().shown_redirects,
    ]
    .concat()
}

/// The index of a process, shared by both controllers.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedIndex(Arc<Mutex<HostnameIndex>>);

impl SharedIndex {
    pub(crate) fn find_older(&self, bucket: &GarageBucket, hostnames: &[String]) -> Vec<SharedHostname> {
        self.0.lock().find_older(&IndexedBucket::of(bucket), hostnames)
    }

    /// Updates the index and enqueues the buckets that a change affects.
    pub(crate) fn follow(&self, queues: Vec<WorkQueue<Bucket>>) -> Listener<Bucket> {
        let this = self.clone();
        Box::new(move |change| {
            let (bucket, old, new) = match change {
                Change::Applied { old, new } => (
                    new,
                    old.as_deref().map(read_exposed_hostnames).unwrap_or_default(),
                    read_exposed_hostnames(new),
                ),
                Change::Deleted { old } => (old, read_exposed_hostnames(old), Vec::new()),
                Change::Ready => return,
                Change::Stopped => return this.0.lock().0.clear(),
            };
            if old == new {
                return;
            }
            let concerned = this
                .0
                .lock()
                .replace_hostnames(&IndexedBucket::of(bucket), &old, &new);
            for (namespace, name) in concerned.iter().map(IndexedBucket::split_key) {
                for queue in &queues {
                    queue.push(ObjectRef::new(name).within(namespace));
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::HashMap;

    fn at(created: i64, name: &str) -> IndexedBucket {
        IndexedBucket {
            created,
            key: format!("sites {name}").into(),
        }
    }

    fn hosts(words: &[&str]) -> Vec<String> {
        words.iter().map(|word| (*word).to_owned()).collect()
    }

    fn names(list: &[IndexedBucket]) -> Vec<&str> {
        list.iter().map(|one| one.split_key().1).collect()
    }

    #[test]
    fn the_younger_one_is_told_of_the_older_one_whichever_came_first_into_the_index() {
        let www = hosts(&["www.example.com"]);
        let (old, young) = (at(1, "old"), at(2, "young"));
        let mut index = HostnameIndex::default();
        // given: the younger bucket is exposed first
        assert_eq!(names(&index.replace_hostnames(&young, &[], &www)), [""; 0]);
        assert_eq!(index.find_older(&young, &www), []);
        // when: the older one follows, then: the younger one is reconciled and reports it
        assert_eq!(names(&index.replace_hostnames(&old, &[], &www)), ["young"]);
        assert_eq!(
            index.find_older(&young, &www)[0].describe("sites"),
            "www.example.com is also exposed by GarageBucket sites/old, which is older"
        );
        assert_eq!(index.find_older(&old, &www), []);
        // when: the older one gives the hostname up, then: the younger one is looked at again and is alone
        assert_eq!(names(&index.replace_hostnames(&old, &www, &[])), ["young"]);
        assert_eq!(index.find_older(&young, &www), []);
        index.replace_hostnames(&young, &www, &[]);
        assert!(
            index.0.is_empty(),
            "nothing is kept of hostnames that no bucket exposes"
        );
    }

    #[test]
    fn buckets_of_the_same_second_are_told_apart_by_name() {
        let www = hosts(&["www.example.com"]);
        let mut index = HostnameIndex::default();
        index.replace_hostnames(&at(1, "a"), &[], &www);
        index.replace_hostnames(&at(1, "b"), &[], &www);
        assert_eq!(index.find_older(&at(1, "a"), &www), []);
        assert_eq!(index.find_older(&at(1, "b"), &www)[0].name, "a");
    }

    proptest! {
        /// After any sequence of steps, every bucket whose message would change was enqueued.
        #[test]
        fn nobody_whose_word_changes_is_missed(steps in proptest::collection::vec((0_i64..5, 0_u8..8), 1..30)) {
            let all = hosts(&["a", "b", "c"]);
            let chosen = |bits: u8| -> Vec<String> {
                all.iter().enumerate().filter(|(i, _)| bits & (1 << i) != 0).map(|(_, h)| h.clone()).collect()
            };
            let mut index = HostnameIndex::default();
            let mut exposes: HashMap<i64, Vec<String>> = HashMap::new();
            for (who, bits) in steps {
                let list_shared = |index: &HostnameIndex, exposes: &HashMap<i64, Vec<String>>| -> HashMap<i64, Vec<SharedHostname>> {
                    (0..5).map(|b| {
                        let own = exposes.get(&b).cloned().unwrap_or_default();
                        (b, index.find_older(&at(b, &b.to_string()), &own))
                    }).collect()
                };
                let before = list_shared(&index, &exposes);
                let (old, new) = (exposes.get(&who).cloned().unwrap_or_default(), chosen(bits));
                let again = index.replace_hostnames(&at(who, &who.to_string()), &old, &new);
                exposes.insert(who, new);
                let after = list_shared(&index, &exposes);
                for b in (0..5).filter(|b| *b != who && before[b] != after[b]) {
                    prop_assert!(again.contains(&at(b, &b.to_string())), "{} was missed", b);
                }
            }
        }
    }
}
