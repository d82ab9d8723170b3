//! The certificates in Tyk's store, and the routes that need them. No key material is kept.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use crate::{
    objects::{Fingerprint, Key},
    verdict::CertificateUse,
};

#[derive(Debug, Default)]
pub(crate) struct CertificateRecords {
    /// `true`: known or trusted to be stored. `false`: known to be missing, which overrules a status.
    stored: BTreeMap<Arc<str>, bool>,
    /// The Secret and the chain that is stored under an id. The id covers only the leaf.
    chains: HashMap<Arc<str>, (Key, Fingerprint)>,
    by_route: HashMap<Key, BTreeSet<Arc<str>>>,
}

impl CertificateRecords {
    pub(crate) fn is_stored(&self, id: &str) -> Option<bool> {
        self.stored.get(id).copied()
    }

    /// Whether no stored certificate has a smaller id.
    pub(super) fn is_first(&self, id: &str) -> bool {
        let mut stored = self.stored.iter().filter(|(_, is_stored)| **is_stored);
        stored.next().is_some_and(|(first, _)| **first == *id)
    }

    /// Whether the Secret that supplied the stored chain now holds another chain for the same leaf. Another Secret's chain
    /// for that leaf counts as current: two Secrets must not keep replacing each other's chain.
    pub(crate) fn is_outdated(&self, id: &str, used: &CertificateUse) -> bool {
        let chain = self.chains.get(id);
        chain.is_some_and(|(secret, bundle)| *secret == used.secret && *bundle != used.certificate.bundle)
    }

    /// Records the stored chain. Unless the chain was just uploaded, it is a guess and replaces no earlier record.
    pub(crate) fn record_chain(&mut self, id: &Arc<str>, used: &CertificateUse, uploaded: bool) {
        let chain = (used.secret.clone(), used.certificate.bundle.clone());
        if uploaded || !self.chains.contains_key(id) {
            self.chains.insert(Arc::clone(id), chain);
        }
    }

    pub(super) fn record_stored(&mut self, id: &Arc<str>) {
        self.stored.insert(Arc::clone(id), true);
    }

    /// Returns the routes that need the missing certificate.
    pub(super) fn record_missing(&mut self, id: &Arc<str>) -> Vec<Key> {
        let routes = self.by_route.iter().filter(|(_, ids)| ids.contains(id));
        let routes: Vec<Key> = routes.map(|(route, _)| route.clone()).collect();
        if routes.is_empty() {
            self.forget(id);
        } else {
            // The chain stays: a removal may have failed, and then the old chain still has to be replaced.
            self.stored.insert(Arc::clone(id), false);
        }
        routes
    }

    /// Sets the certificates of a route. Forgets and returns those that no route needs now.
    pub(super) fn replace_ids(&mut self, route: &Key, ids: BTreeSet<Arc<str>>) -> BTreeSet<Arc<str>> {
        let mut unused = self.by_route.remove(route).unwrap_or_default();
        unused.retain(|id| !ids.contains(id) && !self.by_route.values().any(|other| other.contains(id)));
        unused.iter().for_each(|id| self.forget(id));
        if !ids.is_empty() {
            self.by_route.insert(route.clone(), ids);
        }
        unused
    }

    fn forget(&mut self, id: &str) {
        self.stored.remove(id);
        self.chains.remove(id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_forgotten_with_its_last_route() {
        let (mut records, a, b) = (
            CertificateRecords::default(),
            Key::new("n", "a"),
            Key::new("n", "b"),
        );
        records.replace_ids(&a, ["c".into()].into());
        records.replace_ids(&b, ["c".into()].into());
        records.record_stored(&"c".into());
        assert!(records.replace_ids(&a, BTreeSet::new()).is_empty());
        assert_eq!(records.is_stored("c"), Some(true));
        assert_eq!(records.replace_ids(&b, BTreeSet::new()).len(), 1);
        assert_eq!(records.is_stored("c"), None);
    }
}
