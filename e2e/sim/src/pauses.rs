//! Pauses a route in a quarter of the histories with Tyk. Draws from a sequence of its own, so that the other histories stay
//! as they are.

use std::time::Duration;

use serde_json::{Value, json};

use crate::{
    history::{Action, History, Step, Target},
    random::Random,
};

/// Sets the sequence of this file apart from that of the history.
const STREAM: u64 = 0x7061_7573_6573_0001;

/// Returns the history unchanged, or with a pause that ends in half of the cases.
pub fn add_pause(mut history: History) -> History {
    let mut random = Random::seeded(history.seed ^ STREAM);
    let has_tyk = history.installations.iter().any(|(flags, _)| flags.tyk.is_some());
    let routes = history
        .steps
        .iter()
        .enumerate()
        .filter_map(|(at, step)| match &step.action {
            Action::Create { object, .. } if object["kind"] == "HTTPRoute" => {
                let text = |field: &str| object["metadata"][field].as_str();
                Some((at, Target::new("HTTPRoute", text("namespace")?, text("name")?)))
            }
            _ => None,
        });
    let routes: Vec<_> = routes.collect();
    if !has_tyk || routes.is_empty() || !random.chance(1, 4) {
        return history;
    }
    let (mut at, target) = random.pick(&routes).clone();
    let values = [json!("paused"), Value::Null];
    for value in &values[..1 + usize::from(random.chance(1, 2))] {
        let later = random.between(at as u64 + 1, history.steps.len() as u64 + 1);
        at = usize::try_from(later).unwrap_or(at).min(history.steps.len());
        let action = Action::Edit {
            user: "user",
            target: target.clone(),
            patch: json!({"metadata": {"annotations": {"routewright.dev/reconcile": value}}}),
        };
        let after = Duration::from_millis(random.between(1, 5_000));
        history.steps.insert(at, Step { after, action });
    }
    history
}
