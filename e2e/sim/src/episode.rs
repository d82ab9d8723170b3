//! Draws episodes: a window in which the operator is at a disadvantage, and changes of one object inside of it. Independent
//! random steps almost never meet like this. Any window goes with any change; no episode knows what its outcome should be.

use std::{borrow::Cow, time::Duration};

use routewright_tyk::installation::markers;
use serde_json::{Value, json};

use crate::{
    cluster,
    history::{self, Action, Step, Target},
    net::{How, Kill, Sort, Which},
    others,
    outside::Mood,
    random::Random,
    universe,
    world::{FOLLOWER, Flags, LEADER},
};

/// The half of the operator that a history is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Half {
    /// Buckets and their websites.
    Garage,
    /// Gateway API on Tyk.
    Tyk,
}

impl Half {
    /// Leaves one installation, with this half on and the other one off.
    pub fn enable(self, random: &mut Random, installations: &mut Vec<(Flags, usize)>) {
        // The second controllerName has the Dashboard.
        let controller = universe::CONTROLLERS[installations.len() - 1];
        installations.truncate(1);
        let (flags, _) = &mut installations[0];
        let is_garage = self == Self::Garage;
        (flags.ingress, flags.gateway_api, flags.buckets) = (is_garage, is_garage, is_garage);
        flags.tyk = (!is_garage).then(|| controller.to_owned());
        let watched = flags.namespaces.take().or_else(|| cluster::watched(random));
        flags.namespaces = watched.filter(|_| is_garage);
    }

    /// Whether a template belongs to this half.
    pub fn needs(self, object: &Value) -> bool {
        let (kind, namespace, _) = universe::id_of(object);
        (kind.starts_with("Garage") || namespace == "web") == (self == Self::Garage)
    }
}

/// Draws the steps of one episode for the first installation.
pub fn draw(
    random: &mut Random,
    half: Half,
    installations: &[(Flags, usize)],
    templates: &[Value],
) -> Vec<Step> {
    let site = usize::from(installations[0].0.tyk.as_deref() == Some(universe::CONTROLLERS[1]));
    let subject = match (half, site) {
        (Half::Garage, _) => {
            let namespace = *random.pick(&["web", "web", "web", "evil"]);
            Target::new("GarageBucket", namespace, *random.pick(&["blog", "docs"]))
        }
        (Half::Tyk, 0) => Target::new("HTTPRoute", "shop", *random.pick(&["a", "b", "b", "c"])),
        (Half::Tyk, _) => Target::new("HTTPRoute", "shop", *random.pick(&["e", "f"])),
    };
    let mut episode = Episode {
        random,
        half,
        installation: &installations[0],
        templates,
        site,
        subject,
        steps: Vec::new(),
    };
    let window = episode.random.below(13);
    match window {
        0 | 1 => episode.stop_all_replicas(),
        2 => episode.promote_stale_follower(),
        3 => episode.delay_watch(),
        4 => episode.interrupt_leader(),
        5 | 6 => episode.contest_lease(),
        7 | 8 if half == Half::Tyk && site == 0 => episode.restart_gateway(),
        7..=11 => episode.disturb_writes(),
        _ => episode.change_subject(),
    }
    episode.steps[0].after = Duration::from_millis(episode.random.between(5_000, 45_000));
    // Around and after the one search for orphans, which hides an API that a route left behind.
    if half == Half::Tyk && (window == 7 || episode.random.chance(1, 12)) {
        episode.steps[0].after += Duration::from_secs(320);
    }
    episode.steps
}

/// Points the GatewayClass of a site at another OperatorContext.
fn move_class(site: usize, context: &str) -> Action {
    Action::Edit {
        user: "user",
        target: Target::new("GatewayClass", "", ["tyk", "two"][site]),
        patch: json!({"spec": {"parametersRef": {"name": context}}}),
    }
}

struct Episode<'a> {
    random: &'a mut Random,
    half: Half,
    installation: &'a (Flags, usize),
    templates: &'a [Value],
    /// The Garage or Tyk that the installation works with.
    site: usize,
    /// The bucket or route that changes.
    subject: Target,
    steps: Vec<Step>,
}

