//! The objects that one step of the model has changed. Plain data, without the verdicts themselves.

use std::collections::BTreeSet;

use crate::objects::{Key, Kind};

/// The objects whose verdict changed: one set for each controller's work queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// GatewayClasses by name.
    pub classes: BTreeSet<String>,
    /// Gateways, attached counts included.
    pub gateways: BTreeSet<Key>,
    /// ListenerSets, attached counts included.
    pub listener_sets: BTreeSet<Key>,
    /// HTTPRoutes and GRPCRoutes.
    pub routes: BTreeSet<Key>,
    /// BackendTLSPolicies.
    pub policies: BTreeSet<Key>,
    /// TykOasApiDefinitions.
    pub definitions: BTreeSet<Key>,
    /// AuthenticationFilters. Only the index fills this set: the verdict follows from the object alone.
    pub filters: BTreeSet<Key>,
    /// LimitFilters, likewise.
    pub limit_filters: BTreeSet<Key>,
    /// OperatorContexts. Only the index fills this set: no stage of the model decides about a context.
    pub contexts: BTreeSet<Key>,
}

impl Changes {
    /// Adds an object; ignores kinds that have no verdict.
    pub(crate) fn insert(&mut self, kind: Kind, key: &Key) {
        match kind {
            Kind::GatewayClass => self.classes.insert(key.name.clone()),
            Kind::Gateway => self.gateways.insert(key.clone()),
            Kind::ListenerSet => self.listener_sets.insert(key.clone()),
            Kind::HttpRoute | Kind::GrpcRoute => self.routes.insert(key.clone()),
            Kind::BackendTlsPolicy => self.policies.insert(key.clone()),
            Kind::TykOasApiDefinition => self.definitions.insert(key.clone()),
            Kind::AuthenticationFilter => self.filters.insert(key.clone()),
            Kind::LimitFilter => self.limit_filters.insert(key.clone()),
            Kind::OperatorContext => self.contexts.insert(key.clone()),
            _ => false,
        };
    }

    pub(crate) fn contains(&self, kind: Kind, key: &Key) -> bool {
        match kind {
            Kind::GatewayClass => self.classes.contains(&key.name),
            Kind::Gateway => self.gateways.contains(key),
            Kind::ListenerSet => self.listener_sets.contains(key),
            Kind::HttpRoute | Kind::GrpcRoute => self.routes.contains(key),
            Kind::BackendTlsPolicy => self.policies.contains(key),
            Kind::TykOasApiDefinition => self.definitions.contains(key),
            Kind::AuthenticationFilter => self.filters.contains(key),
            Kind::LimitFilter => self.limit_filters.contains(key),
            Kind::OperatorContext => self.contexts.contains(key),
            _ => false,
        }
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.classes.extend(other.classes);
        self.gateways.extend(other.gateways);
        self.listener_sets.extend(other.listener_sets);
        self.routes.extend(other.routes);
        self.policies.extend(other.policies);
        self.definitions.extend(other.definitions);
        self.filters.extend(other.filters);
        self.limit_filters.extend(other.limit_filters);
        self.contexts.extend(other.contexts);
    }
}
