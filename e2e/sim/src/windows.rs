//! Draws short histories of one healthy website. Each has a window that random episodes meet only once in hundreds of seeds.

use std::{ops::Range, time::Duration};

use serde_json::{Value, json};

use crate::{
    cluster::Event,
    episode::Half,
    history::{Action, History, Step, Target},
    net::{How, Sort, Which},
    random::Random,
    universe,
    world::{Flags, LEADER},
};

/// These seeds take the windows in turn.
pub const WINDOW_SEEDS: Range<u64> = 500_000_000..600_000_000;

const WINDOWS: [fn(&mut Random) -> Vec<Action>; 4] =
    [empty_lease, take_lease_during_write, refuse_child, remove_class];

/// Writes the history of a seed.
pub fn write(seed: u64) -> History {
    let random = &mut Random::seeded(seed);
    let objects = universe::templates().into_iter();
    let objects = objects.filter(|object| Half::Garage.needs(object));
    let creations = objects.map(|object| Action::Create { user: "user", object });
    let mut steps = spread(random, creations.collect());
    let actions = WINDOWS[seed as usize % WINDOWS.len()](random);
    let mut window = spread(random, actions);
    // By then one replica leads, and the website is served.
    window[0].after += Duration::from_secs(60);
    steps.extend(window);
    // Every disturbance ends right after the last step.
    steps.push(Step {
        after: Duration::from_secs(30),
        action: annotate_child(random),
    });
    let flags = Flags {
        instance: "rw".into(),
        ingress: true,
        gateway_api: true,
        buckets: true,
        keys: false,
        tyk: None,
        extensions: false,
        grpc_routes: false,
        policies: false,
        hostname_labels: false,
        namespaces: None,
    };
    History {
        seed,
        installations: vec![(flags, 2)],
        steps,
    }
}

fn spread(random: &mut Random, actions: Vec<Action>) -> Vec<Step> {
    let steps = actions.into_iter().map(|action| Step {
        after: Duration::from_millis(random.between(100, 1_500)),
        action,
    });
    steps.collect()
}

/// The holder's name is erased while the holder cannot reach its Lease.
fn empty_lease(random: &mut Random) -> Vec<Action> {
    vec![
        disturb_leader(Sort::Lease, "leases", How::Broken),
        set_holder(*random.pick(&[None, Some("")])),
        annotate_child(random),
    ]
}

/// The term pauses between the write of a child and that of the status, and the follower takes the Lease.
fn take_lease_during_write(random: &mut Random) -> Vec<Action> {
    let how = How::AnswerLate(*random.pick(&[6_000, 11_000, 13_000]));
    vec![
        disturb_leader(Sort::Lease, "leases", How::Broken),
        disturb_leader(Sort::Writes, "ingresses", how),
        annotate_child(random),
    ]
}

/// The API server refuses the child for so long that the status has to say it.
fn refuse_child(random: &mut Random) -> Vec<Action> {
    let how = How::Refused(*random.pick(&[403, 500]));
    vec![
        disturb_leader(Sort::Writes, "ingresses", how),
        annotate_child(random),
    ]
}

/// The default class goes, and the website gets a new Ingress that names no class.
fn remove_class(_: &mut Random) -> Vec<Action> {
    let target = Target::new("IngressClass", "", "public");
    vec![
        edit_exposure(&Value::Null),
        Action::Delete { user: "user", target },
        edit_exposure(&json!({"ingress": {}, "backendRef": {"name": "garage", "port": 3902}})),
    ]
}

fn disturb_leader(sort: Sort, resource: &'static str, how: How) -> Action {
    Action::Disturb {
        who: (0, LEADER),
        which: Which {
            sort,
            resource: Some(resource),
        },
        how,
        times: 50,
        seconds: 20,
    }
}

fn set_holder(identity: Option<&str>) -> Action {
    Action::Cluster(Event::LeaseEdited {
        installation: 0,
        patch: json!({"spec": {"holderIdentity": identity}}),
    })
}

fn annotate_child(random: &mut Random) -> Action {
    edit_exposure(
        &json!({"ingress": {"annotations": {"example.org/edition": random.below(100).to_string()}}}),
    )
}

fn edit_exposure(exposure: &Value) -> Action {
    Action::Edit {
        user: "user",
        target: Target::new("GarageBucket", "web", "blog"),
        patch: json!({"spec": {"websiteExposure": exposure}}),
    }
}
