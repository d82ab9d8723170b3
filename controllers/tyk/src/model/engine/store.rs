//! The objects that were seen last, with the indexes that the stages need. Decides nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::graph::{Cell, CellKind, TargetKind};
use crate::{
    model::common::maps::{regroup, set_entry},
    objects::{
        AuthenticationFilter, BackendTlsPolicy, ConfigMap, EndpointSlice, Event, GATEWAY_GROUP, Gateway,
        GatewayClass, HttpRoute, Key, KeyKind, Kind, LimitFilter, ListenerSet, Namespace, Object,
        OperatorContext, ReferenceGrant, Secret, Service, TYK_GROUP, TykOasApiDefinition,
        class::ParametersRef, definition::TargetRef,
    },
};

/// Objects by kind and key.
#[derive(Debug, Default)]
pub(in crate::model) struct Store {
    /// The cells that events have invalidated; the model drains them.
    pub(in crate::model) changed: Vec<Cell>,
    pub(in crate::model) classes: BTreeMap<Key, GatewayClass>,
    pub(in crate::model) gateways: BTreeMap<Key, Gateway>,
    pub(in crate::model) listener_sets: BTreeMap<Key, ListenerSet>,
    /// Boxed, because half of the places in a tree are empty.
    pub(in crate::model) routes: BTreeMap<Key, Box<HttpRoute>>,
    pub(in crate::model) grants: BTreeMap<Key, ReferenceGrant>,
    pub(in crate::model) contexts: BTreeMap<Key, OperatorContext>,
    pub(in crate::model) definitions: BTreeMap<Key, TykOasApiDefinition>,
    pub(in crate::model) policies: BTreeMap<Key, BackendTlsPolicy>,
    pub(in crate::model) filters: BTreeMap<Key, AuthenticationFilter>,
    pub(in crate::model) limit_filters: BTreeMap<Key, LimitFilter>,
    pub(in crate::model) services: BTreeMap<Key, Service>,
    slices: BTreeMap<Key, EndpointSlice>,
    pub(in crate::model) secrets: BTreeMap<Key, Secret>,
    pub(in crate::model) config_maps: BTreeMap<Key, ConfigMap>,
    pub(in crate::model) namespaces: BTreeMap<Key, Namespace>,
    /// bundle-version by CRD; not known at first.
    pub(in crate::model) bundles: Option<BTreeMap<String, Option<String>>>,
    /// Secrets and ConfigMaps that are there and may not be read, with the reason.
    unreadable: BTreeMap<(Kind, Key), String>,
    gateways_of: BTreeMap<String, BTreeSet<Key>>,
    sets_of: BTreeMap<Key, BTreeSet<Key>>,
    slices_of: BTreeMap<Key, BTreeSet<Key>>,
    policies_of: BTreeMap<Key, BTreeSet<Key>>,
    attached_to: BTreeMap<(TargetKind, Key), BTreeSet<Key>>,
}

/// The target that a reference of a definition means; `None` for a kind that is not supported.
pub(in crate::model) fn target(definition: &Key, reference: &TargetRef) -> Option<(TargetKind, Key)> {
    if reference.group != GATEWAY_GROUP {
        return None;
    }
    let key = Key::of_kind(
        KeyKind::of(&reference.kind),
        &definition.namespace,
        &reference.name,
    );
    match reference.kind.as_str() {
        "Gateway" => Some((TargetKind::Gateway, key)),
        "HTTPRoute" | "GRPCRoute" => Some((TargetKind::Route, key)),
        _ => None,
    }
}

/// Whether a reference names the kind OperatorContext.
pub(in crate::model) fn is_context_ref(parameters: &ParametersRef) -> bool {
    parameters.group == TYK_GROUP && parameters.kind == "OperatorContext"
}

/// Like [`set_entry`], but returns `None` if nothing changes.
fn swap<T: PartialEq>(map: &mut BTreeMap<Key, T>, key: &Key, new: Option<T>) -> Option<Option<T>> {
    (map.get(key) != new.as_ref()).then(|| set_entry(map, key.clone(), new))
}

