//! Holds the earlier aliases of a renamed bucket until its website has left them. Another tenant could take a free alias, and
//! the website's host would serve that tenant's pages. A new process starts the wait again.

use std::{collections::BTreeMap, time::Duration};

use reconcile_kit::PerObject;
use routewright_crds::GarageBucket;
use tokio::time::Instant;

use super::Work;
use crate::facts::{
    alias::{AliasUse, AliasUsers},
    reference::non_empty,
};

/// The time that proxies get to follow a changed Ingress or HTTPRoute.
const DRAIN: Duration = Duration::from_secs(30);
/// The interval between the runs of a bucket that holds an old alias. With its jitter it is still longer than [`DRAIN`].
pub(super) const RECHECK: Duration = Duration::from_secs(35);
/// The most aliases that one run frees, so that the run stays within its limit of steps.
const MOST_FREED: usize = 16;

/// The old aliases of all buckets.
pub(crate) struct OldAliases {
    pub users: Box<dyn AliasUsers>,
    /// The time since which no object uses an alias.
    pub unused_since: PerObject<BTreeMap<String, Instant>>,
}

impl OldAliases {
    /// Lists the aliases that the next run must not remove.
    pub(super) fn list_held(&self, bucket: &GarageBucket, work: &Work) -> Vec<String> {
        let wanted = &work.wanted;
        let current = non_empty(&wanted.global_alias).unwrap_or(&wanted.name);
        let root_domain = wanted.web_root.as_deref().unwrap_or_default();
        let before = self
            .unused_since
            .with(&wanted.namespace, &wanted.name, &wanted.uid, std::mem::take)
            .unwrap_or_default();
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
                AliasUse::Used => true,
                AliasUse::Unused => {
                    let since = before.get(alias).copied().unwrap_or_else(Instant::now);
                    unused.insert(alias.clone(), since);
                    since.elapsed() < DRAIN
                }
            };
            if is_needed || index - held.len() >= MOST_FREED {
                held.push(alias.clone());
            }
        }
        if unused.is_empty() {
            self.unused_since.remove(&wanted.namespace, &wanted.name);
        } else {
            self.unused_since
                .insert(&wanted.namespace, &wanted.name, &wanted.uid, unused);
        }
        held
    }
}
