//! Other software of the cluster and people outside of it, as events of a history: a GitOps tool that writes objects back
//! whole, cert-manager's edits in place, a controller that PUTs an old copy of a child, a mutating webhook, a Tyk that
//! refuses one document, people who take an id in Tyk or name a bucket in Garage. This module holds the events' effects
//! and no assertion. Events of the cluster and of installations are in `cluster`.

use std::{fmt, sync::Arc, time::Duration};

use futures::FutureExt as _;
use routewright_garage::admin::GarageAdmin as _;
use routewright_tyk_double::{Fault, Mode};
use serde_json::{Value, json};

use crate::{history, outside::TykSite, random::Random, universe, world::World};

/// Something that others do.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// A GitOps tool writes an object whole, as its repository has it, again and again.
    GitOps {
        /// The object; one of the templates.
        object: Value,
        /// Seconds between two writes.
        every: u64,
        /// How often.
        times: u64,
    },
    /// cert-manager adds the path of its solver to an Ingress, and takes it out again.
    CertManager {
        /// Seconds until it takes the path out.
        seconds: u64,
    },
    /// A controller reads a child and writes it back whole, as it was then.
    Putter {
        /// `Ingress` or `HTTPRoute`.
        kind: &'static str,
        /// In the namespace `web`.
        name: &'static str,
        /// Seconds between the two.
        seconds: u64,
    },
    /// A webhook adds to the metadata of every Ingress that is written.
    Webhook {
        /// For how long, in seconds.
        seconds: u64,
    },
    /// A policy engine removes the operator's hash from an Ingress again and again.
    HashStripped,
    /// A user hands the object that has a child's name over to the bucket.
    HandedOver {
        /// `Ingress` or `HTTPRoute`.
        kind: &'static str,
        /// The bucket, in the namespace `web`.
        bucket: &'static str,
    },
    /// A Tyk refuses to change one document.
    TykRefuses {
        /// Number of the site.
        site: usize,
        /// Number of the document, among those of operators.
        nth: usize,
        /// For how long, in seconds.
        seconds: u64,
    },
    /// A Tyk starts, and takes its time to load its files.
    TykStarts {
        /// Number of the site.
        site: usize,
        /// For how long, in seconds.
        seconds: u64,
    },
    /// People delete a document and put one of their own under its id.
    TykTaken {
        /// Number of the site.
        site: usize,
        /// Number of the document, among those of operators.
        nth: usize,
        /// Seconds until they remove theirs.
        seconds: u64,
    },
    /// People give a bucket in Garage another name, or take one away.
    GarageNamed {
        /// Number of the bucket.
        nth: usize,
        /// The name.
        alias: &'static str,
        /// It is taken away.
        taken: bool,
    },
}

/// A later consequence of an event.
#[derive(Clone, Debug)]
pub enum Then {
    /// The GitOps tool writes.
    Write(Value),
    /// cert-manager is done.
    Solved,
    /// The controller writes back what it read.
    Put(Value),
    /// The policy engine removes the hash.
    StripHash,
    /// The webhook is gone.
    Unhook,
    /// The Tyk takes every document.
    Accepts(usize),
    /// The Tyk has loaded its files.
    Loaded(usize),
    /// People remove their document from a Tyk.
    Given(usize, String),
}

/// Returns the fields that the webhook adds.
fn injected() -> Value {
    json!({"metadata": {"annotations": {"mesh.example.org/injected": "true"}, "labels": {"mesh": "on"}}})
}

/// How often the policy engine strips the hash, twice a second.
const STRIPS: u32 = 50;