impl Store {
    pub(in crate::model) fn apply(&mut self, event: Event) {
        match event {
            Event::Seen(object) => {
                let (kind, key) = object.id();
                self.set_object(kind, &key.clone(), Some(*object));
            }
            Event::Gone(kind, key) => {
                self.set_object(kind, &key, None);
            }
            Event::Unreadable(kind, key, why) => {
                self.set_object(kind, &key, None);
                self.invalidate(CellKind::Object(kind), &key);
                self.unreadable.insert((kind, key), why);
            }
            Event::Bundles(bundles) => {
                if self.bundles.replace(bundles) != self.bundles {
                    let classes = self.classes.keys().map(|key| Cell::new(CellKind::Class, key));
                    self.changed.extend(classes);
                }
            }
        }
    }

    fn invalidate(&mut self, kind: CellKind, key: &Key) {
        self.changed.push(Cell::new(kind, key));
    }

    /// Stores or removes an object and invalidates its cells. Returns `None` early if the object is unchanged.
    fn set_object(&mut self, kind: Kind, key: &Key, object: Option<Object>) -> Option<()> {
        // Swaps `object` into the map of its kind and yields the old object.
        macro_rules! swap {
            ($map:ident, $variant:ident) => {
                match object {
                    Some(Object::$variant(new)) => swap(&mut self.$map, key, Some(new)),
                    _ => swap(&mut self.$map, key, None),
                }
            };
        }
        if !self.unreadable.is_empty() && self.unreadable.remove(&(kind, key.clone())).is_some() {
            self.invalidate(CellKind::Object(kind), key);
        }
        match kind {
            Kind::GatewayClass => {
                swap!(classes, GatewayClass)?;
                self.invalidate(CellKind::Class, &Key::cluster(&key.name));
            }
            Kind::Gateway => {
                let old = swap!(gateways, Gateway)?.map(|old| old.class);
                let new = self.gateways.get(key).map(|new| new.class.clone());
                for class in regroup(&mut self.gateways_of, key, old, new) {
                    self.invalidate(CellKind::Class, &Key::cluster(class));
                }
                self.invalidate(CellKind::Gateway, key);
            }
            Kind::ListenerSet => {
                let old = swap!(listener_sets, ListenerSet)?.and_then(|old| old.gateway);
                let new = self.listener_sets.get(key).and_then(|new| new.gateway.clone());
                for gateway in regroup(&mut self.sets_of, key, old, new) {
                    self.invalidate(CellKind::Gateway, &gateway);
                }
            }
            Kind::HttpRoute | Kind::GrpcRoute => {
                let new = match object {
                    Some(Object::HttpRoute(new)) => Some(Box::new(new)),
                    _ => None,
                };
                swap(&mut self.routes, key, new)?;
                self.invalidate(CellKind::Route, key);
            }
            Kind::ReferenceGrant => {
                swap!(grants, ReferenceGrant)?;
                self.invalidate(CellKind::Grants, &Key::new(&key.namespace, ""));
            }
            Kind::TykOasApiDefinition => {
                let old = swap!(definitions, TykOasApiDefinition)?;
                let [old, new] = [old.as_ref(), self.definitions.get(key)].map(|definition| {
                    let references = definition.into_iter().flat_map(|found| &found.targets);
                    references.filter_map(|reference| target(key, reference))
                });
                for (target, name) in regroup(&mut self.attached_to, key, old, new) {
                    self.invalidate(CellKind::Attachment(target), &name);
                }
                self.invalidate(CellKind::Definition, key);
            }
            Kind::EndpointSlice => {
                let old = swap!(slices, EndpointSlice)?;
                let [old, new] = [old.as_ref(), self.slices.get(key)]
                    .map(|slice| Some(Key::new(&key.namespace, slice?.service.as_ref()?)));
                for service in regroup(&mut self.slices_of, key, old, new) {
                    self.invalidate(CellKind::Slices, &service);
                }
            }
            Kind::BackendTlsPolicy => {
                let old = swap!(policies, BackendTlsPolicy)?;
                self.index_policy(key, old.as_ref());
            }
            Kind::OperatorContext => drop(swap!(contexts, OperatorContext)?),
            Kind::AuthenticationFilter => drop(swap!(filters, AuthenticationFilter)?),
            Kind::LimitFilter => drop(swap!(limit_filters, LimitFilter)?),
            Kind::Service => drop(swap!(services, Service)?),
            Kind::Secret => drop(swap!(secrets, Secret)?),
            Kind::ConfigMap => drop(swap!(config_maps, ConfigMap)?),
            Kind::Namespace => drop(swap!(namespaces, Namespace)?),
        }
        self.invalidate(CellKind::Object(kind), key);
        Some(())
    }

