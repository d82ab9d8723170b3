//! Decides which of the model's verdicts may be used yet, and which objects to notify. No I/O, no clock.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    model::{Input, Model},
    objects::{Event, Key, Kind},
    verdict::{Changes, ContextVerdict},
};

/// The model, with the answers that are still pending and the changes that are not published yet.
#[derive(Debug, Default)]
pub(super) struct GatedModel {
    model: Model,
    /// Every cache is synced, and every referenced content has been requested.
    open: bool,
    /// Changes that are not published yet.
    withheld: Changes,
    /// Objects that exist but are unread or undecodable.
    unknown: BTreeSet<(Kind, Key)>,
    /// The objects whose answer is pending, by the unknown object that they depend on.
    blocked: BTreeMap<(Kind, Key), BTreeSet<(Kind, Key)>>,
    /// The verdicts for OperatorContexts as last published.
    contexts: BTreeMap<Key, ContextVerdict>,
}

impl GatedModel {
    pub(super) fn new(model: Model) -> Self {
        Self {
            model,
            ..Self::default()
        }
    }

    /// Replaces the model and makes every answer pending. The changes that are not published yet stay.
    pub(super) fn start_over(&mut self, model: Model) {
        (self.model, self.open) = (model, false);
        self.unknown.clear();
    }

    pub(super) fn model(&self) -> &Model {
        &self.model
    }

    /// Applies events, and withholds the changes until [`GatedModel::publish`].
    pub(super) fn apply(&mut self, events: impl IntoIterator<Item = Event>) {
        let changes = self.model.apply_all(events);
        self.withhold(changes);
    }

    /// Adds objects to the next [`GatedModel::publish`]; their answers are pending until then.
    pub(super) fn withhold(&mut self, changes: Changes) {
        self.withheld.merge(changes);
    }

    /// Applies [`Input::Failing`]. Returns the changes to publish at once; during a batch they wait for its end instead.
    pub(super) fn fail(&mut self, route: &Key, gateways: BTreeSet<Key>) -> Changes {
        let changes = self.model.apply_all([Input::Failing(route.clone(), gateways)]);
        if self.open && self.withheld == Changes::default() {
            return changes;
        }
        self.withhold(changes);
        Changes::default()
    }

    /// Marks or unmarks an object as existing but unread.
    pub(super) fn set_unknown(&mut self, kind: Kind, key: &Key, is: bool) {
        if is {
            self.unknown.insert((kind, key.clone()));
        } else if !self.unknown.is_empty() {
            self.unknown.remove(&(kind, key.clone()));
        }
    }

    /// Makes every answer pending until the next [`GatedModel::publish`].
    pub(super) fn close(&mut self) {
        self.open = false;
    }

    /// Releases the answers. Returns the objects whose verdict changed or is no longer pending.
    pub(super) fn publish(&mut self) -> Changes {
        if !std::mem::replace(&mut self.open, true) {
            // Even an unchanged answer may be missing from its object's status by now.
            let model = &self.model;
            let all = Changes {
                classes: model.classes().map(|(name, _)| name.to_owned()).collect(),
                gateways: model.gateways().map(|(key, _)| key.clone()).collect(),
                listener_sets: model.listener_sets().map(|(key, _)| key.clone()).collect(),
                routes: model.routes().map(|(key, _)| key.clone()).collect(),
                policies: model.policies().map(|(key, _)| key.clone()).collect(),
                definitions: model.definitions().map(|(key, _)| key.clone()).collect(),
                filters: model.list_filters().cloned().collect(),
                limit_filters: model.list_limit_filters().cloned().collect(),
                contexts: self.contexts.keys().cloned().collect(),
            };
            self.withhold(all);
        }
        let dependents = |id: &(Kind, Key)| (id.clone(), self.model.dependents(id.0, &id.1));
        let before = std::mem::replace(&mut self.blocked, self.unknown.iter().map(dependents).collect());
        let still_blocked: BTreeSet<_> = self.blocked.values().flatten().collect();
        for (kind, key) in before.values().flatten().filter(|id| !still_blocked.contains(id)) {
            self.withheld.insert(*kind, key);
        }
        let mut changes = std::mem::take(&mut self.withheld);
        changes.contexts.extend(self.update_contexts());
        changes
    }

    /// Returns the contexts whose verdict changed. A changed credential changes no verdict of a class.
    fn update_contexts(&mut self) -> Vec<Key> {
        let is_pending = |class: &Key| self.pending_on(Kind::GatewayClass, class).is_some();
        let new = self.model.context_verdicts(is_pending);
        let old = std::mem::replace(&mut self.contexts, new);
        let keys = old.keys().chain(self.contexts.keys());
        keys.filter(|key| old.get(key) != self.contexts.get(key))
            .cloned()
            .collect()
    }

