//! The objects of one cache, indexed by namespace and name. Knows nothing of watches, completeness or listeners.

use std::{
    hash::{Hash, Hasher},
    sync::Arc,
};

use indexmap::{Equivalent, IndexSet};
use kube::Resource;
use parking_lot::RwLock;

/// A namespace, which cluster-scoped kinds lack, and a name.
#[derive(PartialEq, Eq, Hash)]
struct NameRef<'a>(Option<&'a str>, &'a str);

/// An object that is its own key, so the index holds no copy of a name.
#[derive(Debug)]
struct Named<K>(Arc<K>);

impl<K: Resource> Named<K> {
    fn name(&self) -> NameRef<'_> {
        let meta = self.0.meta();
        NameRef(
            meta.namespace.as_deref(),
            meta.name.as_deref().unwrap_or_default(),
        )
    }
}

impl<K: Resource> Hash for Named<K> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name().hash(state);
    }
}

impl<K: Resource> PartialEq for Named<K> {
    fn eq(&self, other: &Self) -> bool {
        self.name() == other.name()
    }
}

impl<K: Resource> Eq for Named<K> {}

impl<K: Resource> Equivalent<Named<K>> for NameRef<'_> {
    fn equivalent(&self, object: &Named<K>) -> bool {
        *self == object.name()
    }
}

/// Holds at most one object per namespace and name.
#[derive(Debug)]
pub(super) struct ObjectSet<K>(RwLock<IndexSet<Named<K>>>);

impl<K: Resource> ObjectSet<K> {
    pub(super) fn new() -> Self {
        Self(RwLock::default())
    }

    pub(super) fn get(&self, namespace: Option<&str>, name: &str) -> Option<Arc<K>> {
        let objects = self.0.read();
        Some(Arc::clone(&objects.get(&NameRef(namespace, name))?.0))
    }

    /// Returns the objects that match. `wanted` runs under the lock.
    pub(super) fn filter(&self, wanted: impl Fn(&K) -> bool) -> Vec<Arc<K>> {
        let objects = self.0.read();
        let found = objects.iter().filter(|object| wanted(&object.0));
        found.map(|object| Arc::clone(&object.0)).collect()
    }

    pub(super) fn len(&self) -> usize {
        self.0.read().len()
    }

    /// Adds or replaces objects. A reader sees all of them or none.
    pub(super) fn insert_all(&self, new: impl IntoIterator<Item = Arc<K>>) {
        let mut objects = self.0.write();
        for object in new {
            objects.replace(Named(object));
        }
    }

    pub(super) fn remove(&self, namespace: Option<&str>, name: &str) {
        self.0.write().swap_remove(&NameRef(namespace, name));
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::ConfigMap;

    use super::*;

    fn object(namespace: Option<&str>, uid: &str) -> Arc<ConfigMap> {
        let mut object = ConfigMap::default();
        object.metadata.namespace = namespace.map(str::to_owned);
        object.metadata.name = Some("same".to_owned());
        object.metadata.uid = Some(uid.to_owned());
        Arc::new(object)
    }

    #[test]
    fn a_name_finds_only_the_latest_object_of_its_own_namespace() {
        let objects = ObjectSet::<ConfigMap>::new();
        let uid = |namespace| objects.get(namespace, "same")?.metadata.uid.clone();
        objects.insert_all([object(Some("a"), "1"), object(None, "2"), object(Some("a"), "3")]);
        assert_eq!(objects.len(), 2);
        assert_eq!(
            [uid(Some("a")), uid(None), uid(Some("b"))],
            [Some("3".to_owned()), Some("2".to_owned()), None]
        );
        objects.remove(Some("a"), "same");
        assert_eq!([uid(Some("a")), uid(None)], [None, Some("2".to_owned())]);
    }
}
