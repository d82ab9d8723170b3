//! Enqueues an exposed bucket when another object gets its alias. The bucket may have lost the alias in Garage, and its host
//! would serve the other bucket until the next check for drift. Also enqueues the buckets that wait for the alias of a deleted one.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use reconcile_kit::{
    cache::{Change, Handle, Listener},
    run::WorkQueue,
};

use crate::facts::{
    Bucket,
    reference::{name_of, name_wanted_alias, namespace_of, non_empty},
};

/// An exposed bucket, ordered by its alias.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct AliasHolder {
    alias: Box<str>,
    namespace: Box<str>,
    name: Box<str>,
}

impl AliasHolder {
    fn of(bucket: &Bucket) -> Option<Self> {
        bucket.spec.website_exposure.as_ref()?;
        Some(Self {
            alias: read_alias(bucket)?.into(),
            namespace: namespace_of(&bucket.metadata).into(),
            name: name_of(&bucket.metadata).into(),
        })
    }
}

fn read_alias(bucket: &Bucket) -> Option<&str> {
    non_empty(&bucket.status.as_ref()?.global_alias)
}

/// Returns the listener for buckets. The same alias in another Garage costs one needless run.
pub(crate) fn on_alias_move(queue: WorkQueue<Bucket>) -> Listener<Bucket> {
    let holders = Mutex::new(BTreeSet::<AliasHolder>::new());
    Box::new(move |change| {
        let mut holders = holders.lock();
        if let Change::Applied { old: Some(old), .. } | Change::Deleted { old } = change
            && let Some(holder) = AliasHolder::of(old)
        {
            holders.remove(&holder);
        }
        match change {
            Change::Applied { old, new } => {
                if let Some(alias) =
                    read_alias(new).filter(|alias| old.as_deref().and_then(read_alias) != Some(alias))
                {
                    let first = AliasHolder {
                        alias: alias.into(),
                        ..AliasHolder::default()
                    };
                    for other in holders.range(first..).take_while(|other| *other.alias == *alias) {
                        queue.push_name(Some(&other.namespace), &other.name);
                    }
                }
                holders.extend(AliasHolder::of(new));
            }
            Change::Stopped => holders.clear(),
            Change::Deleted { .. } | Change::Ready => {}
        }
    })
}

/// Returns the listener that wakes the heirs of a deleted bucket, as after a rename of the object.
pub(crate) fn on_alias_release(buckets: Handle<Bucket>, queue: WorkQueue<Bucket>) -> Listener<Bucket> {
    Box::new(move |change| {
        if let Change::Deleted { old } = change
            && let Some(alias) = read_alias(old)
        {
            queue.push_matching(&buckets.store(), |other| {
                name_wanted_alias(other) == alias && read_alias(other) != Some(alias)
            });
        }
    })
}
