//! The ListenerSets of one Gateway: which of them attach, in which order, and their conditions. A message never names the
//! listeners of another set, because the sets may belong to different tenants.

use std::collections::{BTreeMap, BTreeSet};

use reconcile_kit::Condition;

use super::{
    label_selector,
    listener::{self, JudgedListener, Surroundings},
    listener_conflicts::ListenerOwner,
    refusal::GatewayRefusal,
};
use crate::{
    model::{
        common::messages,
        engine::{facts::ListenerFacts, view::View},
    },
    objects::{Gateway, Key, ListenerSet, gateway::Listener},
    verdict::{GatewayVerdict, ListenerSetVerdict},
};

/// A ListenerSet with its judged listeners, or the reason and message for refusing the whole set.
pub(in crate::model) struct JudgedSet {
    key: Key,
    listeners: Result<Vec<JudgedListener>, (&'static str, String)>,
    /// The Gateway is held: the set is reported as refused, and its listeners only decide which APIs stay.
    is_held: bool,
}

/// Judges the ListenerSets of a Gateway in order of precedence.
pub(super) fn judge_all(
    view: &View<'_>,
    gateway: &Gateway,
    refused: Option<&GatewayRefusal>,
    surroundings: &Surroundings<'_>,
) -> Vec<JudgedSet> {
    let is_held = refused.is_some_and(GatewayRefusal::is_hold);
    let is_refused = refused.is_some() && !is_held;
    let mut earlier: Vec<&Listener> = gateway.listeners.iter().collect();
    let mut judged = Vec::new();
    for set in view.listener_sets_of(&gateway.meta.key) {
        let listeners = check_attachment(view, gateway, is_refused, set).map(|()| {
            let owner = ListenerOwner {
                key: &set.meta.key,
                listeners: &set.listeners,
                earlier: Some(&earlier),
            };
            listener::judge_all(view, &owner, surroundings)
        });
        // A listener with a broken certificate keeps its port and hostname, so that a younger set cannot take them meanwhile.
        let all = set.listeners.iter().zip(listeners.iter().flatten());
        earlier.extend(
            all.filter(|(_, judged)| judged.facts.is_accepted)
                .map(|(listener, _)| listener),
        );
        judged.push(JudgedSet {
            key: set.meta.key.clone(),
            listeners,
            is_held,
        });
    }
    judged
}

fn check_attachment(
    view: &View<'_>,
    gateway: &Gateway,
    is_refused: bool,
    set: &ListenerSet,
) -> Result<(), (&'static str, String)> {
    let (parent, namespace) = (&gateway.meta.key, &set.meta.key.namespace);
    let allowed = gateway.set_namespaces.as_ref();
    if !allowed.is_some_and(|allowed| label_selector::admits(view, allowed, &parent.namespace, namespace)) {
        let why = match gateway.set_problems.first() {
            Some(problem) => problem.to_string(),
            None => format!(
                "spec.allowedListeners does not admit namespace {namespace}; ask its owner to change that field"
            ),
        };
        return Err(("NotAllowed", format!("Gateway {parent}: {why}")));
    }
    if !set.problems.is_empty() {
        return Err((
            "Invalid",
            messages::list(set.problems.iter().map(ToString::to_string)),
        ));
    }
    match is_refused {
        true => Err(blame_parent(parent)),
        false => Ok(()),
    }
}

fn blame_parent(gateway: &Key) -> (&'static str, String) {
    (
        "ParentNotAccepted",
        format!("Gateway {gateway} is not accepted; see its conditions"),
    )
}

impl JudgedSet {
    /// Whether at least one listener serves.
    pub(in crate::model) fn serves(&self) -> bool {
        self.listeners
            .iter()
            .flatten()
            .any(|listener| listener.facts.broken.is_none())
    }

    /// Returns the verdict (without route counts), and appends the set's listeners to those of the Gateway.
    pub(in crate::model) fn finish(
        mut self,
        gateway: &Key,
        is_programmed: bool,
        merged: &mut Vec<ListenerFacts>,
    ) -> ListenerSetVerdict {
        if self.is_held
            && let Ok(listeners) = &mut self.listeners
        {
            merged.extend(listeners.drain(..).map(|listener| listener.facts));
            self.listeners = Err(blame_parent(gateway));
        }
        let accepted = match &self.listeners {
            Ok(listeners) => listener::summarise(listeners, self.serves()),
            Err((reason, why)) => Condition::new("Accepted", false, reason, why.clone()),
        };
        let mut programmed = match (self.serves(), is_programmed, accepted.reason) {
            (true, true, _) => Condition::new("Programmed", true, "Programmed", ""),
            (true, false, _) | (_, _, "ParentNotAccepted") => {
                let message = format!("Gateway {gateway} is not programmed; see its conditions");
                Condition::new("Programmed", false, "ParentNotProgrammed", message)
            }
            (false, _, reason) => Condition::new("Programmed", false, reason, accepted.message.clone()),
        };
        listener::report_kept(self.listeners.as_deref().unwrap_or_default(), &mut programmed);
        let mut listeners = Vec::new();
        for listener in self.listeners.into_iter().flatten() {
            merged.push(listener.facts);
            listeners.push(listener.verdict);
        }
        ListenerSetVerdict {
            key: self.key,
            gateway: gateway.clone(),
            conditions: vec![accepted, programmed],
            listeners,
        }
    }
}

/// Returns the ListenerSets whose verdict differs between two verdicts of a Gateway.
pub(in crate::model) fn find_changed(
    old: Option<&GatewayVerdict>,
    new: Option<&GatewayVerdict>,
) -> BTreeSet<Key> {
    let [old, new] = [old, new].map(|verdict| {
        let sets = verdict.into_iter().flat_map(|verdict| &verdict.listener_sets);
        sets.map(|set| (&set.key, set)).collect::<BTreeMap<_, _>>()
    });
    let changed = old
        .keys()
        .chain(new.keys())
        .filter(|key| old.get(*key) != new.get(*key));
    changed.map(|key| (*key).clone()).collect()
}
