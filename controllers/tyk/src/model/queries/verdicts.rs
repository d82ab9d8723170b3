//! Read-only questions to the model: verdicts, missing objects, dependencies. Nothing is recomputed here.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    installation::extension::Extension,
    model::{
        engine::{
            graph::{Cell, CellKind, TargetKind},
            store::is_context_ref,
        },
        stages::recompute::Model,
    },
    objects::{AuthenticationFilter, GatewayClass, Key, Kind, LimitFilter, class::ParametersRef},
    verdict::{
        ClassVerdict, Connection, DefinitionVerdict, GatewayVerdict, ListenerSetVerdict, PolicyVerdict,
        RouteVerdict,
    },
};

impl Model {
    /// The verdict for a GatewayClass; `None` if it is not found or not ours.
    pub fn class(&self, name: &str) -> Option<&ClassVerdict> {
        self.answers.classes.get(name).map(|answer| &answer.verdict)
    }

    /// The verdict for a Gateway; `None` if it is not found or its class is not ours.
    pub fn gateway(&self, key: &Key) -> Option<&GatewayVerdict> {
        self.answers.gateways.get(key).map(|answer| &answer.verdict)
    }

    /// Returns the connection through which the routes of a Gateway are served.
    pub(crate) fn gateway_connection(&self, key: &Key) -> Option<&Arc<crate::verdict::Connection>> {
        self.answers.gateways.get(key)?.facts.connection.as_ref().ok()
    }

    pub(crate) fn controller_name(&self) -> &str {
        &self.settings.controller_name
    }

    /// Returns the verdict for a ListenerSet; `None` if the set is not found or names none of our Gateways.
    pub fn listener_set(&self, key: &Key) -> Option<&ListenerSetVerdict> {
        let gateway = self.gateway(self.store.listener_sets.get(key)?.gateway.as_ref()?)?;
        gateway.listener_sets.iter().find(|set| set.key == *key)
    }

    /// Every verdict for a ListenerSet, by Gateway and precedence.
    pub fn listener_sets(&self) -> impl Iterator<Item = (&Key, &ListenerSetVerdict)> {
        let sets = self.gateways().flat_map(|(_, gateway)| &gateway.listener_sets);
        sets.map(|set| (&set.key, set))
    }

    /// Returns the verdict for a route; `None` if the route is not found or has none of our Gateways as a parent.
    pub fn route(&self, key: &Key) -> Option<&RouteVerdict> {
        self.share_route(key).map(Arc::as_ref)
    }

    /// Like [`Model::route`]. The verdict stays the same value for as long as it is equal.
    pub(crate) fn share_route(&self, key: &Key) -> Option<&Arc<RouteVerdict>> {
        self.answers.routes.get(key).map(|answer| &answer.verdict)
    }

    /// Whether a route has a backend with this BackendTLSPolicy, or an `earlier` verdict leads to one of its Services.
    pub(crate) fn concerns_policy(&self, policy: &Key, route: &Key, earlier: Option<&RouteVerdict>) -> bool {
        let mut used = self
            .answers
            .routes
            .get(route)
            .into_iter()
            .flat_map(|answer| &answer.policies);
        let mut services = self
            .store
            .policies
            .get(policy)
            .into_iter()
            .flat_map(|policy| &policy.targets);
        let was_reached = |service: &Key| {
            let host = format!("{}.{}.svc.", service.name, service.namespace);
            let targets = earlier
                .iter()
                .flat_map(|verdict| &verdict.apis)
                .flat_map(|api| &api.targets);
            targets
                .flat_map(|target| &target.authority)
                .any(|authority| authority.starts_with(&host))
        };
        used.any(|(other, _)| other == policy) || services.any(|(service, _)| was_reached(service))
    }

    /// The verdict for a TykOasApiDefinition; `None` if it is not found or has no targetRefs.
    pub fn definition(&self, key: &Key) -> Option<&DefinitionVerdict> {
        self.answers.definitions.get(key)
    }

    /// Returns an AuthenticationFilter. Its verdict follows from the object alone; see [`crate::model::judge_filter`].
    pub(crate) fn filter(&self, key: &Key) -> Option<&AuthenticationFilter> {
        self.store.filters.get(key)
    }

    /// Lists one connection to each Tyk that has APIs with a filter.
    pub(crate) fn list_filter_connections(&self, filter: &Key) -> Vec<Arc<Connection>> {
        let cell = Cell::new(CellKind::Object(Kind::AuthenticationFilter), filter);
        let routes = self
            .graph
            .readers(&cell)
            .filter_map(|reader| self.answers.routes.get(&reader.key));
        let plans = routes.flat_map(|answer| &answer.verdict.apis);
        let mut found = BTreeMap::new();
        for plan in plans {
            let used = plan.base.as_ref().and_then(|base| base.filter.as_deref());
            if used.is_some_and(|used| used.meta.key == *filter) {
                found.insert(plan.connection.tyk(), &plan.connection);
            }
        }
        found.into_values().cloned().collect()
    }