impl Episode<'_> {
    /// Adds an action at most `millis` after the last one.
    fn push_within(&mut self, millis: u64, action: Action) {
        let after = Duration::from_millis(self.random.between(1, millis + 1));
        self.steps.push(Step { after, action });
    }

    /// The subject changes while no replica runs.
    fn stop_all_replicas(&mut self) {
        let seconds = self.random.between(8, 20);
        for replica in 0..self.installation.1 {
            let skew = *self.random.pick(&[0, 0, -180_000, 180_000]);
            self.push_within(
                1,
                Action::PowerOff {
                    who: (0, replica),
                    seconds,
                    skew,
                },
            );
        }
        match self.random.below(6) {
            0 if self.half == Half::Tyk => self.restart_gateway(),
            1 => {
                let resource = *self.random.pick(&["secrets", "operatorcontexts"]);
                self.push_within(
                    1,
                    Action::Deny {
                        installation: 0,
                        verb: "get",
                        resource,
                        seconds: 150,
                    },
                );
            }
            _ => self.change_subject(),
        }
    }

    /// A follower misses the changes, and then leads.
    fn promote_stale_follower(&mut self) {
        let any = *self.random.pick(&self.resources());
        let resource = *self.random.pick(&[self.resources()[0], any]);
        self.stick_watch(FOLLOWER, resource);
        self.change_subject();
        self.push_within(4_000, Action::Stop { who: (0, LEADER) });
    }

    /// The leader sees one kind late.
    fn delay_watch(&mut self) {
        let resource = *self.random.pick(&self.resources());
        self.stick_watch(LEADER, resource);
        self.change_subject();
    }

    fn stick_watch(&mut self, replica: usize, resource: &'static str) {
        let (seconds, cut) = (self.random.between(15, 120), self.random.chance(1, 2));
        self.push_within(
            1,
            Action::Stick {
                who: (0, replica),
                resource,
                seconds,
                cut,
            },
        );
    }

    /// The subject's resource, then those that its changes lead to.
    fn resources(&self) -> [&'static str; 4] {
        match (self.half, self.subject.name.as_str()) {
            (Half::Garage, "blog") => ["garagebuckets", "ingresses", "ingresses", "ingresses"],
            (Half::Garage, _) => ["garagebuckets", "httproutes", "httproutes", "garageclusters"],
            (Half::Tyk, _) => ["httproutes", "gateways", "tykoasapidefinitions", "configmaps"],
        }
    }

    /// The leader freezes or dies in the middle of its work.
    fn interrupt_leader(&mut self) {
        let who = (0, LEADER);
        if self.random.chance(1, 2) {
            let kill = history::kill(self.random);
            self.push_within(1, Action::Kill { who, kill });
            self.change_subject();
        } else {
            self.change_subject();
            let (within, seconds) = (*self.random.pick(&[15, 40, 1_500]), self.random.between(8, 50));
            self.push_within(within, Action::Freeze { who, seconds });
        }
    }

    /// The Lease changes hands or is edited, perhaps while its requests go wrong.
    fn contest_lease(&mut self) {
        if self.random.chance(1, 2) {
            for replica in 0..self.installation.1 {
                let any = history::how(self.random);
                let how = *self.random.pick(&[How::Late(2_000), any]);
                let which = Which {
                    sort: *self.random.pick(&[Sort::Lease, Sort::Writes]),
                    resource: Some("leases"),
                };
                self.push_within(
                    1,
                    Action::Disturb {
                        who: (0, replica),
                        which,
                        how,
                        times: 8,
                        seconds: 30,
                    },
                );
            }
        }
        let action = match self.random.below(8) {
            0 | 1 => Action::Stop { who: (0, LEADER) },
            2 => Action::Stop { who: (0, FOLLOWER) },
            3 => {
                // A follower writes nothing, so its next write creates the Lease.
                if self.random.chance(1, 3) {
                    let kill = Kill {
                        writes: 1,
                        lose_answer: true,
                        any: true,
                    };
                    self.push_within(
                        1,
                        Action::Kill {
                            who: (0, FOLLOWER),
                            kill,
                        },
                    );
                    self.push_within(
                        1,
                        Action::Freeze {
                            who: (0, LEADER),
                            seconds: 60,
                        },
                    );
                }
                Action::Cluster(cluster::Event::LeaseDeleted { installation: 0 })
            }
            _ => {
                let patch = cluster::lease_edit(self.random, self.installation);
                Action::Cluster(cluster::Event::LeaseEdited {
                    installation: 0,
                    patch,
                })
            }
        };
        self.push_within(5_000, action);
        self.change_subject();
    }

    /// The gateway answers and has not loaded its files yet; some of them may be another owner's by now.
    fn restart_gateway(&mut self) {
        for _ in 0..self.random.below(4) {
            let nth = self.draw_document();
            self.push_within(
                1,
                Action::Other(others::Event::TykTaken {
                    site: 0,
                    nth,
                    seconds: 90,
                }),
            );
        }
        let seconds = self.random.between(5, 60);
        self.push_within(1, Action::Other(others::Event::TykStarts { site: 0, seconds }));
        self.change_subject();
    }

    fn draw_document(&mut self) -> usize {
        usize::try_from(self.random.below(8)).unwrap_or(0)
    }

    /// The writes that follow from the changes go wrong.
    fn disturb_writes(&mut self) {
        let (how, seconds) = (history::how(self.random), self.random.between(5, 60));
        let how = match (how, self.half) {
            // Three in four of these outlast the client's patience.
            (How::Late(millis), Half::Tyk) => How::Late(millis * 10),
            _ => how,
        };
        let (site, mood) = (self.site, Mood::Flaky(how));
        let action = match (self.random.chance(1, 3), self.half) {
            (true, Half::Garage) => Action::Garage {
                site,
                mood,
                seconds: Some(seconds),
            },
            (true, Half::Tyk) => Action::Tyk {
                site,
                mood,
                seconds: Some(seconds),
            },
            (false, _) => {
                let resource = self
                    .random
                    .chance(3, 4)
                    .then(|| *self.random.pick(&self.resources()));
                let (which, times) = (
                    Which {
                        sort: Sort::Writes,
                        resource,
                    },
                    *self.random.pick(&[1, 3, 20, 20]),
                );
                Action::Disturb {
                    who: (0, LEADER),
                    which,
                    how,
                    times,
                    seconds,
                }
            }
        };
        let is_of_places =
            matches!(&action, Action::Disturb { which, .. } if which.resource == Some("configmaps"));
        self.push_within(1, action);
        if is_of_places {
            // Only a class that names another Tyk makes the operator write its ConfigMap.
            self.push_within(1_000, move_class(self.site, "second"));
        }
        self.change_subject();
    }

    /// Adds one to three changes of the subject or around it.
    fn change_subject(&mut self) {
        for _ in 0..self.random.between(1, 4) {
            let target = self.subject.clone();
            let actions = match (self.random.below(12), self.half) {
                (0 | 1, _) => vec![history::edit_of(self.random, "user", self.templates, target)],
                (2, _) => self.delete_subject(),
                (3, _) => vec![cluster::status_edit(self.random)],
                (_, Half::Garage) => self.change_bucket(),
                (_, Half::Tyk) => self.change_route(),
            };
            for action in actions {
                // Some changes overtake the write that the last one caused.
                let within = *self.random.pick(&[3, 2_000, 2_000, 4_000]);
                self.push_within(within, action);
            }
        }
    }

    /// Deletes the subject. Another controller's finalizer may hold it, or a backup tool may restore it.
    fn delete_subject(&mut self) -> Vec<Action> {
        let target = self.subject.clone();
        let mut actions = vec![Action::Delete {
            user: "user",
            target: target.clone(),
        }];
        if self.random.chance(1, 3) {
            let patch = json!({"metadata": {"finalizers": [self.finalizer(), "example.org/mine"]}});
            actions.insert(
                0,
                Action::Edit {
                    user: "user",
                    target,
                    patch,
                },
            );
        } else if self.random.chance(1, 2) {
            let (namespace, name) = (target.namespace.clone(), target.name.clone());
            actions.push(Action::Copy {
                target,
                namespace,
                name,
                status: self.random.chance(1, 2),
            });
        }
        actions
    }

    /// The operator's finalizer on the subject.
    fn finalizer(&self) -> Cow<'static, str> {
        match &self.installation.0.tyk {
            Some(controller) => markers::finalizer(controller),
            None => "routewright.dev/garage-bucket".into(),
        }
    }

    fn change_bucket(&mut self) -> Vec<Action> {
        let random = &mut *self.random;
        let exposure = match random.below(12) {
            0 | 1 => return vec![history::child_edit(random)],
            2 => return vec![Action::Other(others::draw(random, &universe::templates()))],
            3 => {
                let target = Target::new("GarageBucket", "evil", "blog");
                let mut actions = vec![Action::Steal {
                    target,
                    victim: self.subject.clone(),
                }];
                let target = Target::new("GarageCluster", "evil", "garage");
                actions.push(match random.chance(1, 2) {
                    true => Action::Delete {
                        user: "tenant",
                        target,
                    },
                    false => history::edit_of(random, "tenant", self.templates, target),
                });
                return actions;
            }
            4 => {
                let namespace = *random.pick(&["web", "evil"]);
                return self.edit_spec(&json!({"clusterRef": {"namespace": namespace}}));
            }
            5 => Value::Null,
            6 => json!({"ingress": null, "gateway": {"parentRefs": [{"name": "public"}]}}),
            7 | 8 => json!({"gateway": null, "hostnames": null, "ingress": {"ingressClassName": null,
                            "annotations": {"kubernetes.io/ingress.class": random.pick(&[json!("old"), Value::Null])}}}),
            9 => json!({"hostnames": [random.pick(&history::HOSTS[..3])]}),
            _ => json!({"backendRef": {"name": "garage", "port": random.between(3_900, 3_999)}}),
        };
        self.edit_spec(&json!({"websiteExposure": exposure}))
    }

    fn change_route(&mut self) -> Vec<Action> {
        let nth = self.draw_document();
        let (random, templates) = (&mut *self.random, self.templates);
        vec![match random.below(12) {
            10 => {
                let target = history::target(
                    random,
                    templates,
                    &["Gateway", "TykOasApiDefinition", "ConfigMap"],
                );
                let edit = history::edit_of(random, "user", templates, target.clone());
                return vec![edit, Action::Delete { user: "user", target }];
            }
            11 => move_class(self.site, random.pick::<&str>(&["main", "second"])),
            0 | 1 => {
                let target = history::target(random, templates, &["HTTPRoute"]);
                let place = random
                    .chance(1, 3)
                    .then(|| format!("evil/trap@{}", universe::EVIL_DIGEST));
                Action::Forge {
                    target,
                    victim: self.subject.clone(),
                    place,
                }
            }
            2 => Action::TykEdited {
                site: self.site,
                nth,
                removed: random.chance(1, 3),
            },
            3 | 4 => history::edit_of(
                random,
                "user",
                templates,
                Target::new("ConfigMap", "shop", "base"),
            ),
            5 => {
                let target = history::target(random, templates, &["Gateway", "TykOasApiDefinition"]);
                history::edit_of(random, "user", templates, target)
            }
            6 if random.chance(1, 2) => history::platform_edit(random),
            6 | 7 => {
                let host = *random.pick(&history::HOSTS[..3]);
                return self.edit_spec(&json!({"hostnames": [host]}));
            }
            _ => {
                let rules = history::elsewhere(random, templates, &self.subject);
                return self.edit_spec(&json!({"rules": rules}));
            }
        }]
    }

    fn edit_spec(&self, spec: &Value) -> Vec<Action> {
        vec![Action::Edit {
            user: "user",
            target: self.subject.clone(),
            patch: json!({"spec": spec}),
        }]
    }
}
