//! Holds the earlier aliases of a renamed bucket until its website has left them. Another tenant could take a free alias, and
//! the website's host would serve that tenant's pages. A new process starts the wait again.

use std::{collections::BTreeMap, time::Duration};

use reconcile_kit::{PerObject, cache::Handle};
use routewright_crds::GarageBucket;
use tokio::time::Instant;

use super::{Work, alias_moves::waits_for};
use crate::facts::{
    Bucket,
    alias::{AliasUse, AliasUsers},
    metadata::{name_of, namespace_of},
    reference::non_empty,
};

/// The time that proxies get to follow a changed Ingress or HTTPRoute.
const DRAIN: Duration = Duration::from_secs(30);
/// The shortest interval between the runs of a bucket that holds an old alias.
const FIRST_RECHECK: Duration = Duration::from_secs(1);
/// The longest one.
const LAST_RECHECK: Duration = Duration::from_secs(35);
/// The most aliases that one run frees, so that the run stays within its limit of steps.
const MOST_FREED: usize = 16;

/// The old aliases of all buckets.
pub(crate) struct OldAliases {
    pub users: Box<dyn AliasUsers>,
    pub buckets: Handle<Bucket>,
    pub renames: PerObject<Rename>,
}

/// The old aliases of one bucket.
#[derive(Default)]
pub(crate) struct Rename {
    /// The time since which no object uses an alias.
    unused_since: BTreeMap<String, Instant>,
    /// The generation of the spec, and the time of its first run.
    edit: Option<(Option<i64>, Instant)>,
    recheck: Duration,
}

impl OldAliases {
    /// Lists the aliases that the next run must not remove.
    pub(super) fn list_held(&self, bucket: &GarageBucket, work: &Work) -> Vec<String> {
        let wanted = &work.wanted;
        let current = non_empty(&wanted.global_alias).unwrap_or(&wanted.name);
        let root_domain = wanted.web_root.as_deref().unwrap_or_default();
        let before = self
            .renames
            .with(&wanted.namespace, &wanted.name, &wanted.uid, std::mem::take)
            .unwrap_or_default();
        let generation = bucket.metadata.generation;
        let edited = before
            .edit
            .filter(|edit| edit.0 == generation)
            .map_or_else(Instant::now, |edit| edit.1);
        let mut recheck = LAST_RECHECK;
        let mut unused = BTreeMap::new();
        let mut held = Vec::new();
        for (index, alias) in work
            .known
            .aliases
            .iter()
            .filter(|alias| *alias != current)
            .enumerate()
        {
            let is_needed = match self.users.find_use(bucket, alias, root_domain) {
                AliasUse::NotExposed => false,
                AliasUse::Used => {
                    // A child mostly follows its spec at once, so the intervals start short and double.
                    recheck = recheck.min(edited.elapsed());
                    true
                }
                AliasUse::Unused if self.has_only_equal_heirs(bucket, alias) => false,
                AliasUse::Unused => {
                    let since = before
                        .unused_since
                        .get(alias)
                        .copied()
                        .unwrap_or_else(Instant::now);
                    unused.insert(alias.clone(), since);
                    recheck = recheck.min(DRAIN.saturating_sub(since.elapsed()));
                    since.elapsed() < DRAIN
                }
            };
            if is_needed || index - held.len() >= MOST_FREED {
                held.push(alias.clone());
            }
        }
        if unused.is_empty() && held.is_empty() {
            self.renames.remove(&wanted.namespace, &wanted.name);
        } else {
            let rename = Rename {
                unused_since: unused,
                edit: Some((generation, edited)),
                recheck,
            };
            self.renames
                .insert(&wanted.namespace, &wanted.name, &wanted.uid, rename);
        }
        held
    }

    /// Returns the time until a held alias may be free.
    pub(super) fn find_recheck(&self, bucket: &GarageBucket) -> Duration {
        let meta = &bucket.metadata;
        let uid = meta.uid.as_deref().unwrap_or_default();
        let recheck = self
            .renames
            .with(namespace_of(meta), name_of(meta), uid, |rename| rename.recheck);
        recheck.unwrap_or(LAST_RECHECK).max(FIRST_RECHECK)
    }

    /// Whether some object waits for the alias, and a proxy that is behind would serve each such object as it asks.
    fn has_only_equal_heirs(&self, bucket: &GarageBucket, alias: &str) -> bool {
        let heirs = self.buckets.store().filter(|other| waits_for(other, alias));
        !heirs.is_empty()
            && heirs
                .iter()
                .all(|heir| has_equal_ingress(bucket, heir) == Some(true))
    }
}

/// An Ingress rewrites no host, so its hosts go with the alias. Its class, metadata and backend can hold a login.
fn has_equal_ingress(one: &GarageBucket, other: &GarageBucket) -> Option<bool> {
    let (own, theirs) = (
        one.spec.website_exposure.as_ref()?,
        other.spec.website_exposure.as_ref()?,
    );
    let (ingress, their_ingress) = (own.ingress.as_ref()?, theirs.ingress.as_ref()?);
    Some(
        one.metadata.namespace == other.metadata.namespace
            && own.backend_ref == theirs.backend_ref
            && ingress.ingress_class_name == their_ingress.ingress_class_name
            && ingress.labels == their_ingress.labels
            && ingress.annotations == their_ingress.annotations,
    )
}
