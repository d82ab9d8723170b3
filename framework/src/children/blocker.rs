//! Watches an object that has the name of a child, so that the child is created within seconds of its deletion. The object
//! is foreign, or terminating and in no cache. Beyond [`MAX_WATCHES`], only the slow requeue notices. Writes nothing.

use std::{collections::HashMap, sync::Arc, time::Duration};

use futures::{StreamExt, TryStreamExt};
use kube::{
    Api, Client,
    core::{DynamicObject, ObjectMeta, PartialObjectMeta},
    runtime::watcher,
};
use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;

use super::memory::ChildKey;
use crate::cache::Child;
use crate::cache::pacing::{Pulse, paced};
use crate::error::classify;

/// How many names are watched at the most.
pub const MAX_WATCHES: usize = 256;

/// Called with the owner's namespace and name when the object in the way changed or went.
pub type Wake = Arc<dyn Fn(&str, &str) + Send + Sync>;

/// The watches of one controller.
#[derive(Clone)]
pub struct Blockers {
    client: Client,
    wake: Wake,
    watched: Arc<Mutex<HashMap<ChildKey, Watched>>>,
}

/// The object that has the name; `None` while it is unknown.
type Seen = Arc<Mutex<Option<Arc<Child>>>>;

struct Watched {
    seen: Seen,
    _task: AbortOnDropHandle<()>,
}

fn record_seen(seen: &Seen, meta: Option<&ObjectMeta>) {
    *seen.lock() = meta.map(|meta| Arc::new(Child::of_metadata(ownership_metadata(meta))));
}

impl Blockers {
    /// Creates an empty set of watches. `wake` must only enqueue.
    pub fn new(client: Client, wake: Wake) -> Self {
        Self {
            client,
            wake,
            watched: Arc::default(),
        }
    }

    /// Watches the object that has the name. Idempotent. `false`: there are [`MAX_WATCHES`] already, so that only a retry
    /// notices its end.
    pub(super) fn watch(&self, key: &ChildKey, live: &Child) -> bool {
        let mut watched = self.watched.lock();
        if watched.contains_key(key) {
            return true;
        }
        if watched.len() >= MAX_WATCHES {
            return false;
        }
        let seen = Seen::default();
        record_seen(&seen, Some(&live.to_metadata()));
        let task = tokio::spawn(watch_name(
            self.client.clone(),
            key.clone(),
            Arc::clone(&self.wake),
            Arc::clone(&seen),
        ));
        let task = AbortOnDropHandle::new(task);
        watched.insert(key.clone(), Watched { seen, _task: task });
        true
    }

    /// Returns the object known to have the name. While its watch works, the caller need not ask the API server again.
    pub(super) fn seen(&self, key: &ChildKey) -> Option<Arc<Child>> {
        self.watched.lock().get(key)?.seen.lock().clone()
    }

    /// Stops the watch once no foreign object has the name. Idempotent.
    pub(super) fn release(&self, key: &ChildKey) {
        self.watched.lock().remove(key);
    }

    /// Releases the names of this owner that are not among these.
    pub(super) fn keep_wanted(&self, namespace: &str, owner: &str, is_wanted: impl Fn(&ChildKey) -> bool) {
        let mut watched = self.watched.lock();
        watched.retain(|key, _| key.namespace != namespace || key.owner != owner || is_wanted(key));
    }
}

/// Keeps the metadata that decides ownership. No other change needs a reconcile.
fn ownership_metadata(meta: &ObjectMeta) -> ObjectMeta {
    ObjectMeta {
        uid: meta.uid.clone(),
        owner_references: meta.owner_references.clone(),
        annotations: meta.annotations.clone(),
        deletion_timestamp: meta.deletion_timestamp.clone(),
        ..ObjectMeta::default()
    }
}

async fn watch_name(client: Client, key: ChildKey, wake: Wake, seen: Seen) {
    let client = paced(&client, false, &Pulse::default());
    let api: Api<PartialObjectMeta<DynamicObject>> =
        Api::namespaced_with(client, &key.namespace, &key.kind.api_resource());
    let config = watcher::Config::default().fields(&format!("metadata.name={}", key.name));
    let wake = || wake(&key.namespace, &key.owner);
    let first = seen.lock().clone();
    let mut known = first.map(|child| child.to_metadata());
    let mut listed = false;
    let mut pause = Duration::from_secs(1);
    let mut events = watcher(api, config).boxed();
    loop {
        match events.try_next().await {
            Ok(Some(watcher::Event::Apply(o) | watcher::Event::InitApply(o))) => {
                let now = ownership_metadata(&o.metadata);
                record_seen(&seen, Some(&now));
                if known.as_ref().is_some_and(|known| *known != now) {
                    wake();
                }
                known = Some(now);
                listed = true;
            }
            Ok(Some(watcher::Event::Delete(_))) => {
                known = None;
                record_seen(&seen, None);
                wake();
            }
            Ok(Some(watcher::Event::Init)) => listed = false,
            Ok(Some(watcher::Event::InitDone)) => {
                pause = Duration::from_secs(1);
                // Gone between the refusal and this list, or during a disconnection.
                if !listed {
                    known = None;
                    record_seen(&seen, None);
                    wake();
                }
            }
            Ok(None) => return,
            Err(error) => {
                record_seen(&seen, None);
                tracing::debug!(kind = key.kind.kind, name = key.name, %error, "watch on a foreign object");
                let asked = match &error {
                    watcher::Error::InitialListFailed(error) | watcher::Error::WatchStartFailed(error) => {
                        classify(error).0.least_pause()
                    }
                    _ => Duration::ZERO,
                };
                tokio::time::sleep(pause.max(asked)).await;
                pause = (pause * 2).min(Duration::from_secs(60));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kind::ApiKind;

    #[tokio::test(start_paused = true)]
    async fn watches_are_bounded_and_end_with_the_wish_for_the_name() {
        let client = fake_apiserver::ApiServer::new().client();
        let blockers = Blockers::new(client, Arc::new(|_, _| {}));
        let key = |name: usize, owner: &str| ChildKey {
            kind: ApiKind::new("", "v1", "ConfigMap", "configmaps"),
            namespace: "ns".into(),
            name: name.to_string(),
            owner: owner.into(),
        };
        let live = Child::default();
        for n in 0..MAX_WATCHES {
            assert!(blockers.watch(&key(n, "o"), &live));
        }
        assert!(
            !blockers.watch(&key(MAX_WATCHES, "o"), &live),
            "it says that it is full"
        );
        assert!(blockers.watch(&key(0, "o"), &live), "this one is watched");
        blockers.keep_wanted("ns", "another", |_| false);
        assert_eq!(blockers.watched.lock().len(), MAX_WATCHES);
        blockers.keep_wanted("ns", "o", |key| key.name == "7");
        assert_eq!(blockers.watched.lock().len(), 1);
        blockers.keep_wanted("ns", "o", |_| false);
        assert!(blockers.watched.lock().is_empty());
    }
}
