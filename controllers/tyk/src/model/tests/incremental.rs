//! The incremental answer equals the one from scratch, and `Changes` is exactly what changed.
//!
//! `TYK_MODEL_SEQUENCES` sets the number of sequences, and scales most other searches alike. The default is 1 000, and the
//! part `sim` plays 10 000.

use std::collections::BTreeMap;

use super::{
    fixtures::seen,
    random::{self, Random},
    random_protocols,
    snapshot::Snapshot,
};
use crate::{
    Settings,
    model::Model,
    objects::{Event, Key, Kind, Object},
    translate::{EXTENSION, translate},
};

/// The result of a history: the remaining objects, and the last event about bundles.
#[derive(Default)]
pub(super) struct Left {
    objects: BTreeMap<(Kind, Key), Object>,
    bundles: Option<Event>,
    settings: Settings,
}

impl Left {
    pub(super) fn note(&mut self, event: &Event) {
        match event {
            Event::Seen(object) => {
                let (kind, key) = object.id();
                self.objects.insert((kind, key.clone()), (**object).clone());
            }
            Event::Gone(kind, key) => {
                self.objects.remove(&(*kind, key.clone()));
            }
            Event::Unreadable(..) => panic!("none is made here"),
            Event::Bundles(_) => self.bundles = Some(event.clone()),
        }
    }

    /// A model that saw nothing but this, in some order, one by one or at once.
    pub(super) fn model(&self, r: &mut Random) -> Model {
        let mut events: Vec<Event> = self
            .objects
            .values()
            .map(|object| Event::Seen(Box::new(object.clone())))
            .chain(self.bundles.clone())
            .collect();
        r.shuffle(&mut events);
        let mut model = Model::new(self.settings.clone());
        if r.chance(50) {
            model.apply_all(events);
        } else {
            for event in events {
                model.apply(event);
            }
        }
        model
    }
}

/// A world, some events, and the same from scratch. Every fifth world has all extensions.
pub(super) fn sequence(seed: u64) {
    let settings = match seed % 5 {
        0 => with_every_extension(),
        _ => Settings::default(),
    };
    play(seed, settings, random::objects, random::event);
}

fn play(
    seed: u64,
    settings: Settings,
    objects: fn(&mut Random) -> Vec<Object>,
    next: fn(&mut Random) -> Event,
) {
    let mut r = Random::new(seed);
    let mut model = Model::new(settings.clone());
    let mut left = Left {
        settings,
        ..Left::default()
    };
    let start: Vec<Event> = objects(&mut r)
        .into_iter()
        .map(|object| Event::Seen(Box::new(object)))
        .collect();
    start.iter().for_each(|event| left.note(event));
    let said = model.apply_all(start);
    let mut known = Snapshot::default();
    assert_eq!(said, known.follow(&model), "seed {seed}: at the start");
    for step in 0..r.of(&[4, 8, 12]) {
        let event = next(&mut r);
        left.note(&event);
        let said = model.apply(event.clone());
        assert_eq!(said, known.follow(&model), "seed {seed}, step {step}: {event:?}");
    }
    let scratch = left.model(&mut r);
    let other = Snapshot::of(&scratch);
    if known != other {
        let differs = known.changes(&other);
        for key in &differs.routes {
            assert_eq!(known.routes.get(key), other.routes.get(key), "seed {seed}: {key}");
        }
        for key in &differs.gateways {
            assert_eq!(
                known.gateways.get(key),
                other.gateways.get(key),
                "seed {seed}: {key}"
            );
        }
        panic!("seed {seed}: {differs:?}");
    }
    // nothing is left behind either
    assert_eq!(model.graph.len(), scratch.graph.len(), "seed {seed}: cells");
    assert_eq!(model.claims.len(), scratch.claims.len(), "seed {seed}: claims");
    assert_eq!(
        model.decisions.len(),
        scratch.decisions.len(),
        "seed {seed}: places"
    );
    assert_eq!(
        model.answers.bypasses.len(),
        scratch.answers.bypasses.len(),
        "seed {seed}: presences"
    );
    assert_eq!(model.counts, scratch.counts, "seed {seed}: counts");
    assert_eq!(model.missing(), scratch.missing(), "seed {seed}: missing");
}

/// Scales a number that holds for 10 000 sequences.
fn scale(number: u64) -> u64 {
    let asked = std::env::var("TYK_MODEL_SEQUENCES").map(|text| text.parse().unwrap());
    number * asked.unwrap_or(1_000) / 10_000
}

/// `part` of 4 of all sequences: they run beside each other.
fn sequences(part: u64) {
    (0..scale(10_000))
        .filter(|seed| seed % 4 == part)
        .for_each(sequence);
}