    pub(super) fn context(&self, key: &Key) -> Option<&ContextVerdict> {
        self.contexts.get(key)
    }

    /// Whether an answer depends on an object that exists but is unread.
    pub(super) fn is_blocked(&self, kind: Kind, key: &Key) -> bool {
        let id = (kind, key.clone());
        self.blocked.values().any(|blocked| blocked.contains(&id))
    }

    /// Returns the object that an answer waits for, if any.
    pub(super) fn pending_on(&self, kind: Kind, key: &Key) -> Option<(Kind, Key)> {
        let id = (kind, key.clone());
        if !self.open || self.unknown.contains(&id) {
            return Some(id);
        }
        if let Some((on, _)) = self.blocked.iter().find(|(_, blocked)| blocked.contains(&id)) {
            return Some(on.clone());
        }
        self.withheld.contains(kind, key).then_some(id)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::{Settings, objects::Object};

    const GATEWAY_API: &str = "gateway.networking.k8s.io/v1";
    const TYK: &str = "tyk.tyk.io/v1alpha1";

    fn object(api: &str, kind: &str, name: &str, spec: Value) -> Value {
        json!({"apiVersion": api, "kind": kind, "metadata": {"namespace": "web", "name": name, "uid": name, "generation": 1},
            "spec": spec})
    }

    /// Everything that one route with a definition rests on.
    fn objects() -> Vec<Object> {
        let reference = |name: &str| json!({"group": "tyk.tyk.io", "kind": "OperatorContext", "name": name});
        let mut of_class = reference("tyk");
        of_class["namespace"] = json!("web");
        let document = r#"{"x-tyk-api-gateway": {}, "openapi": "3.0.3", "info": {}, "paths": {}}"#;
        let all = [
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": "web", "name": "connection"},
                "stringData": {"TYK_MODE": "ce", "TYK_URL": "http://tyk", "TYK_AUTH": "x"}}),
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": "web", "name": "doc"},
                "data": {"k": document}}),
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "web", "labels": {"a": "b"}}}),
            object(
                TYK,
                "OperatorContext",
                "tyk",
                json!({"secretRef": {"name": "connection"}}),
            ),
            object(
                TYK,
                "OperatorContext",
                "plane",
                json!({"dataPlane": {"serviceRef": {"name": "gateways"}}}),
            ),
            object(
                "v1",
                "Service",
                "gateways",
                json!({"clusterIP": "10.0.0.1", "ports": [{"port": 80}]}),
            ),
            object(
                "v1",
                "Service",
                "backend",
                json!({"clusterIP": "10.0.0.2", "ports": [{"port": 80}]}),
            ),
            object(
                GATEWAY_API,
                "GatewayClass",
                "tyk",
                json!({"controllerName": "routewright.dev/tyk", "parametersRef": of_class}),
            ),
            object(
                GATEWAY_API,
                "Gateway",
                "public",
                json!({
                "gatewayClassName": "tyk", "infrastructure": {"parametersRef": reference("plane")},
                "listeners": [{"name": "http", "protocol": "HTTP", "port": 80, "allowedRoutes": {"namespaces":
                    {"from": "Selector", "selector": {"matchLabels": {"a": "b"}}}}}]}),
            ),
            object(
                GATEWAY_API,
                "HTTPRoute",
                "shop",
                json!({"parentRefs": [{"name": "public"}], "rules": [
                {"matches": [{"path": {"type": "PathPrefix", "value": "/"}}], "backendRefs": [{"name": "backend", "port": 80}]}]}),
            ),
            object(
                TYK,
                "TykOasApiDefinition",
                "access",
                json!({
                "tykOAS": {"configmapRef": {"name": "doc", "keyName": "k"}},
                "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "shop"}]}),
            ),
        ];
        all.iter()
            .map(|value| Object::decode(value).unwrap().unwrap())
            .collect()
    }

    fn route() -> Key {
        Key::new("web", "shop")
    }

    fn seen(object: &Object) -> Event {
        Event::Seen(Box::new(object.clone()))
    }

    #[test]
    fn nothing_is_concluded_from_an_object_of_which_nothing_is_known() {
        for missing in objects() {
            let (kind, key) = missing.id();
            // Given everything but one object, which is there and cannot be read
            let mut state = GatedModel::new(Model::new(Settings::default()));
            state.apply(
                objects()
                    .iter()
                    .filter(|object| object.id() != missing.id())
                    .map(seen),
            );
            state.set_unknown(kind, key, true);
            state.publish();
            // then the route's answer waits for it, whatever would follow if it were absent
            assert_eq!(
                state.pending_on(Kind::HttpRoute, &route()),
                Some((kind, key.clone())),
                "{kind} {key}"
            );
            // when it is known, then the route is notified, and the answer equals one computed from scratch
            state.set_unknown(kind, key, false);
            state.apply([seen(&missing)]);
            let changes = state.publish();
            assert!(changes.routes.contains(&route()), "{kind} {key}: {changes:?}");
            assert_eq!(state.pending_on(Kind::HttpRoute, &route()), None);
            let mut scratch = Model::new(Settings::default());
            scratch.apply_all(objects().iter().map(seen));
            assert_eq!(state.model().route(&route()), scratch.route(&route()));
            assert!(!scratch.route(&route()).unwrap().apis.is_empty());
        }
    }

    #[test]
    fn who_hangs_on_nothing_unknown_is_answered_all_the_same() {
        let mut state = GatedModel::new(Model::new(Settings::default()));
        state.apply(objects().iter().map(seen));
        state.set_unknown(Kind::Secret, &Key::new("web", "unreferenced"), true);
        state.set_unknown(Kind::TykOasApiDefinition, &Key::new("elsewhere", "odd"), true);
        assert!(
            state.pending_on(Kind::HttpRoute, &route()).is_some(),
            "nothing before the first word"
        );
        state.publish();
        assert_eq!(state.pending_on(Kind::HttpRoute, &route()), None);
        assert_eq!(state.pending_on(Kind::GatewayClass, &Key::cluster("tyk")), None);
    }

    #[test]
    fn a_change_is_told_once_and_not_answered_before() {
        let mut state = GatedModel::new(Model::new(Settings::default()));
        state.apply(objects().iter().map(seen));
        state.publish();
        assert_eq!(state.publish(), Changes::default());
        state.apply([Event::Gone(Kind::Service, Key::new("web", "backend"))]);
        assert!(state.pending_on(Kind::HttpRoute, &route()).is_some());
        assert_eq!(
            state.pending_on(Kind::Gateway, &Key::new("web", "public")),
            None,
            "it did not change"
        );
        let changes = state.publish();
        assert!(changes.routes.contains(&route()) && changes.gateways.is_empty());
        // after a time without answers, every object is notified
        state.close();
        assert!(state.pending_on(Kind::HttpRoute, &route()).is_some());
        let changes = state.publish();
        assert_eq!(
            (
                changes.routes.len(),
                changes.gateways.len(),
                changes.classes.len(),
                changes.definitions.len()
            ),
            (1, 1, 1, 1)
        );
    }

    #[test]
    fn a_route_that_cannot_be_served_does_not_count() {
        let gateway = Key::new("web", "public");
        let attached =
            |state: &GatedModel| state.model().gateway(&gateway).unwrap().listeners[0].attached_routes;
        let mut state = GatedModel::new(Model::new(Settings::default()));
        state.apply(objects().iter().map(seen));
        state.publish();
        assert_eq!(attached(&state), 1);
        // Given that Tyk refuses its APIs, then the Gateway is notified at once, and again when Tyk accepts them
        let changes = state.fail(&route(), [gateway.clone()].into());
        assert_eq!((changes.gateways.len(), attached(&state)), (1, 0));
        assert_eq!(state.fail(&route(), [gateway.clone()].into()), Changes::default());
        // whatever else changes meanwhile
        state.apply([Event::Gone(Kind::Service, Key::new("web", "backend"))]);
        state.publish();
        assert_eq!(attached(&state), 0);
        let changes = state.fail(&route(), BTreeSet::new());
        assert_eq!((changes.gateways.len(), attached(&state)), (1, 1));
        // and a route that goes leaves nothing behind
        state.fail(&route(), [gateway.clone()].into());
        state.apply([Event::Gone(Kind::HttpRoute, route())]);
        state.apply(
            objects()
                .iter()
                .filter(|object| object.id().0 == Kind::HttpRoute)
                .map(seen),
        );
        state.publish();
        assert_eq!(attached(&state), 1);
    }

    #[test]
    fn a_right_that_is_missing_is_named_where_the_object_is_missed() {
        let mut state = GatedModel::new(Model::new(Settings::default()));
        state.apply(objects().iter().map(seen));
        let key = Key::new("web", "connection");
        state.apply([Event::Unreadable(
            Kind::Secret,
            key.clone(),
            "cannot be read: no right".into(),
        )]);
        let message = |state: &GatedModel| state.model().class("tyk").unwrap().conditions[0].message.clone();
        assert!(
            message(&state).contains("Secret web/connection cannot be read: no right"),
            "{}",
            message(&state)
        );
        state.apply([Event::Gone(Kind::Secret, key)]);
        assert!(message(&state).contains("does not exist"), "{}", message(&state));
    }
}
