//! Ends some histories with an episode whose damage any later step would repair: a restart sweeps a forgotten API away, and
//! an edit writes a forgotten document again. Draws from a sequence of its own, so that the other histories stay as they are.

use std::time::Duration;

use crate::{
    history::{Action, History, Step, Target},
    others,
    random::Random,
    universe,
};

/// Sets the sequence of this file apart from that of the history.
const STREAM: u64 = 0x656e_6469_6e67_7321;

/// The routes of the open-source gateway.
const ROUTES: [&str; 3] = ["a", "b", "c"];

/// Returns the history unchanged, or with an ending in a sixth of those with an open-source gateway.
pub fn add_ending(mut history: History) -> History {
    let mut random = Random::seeded(history.seed ^ STREAM);
    let mut controllers = history
        .installations
        .iter()
        .map(|(flags, _)| flags.tyk.as_deref());
    if !controllers.any(|name| name == Some(universe::CONTROLLERS[0])) || !random.chance(1, 6) {
        return history;
    }
    let first = usize::try_from(random.below(ROUTES.len() as u64)).unwrap_or(0);
    let [subject, other] =
        [0, 1].map(|offset| Target::new("HTTPRoute", "shop", ROUTES[(first + offset) % ROUTES.len()]));
    let mut steps = match random.chance(1, 2) {
        true => delete_while_the_gateway_starts(&mut random, subject),
        false => claim_and_edit_documents(&mut random, subject, other),
    };
    // The earlier trouble has passed by then, and so has the one search for orphans.
    steps[0].after += Duration::from_secs(random.between(400, 700));
    history.steps.extend(steps);
    history
}

fn after(millis: u64, action: Action) -> Step {
    let after = Duration::from_millis(millis);
    Step { after, action }
}

/// The gateway answers again, and does not show the route's APIs yet.
fn delete_while_the_gateway_starts(random: &mut Random, target: Target) -> Vec<Step> {
    let start = others::Event::TykStarts {
        site: 0,
        seconds: random.between(20, 60),
    };
    vec![
        after(0, Action::Other(start)),
        after(
            random.between(2_100, 5_000),
            Action::Delete { user: "user", target },
        ),
    ]
}

/// A tenant's route names the ids of the victim, and then each document is edited in Tyk.
fn claim_and_edit_documents(random: &mut Random, victim: Target, target: Target) -> Vec<Step> {
    let forgery = after(
        0,
        Action::Forge {
            target,
            victim,
            place: None,
        },
    );
    let edit = |nth| Action::TykEdited {
        site: 0,
        nth,
        removed: false,
    };
    let wait = random.between(20_000, 60_000);
    let edits = (0..8).map(|nth| after(if nth == 0 { wait } else { 1 }, edit(nth)));
    [forgery].into_iter().chain(edits).collect()
}
