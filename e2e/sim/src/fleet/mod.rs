//! The histories with several Pods of an open-source gateway: the Pods, their kubelet and their EndpointSlice. `steps` draws
//! the histories and `rules` judges them. They have seeds of their own, so they change no other history.

mod protocol_rules;
mod protocol_steps;
mod rules;
mod steps;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use serde_json::{Value, json};

pub use self::{rules::judge_end, steps::write};
use crate::{
    net::How,
    outside::{Mood, TykSite},
    world::World,
};

/// The seeds from this one on give histories with fleets.
pub const FIRST_FLEET_SEED: u64 = 3_000_000_000;

/// From this one on, the Pods also serve GRPCRoutes and demand client certificates.
pub const FIRST_PROTOCOL_SEED: u64 = 4_000_000_000;

const URL: &str = "http://fleet.tyk.svc:8080";
const MARKER: &str = "routewright-ready";
const GUARD: &str = "routewright-not-ready";
const GATE: &str = "routewright-started";
const MAX_PODS: usize = 4;
/// A ready Pod turns unready after this many failed probes.
const FAILURE_THRESHOLD: u8 = 3;
/// The kubelet looks for this long after the last change. Nothing changes by itself later.
const ATTENTION: Duration = Duration::from_secs(20);

/// Something that happens to the fleet. Pods are counted among those that are there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FleetEvent {
    /// The Service is created. Its Pods probe the marker, or are ready as soon as they listen.
    Begin {
        /// Which of the two.
        has_marker: bool,
    },
    /// A Pod comes, at the lowest free address.
    Add {
        /// The seconds until it listens.
        starts_in: u64,
        /// It has the files of the Pod that went last.
        is_stale: bool,
    },
    /// A Pod goes. The slice lists it for a few seconds more.
    Remove {
        /// Which one.
        nth: usize,
        /// It stops at once, and is not shown as terminating.
        is_killed: bool,
    },
    /// A Pod does not answer for a while, and comes back as it was.
    Hang {
        /// Which one.
        nth: usize,
        /// For so long.
        seconds: u64,
        /// It refuses connections, and does not leave them open.
        refuses: bool,
    },
    /// The operator's calls to a Pod get no answer for a while. The Pod passes its probe, and serves.
    Partition {
        /// Which one.
        nth: usize,
        /// For so long.
        seconds: u64,
    },
    /// For a while, every second write or deletion reaches a Pod only after the operator has given it up.
    DelayWrites {
        /// Which one.
        nth: usize,
        /// For so long.
        seconds: u64,
    },
    /// The process of a Pod restarts.
    Restart {
        /// Which one.
        nth: usize,
        /// The seconds until it listens.
        starts_in: u64,
        /// It has lost its files.
        is_empty: bool,
    },
}

struct Pod {
    name: String,
    /// The last byte of its address.
    number: usize,
    site: Arc<TykSite>,
    /// When its process started.
    born_at: Duration,
    answers_at: Duration,
    /// The end of a partition.
    reachable_at: Duration,
    /// Its writes are delayed until then.
    is_slow_until: Duration,
    /// Its process has passed the startup probe.
    has_started: bool,
    /// Since when the slice shows it as ready.
    ready_since: Option<Duration>,
    /// It has passed a probe since `born_at`.
    has_passed: bool,
    /// It has hung or restarted.
    was_troubled: bool,
    /// The port API of its strict port named a stored certificate at the last look.
    has_certificate: bool,
    failures: u8,
    /// When it leaves the slice, and whether it is shown as terminating.
    leaves: Option<(Duration, bool)>,
}

fn build_url(number: usize) -> String {
    format!("http://10.1.0.{number}:9696")
}

impl Pod {
    /// Whether the probes succeed. Without the guard or the gate, a route without a hostname answers in its place.
    fn passes_probe(&mut self, loaded: &BTreeMap<String, Value>, has_marker: bool, now: Duration) -> bool {
        let has_no_host = |api: &Value| api["x-tyk-api-gateway"]["server"]["customDomain"]["enabled"] != true;
        let has_catch_all = loaded.values().any(has_no_host);
        let is_open = |gate: &Value| {
            gate["x-tyk-api-gateway"]["middleware"]["operations"]["probe"]["mockResponse"]["code"] == 200
        };
        let is_listening = now >= self.answers_at;
        self.has_started |= is_listening && loaded.get(GATE).map_or(has_catch_all, is_open);
        let is_answered = loaded.contains_key(MARKER) || (!loaded.contains_key(GUARD) && has_catch_all);
        is_listening && (!has_marker || (self.has_started && is_answered))
    }

