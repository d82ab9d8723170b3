//! The reading side of a cache. Distinguishes "absent" from "unknown", and never sends a request.

use std::{
    collections::HashMap,
    fmt::Debug,
    hash::Hash,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use kube::{Resource, core::ObjectMeta};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;

use super::{
    decode::DecodeFailure,
    health::{Problem, SourceStatus},
    objects::ObjectSet,
    scope::Scope,
};

/// A resource type that a cache can hold.
pub trait Cached:
    Resource<DynamicType: Clone + Debug + Eq + Hash + Send + Sync + Unpin + 'static>
    + Clone
    + Debug
    + DeserializeOwned
    + Send
    + Sync
    + 'static
{
}

impl<K> Cached for K where
    K: Resource<DynamicType: Clone + Debug + Eq + Hash + Send + Sync + Unpin + 'static>
        + Clone
        + Debug
        + DeserializeOwned
        + Send
        + Sync
        + 'static
{
}

/// The result of looking up one object. Only `Absent` allows the conclusion that the object does not exist.
///
/// ```no_run
/// # use reconcile_kit::cache::{Found, Handle};
/// # use k8s_openapi::api::core::v1::ConfigMap;
/// # fn example(maps: &Handle<ConfigMap>) -> String {
/// match maps.find("shop", "settings") {
///     Found::Present(map) => format!("{} keys", map.data.iter().flatten().count()),
///     Found::Absent => "create the ConfigMap".to_owned(),
///     Found::NotWatched => "the operator does not watch the namespace shop".to_owned(),
///     Found::NotPermitted(problem) => format!("the operator may not read it: {}", problem.message),
///     Found::NotDecodable { error, .. } => format!("it does not fit its type: {error}"),
///     Found::Unknown => "not yet known, try again".to_owned(),
/// }
/// # }
/// ```
#[derive(Clone, Debug)]
pub enum Found<K> {
    /// The object is in the cache.
    Present(Arc<K>),
    /// The list of its namespace is complete, and the object is not in it.
    Absent,
    /// The scope of the watch leaves its namespace out: the cache never knows.
    NotWatched,
    /// The API server refuses to list or watch its namespace.
    NotPermitted(Problem),
    /// The object exists and does not fit its type.
    NotDecodable {
        /// The field and the reason of the decoding error.
        error: String,
        /// The last version that fitted, if this start has seen one.
        last: Option<Arc<K>>,
    },
    /// The watch does not run, or its first list is not complete.
    Unknown,
}

impl<K> Found<K> {
    /// Falls back to the last decodable version of an undecodable object.
    #[must_use]
    pub fn or_last(self) -> Self {
        match self {
            Self::NotDecodable {
                last: Some(object), ..
            } => Self::Present(object),
            found => found,
        }
    }
}

/// The extent to which a cache covers one namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Coverage {
    /// An object that the cache lacks does not exist.
    Complete,
    /// The scope of the watch leaves the namespace out.
    NotWatched,
    /// The API server refuses to list or watch the namespace.
    NotPermitted(Problem),
    /// The watch does not run, or its first list is not complete.
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct ObjectName {
    pub(super) namespace: Option<String>,
    pub(super) name: String,
}

impl ObjectName {
    pub(super) fn of(meta: &ObjectMeta) -> Self {
        Self {
            namespace: meta.namespace.clone(),
            name: meta.name.clone().unwrap_or_default(),
        }
    }
}

/// The data of one start of a watch. No lock here is held while a listener runs.
#[derive(Debug)]
pub(super) struct Cache<K: Cached> {
    pub(super) store: ObjectSet<K>,
    pub(super) complete: AtomicBool,
    /// In the order of the scope.
    pub(super) sources: Mutex<Vec<SourceStatus>>,
    /// The most urgent problem of the sources.
    pub(super) problem: Mutex<Option<Problem>>,
    pub(super) undecodable: Mutex<HashMap<ObjectName, Box<DecodeFailure>>>,
}

impl<K: Cached> Cache<K> {
    /// Returns the decoding error of an object, if it has one.
    pub(super) fn decode_error(&self, namespace: Option<&str>, name: &str) -> Option<String> {
        let bad = self.undecodable.lock();
        if bad.is_empty() {
            return None;
        }
        let key = ObjectName {
            namespace: namespace.map(str::to_owned),
            name: name.to_owned(),
        };
        bad.get(&key).map(|bad| bad.error.clone())
    }
}

/// The cache of one start of a watch; empty if it is not running. Look it up anew instead of keeping it.
#[derive(Clone, Debug)]
pub struct Lookup<K: Cached> {
    pub(super) cache: Option<Arc<Cache<K>>>,
    pub(super) scope: Arc<Scope>,
}

impl<K: Cached> Lookup<K> {
    fn objects(&self) -> Option<&ObjectSet<K>> {
        self.cache.as_deref().map(|c| &c.store)
    }

    /// Whether the cache has synced. Refused namespaces may still be missing, see [`Lookup::coverage`].
    pub fn is_complete(&self) -> bool {
        self.cache
            .as_ref()
            .is_some_and(|c| c.complete.load(Ordering::Acquire))
    }

    /// The same cache if it is complete. Use it before [`Lookup::all`], [`Lookup::filter`] and [`Lookup::len`] where an
    /// incomplete cache must not look like an empty cluster.
    pub fn complete(self) -> Option<Self> {
        self.is_complete().then_some(self)
    }

    /// Returns how far the cache covers this namespace.
    pub fn coverage(&self, namespace: &str) -> Coverage {
        self.coverage_of(Some(namespace))
    }

    fn coverage_of(&self, namespace: Option<&str>) -> Coverage {
        let watched = match (&*self.scope, namespace) {
            (Scope::All, _) => true,
            (Scope::Namespaces(list), Some(namespace)) => list.iter().any(|n| n == namespace),
            (Scope::Namespaces(_), None) => false,
        };
        if !watched {
            return Coverage::NotWatched;
        }
        let Some(cache) = &self.cache else {
            return Coverage::Unknown;
        };
        let complete = cache.complete.load(Ordering::Acquire);
        let sources = cache.sources.lock();
        let source = sources
            .iter()
            .find(|s| s.namespace.is_none() || s.namespace.as_deref() == namespace);
        match source {
            Some(source) => match source.refusal() {
                Some(refusal) => Coverage::NotPermitted(refusal.clone()),
                None if complete && source.synced => Coverage::Complete,
                None => Coverage::Unknown,
            },
            None => Coverage::Unknown,
        }
    }

    /// Looks up an object; `namespace` is empty for cluster-scoped kinds.
    pub fn find(&self, namespace: &str, name: &str) -> Found<K> {
        let namespace = Some(namespace).filter(|n| !n.is_empty());
        let coverage = self.coverage_of(namespace);
        let cache = self.cache.as_ref();
        if let Some(cache) = cache.filter(|c| c.complete.load(Ordering::Acquire)) {
            let last = cache.store.get(namespace, name);
            if let Some(error) = cache.decode_error(namespace, name) {
                return Found::NotDecodable { error, last };
            }
            // A cached object stays visible after the permission is revoked.
            if let Some(object) = last {
                return Found::Present(object);
            }
        }
        match coverage {
            Coverage::Complete => Found::Absent,
            Coverage::NotWatched => Found::NotWatched,
            Coverage::NotPermitted(problem) => Found::NotPermitted(problem),
            Coverage::Unknown => Found::Unknown,
        }
    }

    /// A namespaced object.
    pub fn get(&self, namespace: &str, name: &str) -> Option<Arc<K>> {
        self.get_in(Some(namespace), name)
    }

    /// A cluster-scoped object.
    pub fn get_cluster(&self, name: &str) -> Option<Arc<K>> {
        self.get_in(None, name)
    }

    pub(crate) fn get_in(&self, namespace: Option<&str>, name: &str) -> Option<Arc<K>> {
        self.objects()?.get(namespace, name)
    }

    /// All objects, as they are now.
    pub fn all(&self) -> Vec<Arc<K>> {
        self.filter(|_| true)
    }

    /// Returns the objects that match. `wanted` runs under a lock and must be quick.
    pub fn filter(&self, wanted: impl Fn(&K) -> bool) -> Vec<Arc<K>> {
        self.objects().map(|s| s.filter(wanted)).unwrap_or_default()
    }

    /// Counts the objects.
    pub fn len(&self) -> usize {
        self.objects().map_or(0, ObjectSet::len)
    }

    /// Whether the cache is empty or the watch is stopped.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether the watch was running when this lookup was taken.
    pub(crate) fn is_running(&self) -> bool {
        self.cache.is_some()
    }
}