const SOLVER: &str = "/.well-known/acme-challenge/token";

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::GitOps { object, every, times } => {
                let (kind, namespace, name) = universe::id_of(object);
                write!(
                    f,
                    "gitops writes {kind} {namespace}/{name} whole, {times} times, every {every} s"
                )
            }
            Self::CertManager { seconds } => write!(f, "cert-manager solves a challenge for {seconds} s"),
            Self::Putter { kind, name, seconds } => {
                write!(
                    f,
                    "a controller writes {kind} web/{name} back as it was {seconds} s ago"
                )
            }
            Self::Webhook { seconds } => write!(f, "a webhook adds to every Ingress for {seconds} s"),
            Self::HashStripped => write!(f, "a policy engine strips the hash of an Ingress {STRIPS} times"),
            Self::HandedOver { kind, bucket } => {
                write!(f, "user hands the {kind} over to the bucket web/{bucket}")
            }
            Self::TykRefuses { site, nth, seconds } => {
                write!(f, "Tyk {site} refuses document {nth} for {seconds} s")
            }
            Self::TykStarts { site, seconds } => write!(f, "Tyk {site} takes {seconds} s to start"),
            Self::TykTaken { site, nth, seconds } => {
                write!(
                    f,
                    "people take the id of document {nth} in Tyk {site} for {seconds} s"
                )
            }
            Self::GarageNamed { nth, alias, taken } => {
                let verb = if *taken { "take" } else { "give" };
                write!(f, "people {verb} bucket {nth} in Garage the name {alias}")
            }
        }
    }
}

/// Draws something.
pub fn draw(random: &mut Random, templates: &[Value]) -> Event {
    let nth = usize::try_from(random.below(8)).unwrap_or(0);
    let site = usize::try_from(random.below(2)).unwrap_or(0);
    let seconds = random.between(5, 200);
    match random.below(14) {
        12 => Event::HashStripped,
        13 => {
            let (kind, bucket) = *random.pick(&[("Ingress", "blog"), ("HTTPRoute", "docs")]);
            Event::HandedOver { kind, bucket }
        }
        0 | 1 => Event::GitOps {
            object: history::template(random, templates, &["GarageBucket", "HTTPRoute", "Gateway"]).clone(),
            every: random.between(1, 30),
            times: random.between(2, 8),
        },
        2 => Event::CertManager { seconds },
        3 => {
            let (kind, name) = *random.pick(&[("Ingress", "blog-website"), ("HTTPRoute", "docs-website")]);
            Event::Putter { kind, name, seconds }
        }
        4 => Event::Webhook { seconds },
        5 => Event::TykRefuses { site, nth, seconds },
        6 | 7 => Event::TykTaken { site, nth, seconds },
        8..=10 => Event::TykStarts {
            site: 0,
            seconds: random.between(1, 60),
        },
        _ => Event::GarageNamed {
            nth,
            alias: *random.pick(&["named-by-hand", "web-blog", "blog"]),
            taken: random.chance(1, 3),
        },
    }
}

/// Does it, and gives what follows at which time.
pub fn act(world: &mut World, event: &Event) -> Vec<(Duration, Then)> {
    let now = world.now();
    let after = |seconds: u64| now + Duration::from_secs(seconds);
    match event {
        Event::GitOps { object, every, times } => (0..*times)
            .map(|nth| (after(every * nth), Then::Write(object.clone())))
            .collect(),
        Event::CertManager { seconds } => {
            world.judge.tamper();
            if world.server.get("Ingress", "web", "blog-website").is_none() {
                return Vec::new();
            }
            let service = json!({"name": "cm-acme-http-solver", "port": {"number": 8089}});
            let solver = json!({"path": SOLVER, "pathType": "ImplementationSpecific", "backend": {"service": service}});
            solve(world, |paths| paths.push(solver.clone()));
            vec![(after(*seconds), Then::Solved)]
        }
        Event::Putter { kind, name, seconds } => {
            let read = world.server.get(kind, "web", name);
            read.map(|object| (after(*seconds), Then::Put(object)))
                .into_iter()
                .collect()
        }
        Event::HashStripped => (0..STRIPS)
            .map(|nth| (now + Duration::from_millis(500) * nth, Then::StripHash))
            .collect(),
        Event::HandedOver { kind, bucket } => {
            if let Some(owner) = world.server.get("GarageBucket", "web", bucket) {
                annotate_child(
                    world,
                    kind,
                    bucket,
                    &json!({"routewright.dev/adopt": owner["metadata"]["uid"]}),
                );
            }
            Vec::new()
        }
        Event::Webhook { seconds } => {
            world.hooks.set("ingresses", Some(injected()));
            vec![(after(*seconds), Then::Unhook)]
        }
        Event::TykRefuses { site, nth, seconds } => {
            let Some((tyk, id)) = document(world, *site, *nth) else {
                return Vec::new();
            };
            let base = match tyk.handle.mode() {
                Mode::Gateway => "/tyk/apis/oas",
                Mode::Dashboard => "/api/apis/oas",
            };
            let refusal = Fault::on("PUT", &format!("{base}/{id}")).always();
            tyk.handle
                .inject(refusal.status(400, "the document is refused, simulated"));
            vec![(after(*seconds), Then::Accepts(*site))]
        }
        Event::TykStarts { site, seconds } => {
            if let Some(tyk) = world.sites.tyk(*site) {
                tyk.restart_slowly();
            }
            vec![(after(*seconds), Then::Loaded(*site))]
        }
        Event::TykTaken { site, nth, seconds } => {
            let Some((tyk, id)) = document(world, *site, *nth) else {
                return Vec::new();
            };
            world.judge.tamper();
            tyk.take_id(&id);
            vec![(after(*seconds), Then::Given(*site, id))]
        }
        Event::GarageNamed { nth, alias, taken } => {
            if let Some(site) = world.sites.garage(0)
                && let Some(bucket) = site.own_bucket(*nth)
            {
                // Garage refuses a name that is taken, and to take the last one away.
                let _ = match taken {
                    true => site.garage.remove_alias(&bucket.id, alias).now_or_never(),
                    false => site.garage.add_alias(&bucket.id, alias).now_or_never(),
                };
            }
            Vec::new()
        }
    }
}

