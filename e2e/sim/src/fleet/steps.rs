//! Draws a history with a fleet: routes change right after something has happened to a Pod or to the operator.

use std::time::Duration;

use serde_json::{Value, json};

use super::{FIRST_PROTOCOL_SEED, FleetEvent, URL, protocol_steps};
use crate::{
    history::{Action, History, Step, Target},
    net::Kill,
    random::Random,
    universe,
    world::{Flags, LEADER},
};

const ROUTES: u64 = 5;
/// One of this many seeds has a mistake that must end no traffic.
const MISTAKE_EVERY: u64 = 7;
pub(super) const GATEWAY_API: &str = "gateway.networking.k8s.io/v1";

pub(super) fn create(object: Value) -> Action {
    Action::Create { user: "user", object }
}

fn build_platform(has_marker: bool) -> [Value; 4] {
    let metadata = |name| json!({"namespace": "tyk", "name": name});
    [
        json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata("backend"),
            "spec": {"clusterIP": "10.0.0.8", "ports": [{"port": 80}]}}),
        json!({"apiVersion": "tyk.tyk.io/v1alpha1", "kind": "OperatorContext", "metadata": metadata("fleet"), "spec": {
            "env": {"mode": "ce", "url": URL, "auth": universe::TYK_SECRET}, "gateway": {"readinessMarker": has_marker},
            "dataPlane": {"serviceRef": {"name": "backend"}}}}),
        json!({"apiVersion": GATEWAY_API, "kind": "GatewayClass", "metadata": {"name": "fleet"}, "spec": {
            "controllerName": universe::CONTROLLERS[0],
            "parametersRef": {"group": "tyk.tyk.io", "kind": "OperatorContext", "namespace": "tyk", "name": "fleet"}}}),
        json!({"apiVersion": GATEWAY_API, "kind": "Gateway", "metadata": metadata("edge"), "spec": {
            "gatewayClassName": "fleet", "listeners": [{"name": "web", "protocol": "HTTP", "port": 80}]}}),
    ]
}

fn draw_rules(random: &mut Random, route: u64) -> Value {
    let path = format!("/r{route}-{}", random.below(3));
    json!([{"matches": [{"path": {"type": "PathPrefix", "value": path}}], "backendRefs": [{"name": "backend", "port": 80}]}])
}

/// Route 0 has no hostname.
fn draw_route(random: &mut Random, route: u64) -> Action {
    let hostnames = Vec::from_iter((route > 0).then(|| format!("r{route}.example.com")));
    create(
        json!({"apiVersion": GATEWAY_API, "kind": "HTTPRoute", "metadata": {"namespace": "tyk", "name": format!("r{route}")},
        "spec": {"parentRefs": [{"name": "edge"}], "hostnames": hostnames, "rules": draw_rules(random, route)}}),
    )
}

fn draw_change(random: &mut Random) -> Action {
    let route = random.below(ROUTES);
    let (user, target) = ("user", Target::new("HTTPRoute", "tyk", &format!("r{route}")));
    match random.below(3) {
        0 => draw_route(random, route),
        1 => Action::Delete { user, target },
        _ => {
            let patch = json!({"spec": {"rules": draw_rules(random, route)}});
            Action::Edit { user, target, patch }
        }
    }
}

fn draw_pod(random: &mut Random) -> Action {
    Action::Fleet(FleetEvent::Add {
        starts_in: *random.pick(&[0, 1, 3, 20]),
        is_stale: random.chance(1, 3),
    })
}

