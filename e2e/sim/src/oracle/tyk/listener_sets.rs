//! ListenerSets: which of them attach to a Gateway, who wins a conflict, and their status. `platform` judges their listeners.

use serde_json::Value;

use super::{
    super::{
        Judgement,
        snapshot::{GATEWAY, Object, World, at, condition, selects, text},
    },
    Installation, Tri,
    platform::{Gateway, Listener, find_conflicts, judge_condition, shares_main_port},
};

/// A ListenerSet that names a Gateway of this installation.
pub(super) struct ListenerSet<'a> {
    pub(super) object: Object<'a>,
    /// The reason for which the set is refused. With `ParentNotAccepted`, its listeners still decide which APIs stay.
    pub(super) refusal: Option<&'static str>,
}

/// Lists the ListenerSets that name a Gateway, the oldest first. `is_refused`: the Gateway itself is not accepted.
pub(super) fn list_sets<'a>(
    world: &World<'a>,
    installation: &Installation<'_>,
    gateway: Object<'_>,
    is_refused: bool,
) -> Vec<ListenerSet<'a>> {
    let mut objects = world.all(GATEWAY, "ListenerSet");
    objects.retain(|set| {
        let parent = at(set.spec(), "/parentRef");
        installation.tyk.extensions
            && text(parent, "/namespace").unwrap_or(set.namespace()) == gateway.namespace()
            && text(parent, "/name") == Some(gateway.name())
    });
    objects.sort_by_key(|set| set.seniority());
    let judge = |object: Object<'a>| ListenerSet {
        object,
        refusal: match is_allowed(world, gateway, object.namespace()) {
            false => Some("NotAllowed"),
            true => is_refused.then_some("ParentNotAccepted"),
        },
    };
    objects.into_iter().map(judge).collect()
}

fn is_allowed(world: &World<'_>, gateway: Object<'_>, namespace: &str) -> bool {
    let allowed = at(gateway.spec(), "/allowedListeners/namespaces");
    match text(allowed, "/from") {
        Some("All") => true,
        Some("Same") => namespace == gateway.namespace(),
        Some("Selector") => {
            selects(at(allowed, "/selector"), &world.namespace_labels(namespace)) == Some(true)
        }
        _ => false,
    }
}

/// Appends the listeners of one set. They lose a conflict with the Gateway, and with the accepted listeners of older sets.
pub(super) fn append_listeners<'a>(all: &mut Vec<Listener<'a>>, mut added: Vec<Listener<'a>>) {
    let earlier = || all.iter().filter(|one| one.holds_hostname());
    for listener in &mut added {
        let mut conflicts = find_conflicts(listener, earlier());
        if conflicts.is_empty() && shares_main_port(listener, earlier()) {
            conflicts.push("HostnameConflict");
        }
        if !conflicts.is_empty() {
            // Lenient: of several faults, any may be the reason.
            listener.accepted.retain(|reason| *reason != "Accepted");
            listener.accepted.extend(&conflicts);
            listener.conflicts.extend(conflicts);
            listener.valid = Tri::No;
        }
    }
    all.append(&mut added);
}

/// Judges the conditions of each set, and the Gateway's count of them.
pub(super) fn judge(gateway: &Gateway<'_>, judgement: &mut Judgement) {
    let programmed = condition(gateway.object.status(), "Programmed").unwrap_or(&Value::Null);
    let is_programmed =
        text(programmed, "/status") == Some("True") || super::platform::reports_kept(gateway.object.status());
    let mut attached = 0;
    for ListenerSet { object, refusal } in &gateway.sets {
        let own = || {
            gateway
                .listeners
                .iter()
                .filter(|one| one.belongs_to(Some(*object)))
        };
        let valid = own()
            .filter(|one| one.valid == Tri::Yes && refusal.is_none())
            .count();
        attached += i64::from(valid > 0);
        let has_kept = own().any(|one| one.is_kept());
        let accepted = match *refusal {
            Some(reason) => reason,
            None if valid == 0 => "ListenersNotValid",
            None if valid < own().count() || has_kept => "+ListenersNotValid",
            None => "Accepted",
        };
        let programmed = match accepted {
            "NotAllowed" | "ListenersNotValid" => accepted,
            _ if valid > 0 && is_programmed && has_kept => "Invalid",
            _ if valid > 0 && is_programmed => "Programmed",
            _ => "ParentNotProgrammed",
        };
        for (type_, reason) in [("Accepted", accepted), ("Programmed", programmed)] {
            judge_condition(
                "tyk.listenerset",
                *object,
                (object.status(), type_),
                &[reason],
                judgement,
            );
        }
    }
    let found = at(gateway.object.status(), "/attachedListenerSets").as_i64();
    let fits = found.unwrap_or_default() == attached;
    judgement.check(
        "tyk.gateway.sets",
        gateway.object,
        fits,
        attached,
        format!("{found:?}"),
    );
}
