//! A copy of all verdicts of a model, for tests that compare two models or two moments.

use std::collections::BTreeMap;

use crate::{
    model::Model,
    objects::Key,
    verdict::{
        Changes, ClassVerdict, DefinitionVerdict, GatewayVerdict, ListenerSetVerdict, PolicyVerdict,
        RouteVerdict,
    },
};

/// Every answer of a model.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Snapshot {
    pub(super) classes: BTreeMap<String, ClassVerdict>,
    pub(super) gateways: BTreeMap<Key, GatewayVerdict>,
    pub(super) listener_sets: BTreeMap<Key, ListenerSetVerdict>,
    pub(super) routes: BTreeMap<Key, RouteVerdict>,
    pub(super) policies: BTreeMap<Key, PolicyVerdict>,
    pub(super) definitions: BTreeMap<Key, DefinitionVerdict>,
}

impl Snapshot {
    pub(super) fn of(model: &Model) -> Self {
        Self {
            classes: model.classes().map(|(k, v)| (k.to_owned(), v.clone())).collect(),
            gateways: model.gateways().map(|(k, v)| (k.clone(), v.clone())).collect(),
            listener_sets: model
                .listener_sets()
                .map(|(k, v)| (k.clone(), v.clone()))
                .collect(),
            routes: model.routes().map(|(k, v)| (k.clone(), v.clone())).collect(),
            policies: model.policies().map(|(k, v)| (k.clone(), v.clone())).collect(),
            definitions: model.definitions().map(|(k, v)| (k.clone(), v.clone())).collect(),
        }
    }

    /// Takes over the answers of a model; where they differed.
    pub(super) fn follow(&mut self, model: &Model) -> Changes {
        fn follow<'a, K, Q, V>(
            known: &mut BTreeMap<K, V>,
            now: impl Iterator<Item = (&'a Q, &'a V)>,
        ) -> std::collections::BTreeSet<K>
        where
            K: Ord + Clone + std::borrow::Borrow<Q>,
            Q: Ord + ToOwned<Owned = K> + ?Sized + 'a,
            V: PartialEq + Clone + 'a,
        {
            let now: BTreeMap<&Q, &V> = now.collect();
            let gone: Vec<K> = known
                .keys()
                .filter(|key| !now.contains_key((*key).borrow()))
                .cloned()
                .collect();
            for key in &gone {
                known.remove(key.borrow());
            }
            let mut changed: std::collections::BTreeSet<K> = gone.into_iter().collect();
            for (key, value) in now {
                if known.get(key) != Some(value) {
                    known.insert(key.to_owned(), value.clone());
                    changed.insert(key.to_owned());
                }
            }
            changed
        }
        Changes {
            classes: follow(&mut self.classes, model.classes()),
            gateways: follow(&mut self.gateways, model.gateways()),
            listener_sets: follow(&mut self.listener_sets, model.listener_sets()),
            routes: follow(&mut self.routes, model.routes()),
            policies: follow(&mut self.policies, model.policies()),
            definitions: follow(&mut self.definitions, model.definitions()),
            ..Changes::default()
        }
    }

    /// Where two differ.
    pub(super) fn changes(&self, after: &Self) -> Changes {
        fn differing<K: Ord + Clone, V: PartialEq>(
            a: &BTreeMap<K, V>,
            b: &BTreeMap<K, V>,
        ) -> std::collections::BTreeSet<K> {
            let keys = a.keys().chain(b.keys());
            keys.filter(|key| a.get(key) != b.get(key)).cloned().collect()
        }
        Changes {
            classes: differing(&self.classes, &after.classes),
            gateways: differing(&self.gateways, &after.gateways),
            listener_sets: differing(&self.listener_sets, &after.listener_sets),
            routes: differing(&self.routes, &after.routes),
            policies: differing(&self.policies, &after.policies),
            definitions: differing(&self.definitions, &after.definitions),
            ..Changes::default()
        }
    }
}
