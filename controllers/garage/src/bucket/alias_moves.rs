//! Enqueues an exposed bucket when another object gets its alias. The bucket may have lost the alias in Garage, and its host
//! would serve the other bucket until the next check for drift. Also enqueues the buckets that wait for an alias that becomes free.

use std::collections::BTreeSet;

use kube::ResourceExt as _;
use parking_lot::Mutex;
use reconcile_kit::{
    Object as _,
    cache::{Change, Handle, Listener},
    run::WorkQueue,
    status::condition::find,
};

use super::{ALIASES_ANNOTATION, FINALIZER, plan::READY};
use crate::facts::{
    Bucket,
    alias::TAKEN_REASON,
    metadata::{name_of, namespace_of},
    reference::{name_wanted_alias, non_empty},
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

/// Lists the aliases that Routewright holds for an object, or is about to bind.
fn list_recorded(bucket: &Bucket) -> impl Iterator<Item = &str> {
    let recorded = bucket
        .annotations()
        .get(ALIASES_ANNOTATION)
        .into_iter()
        .flat_map(|list| list.split(','));
    recorded.chain(read_alias(bucket))
}

/// Whether the clean-up has ended. Another finalizer can keep such an object.
fn is_released(bucket: &Bucket) -> bool {
    bucket.metadata.deletion_timestamp.is_some() && !bucket.finalizers().iter().any(|name| name == FINALIZER)
}

pub(super) fn waits_for(bucket: &Bucket, alias: &str) -> bool {
    name_wanted_alias(bucket) == alias && read_alias(bucket) != Some(alias)
}

fn is_refused(bucket: &Bucket) -> bool {
    find(bucket.conditions(), READY).is_some_and(|ready| ready.reason == TAKEN_REASON)
}

/// Returns the listener that wakes the heirs of an alias when it is freed, and its last holder when an heir appears.
pub(crate) fn on_alias_release(buckets: Handle<Bucket>, queue: WorkQueue<Bucket>) -> Listener<Bucket> {
    Box::new(move |change| {
        let (old, new) = match change {
            Change::Applied { old: Some(old), new } => (old, Some(new).filter(|new| !is_released(new))),
            Change::Deleted { old } => (old, None),
            _ => return,
        };
        for alias in list_recorded(old) {
            if !new.is_some_and(|new| list_recorded(new).any(|kept| kept == alias)) {
                queue.push_matching(&buckets.store(), |other| waits_for(other, alias));
            }
        }
        if let Some(heir) = new.filter(|new| is_refused(new) && !is_refused(old)) {
            let alias = name_wanted_alias(heir);
            queue.push_matching(&buckets.store(), |other| {
                name_wanted_alias(other) != alias && list_recorded(other).any(|held| held == alias)
            });
        }
    })
}
