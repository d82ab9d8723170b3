//! Draws the accidents of a history with keys, each with the revocations that show whether the operator is still in charge.

use serde_json::json;

use super::{
    accidents::Accident,
    restore::Restore,
    steps::{BUCKETS, GRANTS, KEYS, KeyAuthor, build_grant, build_object, create},
};
use crate::{
    history::{self, Action, Target},
    universe,
    world::LEADER,
};

impl KeyAuthor {
    /// Gives the Garage several nodes in two of three histories.
    pub(crate) fn add_nodes(&mut self) {
        if self.random.chance(2, 3) {
            let (lag, seed) = (*self.random.pick(&[40, 500, 3_000]), self.random.number());
            self.add_within(1, Action::Accident(Accident::Nodes { lag, seed }));
        }
    }

    pub(super) fn add_accident(&mut self) {
        match self.random.below(3) {
            0 => self.add_restore(),
            1 => self.add_wrong_garage(),
            _ => self.add_alias_race(),
        }
    }

    fn add_restore(&mut self) {
        let random = &mut self.random;
        let has_statuses = random.chance(1, 2);
        let restore = Restore {
            has_statuses,
            has_pinned_ids: random.chance(1, 2),
            has_secrets: random.chance(1, 2),
            has_metadata: has_statuses || random.chance(1, 2),
            is_operator_first: random.chance(1, 2),
            is_rotating: random.chance(1, 4),
            seed: random.number(),
        };
        self.add_within(1, Action::Accident(Accident::Restore(restore)));
        self.add_kill();
        // Without a status, a permission that no object names at the takeover counts as given by hand.
        if has_statuses && self.random.chance(1, 2) {
            self.add_revocation(2_000);
        }
        self.add_within(30_000, Action::Accident(Accident::End));
        for _ in 0..self.random.between(1, 4) {
            self.add_revocation(2_000);
        }
    }

    fn add_wrong_garage(&mut self) {
        let accident = Accident::WrongGarage {
            is_misaddressed: self.random.chance(1, 2),
            has_buckets: self.random.chance(1, 3),
        };
        self.add_within(1, Action::Accident(accident));
        // The longest outlasts a check for drift.
        let millis = *self.random.pick(&[3_000, 40_000, 400_000]);
        self.add_kill();
        for _ in 0..self.random.below(3) {
            self.add_revocation(millis / 2);
        }
        self.add_within(millis, Action::Accident(Accident::End));
    }

    /// Both teams ask for one alias at once, as in one GitOps sync.
    fn add_alias_race(&mut self) {
        let alias = format!("shop-{}", self.steps.len());
        self.add_kill();
        for namespace in ["web", "evil"] {
            let mut bucket = build_object("GarageBucket", (namespace, &alias), json!({}));
            bucket["spec"]["globalAlias"] = json!(alias);
            self.add_within(10, create(bucket));
        }
        if self.random.chance(1, 4) {
            self.add_within(500, Action::Accident(Accident::AliasByHand(alias.clone())));
        }
        if self.random.chance(1, 4) {
            let target = Target::new("GarageBucket", *self.random.pick(&["web", "evil"]), &alias);
            self.add_within(20_000, Action::Delete { user: "user", target });
        }
    }

    fn add_kill(&mut self) {
        if self.random.chance(1, 3) {
            let kill = history::kill(&mut self.random);
            self.add_within(
                3_000,
                Action::Kill {
                    who: (0, LEADER),
                    kill,
                },
            );
        }
    }

    /// Removes the entries of a key or a bucket, or a grant on buckets or keys.
    fn add_revocation(&mut self, millis: u64) {
        let user = "user";
        let edit = |kind, (namespace, name): (&str, &str), spec| Action::Edit {
            user,
            target: Target::new(kind, namespace, name),
            patch: json!({"spec": spec}),
        };
        let action = match self.random.below(3) {
            0 => edit(
                "GarageKey",
                *self.random.pick(&KEYS),
                json!({"bucketPermissions": []}),
            ),
            1 => edit(
                "GarageBucket",
                *self.random.pick(&BUCKETS),
                json!({"keyPermissions": []}),
            ),
            _ => {
                let (kind, namespace, name) = universe::id_of(&build_grant(*self.random.pick(&GRANTS[1..])));
                Action::Delete {
                    user,
                    target: Target {
                        kind,
                        namespace,
                        name,
                    },
                }
            }
        };
        self.add_within(millis, action);
    }
}