/// Does what was to follow.
pub fn follow(world: &mut World, then: &Then) {
    match then {
        Then::Write(object) => put(world, "gitops", object.clone()),
        Then::Solved => solve(world, |paths| paths.retain(|path| path["path"] != SOLVER)),
        Then::Put(object) => {
            world.judge.tamper();
            put(world, "putter", object.clone());
        }
        Then::StripHash => annotate_child(
            world,
            "Ingress",
            "blog",
            &json!({"routewright.dev/applied-hash": null}),
        ),
        Then::Unhook => world.hooks.set("ingresses", None),
        Then::Accepts(site) => {
            if let Some(site) = world.sites.tyk(*site) {
                site.handle.clear_faults();
            }
        }
        Then::Loaded(site) => {
            if let Some(site) = world.sites.tyk(*site) {
                site.handle.load();
            }
        }
        Then::Given(site, id) => {
            if let Some(site) = world.sites.tyk(*site) {
                site.release_id(id);
            }
        }
    }
}

/// Writes an object whole over the one that is there, whichever that is. A whole write over an object that is being deleted
/// takes its finalizers off: users do that, in another action.
fn put(world: &mut World, user: &'static str, mut object: Value) {
    let (kind, namespace, name) = universe::id_of(&object);
    let live = world.server.get(&kind, &namespace, &name);
    if live.is_none_or(|live| !live["metadata"]["deletionTimestamp"].is_null()) {
        return;
    }
    if let Some(metadata) = object["metadata"].as_object_mut() {
        metadata.remove("uid");
    }
    world.put(user, object);
}

/// Merges annotations into the object that has the name of a bucket's child.
fn annotate_child(world: &mut World, kind: &str, bucket: &str, annotations: &Value) {
    if let Some(kind) = universe::kind_of(kind) {
        let path = universe::path(kind, "web", &format!("{bucket}-website"));
        world.merge("user", &path, &json!({"metadata": {"annotations": annotations}}));
    }
}

/// cert-manager changes the paths of every rule of an Ingress.
fn solve(world: &mut World, change: impl Fn(&mut Vec<Value>)) {
    let Some(mut ingress) = world.server.get("Ingress", "web", "blog-website") else {
        return;
    };
    for rule in ingress["spec"]["rules"].as_array_mut().into_iter().flatten() {
        if let Some(paths) = rule["http"]["paths"].as_array_mut() {
            change(paths);
        }
    }
    put(world, "cert-manager", ingress);
}

/// A document of an operator in a Tyk, counted among those that are there.
fn document(world: &World, site: usize, nth: usize) -> Option<(Arc<TykSite>, String)> {
    let site = world.sites.tyk(site)?;
    site.own_document(nth).map(|id| (site, id))
}