    fn index_policy(&mut self, key: &Key, old: Option<&BackendTlsPolicy>) {
        let [old, new] = [old, self.policies.get(key)].map(|policy| {
            let targets = policy.into_iter().flat_map(|policy| &policy.targets);
            targets.map(|(service, _)| service.clone())
        });
        for service in regroup(&mut self.policies_of, key, old, new) {
            self.invalidate(CellKind::Policies, &service);
        }
        self.invalidate(CellKind::Policy, key);
    }

    /// BackendTLSPolicies that name a Service, in order of precedence.
    pub(in crate::model) fn policies_of(&self, service: &Key) -> Vec<&BackendTlsPolicy> {
        let keys = self.policies_of.get(service).into_iter().flatten();
        let mut found: Vec<_> = keys.filter_map(|key| self.policies.get(key)).collect();
        found.sort_by(|a, b| a.meta.age().cmp(&b.meta.age()));
        found
    }

    /// Explains why an object is absent, continuing "Secret a/b …".
    pub(in crate::model) fn absence(&self, kind: Kind, key: &Key) -> &str {
        let why = self.unreadable.get(&(kind, key.clone()));
        why.map_or("does not exist", String::as_str)
    }

    pub(in crate::model) fn is_unreadable(&self, kind: Kind, key: &Key) -> bool {
        self.unreadable.contains_key(&(kind, key.clone()))
    }

    /// Whether a Gateway names the class.
    pub(in crate::model) fn is_class_in_use(&self, class: &str) -> bool {
        self.gateways_of.contains_key(class)
    }

    /// ListenerSets that name a Gateway, in order of precedence: the oldest, then by namespace and name.
    pub(in crate::model) fn sets_of(&self, gateway: &Key) -> Vec<&ListenerSet> {
        let keys = self.sets_of.get(gateway).into_iter().flatten();
        let mut found: Vec<_> = keys.filter_map(|key| self.listener_sets.get(key)).collect();
        found.sort_by(|a, b| a.meta.age().cmp(&b.meta.age()));
        found
    }

    /// EndpointSlices of a Service, by name.
    pub(in crate::model) fn slices(&self, service: &Key) -> impl Iterator<Item = &EndpointSlice> {
        self.slices_of
            .get(service)
            .into_iter()
            .flatten()
            .filter_map(|key| self.slices.get(key))
    }

    /// ReferenceGrants of a namespace.
    pub(in crate::model) fn grants_in(&self, namespace: &str) -> impl Iterator<Item = &ReferenceGrant> {
        self.grants
            .range(Key::new(namespace, "")..)
            .map(|(_, grant)| grant)
            .take_while(move |grant| grant.key.namespace == namespace)
    }

    /// Definitions that name a target, the one that counts first: the oldest, then by namespace and name.
    pub(in crate::model) fn attached_to(&self, target: TargetKind, key: &Key) -> Vec<&TykOasApiDefinition> {
        let mut found: Vec<_> = self
            .attached_to
            .get(&(target, key.clone()))
            .into_iter()
            .flatten()
            .filter_map(|key| self.definitions.get(key))
            .collect();
        found.sort_by(|a, b| a.meta.age().cmp(&b.meta.age()));
        found
    }

    /// Whether an object of this kind and key is there.
    pub(in crate::model) fn has(&self, kind: Kind, key: &Key) -> bool {
        match kind {
            Kind::GatewayClass => self.classes.contains_key(key),
            Kind::Gateway => self.gateways.contains_key(key),
            Kind::ListenerSet => self.listener_sets.contains_key(key),
            Kind::HttpRoute | Kind::GrpcRoute => self.routes.contains_key(key),
            Kind::BackendTlsPolicy => self.policies.contains_key(key),
            Kind::ReferenceGrant => self.grants.contains_key(key),
            Kind::OperatorContext => self.contexts.contains_key(key),
            Kind::TykOasApiDefinition => self.definitions.contains_key(key),
            Kind::AuthenticationFilter => self.filters.contains_key(key),
            Kind::LimitFilter => self.limit_filters.contains_key(key),
            Kind::Service => self.services.contains_key(key),
            Kind::EndpointSlice => self.slices.contains_key(key),
            Kind::Secret => self.secrets.contains_key(key),
            Kind::ConfigMap => self.config_maps.contains_key(key),
            Kind::Namespace => self.namespaces.contains_key(key),
        }
    }
}
