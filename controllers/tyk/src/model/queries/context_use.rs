//! Finds the OperatorContexts that GatewayClasses name, and their connections. Read-only: nothing is recomputed here.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    data_plane::managed,
    installation::extension::Extension,
    model::{
        engine::{
            facts::{ClassFacts, Unusable},
            store::is_context_ref,
        },
        stages::recompute::Model,
    },
    objects::{GatewayClass, Key},
    verdict::{Connection, ContextState, ContextVerdict, PlaneDemand},
};

impl Model {
    /// Returns the connection of one of our classes, then those of its data planes; none unless the class is accepted.
    pub(crate) fn class_connections(&self, name: &str) -> Vec<Arc<Connection>> {
        let class = self.answers.classes.get(name).map(|answer| &answer.facts);
        let accepted = class.filter(|facts| facts.connection.is_ok());
        accepted.into_iter().flat_map(list_connections).cloned().collect()
    }

    /// Returns a verdict for each context that a class of any controller names. `is_pending` names the classes whose answer
    /// must not be used yet.
    pub(crate) fn context_verdicts(
        &self,
        is_pending: impl Fn(&Key) -> bool,
    ) -> BTreeMap<Key, ContextVerdict> {
        let mut verdicts = BTreeMap::<Key, ContextVerdict>::new();
        for (name, class) in &self.store.classes {
            let facts = self.answers.classes.get(&name.name).map(|answer| &answer.facts);
            for (position, key) in self.list_contexts(class, facts.is_none()).into_iter().enumerate() {
                let state = match facts {
                    None => ContextState::Foreign,
                    Some(_) if is_pending(name) => ContextState::Unread,
                    Some(facts) if facts.managed.is_some() => ContextState::Managed,
                    Some(facts) => find_state(facts, &name.name, &key, position == 0),
                };
                let verdict = verdicts.entry(key).or_default();
                verdict.is_shared |= facts.is_none();
                verdict.state = std::mem::take(&mut verdict.state).max(state);
            }
        }
        verdicts
    }

    /// Returns the connections to the managed data planes.
    pub(super) fn managed_connections(&self) -> impl Iterator<Item = &Arc<Connection>> {
        let gateways = self.answers.gateways.values();
        let planes = gateways.filter(|answer| answer.verdict.demand != PlaneDemand::None);
        planes.filter_map(|answer| answer.facts.connection.as_ref().ok())
    }

    /// Whether `tyk` ([`Connection::digest`]) is the managed data plane of this context, and no Gateway has it now. Its Pods
    /// are then gone or going, and their APIs with them.
    pub(crate) fn is_plane_gone(&self, context: &Key, tyk: &str) -> bool {
        if !self.settings.manages_data_planes || managed::locate_tyk(context).digest() != tyk {
            return false;
        }
        let later = self.answers.gateways.range(Key::new(&context.namespace, "")..);
        let mut neighbours = later.take_while(|(key, _)| key.namespace == context.namespace);
        !neighbours.any(|(key, answer)| {
            answer.verdict.demand != PlaneDemand::None && managed::name_objects(key) == *context
        })
    }

    /// Returns the context of a class, then those of `spec.dataPlanes`. Another installation may have that extension.
    fn list_contexts(&self, class: &GatewayClass, is_foreign: bool) -> Vec<Key> {
        let parameters = class.parameters.as_ref().filter(|found| is_context_ref(found));
        let Some(main) = parameters.and_then(|found| Some(Key::new(found.namespace.as_ref()?, &found.name)))
        else {
            return Vec::new();
        };
        let has_planes = is_foreign || self.settings.extensions.has(Extension::DataPlanes);
        let context = self.store.contexts.get(&main).filter(|_| has_planes);
        let named = context.into_iter().flat_map(|context| context.named_contexts());
        let others: Vec<Key> = named.filter(|key| *key != main).collect();
        std::iter::once(main).chain(others).collect()
    }
}

fn list_connections(class: &ClassFacts) -> impl Iterator<Item = &Arc<Connection>> {
    let all = std::iter::once(class).chain(class.entries.iter().map(|entry| &entry.class));
    all.filter_map(|facts| facts.connection.as_ref().ok())
}

fn find_state(facts: &ClassFacts, class: &str, context: &Key, is_main: bool) -> ContextState {
    if let Some(connection) = list_connections(facts).find(|connection| connection.context == *context) {
        return ContextState::Usable(Arc::clone(connection));
    }
    ContextState::Unusable(match &facts.connection {
        Err(Unusable::Unreadable(why) | Unusable::Environment(why)) if is_main => why.clone(),
        _ => format!("GatewayClass {class} cannot use this entry of spec.dataPlanes"),
    })
}
