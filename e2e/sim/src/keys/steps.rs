//! Draws a history with keys: two teams on one Garage, their changes, and trouble right before a change. No step knows what
//! its outcome should be.

use std::time::Duration;

use serde_json::{Value, json};

use super::{FIRST_ACCIDENT_SEED, KeyEdit, LENT, STEADY};
use crate::{
    history::{self, Action, History, Step, Target},
    net::{Sort, Which},
    outside::Mood,
    random::Random,
    universe,
    world::{FOLLOWER, Flags, LEADER},
};

/// The keys and buckets that users change, as namespace and name.
pub(super) const KEYS: [(&str, &str); 4] = [("web", "app"), ("web", "app"), ("web", LENT), ("evil", "app")];
pub(super) const BUCKETS: [(&str, &str); 3] = [("web", "blog"), ("web", "docs"), ("evil", "blog")];
/// The grants that come and go: their namespace, and the kinds from and to.
pub(super) const GRANTS: [(&str, &str, &str); 5] = [
    ("web", "GarageKey", "GarageCluster"),
    ("web", "GarageKey", "GarageBucket"),
    ("web", "GarageBucket", "GarageKey"),
    ("evil", "GarageKey", "GarageBucket"),
    ("evil", "GarageBucket", "GarageKey"),
];
const RESOURCES: [&str; 4] = ["garagekeys", "garagebuckets", "secrets", "garagereferencegrants"];

/// Writes the history of a seed.
pub fn write(seed: u64) -> History {
    let mut author = KeyAuthor {
        random: Random::seeded(seed),
        steps: Vec::new(),
    };
    let flags = Flags {
        hostname_labels: false,
        instance: "rw".into(),
        ingress: false,
        gateway_api: false,
        buckets: true,
        keys: true,
        tyk: None,
        extensions: false,
        grpc_routes: false,
        policies: false,
        namespaces: None,
    };
    let replicas = *author.random.pick(&[1, 2, 2]);
    let has_accidents = seed >= FIRST_ACCIDENT_SEED;
    if has_accidents {
        author.add_nodes();
    }
    let mut objects = author.draw_objects();
    while !objects.is_empty() {
        let at = usize::try_from(author.random.below(objects.len() as u64)).unwrap_or(0);
        if author.random.chance(1, 12) {
            author.add_trouble();
        }
        author.add_within(2_000, create(objects.swap_remove(at)));
    }
    let (fewest, most) = if has_accidents { (4, 9) } else { (8, 20) };
    for round in 0..author.random.between(fewest, most) {
        if has_accidents && round % 2 == 1 {
            author.add_accident();
        }
        let (pause, first) = (history::pause(&mut author.random), author.steps.len());
        if author.random.chance(1, 2) {
            author.add_trouble();
        }
        for _ in 0..author.random.between(1, 4) {
            author.add_change();
        }
        author.steps[first].after += pause;
    }
    History {
        seed,
        installations: vec![(flags, replicas)],
        steps: author.steps,
    }
}

pub(crate) fn create(object: Value) -> Action {
    Action::Create { user: "user", object }
}

pub(crate) fn build_object(kind: &str, (namespace, name): (&str, &str), mut spec: Value) -> Value {
    if kind != "GarageReferenceGrant" {
        spec["clusterRef"] = json!({"name": "garage", "namespace": "web"});
    }
    if kind == "GarageBucket" {
        spec["globalAlias"] = json!(format!("{namespace}-{name}"));
    }
    json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": kind,
           "metadata": {"namespace": namespace, "name": name}, "spec": spec})
}

pub(crate) fn build_grant((namespace, from, to): (&str, &str, &str)) -> Value {
    let other = if namespace == "web" { "evil" } else { "web" };
    let spec = json!({"from": [{"kind": from, "namespace": other}], "to": [{"kind": to}]});
    build_object(
        "GarageReferenceGrant",
        (namespace, &format!("{from}-{to}").to_lowercase()),
        spec,
    )
}

pub(crate) struct KeyAuthor {
    pub(crate) random: Random,
    pub(crate) steps: Vec<Step>,
}

impl KeyAuthor {
    pub(crate) fn add_within(&mut self, millis: u64, action: Action) {
        let after = Duration::from_millis(self.random.between(1, millis + 1));
        self.steps.push(Step { after, action });
    }

    fn draw_objects(&mut self) -> Vec<Value> {
        let steady = json!({"rotation": {"overlap": "1m"}, "bucketPermissions": [
            {"globalAlias": "web-plain", "write": true}, {"bucketRef": {"name": "plain"}, "read": true},
        ]});
        let plain = json!({"keyPermissions": [{"keyRef": {"name": STEADY}, "owner": true}],
                           "localAliases": [{"keyRef": STEADY, "alias": "data"}]});
        let mut objects = vec![
            universe::handle("web", universe::GARAGES[0].0),
            build_grant(("web", "GarageBucket", "GarageCluster")),
            build_object("GarageKey", ("web", STEADY), steady),
            build_object("GarageBucket", ("web", "plain"), plain),
        ];
        objects.extend(
            GRANTS
                .into_iter()
                .filter(|_| self.random.chance(4, 5))
                .map(build_grant),
        );
        objects.extend(KEYS[1..].iter().map(|key| self.draw_key(*key)));
        objects.extend(BUCKETS.map(|bucket| self.draw_bucket(bucket)));
        objects
    }

