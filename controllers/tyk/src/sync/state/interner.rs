//! Keeps one copy of each id and owner, however many replicas of a gateway have a record of it.

use std::{
    borrow::Borrow,
    collections::HashSet,
    hash::Hash,
    sync::{Arc, LazyLock},
};

use parking_lot::Mutex;

use crate::translate::Owner;

static IDS: LazyLock<Mutex<Interner<str>>> = LazyLock::new(Mutex::default);
static OWNERS: LazyLock<Mutex<Interner<Owner>>> = LazyLock::new(Mutex::default);

/// A set of fewer values is never searched for unused ones.
const SMALL: usize = 64;

struct Interner<T: ?Sized> {
    values: HashSet<Arc<T>>,
    /// Unused values go when the set has this size, so it stays within twice the most values in use.
    prune_at: usize,
}

impl<T: ?Sized> Default for Interner<T> {
    fn default() -> Self {
        Self {
            values: HashSet::new(),
            prune_at: SMALL,
        }
    }
}

impl<T: ?Sized + Eq + Hash> Interner<T>
where
    Arc<T>: Borrow<T>,
{
    fn intern(&mut self, value: &T, copy: impl FnOnce() -> Arc<T>) -> Arc<T> {
        if let Some(known) = self.values.get(value) {
            return Arc::clone(known);
        }
        if self.values.len() >= self.prune_at {
            self.values.retain(|known| Arc::strong_count(known) > 1);
            self.prune_at = (2 * self.values.len()).max(SMALL);
        }
        let new = copy();
        self.values.insert(Arc::clone(&new));
        new
    }
}

pub(super) fn intern_id(id: &str) -> Arc<str> {
    IDS.lock().intern(id, || id.into())
}

pub(super) fn intern_owner(owner: &Owner) -> Arc<Owner> {
    OWNERS.lock().intern(owner, || Arc::new(owner.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_values_share_memory_and_unused_ones_go() {
        let mut interner = Interner::<str>::default();
        let kept = interner.intern("kept", || "kept".into());
        for n in 0..10_000 {
            interner.intern(&n.to_string(), || n.to_string().into());
        }
        assert!(Arc::ptr_eq(&kept, &interner.intern("kept", || "kept".into())));
        assert!(interner.values.len() <= SMALL);
    }
}
