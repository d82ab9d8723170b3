//! A route whose one rule names a LimitFilter: its changes, and the rules for its documents.

use serde_json::{Value, json};

use super::NAMESPACE;
use crate::{
    history::{Action, Target},
    oracle::Judgement,
    random::Random,
    world::World,
};

/// The name of the route and of its filter.
pub(super) const NAME: &str = "office";
pub(super) const PORT: u16 = 8010;

fn build_route() -> Value {
    let reference = json!({"group": "routewright.dev", "kind": "LimitFilter", "name": NAME});
    let rule = json!({"filters": [{"type": "ExtensionRef", "extensionRef": reference}], "backendRefs": [{"name": "backend", "port": PORT}]});
    json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": {"namespace": NAMESPACE, "name": NAME},
        "spec": {"parentRefs": [{"name": "edge"}], "hostnames": ["office.example.com"], "rules": [rule]}})
}

pub(super) fn draw_change(random: &mut Random) -> Vec<Action> {
    let user = "user";
    let [route, filter] = ["HTTPRoute", "LimitFilter"].map(|kind| Target::new(kind, NAMESPACE, NAME));
    match random.below(8) {
        0 => vec![Action::Delete { user, target: route }],
        1 => vec![Action::Delete { user, target: filter }],
        2 | 3 => {
            let value = random.chance(1, 2).then_some("paused");
            let patch = json!({"metadata": {"annotations": {"routewright.dev/reconcile": value}}});
            vec![Action::Edit {
                user,
                target: route,
                patch,
            }]
        }
        _ => {
            let spec = json!({
                "allow": [format!("192.0.2.{}/32", random.below(3))],
                "rate": random.chance(1, 2).then(|| json!({"requests": 5, "per": "1s", "by": "Address"})),
                "typo": random.chance(1, 6).then_some("x"),
            });
            let object = json!({"apiVersion": "routewright.dev/v1alpha1", "kind": "LimitFilter",
                "metadata": {"namespace": NAMESPACE, "name": NAME}, "spec": spec});
            // Each of these fails or not, depending on what exists.
            vec![
                Action::Create {
                    user,
                    object: build_route(),
                },
                Action::Edit {
                    user,
                    target: filter,
                    patch: json!({"spec": spec}),
                },
                Action::Create { user, object },
            ]
        }
    }
}

fn read_allowed(leaf: &Value) -> &Value {
    &leaf["x-tyk-api-gateway"]["server"]["ipAccessControl"]["allow"]
}

/// Whether a leaf lacks a list, or a client could bring it a forged address.
pub(super) fn is_exposed(leaf: &Value) -> bool {
    read_allowed(leaf).is_null() || leaf["x-tyk-api-gateway"]["info"]["state"]["internal"] != true
}

/// Judges a quiet world: the rule admits the filter's present networks, or is closed. Returns whether the route is paused.
pub(super) fn judge_limits(world: &World, leaves: &[&Value], judgement: &mut Judgement) -> bool {
    let [route, filter] =
        ["HTTPRoute", "LimitFilter"].map(|kind| world.server.get(kind, NAMESPACE, NAME).unwrap_or_default());
    let is_paused = route["metadata"]["annotations"]["routewright.dev/reconcile"] == "paused";
    let is_valid = !route.is_null() && !filter.is_null() && filter["spec"]["typo"].is_null();
    let wanted = Vec::from_iter(is_valid.then_some(&filter["spec"]["allow"]));
    let found: Vec<&Value> = leaves.iter().map(|leaf| read_allowed(leaf)).collect();
    let holds = found == wanted || (is_paused && found.is_empty());
    judgement.check(
        "protection.networks",
        NAME,
        holds,
        format!("{wanted:?}"),
        format!("{found:?}"),
    );
    is_paused
}
