//! Gives a stage read access and records its reads. The record must be complete, or the incremental result would differ from
//! the one computed from scratch.

use std::cell::RefCell;

use super::{
    facts::{Answers, Attached, ClassFacts, GatewayFacts},
    graph::{Cell, CellKind, TargetKind},
    store::{Store, is_context_ref},
};
use crate::{
    Settings,
    installation::extension::Extension,
    model::precedence::bypasses::Closure,
    objects::{
        AuthenticationFilter, BackendTlsPolicy, ConfigMap, EndpointSlice, HttpRoute, Key, Kind, LimitFilter,
        ListenerSet, Namespace, OperatorContext, ReferenceGrant, Secret, Service, TykOasApiDefinition,
    },
};

/// A reading window on objects and earlier answers.
pub(in crate::model) struct View<'a> {
    pub(in crate::model) settings: &'a Settings,
    store: &'a Store,
    answers: &'a Answers,
    reads: RefCell<Vec<Cell>>,
}

impl<'a> View<'a> {
    pub(in crate::model) fn new(settings: &'a Settings, store: &'a Store, answers: &'a Answers) -> Self {
        Self {
            settings,
            store,
            answers,
            reads: RefCell::default(),
        }
    }

    pub(in crate::model) fn into_reads(self) -> Vec<Cell> {
        self.reads.into_inner()
    }

    fn record_read(&self, kind: CellKind, key: &Key) {
        self.reads.borrow_mut().push(Cell::new(kind, key));
    }