#[test]
fn incremental_equals_scratch_part_1_of_4() {
    sequences(0);
}

#[test]
fn incremental_equals_scratch_part_2_of_4() {
    sequences(1);
}

#[test]
fn incremental_equals_scratch_part_3_of_4() {
    sequences(2);
}

#[test]
fn incremental_equals_scratch_part_4_of_4() {
    sequences(3);
}

fn with_every_extension() -> Settings {
    Settings {
        extensions: "all".parse().unwrap(),
        ..Settings::default()
    }
}

#[test]
fn incremental_equals_scratch_with_listener_sets_and_data_planes() {
    for seed in 0..scale(600) {
        play(
            seed,
            with_every_extension(),
            random::extended_objects,
            random::extended_event,
        );
    }
}

fn with_every_protocol() -> Settings {
    Settings {
        extensions: crate::installation::extension::Extensions::known(),
        ..Settings::default()
    }
}

#[test]
fn incremental_equals_scratch_with_grpc_tls_and_sessions() {
    for seed in 0..scale(600) {
        play(
            seed,
            with_every_protocol(),
            random_protocols::objects,
            random_protocols::event,
        );
    }
}

#[test]
fn on_a_port_that_demands_certificates_only_guards_lack_a_secret_domain() {
    let (settings, mut guards) = (with_every_protocol(), 0);
    // Fewer seeds would meet almost no guard.
    for seed in 0..3_000 {
        let mut model = Model::new(settings.clone());
        model.apply_all(
            random_protocols::objects(&mut Random::new(seed))
                .into_iter()
                .map(seen),
        );
        let plans = model.routes().flat_map(|(_, verdict)| &verdict.apis);
        let read = |plan: &crate::verdict::ApiPlan| {
            (
                plan.connection.digest(),
                translate(plan).unwrap().document[EXTENSION]["server"].clone(),
            )
        };
        let servers: Vec<_> = plans.map(read).collect();
        for (tyk, guard) in servers
            .iter()
            .filter(|(_, one)| one["clientCertificates"]["enabled"] == true)
        {
            guards += 1;
            for (_, other) in servers
                .iter()
                .filter(|(other, one)| other == tyk && one["port"] == guard["port"])
            {
                let domain = &other["customDomain"];
                let is_hidden = domain["name"]
                    .as_str()
                    .is_some_and(|name| name.find(':') > Some(16));
                let is_alike = other["clientCertificates"] == guard["clientCertificates"];
                assert!(
                    is_alike || (is_hidden && domain["certificates"].is_null()),
                    "seed {seed}: {other}"
                );
            }
        }
    }
    assert!(guards > 20, "{guards}");
}

#[test]
fn listener_sets_are_invisible_without_their_extension() {
    for seed in 0..scale(200) {
        let objects = random::extended_objects(&mut Random::new(seed));
        let [with, without] = [true, false].map(|keeps_sets| {
            let kept = objects
                .iter()
                .filter(|object| keeps_sets || object.id().0 != Kind::ListenerSet);
            let mut model = Model::new(Settings::default());
            model.apply_all(kept.map(|object| Event::Seen(Box::new(object.clone()))));
            (Snapshot::of(&model), model.missing())
        });
        assert_eq!(with, without, "seed {seed}");
    }
}

#[test]
fn without_extensions_every_api_is_a_literal_path_on_the_main_port() {
    let (mut plain, mut adapted) = (0, 0);
    for seed in 0..scale(1_000) {
        let objects = random::extended_objects(&mut Random::new(seed));
        for settings in [Settings::default(), with_every_extension()] {
            let mut model = Model::new(settings.clone());
            model.apply_all(objects.iter().map(|object| Event::Seen(Box::new(object.clone()))));
            for plan in model.routes().flat_map(|(_, verdict)| &verdict.apis) {
                let document = translate(plan).unwrap().document;
                let (info, server) = (&document[EXTENSION]["info"], &document[EXTENSION]["server"]);
                let is_plain = plan.ranked.is_none()
                    && server["listenPath"]["value"] == *plan.path
                    && server["port"].is_null()
                    && info["state"]["internal"] != true;
                if settings.extensions == Settings::default().extensions {
                    assert!(is_plain, "seed {seed}: {document}");
                    plain += 1;
                } else {
                    adapted += u64::from(!is_plain);
                }
            }
        }
    }
    // The same worlds do change with the extensions.
    assert!(plain > scale(100) && adapted > scale(100), "{plain} {adapted}");
}

