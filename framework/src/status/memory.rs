//! Remembers status writes until the cache shows them, so that a lagging cache causes no second write. Sends no request.

use std::{sync::Arc, time::Duration};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition as MetaCondition;
use kube::{Resource, core::ObjectMeta};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{change::LiveStatus, overwrites::Overwrites};
use crate::cache::{Change, Listener};
use crate::per_object::PerObject;
use crate::request::{ObjectId, is_older};

/// The status writes that the cache does not show yet. Controllers with the same contract share one memory.
#[derive(Clone, Debug, Default)]
pub struct StatusMemory {
    writes: PerObject<Box<PackedWrite>>,
    /// When expired writes were last dropped.
    swept: Arc<Mutex<Option<Instant>>>,
    pub(super) overwrites: Overwrites,
}

/// A write that never shows up in the cache is believed for this long: after a restore of the cluster the versions of
/// objects stay older.
const BELIEVED: Duration = Duration::from_secs(30);

/// The least time between two searches for expired writes.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);

/// A write with its fields as text: during a burst, thousands are in memory.
#[derive(Debug)]
struct PackedWrite {
    at: Instant,
    /// The resourceVersion that the write found.
    from: String,
    version: String,
    conditions: Box<[MetaCondition]>,
    fields: Box<[(&'static str, Box<str>)]>,
}

impl StatusMemory {
    /// Records a write that took the object from one resourceVersion to another.
    pub(super) fn record_write(&self, id: ObjectId<'_>, (from, version): (&str, &str), live: LiveStatus) {
        let fields = live.fields.iter().map(|(name, v)| (*name, v.to_string().into()));
        let write = PackedWrite {
            at: Instant::now(),
            from: from.to_owned(),
            version: version.to_owned(),
            conditions: live.conditions.into(),
            fields: fields.collect(),
        };
        let mut swept = self.swept.lock();
        if swept.is_none_or(|at| at.elapsed() >= SWEEP_INTERVAL) {
            *swept = Some(write.at);
            self.writes.retain(|write| write.at.elapsed() <= BELIEVED);
        }
        self.writes.insert(id.namespace, id.name, id.uid, Box::new(write));
    }

    /// Returns the resourceVersion and the status after our last write, if the `cached` version is older.
    pub(super) fn recall(&self, id: ObjectId<'_>, cached: &str) -> Option<(String, LiveStatus)> {
        let mut pending = None;
        self.writes.remove_if(id.namespace, id.name, |uid, write| {
            if uid == id.uid && is_older(cached, &write.version) && write.at.elapsed() <= BELIEVED {
                let parse = |(name, text): &(_, Box<str>)| (*name, text.parse().unwrap_or_default());
                let live = LiveStatus {
                    conditions: write.conditions.to_vec(),
                    fields: write.fields.iter().map(parse).collect(),
                };
                pending = Some((write.version.clone(), live));
            }
            pending.is_none()
        });
        pending
    }

    /// Whether an object came from one version to another by our own write and nothing else.
    fn is_echo(&self, old: &ObjectMeta, new: &ObjectMeta) -> bool {
        let is_ours = ObjectId::of(new).find(&self.writes, |write| {
            old.resource_version.as_ref() == Some(&write.from)
                && new.resource_version.as_ref() == Some(&write.version)
        });
        is_ours == Some(true)
    }

    /// Hides our own status writes from a listener. A write whose answer comes after its event still triggers.
    pub fn without_echoes<K>(&self, listener: Listener<K>) -> Listener<K>
    where
        K: Resource + Send + Sync + 'static,
    {
        let memory = self.clone();
        Box::new(move |change| match change {
            Change::Applied { old: Some(old), new } if memory.is_echo(old.meta(), new.meta()) => {}
            change => listener(change),
        })
    }

    pub(super) fn forget(&self, namespace: &str, name: &str) {
        self.writes.remove(namespace, name);
        self.overwrites.forget(namespace, name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::api::core::v1::ConfigMap;
    use std::sync::atomic::{AtomicUsize, Ordering};

    fn id<'a>(name: &'a str, uid: &'a str) -> ObjectId<'a> {
        ObjectId {
            namespace: "ns",
            name,
            uid,
            generation: None,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_own_write_counts_until_the_cache_shows_it_or_time_is_up() {
        let memory = StatusMemory::default();
        memory.record_write(id("n", "u"), ("9", "10"), LiveStatus::default());
        assert!(memory.recall(id("n", "u"), "9").is_some());
        assert!(memory.recall(id("n", "u"), "10").is_none());
        memory.record_write(id("n", "u"), ("9", "10"), LiveStatus::default());
        assert!(memory.recall(id("n", "another"), "9").is_none());
        assert!(
            memory.recall(id("n", "u"), "9").is_none(),
            "forgotten with the other object"
        );
        memory.record_write(id("n", "u"), ("9", "10"), LiveStatus::default());
        tokio::time::advance(BELIEVED + Duration::from_secs(1)).await;
        assert!(
            memory.recall(id("n", "u"), "9").is_none(),
            "a restored cluster counts from an earlier version"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_drops_the_expired_writes_of_other_objects() {
        let memory = StatusMemory::default();
        for name in ["expired", "recent", "new"] {
            tokio::time::advance(BELIEVED * 2 / 3).await;
            memory.record_write(id(name, "u"), ("9", "10"), LiveStatus::default());
        }
        assert_eq!(memory.writes.count(), 2);
        assert!(memory.recall(id("recent", "u"), "9").is_some());
    }

    #[tokio::test]
    async fn an_own_write_wakes_nobody_and_whatever_else_changed_does() {
        let memory = StatusMemory::default();
        let heard = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&heard);
        let listener = memory.without_echoes::<ConfigMap>(Box::new(move |_| {
            counted.fetch_add(1, Ordering::SeqCst);
        }));
        let object = |uid: &str, version: &str| {
            let mut object = ConfigMap::default();
            object.metadata.namespace = Some("ns".into());
            object.metadata.name = Some("n".into());
            object.metadata.uid = Some(uid.into());
            object.metadata.resource_version = Some(version.into());
            Arc::new(object)
        };
        let is_heard = |uid: &str, from: &str, to: &str| {
            heard.store(0, Ordering::SeqCst);
            listener(&Change::Applied {
                old: Some(object(uid, from)),
                new: object(uid, to),
            });
            heard.load(Ordering::SeqCst) == 1
        };
        assert!(is_heard("u", "9", "10"));
        memory.record_write(id("n", "u"), ("9", "10"), LiveStatus::default());
        assert!(!is_heard("u", "9", "10"));
        assert!(is_heard("u", "8", "10"), "another change came in between");
        assert!(is_heard("u", "9", "11") && is_heard("v", "9", "10"));
        listener(&Change::Deleted {
            old: object("u", "10"),
        });
        assert_eq!(heard.load(Ordering::SeqCst), 2);
    }
}
