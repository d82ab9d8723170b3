//! The histories with AuthenticationFilters, in which each route but those of `neighbours`, `limits` and `logins` demands authentication from its creation on. `steps` draws
//! them and `rules` judges them. They have seeds of their own, so they change no other history.

mod limits;
mod logins;
mod neighbours;
mod rules;
mod steps;

pub use self::{
    rules::{judge_end, judge_loaded},
    steps::write,
};
use crate::world::World;

/// The seeds from this one on give histories with filters.
pub const FIRST_PROTECTION_SEED: u64 = 5_000_000_000;

const DEMAND: &str = "routewright.dev/require-authentication";
const NAMESPACE: &str = "shop";
/// The path of each rule of a route, and its port of the backend. The port tells the rule of a document.
const RULES: [(&str, u16); 2] = [("/a", 8001), ("/b", 8002)];
/// The header in which a definition takes its keys.
const OWN_HEADER: &str = "X-Definition";

/// Whether the history is one with filters.
pub fn has_filters(world: &World) -> bool {
    world.installations.iter().any(|one| one.flags.policies)
}