    fn restart(&mut self, world: &World, answers_at: Duration, is_empty: bool) {
        if is_empty {
            world.judge.tamper();
            self.site.lose_files();
        }
        self.site.restart();
        self.site.set_mood(Mood::Down);
        (self.born_at, self.answers_at) = (world.now(), self.answers_at.max(answers_at));
        (self.ready_since, self.has_passed, self.was_troubled) = (None, false, true);
        (self.has_started, self.has_certificate) = (false, false);
    }

    fn describe_endpoint(&self) -> Value {
        let (is_serving, is_terminating) = (
            self.ready_since.is_some(),
            self.leaves.is_some_and(|(_, shown)| shown),
        );
        json!({"addresses": [format!("10.1.0.{}", self.number)], "targetRef": {"kind": "Pod", "name": self.name, "uid": self.name},
            "conditions": {"ready": is_serving && !is_terminating, "serving": is_serving, "terminating": is_terminating}})
    }
}

/// The Pods behind the Service.
#[derive(Default)]
pub struct SimulatedFleet {
    has_marker: bool,
    pods: Vec<Pod>,
    count: usize,
    /// The files of the Pod that went last.
    left_behind: Vec<Value>,
    endpoints: Vec<Value>,
    routes: rules::RouteLog,
    /// The last change that the kubelet knows of, and the activity of the world then.
    changed: (Duration, u64),
}

fn build_slice(endpoints: &[Value]) -> Value {
    json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": {"namespace": "tyk", "name": "fleet-1", "labels": {
            "kubernetes.io/service-name": "fleet", "endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io"}},
        "ports": [{"name": "control", "port": 9696, "protocol": "TCP"}], "endpoints": endpoints})
}

impl FleetEvent {
    /// Makes it happen.
    pub fn perform(self, world: &mut World) {
        if let Self::Begin { has_marker } = self {
            world.server.create(json!({"apiVersion": "v1", "kind": "Service", "metadata": {"namespace": "tyk", "name": "fleet"},
                "spec": {"clusterIP": "10.0.0.9", "ports": [{"name": "control", "port": 8080, "targetPort": 9696}]}}));
            world.server.create(build_slice(&[]));
            world.fleet = Some(SimulatedFleet {
                has_marker,
                ..SimulatedFleet::default()
            });
        }
        let Some(mut fleet) = world.fleet.take() else {
            return;
        };
        fleet.changed.0 = world.now();
        fleet.apply(self, world);
        world.fleet = Some(fleet);
    }
}

impl SimulatedFleet {
    fn find_pod(&mut self, nth: usize) -> Option<&mut Pod> {
        let mut staying: Vec<&mut Pod> = self.pods.iter_mut().filter(|pod| pod.leaves.is_none()).collect();
        (!staying.is_empty()).then(|| staying.swap_remove(nth % staying.len()))
    }

    fn apply(&mut self, event: FleetEvent, world: &mut World) {
        let after = {
            let now = world.now();
            move |seconds| now + Duration::from_secs(seconds)
        };
        match event {
            FleetEvent::Add { starts_in, is_stale } if self.pods.len() < MAX_PODS => {
                let number = (1..)
                    .find(|n| self.pods.iter().all(|pod| pod.number != *n))
                    .unwrap_or(0);
                let site = world.add_gateway(&build_url(number));
                site.set_mood(Mood::Down);
                // A marker in an old folder would vouch for old routes: the manual asks for a folder for each Pod.
                let files = self.left_behind.iter().filter(|_| is_stale && !self.has_marker);
                files.for_each(|document| site.handle.create(document.clone()));
                // A new leader takes a single ready Pod for the one that it filled, and repairs it as drift.
                if !self.has_marker {
                    world.judge.tamper();
                }
                self.count += 1;
                self.pods.push(Pod {
                    name: format!("pod-{}", self.count),
                    number,
                    site,
                    born_at: after(0),
                    answers_at: after(starts_in),
                    reachable_at: after(0),
                    is_slow_until: after(0),
                    has_started: false,
                    ready_since: None,
                    has_passed: false,
                    was_troubled: false,
                    has_certificate: false,
                    failures: 0,
                    leaves: None,
                });
            }
            FleetEvent::Remove { nth, is_killed } => {
                if let Some(pod) = self.find_pod(nth) {
                    pod.leaves = Some((after(if is_killed { 2 } else { 5 }), !is_killed));
                    if is_killed {
                        pod.answers_at = Duration::MAX;
                        pod.site.set_mood(Mood::Down);
                    }
                }
            }
            FleetEvent::Hang {
                nth,
                seconds,
                refuses,
            } => {
                if let Some(pod) = self.find_pod(nth) {
                    (pod.answers_at, pod.was_troubled) = (pod.answers_at.max(after(seconds)), true);
                    match refuses {
                        true => pod.site.set_mood(Mood::Down),
                        false => pod.site.handle.freeze(),
                    }
                }
            }
            FleetEvent::Partition { nth, seconds } => {
                if let Some(pod) = self.find_pod(nth) {
                    (pod.reachable_at, pod.was_troubled) = (pod.reachable_at.max(after(seconds)), true);
                    pod.site.handle.freeze();
                }
            }
            FleetEvent::DelayWrites { nth, seconds } => {
                if let Some(pod) = self.find_pod(nth) {
                    pod.is_slow_until = after(seconds);
                }
            }
            FleetEvent::Restart {
                nth,
                starts_in,
                is_empty,
            } => {
                if let Some(pod) = self.find_pod(nth) {
                    pod.restart(world, after(starts_in), is_empty);
                }
            }
            FleetEvent::Begin { .. } | FleetEvent::Add { .. } => {}
        }
    }