    /// Lists the filters that the rules of a route name.
    pub(crate) fn list_named_filters(&self, route: &Key) -> impl Iterator<Item = Key> {
        let rules = self
            .store
            .routes
            .get(route)
            .into_iter()
            .flat_map(|route| &route.rules);
        rules.filter_map(|rule| {
            Some(Key::new(
                &route.namespace,
                rule.filters.authentication.as_deref()?,
            ))
        })
    }

    pub(crate) fn list_filters(&self) -> impl Iterator<Item = &Key> {
        self.store.filters.keys()
    }

    pub(crate) fn limit_filter(&self, key: &Key) -> Option<&LimitFilter> {
        self.store.limit_filters.get(key)
    }

    pub(crate) fn list_limit_filters(&self) -> impl Iterator<Item = &Key> {
        self.store.limit_filters.keys()
    }

    /// Returns the verdict for a BackendTLSPolicy; `None` unless a route of our Gateways uses its Service.
    pub fn policy(&self, key: &Key) -> Option<&PolicyVerdict> {
        self.answers.policies.get(key)
    }

    /// Every verdict for a BackendTLSPolicy, by namespace and name.
    pub fn policies(&self) -> impl Iterator<Item = (&Key, &PolicyVerdict)> {
        self.answers.policies.iter()
    }

    /// Every verdict for a GatewayClass, by name.
    pub fn classes(&self) -> impl Iterator<Item = (&str, &ClassVerdict)> {
        self.answers
            .classes
            .iter()
            .map(|(name, answer)| (name.as_str(), &answer.verdict))
    }

    /// Every verdict for a Gateway, by namespace and name.
    pub fn gateways(&self) -> impl Iterator<Item = (&Key, &GatewayVerdict)> {
        self.answers
            .gateways
            .iter()
            .map(|(key, answer)| (key, &answer.verdict))
    }

    /// Every verdict for a route, by namespace and name.
    pub fn routes(&self) -> impl Iterator<Item = (&Key, &RouteVerdict)> {
        self.answers
            .routes
            .iter()
            .map(|(key, answer)| (key, &*answer.verdict))
    }

    /// Every verdict for a TykOasApiDefinition, by namespace and name.
    pub fn definitions(&self) -> impl Iterator<Item = (&Key, &DefinitionVerdict)> {
        self.answers.definitions.iter()
    }

    /// Objects that answers looked for and that are not there, sorted: what a set of manifests lacks. A GatewayClass is
    /// among them only if a Gateway names it. Targets that no ReferenceGrant allows were not looked for.
    pub fn missing(&self) -> BTreeSet<(Kind, Key)> {
        let mut missing: BTreeSet<(Kind, Key)> = self
            .graph
            .read()
            .filter_map(|cell| {
                let kind = match cell.kind {
                    CellKind::Object(kind) => kind,
                    CellKind::Gateway => Kind::Gateway,
                    _ => return None,
                };
                // A Namespace needs no object: it has its name as a label.
                (kind != Kind::Namespace && !self.store.has(kind, &cell.key))
                    .then(|| (kind, cell.key.clone()))
            })
            .collect();
        let classes = self
            .store
            .gateways
            .values()
            .map(|gateway| Key::cluster(&gateway.class));
        missing.extend(
            classes
                .filter(|class| !self.store.classes.contains_key(class))
                .map(|class| (Kind::GatewayClass, class)),
        );
        missing
    }

    /// Returns the Tyk connections of our classes and of their data planes, each once.
    pub fn connections(&self) -> impl Iterator<Item = &Arc<crate::verdict::Connection>> {
        let classes = self.answers.classes.values().map(|answer| &answer.facts);
        let all = classes
            .flat_map(|class| std::iter::once(class).chain(class.entries.iter().map(|entry| &entry.class)));
        let mut seen = BTreeSet::new();
        all.filter_map(|facts| facts.connection.as_ref().ok())
            .chain(self.managed_connections())
            .filter(move |connection| seen.insert(*connection))
    }

    /// Whether a GatewayClass of this installation names an OperatorContext, readable or not: directly, or in
    /// `spec.dataPlanes` of its context.
    pub(crate) fn is_context_in_use(&self, context: &Key) -> bool {
        let ours = |class: &&GatewayClass| class.controller_name == self.settings.controller_name;
        let is_data_plane_of = |name: &str| {
            let found = self.store.contexts.get(&Key::new(&context.namespace, name));
            self.settings.extensions.has(Extension::DataPlanes)
                && found.is_some_and(|found| found.named_contexts().any(|named| named == *context))
        };
        let named = |parameters: &ParametersRef| {
            is_context_ref(parameters)
                && parameters.namespace.as_ref() == Some(&context.namespace)
                && (parameters.name == context.name || is_data_plane_of(&parameters.name))
        };
        let mut classes = self.store.classes.values().filter(ours);
        classes.any(|class| class.parameters.as_ref().is_some_and(named))
    }