#[test]
fn extended_worlds_meet_every_reason_of_a_listener_set() {
    let mut met = std::collections::BTreeSet::new();
    for seed in 0..200 {
        let mut model = Model::new(with_every_extension());
        let objects = random::extended_objects(&mut Random::new(seed));
        model.apply_all(objects.into_iter().map(|object| Event::Seen(Box::new(object))));
        for (_, set) in model.listener_sets() {
            let of_listeners = set.listeners.iter().flat_map(|listener| &listener.conditions);
            met.extend(
                set.conditions
                    .iter()
                    .chain(of_listeners)
                    .map(|condition| condition.reason),
            );
            met.extend(
                set.listeners
                    .iter()
                    .any(|l| l.attached_routes > 0)
                    .then_some("routes"),
            );
        }
    }
    let wanted = "NotAllowed ParentNotAccepted ParentNotProgrammed ListenersNotValid HostnameConflict ProtocolConflict \
                  PortUnavailable RefNotPermitted routes";
    assert!(wanted.split(' ').all(|reason| met.contains(reason)), "{met:?}");
}

/// The worlds are worth the run: every reason that the model gives is met in them.
#[test]
fn random_worlds_meet_every_reason() {
    let mut met = std::collections::BTreeSet::new();
    for seed in 0..400 {
        let mut r = Random::new(seed);
        let mut model = Model::new(Settings::default());
        let start = random::objects(&mut r);
        model.apply_all(start.into_iter().map(|object| Event::Seen(Box::new(object))));
        let snapshot = Snapshot::of(&model);
        for verdict in snapshot.routes.values() {
            // what is accepted has a document
            for plan in &verdict.apis {
                translate(plan).unwrap_or_else(|why| panic!("seed {seed}: {why}"));
            }
            for condition in verdict.parents.iter().flat_map(|p| &p.conditions) {
                met.insert(format!("HTTPRoute {} {}", condition.type_, condition.reason));
            }
        }
        for verdict in snapshot.gateways.values() {
            for condition in &verdict.conditions {
                met.insert(format!("Gateway {} {}", condition.type_, condition.reason));
            }
            for condition in verdict.listeners.iter().flat_map(|l| &l.conditions) {
                met.insert(format!("Listener {} {}", condition.type_, condition.reason));
            }
        }
        for verdict in snapshot.definitions.values() {
            met.insert(format!("Definition {}", verdict.condition.reason));
        }
    }
    for reason in [
        "HTTPRoute Accepted Accepted",
        "HTTPRoute Accepted NoMatchingParent",
        "HTTPRoute Accepted EnvironmentUnresolved",
        "HTTPRoute Accepted NotAllowedByListeners",
        "HTTPRoute Accepted NoMatchingListenerHostname",
        "HTTPRoute Accepted UnsupportedValue",
        "HTTPRoute Accepted BaseDocumentUnresolved",
        "HTTPRoute Accepted BaseDocumentInvalid",
        "HTTPRoute Accepted AttachmentConflict",
        "HTTPRoute Accepted DataPlaneShared",
        "HTTPRoute Accepted TranslationFailed",
        "HTTPRoute PartiallyInvalid UnsupportedValue",
        "HTTPRoute ResolvedRefs ResolvedRefs",
        "HTTPRoute ResolvedRefs RefNotPermitted",
        "HTTPRoute ResolvedRefs InvalidKind",
        "HTTPRoute ResolvedRefs BackendNotFound",
        "HTTPRoute ResolvedRefs UnsupportedProtocol",
        "Gateway Accepted Accepted",
        "Gateway Accepted Invalid",
        "Gateway Accepted InvalidParameters",
        "Gateway Accepted ListenersNotValid",
        "Gateway Programmed Programmed",
        "Gateway Programmed Invalid",
        "Gateway Programmed UnsupportedAddress",
        "Gateway Programmed AddressNotAssigned",
        "Listener Accepted PortUnavailable",
        "Listener Accepted UnsupportedProtocol",
        "Listener Accepted HostnameConflict",
        "Listener Accepted ProtocolConflict",
        "Listener ResolvedRefs InvalidCertificateRef",
        "Listener ResolvedRefs RefNotPermitted",
        "Listener ResolvedRefs InvalidRouteKinds",
        "Listener OverlappingTLSConfig OverlappingHostnames",
        "Definition Attached",
        "Definition NotAttached",
        "Definition BaseDocumentUnresolved",
        "Definition DocumentInvalid",
        "Definition AttachmentConflict",
        "Definition UnsupportedTarget",
    ] {
        assert!(met.contains(reason), "{reason} is never met; met: {met:#?}");
    }
}