fn draw_trouble(random: &mut Random) -> Action {
    let (nth, who) = (*random.pick(&[0, 1, 2, 3]), (0, LEADER));
    let seconds = *random.pick(&[2, 8, 40, 200]);
    match random.below(15) {
        0..3 => draw_pod(random),
        3 | 4 => {
            let is_killed = random.chance(1, 2);
            Action::Fleet(FleetEvent::Remove { nth, is_killed })
        }
        5..8 => {
            let refuses = random.chance(1, 2);
            Action::Fleet(FleetEvent::Hang {
                nth,
                seconds,
                refuses,
            })
        }
        8 | 12 => Action::Fleet(FleetEvent::Restart {
            nth,
            starts_in: seconds.min(40),
            is_empty: random.chance(1, 2),
        }),
        13 | 14 => Action::Fleet(FleetEvent::DelayWrites { nth, seconds }),
        // The operator must be back before the quiet hour.
        9 => Action::PowerOff {
            who,
            seconds: seconds.min(40),
            skew: 0,
        },
        10 => {
            let kill = Kill {
                writes: *random.pick(&[0, 1, 2, 4]),
                lose_answer: random.chance(1, 2),
                any: true,
            };
            Action::Kill { who, kill }
        }
        _ if random.chance(1, 2) => Action::Stop { who },
        _ => Action::Freeze { who, seconds },
    }
}

/// Makes a mistake at some point after the first routes, and repairs it some steps later.
fn add_mistake(random: &mut Random, actions: &mut Vec<(u64, Action)>, [mistake, repair]: [Action; 2]) {
    let count = actions.len() as u64;
    let begin = random.between(count / 2, count);
    let end = random.between(begin, count);
    actions.insert(end as usize, (random.below(20_000), repair));
    actions.insert(begin as usize, (0, mistake));
}

/// Returns the edits that make the class's context invalid, and valid again.
fn spoil_context() -> [Action; 2] {
    [json!([" "]), Value::Null].map(|tags| Action::Edit {
        user: "user",
        target: Target::new("OperatorContext", "tyk", "fleet"),
        patch: json!({"spec": {"dataPlane": {"tags": tags}}}),
    })
}

/// Writes the history of a seed.
pub fn write(seed: u64) -> History {
    let mut random = Random::seeded(seed);
    let has_marker = random.chance(2, 3);
    let mut actions = vec![(0, Action::Fleet(FleetEvent::Begin { has_marker }))];
    actions.extend(build_platform(has_marker).map(|object| (100, create(object))));
    for _ in 0..random.between(1, 3) {
        actions.push((random.below(3_000), draw_pod(&mut random)));
    }
    for route in 0..ROUTES {
        actions.push((random.below(2_000), draw_route(&mut random, route)));
    }
    for _ in 0..random.between(4, 14) {
        let pause = *random.pick(&[500, 3_000, 15_000, 40_000, 120_000]);
        actions.push((random.below(pause), draw_trouble(&mut random)));
        for _ in 0..random.below(3) {
            let pause = *random.pick(&[200, 2_000, 8_000]);
            actions.push((random.below(pause), draw_change(&mut random)));
        }
    }
    // A sequence of its own, so that the other steps of a seed stay as they are.
    let mut partitions = Random::seeded(!seed);
    for (_, action) in &mut actions {
        if let Action::Fleet(FleetEvent::Hang { nth, seconds, .. }) = *action
            && partitions.chance(1, 3)
        {
            *action = Action::Fleet(FleetEvent::Partition { nth, seconds });
        }
    }
    let has_protocols = seed >= FIRST_PROTOCOL_SEED;
    if has_protocols {
        actions = protocol_steps::add_protocols(&mut random, actions);
    }
    if seed.is_multiple_of(MISTAKE_EVERY) {
        let mut mistakes = Random::seeded(seed.rotate_left(32));
        add_mistake(&mut mistakes, &mut actions, spoil_context());
        if has_protocols {
            add_mistake(&mut mistakes, &mut actions, protocol_steps::spoil_key());
        }
    }
    let flags = Flags {
        instance: "rw".into(),
        ingress: false,
        gateway_api: false,
        buckets: false,
        keys: false,
        tyk: Some(universe::CONTROLLERS[0].to_owned()),
        extensions: has_protocols,
        grpc_routes: has_protocols,
        policies: false,
        hostname_labels: false,
        namespaces: None,
    };
    let to_step = |(millis, action)| Step {
        after: Duration::from_millis(millis),
        action,
    };
    History {
        seed,
        installations: vec![(flags, *random.pick(&[1, 2]))],
        steps: actions.into_iter().map(to_step).collect(),
    }
}