    /// Adds random permissions to an entry.
    fn permit(&mut self, mut entry: Value) -> Value {
        for permission in ["read", "write", "owner"] {
            entry[permission] = json!(self.random.chance(1, 2));
        }
        entry
    }

    fn draw_key(&mut self, key: (&str, &str)) -> Value {
        let entries = (0..self.random.below(4)).map(|_| {
            let (namespace, name) = *self.random.pick(&BUCKETS);
            let entry = match self.random.below(6) {
                0 => json!({"globalAlias": universe::FOREIGN_ALIAS}),
                1 => json!({"globalAlias": format!("{namespace}-{name}")}),
                _ => json!({"bucketRef": {"namespace": namespace, "name": name}}),
            };
            self.permit(entry)
        });
        let mut spec = json!({"bucketPermissions": entries.collect::<Vec<_>>()});
        if key.1 == LENT {
            spec["importKey"] = json!({"secretRef": {"name": "source"}});
        } else {
            spec["rotation"] = json!({"overlap": self.random.pick(&["0s", "20s", "5m"])});
            spec["allBuckets"] = match self.random.chance(1, if key.0 == "web" { 3 } else { 8 }) {
                true => self.permit(json!({})),
                false => json!({"read": false, "write": false, "owner": false}),
            };
        }
        build_object("GarageKey", key, spec)
    }

    fn draw_bucket(&mut self, bucket: (&str, &str)) -> Value {
        let permissions = (0..self.random.below(3)).map(|_| {
            let (namespace, name) = *self.random.pick(&KEYS);
            self.permit(json!({"keyRef": {"namespace": namespace, "name": name}}))
        });
        let mut spec = json!({"keyPermissions": permissions.collect::<Vec<_>>()});
        let aliases = (0..self.random.below(3)).map(|_| {
            let alias = *self.random.pick(&["data", "data", "files", super::EARLIER.0]);
            json!({"keyRef": self.random.pick(&KEYS).1, "alias": alias})
        });
        spec["localAliases"] = aliases.collect();
        build_object("GarageBucket", bucket, spec)
    }

    fn add_change(&mut self) {
        let (key, bucket) = (*self.random.pick(&KEYS), *self.random.pick(&BUCKETS));
        let object = match self.random.below(5) {
            0 | 1 => self.draw_key(key),
            2 | 3 => self.draw_bucket(bucket),
            _ => build_grant(*self.random.pick(&GRANTS)),
        };
        let (kind, namespace, name) = universe::id_of(&object);
        let (user, target) = ("user", Target::new(&kind, &namespace, &name));
        let edit = |target, patch| Action::Edit { user, target, patch };
        let delete = |target| Action::Delete { user, target };
        let (namespace, name) = *self.random.pick(&[key, key, ("web", STEADY)]);
        let secret = Target::new("Secret", namespace, name);
        let actions = match self.random.below(16) {
            0 | 1 => vec![delete(target)],
            2 => vec![delete(target), create(object)],
            3..=5 => {
                let request = json!({"routewright.dev/rotate": self.steps.len().to_string()});
                vec![edit(
                    Target::new("GarageKey", namespace, name),
                    json!({"metadata": {"annotations": request}}),
                )]
            }
            6 => vec![delete(secret)],
            7 => vec![edit(secret, json!({"data": {"secret-access-key": "ZWRpdGVk"}}))],
            8 => vec![Action::KeyEdited(KeyEdit {
                nth: *self.random.pick(&[0, 1, 2, 3]),
                is_deleted: self.random.chance(1, 3),
            })],
            // One of the two fails, depending on whether the object exists.
            _ => vec![edit(target, json!({"spec": object["spec"]})), create(object)],
        };
        for action in actions {
            // Some changes overtake the writes that the last one caused.
            let within = *self.random.pick(&[10, 60, 2_000]);
            self.add_within(within, action);
        }
    }

    pub(crate) fn add_trouble(&mut self) {
        let random = &mut self.random;
        let (who, seconds, how) = ((0, LEADER), random.between(5, 90), history::how(random));
        let resource = *random.pick(&RESOURCES);
        let garage = |mood, seconds| Action::Garage {
            site: 0,
            mood,
            seconds: Some(seconds),
        };
        let action = match random.below(12) {
            0..=2 => Action::Kill {
                who,
                kill: history::kill(random),
            },
            3 => garage(Mood::Flaky(how), seconds),
            4 => garage(
                *random.pick(&[Mood::Lossy, Mood::ReadOnly, Mood::Slow(700)]),
                seconds,
            ),
            // Long enough for the probe to notice. The cluster is not Running for a moment after that.
            5 | 10 => garage(*random.pick(&[Mood::Down, Mood::Lossy]), 4 * seconds),
            6 | 7 => {
                let which = Which {
                    sort: Sort::Writes,
                    resource: random.chance(2, 3).then_some(resource),
                };
                Action::Disturb {
                    who,
                    which,
                    how,
                    times: *random.pick(&[1, 3, 20]),
                    seconds,
                }
            }
            8 => Action::Stick {
                who: (0, *random.pick(&[LEADER, LEADER, FOLLOWER])),
                resource,
                seconds,
                cut: random.chance(1, 2),
            },
            // The replica must be back before the simulator stops playing the Lease.
            9 => Action::PowerOff {
                who,
                seconds: seconds.min(40),
                skew: *random.pick(&[0, -180_000, 180_000]),
            },
            _ => Action::Freeze {
                who,
                seconds: seconds.min(40),
            },
        };
        self.add_within(1, action);
    }
}
