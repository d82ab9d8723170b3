//! A Garage of several nodes behind one address. Each node reads its own copy of the keys, buckets and aliases, so about every
//! second call reaches a node that lacks the latest changes.

use std::{collections::VecDeque, time::Duration};

use routewright_garage::testing::FakeGarage;

use crate::{determinism, random::Random};

/// The recent past of one Garage.
pub struct Nodes {
    /// The time after which every node has a change.
    lag: Duration,
    random: Random,
    /// The time of each recent change, and the Garage before it.
    past: VecDeque<(Duration, FakeGarage)>,
}

impl Nodes {
    /// Nodes that follow each other within `lag`.
    pub fn new(lag: Duration, seed: u64) -> Self {
        Self {
            lag,
            random: Random::seeded(seed),
            past: VecDeque::new(),
        }
    }

    /// Records the Garage before a change.
    pub fn remember(&mut self, garage: &FakeGarage) {
        self.past.push_back((determinism::now(), garage.fork()));
    }

    /// Returns a copy of what the node of the next call knows, if that node is behind.
    pub fn draw_stale_view(&mut self) -> Option<FakeGarage> {
        let (now, lag) = (determinism::now(), self.lag);
        self.past.retain(|(at, _)| *at + lag > now);
        let (_, oldest) = self.past.front()?;
        self.random.chance(1, 2).then(|| oldest.fork())
    }
}