    pub(in crate::model) fn context(&self, key: &Key) -> Option<&'a OperatorContext> {
        self.record_read(CellKind::Object(Kind::OperatorContext), key);
        self.store.contexts.get(key)
    }

    pub(in crate::model) fn secret(&self, key: &Key) -> Option<&'a Secret> {
        self.record_read(CellKind::Object(Kind::Secret), key);
        self.store.secrets.get(key)
    }

    pub(in crate::model) fn service(&self, key: &Key) -> Option<&'a Service> {
        self.record_read(CellKind::Object(Kind::Service), key);
        self.store.services.get(key)
    }

    pub(in crate::model) fn filter(&self, key: &Key) -> Option<&'a AuthenticationFilter> {
        self.record_read(CellKind::Object(Kind::AuthenticationFilter), key);
        self.store.filters.get(key)
    }

    pub(in crate::model) fn limit_filter(&self, key: &Key) -> Option<&'a LimitFilter> {
        self.record_read(CellKind::Object(Kind::LimitFilter), key);
        self.store.limit_filters.get(key)
    }

    pub(in crate::model) fn namespace(&self, name: &str) -> Option<&'a Namespace> {
        let key = Key::cluster(name);
        self.record_read(CellKind::Object(Kind::Namespace), &key);
        self.store.namespaces.get(&key)
    }

    pub(in crate::model) fn config_map(&self, key: &Key) -> Option<&'a ConfigMap> {
        self.record_read(CellKind::Object(Kind::ConfigMap), key);
        self.store.config_maps.get(key)
    }

    /// Explains why a Secret or ConfigMap is absent, continuing "Secret a/b …".
    pub(in crate::model) fn absence(&self, kind: Kind, key: &Key) -> &'a str {
        self.store.absence(kind, key)
    }

    /// Whether a Secret is known not to exist.
    pub(in crate::model) fn lacks_secret(&self, key: &Key) -> bool {
        self.secret(key).is_none() && !self.store.is_unreadable(Kind::Secret, key)
    }

    pub(in crate::model) fn route_object(&self, key: &Key) -> Option<&'a HttpRoute> {
        self.record_read(CellKind::Object(Kind::of_route(key)), key);
        self.store.routes.get(key).map(Box::as_ref)
    }

    /// Returns the policies of a Service in order of precedence; none unless `backend-tls` is enabled.
    pub(in crate::model) fn policies(&self, service: &Key) -> Vec<&'a BackendTlsPolicy> {
        if !self.settings.extensions.has(Extension::BackendTls) {
            return Vec::new();
        }
        self.record_read(CellKind::Policies, service);
        self.store.policies_of(service)
    }

    /// Returns the route of the other kind that a parent loses to. Not recorded: settling names the routes to draft again.
    pub(in crate::model) fn rival(&self, gateway: &Key, route: &Key, parent: usize) -> Option<&'a Key> {
        self.answers.rivals.find_winner(gateway, route, parent)
    }

    /// Lists the requests that a route must close. Not recorded: settling names the routes to draft again.
    pub(in crate::model) fn closures(&self, route: &Key, gateway: &Key) -> Vec<&'a Closure> {
        let mut closures = self.answers.bypasses.list_closures(route);
        closures.retain(|closure| closure.open.gateway == *gateway);
        closures
    }

    pub(in crate::model) fn slices(&self, service: &Key) -> impl Iterator<Item = &'a EndpointSlice> {
        self.record_read(CellKind::Slices, service);
        self.store.slices(service)
    }

    pub(in crate::model) fn grants(&self, namespace: &str) -> impl Iterator<Item = &'a ReferenceGrant> {
        self.record_read(CellKind::Grants, &Key::new(namespace, ""));
        self.store.grants_in(namespace)
    }

    /// Returns the definitions of a target. Not recorded: the store invalidates the attachment itself.
    pub(in crate::model) fn definitions_of(
        &self,
        target: TargetKind,
        key: &Key,
    ) -> Vec<&'a TykOasApiDefinition> {
        self.store.attached_to(target, key)
    }

    /// Facts of a class; `None` if it is not found or not ours.
    pub(in crate::model) fn class(&self, name: &str) -> Option<&'a ClassFacts> {
        let key = Key::cluster(name);
        self.record_read(CellKind::Class, &key);
        self.answers.classes.get(name).map(|answer| &answer.facts)
    }

    /// Facts of a Gateway; `None` if it is not found or not ours.
    pub(in crate::model) fn gateway(&self, key: &Key) -> Option<&'a GatewayFacts> {
        self.record_read(CellKind::Gateway, key);
        self.answers.gateways.get(key).map(|answer| &answer.facts)
    }

    /// Returns a ListenerSet; `None` unless `listener-sets` is enabled.
    pub(in crate::model) fn listener_set(&self, key: &Key) -> Option<&'a ListenerSet> {
        self.settings
            .extensions
            .has(Extension::ListenerSets)
            .then_some(())?;
        self.record_read(CellKind::Object(Kind::ListenerSet), key);
        self.store.listener_sets.get(key)
    }

    /// Returns the ListenerSets of a Gateway in order of precedence. The store invalidates the Gateway for a new set.
    pub(in crate::model) fn listener_sets_of(&self, gateway: &Key) -> impl Iterator<Item = &'a ListenerSet> {
        let sets = self.store.sets_of(gateway).into_iter();
        sets.filter_map(|set| self.listener_set(&set.meta.key))
    }

    /// Whether a Gateway is there, of whatever class.
    pub(in crate::model) fn gateway_exists(&self, key: &Key) -> bool {
        self.record_read(CellKind::Object(Kind::Gateway), key);
        self.store.gateways.contains_key(key)
    }

    /// Whether a Gateway is another installation's: its class leads to an OperatorContext and names another controller.
    pub(in crate::model) fn is_of_other_installation(&self, gateway: &Key) -> bool {
        self.record_read(CellKind::Object(Kind::Gateway), gateway);
        let Some(gateway) = self.store.gateways.get(gateway) else {
            return false;
        };
        let class = Key::cluster(&gateway.class);
        self.record_read(CellKind::Object(Kind::GatewayClass), &class);
        self.store.classes.get(&class).is_some_and(|class| {
            class.controller_name != self.settings.controller_name
                && class.parameters.as_ref().is_some_and(is_context_ref)
        })
    }

    /// The definition that counts for a target.
    pub(in crate::model) fn attached(&self, target: TargetKind, key: &Key) -> Option<&'a Attached> {
        self.record_read(CellKind::Attachment(target), key);
        self.answers.attached.get(&(target, key.clone()))
    }

    /// Whether one of our Gateways is a parent of a route.
    pub(in crate::model) fn is_route_ours(&self, key: &Key) -> bool {
        self.record_read(CellKind::RouteOurs, key);
        self.answers.routes.contains_key(key)
    }
}
