//! State per reconciled object. Knows nothing of the state's meaning.
//!
//! ```
//! let attempts = reconcile_kit::PerObject::<u32>::default();
//! attempts.update("shop", "home", "uid-1", |count| *count += 1);
//! assert_eq!(attempts.with("shop", "home", "uid-1", |count| *count), Some(1));
//! // A recreated object starts afresh.
//! assert_eq!(attempts.with("shop", "home", "uid-2", |count| *count), None);
//! ```

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;

/// The uid and the value, by namespace and then by name, so that a lookup builds no key.
type Namespaces<T> = HashMap<Box<str>, HashMap<Box<str>, (Box<str>, T)>>;

/// One value per object. Clones share the values. The closures run under a lock, so they must not use the same map.
///
/// Take it from [`Context::per_object`](crate::Context::per_object), and each value is dropped with its object.
#[derive(Debug)]
pub struct PerObject<T>(Arc<Mutex<Namespaces<T>>>);

impl<T> Default for PerObject<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T> Clone for PerObject<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> PerObject<T> {
    /// Reads or changes the value of an object, if it has one.
    pub fn with<R>(
        &self,
        namespace: &str,
        name: &str,
        uid: &str,
        visit: impl FnOnce(&mut T) -> R,
    ) -> Option<R> {
        find(&mut self.0.lock(), namespace, name, uid).map(visit)
    }

    /// Changes the value of an object, starting from the default.
    pub fn update<R>(&self, namespace: &str, name: &str, uid: &str, change: impl FnOnce(&mut T) -> R) -> R
    where
        T: Default,
    {
        let mut all = self.0.lock();
        if let Some(value) = find(&mut all, namespace, name, uid) {
            return change(value);
        }
        let slot = all.entry(namespace.into()).or_default().entry(name.into());
        change(&mut slot.insert_entry((uid.into(), T::default())).into_mut().1)
    }

    /// Replaces the value under this name.
    pub fn insert(&self, namespace: &str, name: &str, uid: &str, value: T) {
        let mut all = self.0.lock();
        all.entry(namespace.into())
            .or_default()
            .insert(name.into(), (uid.into(), value));
    }

    /// Drops the value under this name, whatever its uid.
    pub fn remove(&self, namespace: &str, name: &str) {
        self.remove_if(namespace, name, |_, _| true);
    }

    /// Drops the value under this name if `is_obsolete(uid, value)`, in one step.
    pub fn remove_if(&self, namespace: &str, name: &str, is_obsolete: impl FnOnce(&str, &mut T) -> bool) {
        let mut all = self.0.lock();
        if let Some(names) = all.get_mut(namespace)
            && names
                .get_mut(name)
                .is_some_and(|(uid, value)| is_obsolete(uid, value))
            && names.remove(name).is_some()
            && names.is_empty()
        {
            all.remove(namespace);
        }
    }

    /// Keeps only the values for which `keep` holds.
    pub fn retain(&self, keep: impl Fn(&T) -> bool) {
        self.0.lock().retain(|_, names| {
            names.retain(|_, (_, value)| keep(value));
            !names.is_empty()
        });
    }

    /// Counts the objects that have a value.
    pub fn count(&self) -> usize {
        self.0.lock().values().map(HashMap::len).sum()
    }
}

fn find<'a, T>(all: &'a mut Namespaces<T>, namespace: &str, name: &str, uid: &str) -> Option<&'a mut T> {
    let (known, value) = all.get_mut(namespace)?.get_mut(name)?;
    (**known == *uid).then_some(value)
}