    fn remove_ended(&mut self, world: &World) {
        let now = world.now();
        for pod in self
            .pods
            .extract_if(.., |pod| pod.leaves.is_some_and(|(at, _)| at <= now))
        {
            self.left_behind = pod.site.handle.files().into_values().collect();
            pod.site.set_mood(Mood::Down);
            world.sites.lead_to(&build_url(pod.number), None);
        }
    }

    fn probe_pods(&mut self, world: &World) {
        let now = world.now();
        for pod in &mut self.pods {
            if now >= pod.answers_at.max(pod.reachable_at) {
                let is_slow = now < pod.is_slow_until;
                pod.site.set_mood(if is_slow {
                    Mood::Flaky(How::Late(60_000))
                } else {
                    Mood::Well
                });
                pod.site.handle.thaw();
            }
            let loaded = pod.site.handle.loaded();
            protocol_rules::judge_strict_port(world, pod, &loaded);
            protocol_rules::judge_certificate(world, pod, &loaded);
            if pod.passes_probe(&loaded, self.has_marker, now) {
                if self.has_marker && !std::mem::replace(&mut pod.has_passed, true) {
                    self.routes.judge_first_probe(world, pod, &loaded);
                }
                (pod.failures, pod.ready_since) = (0, pod.ready_since.or(Some(now)));
            } else {
                pod.failures = pod.failures.saturating_add(1);
                pod.ready_since = pod.ready_since.filter(|_| pod.failures < FAILURE_THRESHOLD);
            }
            self.routes.judge_ready_pod(world, pod, &loaded);
        }
    }
}

/// Does the work of the kubelet and of the controller of EndpointSlices; call it about once a second.
pub fn tick(world: &mut World, activity: u64) {
    let Some(mut fleet) = world.fleet.take() else {
        return;
    };
    let now = world.now();
    let is_moving = |pod: &Pod| {
        let is_troubled = pod
            .answers_at
            .max(pod.reachable_at)
            .max(pod.is_slow_until)
            .saturating_add(ATTENTION)
            > now;
        pod.leaves.is_some() || is_troubled || pod.ready_since.is_none()
    };
    if fleet.changed.1 != activity || fleet.pods.iter().any(is_moving) {
        fleet.changed = (now, activity);
    }
    if now < fleet.changed.0 + ATTENTION {
        fleet.remove_ended(world);
        fleet.routes.observe(world);
        fleet.probe_pods(world);
        let endpoints: Vec<Value> = fleet.pods.iter().map(Pod::describe_endpoint).collect();
        if endpoints != fleet.endpoints {
            world
                .judge
                .tell(format!("* the slice lists {}", json!(endpoints)));
            world.put("endpointslice-controller", build_slice(&endpoints));
            fleet.endpoints = endpoints;
        }
        let ready = fleet
            .pods
            .iter()
            .find(|pod| pod.ready_since.is_some() && pod.leaves.is_none());
        world.sites.lead_to(URL, ready.map(|pod| Arc::clone(&pod.site)));
    }
    world.fleet = Some(fleet);
}

/// Ends every hang, and starts a Pod if none would stay.
pub fn mend(world: &mut World) {
    let now = world.now();
    let Some(fleet) = &mut world.fleet else {
        return;
    };
    for pod in &mut fleet.pods {
        (pod.answers_at, pod.reachable_at) = (pod.answers_at.min(now), pod.reachable_at.min(now));
        pod.is_slow_until = pod.is_slow_until.min(now);
    }
    if fleet.find_pod(0).is_none() {
        fleet
            .pods
            .iter_mut()
            .for_each(|pod| pod.leaves = Some((now, true)));
        let activity = fleet.changed.1;
        tick(world, activity);
        let (starts_in, is_stale) = (1, false);
        FleetEvent::Add { starts_in, is_stale }.perform(world);
    }
}
