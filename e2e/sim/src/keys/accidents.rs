//! Plays the accidents of a history with keys, and judges the credentials after each: a restore, a wrong Garage, nodes that
//! are behind. `accident_steps` draws them.

use std::{collections::BTreeMap, time::Duration};

use routewright_garage::admin::GarageAdmin as _;
use serde_json::{Value, json};

use super::{
    end_state::{is_settled, list_credentials},
    restore::{BUCKETS_CONSENT, KEYS_CONSENT, Restore},
};
use crate::{nodes::Nodes, oracle::Judgement, universe, world::World};

/// A Garage of another environment, which takes the platform's token.
const WRONG_URL: &str = "http://garage.staging.svc.cluster.local:3903";
/// An overlap, a back-off and a check for drift fit into this time.
const SETTLING: Duration = Duration::from_secs(700);

/// An ordinary event that must cost no credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Accident {
    /// From now on the Garage has several nodes.
    Nodes {
        /// The time after which every node has a change, in milliseconds.
        lag: u64,
        /// Decides which node gets a call.
        seed: u64,
    },
    /// An administrator gives this alias to a new bucket, at a node that has not heard of another holder.
    AliasByHand(String),
    /// Once all is in order, the cluster is lost and comes back from a backup.
    Restore(Restore),
    /// Once all is in order, another Garage answers.
    WrongGarage {
        /// The GarageCluster names another address. Otherwise the right address leads to the other Garage.
        is_misaddressed: bool,
        /// The other Garage has buckets with the same aliases. Otherwise it is empty.
        has_buckets: bool,
    },
    /// The administrator corrects the mistake, if there is one, and waits until all is in order.
    End,
}

/// The accident in progress, and the verdicts on the earlier ones.
#[derive(Default)]
pub struct Accidents {
    /// The rule that judges the accident in progress, and the credentials before it by Secret.
    open: Option<(&'static str, BTreeMap<String, String>)>,
    /// Keys in Garage may have the marker of an object from before a restore.
    pub(super) has_restored: bool,
    pub(super) judgement: Judgement,
}

impl Accident {
    /// Makes it happen. Time may pass.
    pub fn perform(&self, world: &mut World) {
        let site = world.sites.garage(0).expect("the platform has a Garage");
        match self {
            Self::Nodes { lag, seed } => site.set_nodes(Nodes::new(Duration::from_millis(*lag), *seed)),
            Self::AliasByHand(alias) => {
                let bucket = world.run_outside(site.garage.create_bucket(&format!("by-hand-{alias}")));
                site.garage
                    .win_alias_race(&bucket.expect("the name is free").id, alias);
            }
            Self::Restore(restore) => {
                if settle_before(world) && restore.prepare(world) {
                    world.accidents.open = Some(("keys.restore.credentials", list_credentials(world)));
                    world.accidents.has_restored = true;
                    restore.perform(world);
                }
            }
            Self::WrongGarage {
                is_misaddressed,
                has_buckets,
            } => {
                if settle_before(world) {
                    world.accidents.open = Some(("keys.mistake.credentials", list_credentials(world)));
                    mislead(world, *is_misaddressed, *has_buckets);
                }
            }
            Self::End => end_accident(world),
        }
    }
}

/// Ends all trouble, and waits until the oracle has no objection.
pub(super) fn settle(world: &mut World) -> bool {
    world.calm();
    let limit = world.now() + SETTLING;
    // A restored or outdated status can look right before the operator has seen anything.
    world.run_until(world.now() + Duration::from_secs(30));
    while !is_settled(world) && world.now() < limit {
        world.run_until(world.now() + Duration::from_secs(10));
    }
    is_settled(world)
}

/// An object that is half-made or half-deleted in the wrong Garage or in a backup needs a person, so accidents wait.
fn settle_before(world: &mut World) -> bool {
    end_accident(world);
    let is_settled = settle(world);
    match is_settled {
        true => world
            .judge
            .tell("* all is in order, and the accident begins".to_owned()),
        false => world
            .accidents
            .judgement
            .skip("keys: an accident found no world in order"),
    }
    is_settled
}

fn edit_cluster(world: &mut World, patch: &Value) {
    let kind = universe::kind_of("GarageCluster").expect("the kind is known");
    world.merge("user", &universe::path(kind, "web", "garage"), patch);
}

fn set_address(world: &mut World, url: &str) {
    edit_cluster(world, &json!({"spec": {"connectTo": {"adminApiEndpoint": url}}}));
}

fn mislead(world: &mut World, is_misaddressed: bool, has_buckets: bool) {
    world.sites.add_garage(WRONG_URL, universe::GARAGES[0].1);
    let wrong = world.sites.garages()[WRONG_URL].garage.clone();
    for alias in [universe::FOREIGN_ALIAS, "web-plain"]
        .into_iter()
        .filter(|_| has_buckets)
    {
        world
            .run_outside(wrong.create_bucket(alias))
            .expect("the name is free");
    }
    match world.sites.garage(0) {
        Some(site) if !is_misaddressed => site.substitute(Some(wrong)),
        _ => set_address(world, WRONG_URL),
    }
}

/// Corrects the mistake. Each Secret must then hold the valid key that it held before the accident.
pub fn end_accident(world: &mut World) {
    let Some((rule, before)) = world.accidents.open.take() else {
        return;
    };
    if let Some(site) = world.sites.garage(0) {
        site.substitute(None);
    }
    set_address(world, universe::GARAGES[0].0);
    settle(world);
    edit_cluster(
        world,
        &json!({"metadata": {"annotations": {KEYS_CONSENT: null, BUCKETS_CONSENT: null}}}),
    );
    let after = list_credentials(world);
    let judgement = &mut world.accidents.judgement;
    for (secret, id) in &before {
        let found = after.get(secret).map_or("no valid key", String::as_str);
        judgement.check(rule, secret, found == id, id, found);
    }
    if let Some(wrong) = world.sites.garages().get(WRONG_URL) {
        let keys: Vec<_> = wrong.garage.all_keys().into_iter().map(|key| key.name).collect();
        judgement.check(
            "keys.mistake.copies",
            WRONG_URL,
            keys.is_empty(),
            "no key",
            keys.join(", "),
        );
    }
}