    /// The Secret that an OperatorContext names.
    pub(crate) fn secret_of(&self, context: &Key) -> Option<Key> {
        let (name, namespace) = self.store.contexts.get(context)?.secret_ref.as_ref()?;
        Some(Key::new(namespace.as_ref().unwrap_or(&context.namespace), name))
    }

    /// Whether the object was seen, and is not gone.
    pub fn has(&self, kind: Kind, key: &Key) -> bool {
        self.store.has(kind, key)
    }

    /// Returns the uid and generation of the object that a verdict was computed from.
    pub(crate) fn revision(&self, kind: Kind, key: &Key) -> Option<(&str, i64)> {
        let meta = match kind {
            Kind::GatewayClass => &self.store.classes.get(key)?.meta,
            Kind::Gateway => &self.store.gateways.get(key)?.meta,
            Kind::ListenerSet => &self.store.listener_sets.get(key)?.meta,
            Kind::HttpRoute | Kind::GrpcRoute => &self.store.routes.get(key)?.meta,
            Kind::BackendTlsPolicy => &self.store.policies.get(key)?.meta,
            Kind::TykOasApiDefinition => &self.store.definitions.get(key)?.meta,
            Kind::AuthenticationFilter => &self.store.filters.get(key)?.meta,
            Kind::LimitFilter => &self.store.limit_filters.get(key)?.meta,
            _ => return None,
        };
        Some((&meta.uid, meta.generation))
    }

    /// Secrets and ConfigMaps that answers looked for, there or not.
    pub(crate) fn referenced_contents(&self) -> BTreeSet<(Kind, Key)> {
        self.graph.contents().clone()
    }

    /// Returns the objects whose verdict may depend on this object.
    pub(crate) fn dependents(&self, kind: Kind, key: &Key) -> BTreeSet<(Kind, Key)> {
        let mut open: Vec<Cell> = match kind {
            Kind::GatewayClass => vec![
                Cell::new(CellKind::Object(kind), key),
                Cell::new(CellKind::Class, key),
            ],
            Kind::Gateway => vec![
                Cell::new(CellKind::Object(kind), key),
                Cell::new(CellKind::Gateway, key),
                Cell::new(CellKind::Attachment(TargetKind::Gateway), key),
            ],
            Kind::HttpRoute | Kind::GrpcRoute => vec![
                Cell::new(CellKind::Object(kind), key),
                Cell::new(CellKind::Route, key),
            ],
            Kind::ReferenceGrant => vec![Cell::new(CellKind::Grants, &Key::new(&key.namespace, ""))],
            // An unread definition may target anything in its namespace.
            Kind::TykOasApiDefinition => {
                let here = |of: &&Key| of.namespace == key.namespace;
                let gateways = self.answers.gateways.keys().filter(here);
                let routes = self.answers.routes.keys().filter(here);
                std::iter::once(Cell::new(CellKind::Definition, key))
                    .chain(gateways.map(|key| Cell::new(CellKind::Attachment(TargetKind::Gateway), key)))
                    .chain(routes.map(|key| Cell::new(CellKind::Route, key)))
                    .collect()
            }
            _ => vec![Cell::new(CellKind::Object(kind), key)],
        };
        let mut visited = BTreeSet::new();
        while let Some(cell) = open.pop() {
            if !visited.insert(cell.clone()) {
                continue;
            }
            if cell.kind == CellKind::Route {
                open.push(Cell::new(CellKind::RouteOurs, &cell.key));
            }
            open.extend(self.graph.readers(&cell).cloned());
        }
        let object_of = |cell: Cell| match cell.kind {
            CellKind::Class => Some((Kind::GatewayClass, cell.key)),
            CellKind::Gateway => Some((Kind::Gateway, cell.key)),
            CellKind::Route => Some((Kind::of_route(&cell.key), cell.key)),
            CellKind::Definition => Some((Kind::TykOasApiDefinition, cell.key)),
            CellKind::Policy => Some((Kind::BackendTlsPolicy, cell.key)),
            _ => None,
        };
        // The stage of a Gateway decides its ListenerSets too.
        let gateways = visited.iter().filter(|cell| cell.kind == CellKind::Gateway);
        let sets = gateways.flat_map(|cell| self.store.sets_of(&cell.key));
        let sets: Vec<_> = sets
            .map(|set| (Kind::ListenerSet, set.meta.key.clone()))
            .collect();
        visited.into_iter().filter_map(object_of).chain(sets).collect()
    }
}
