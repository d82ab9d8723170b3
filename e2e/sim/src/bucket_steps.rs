//! Adds lifecycle and CORS rules, redirects, filters, pauses and the guard of hostnames to half of the histories with buckets. Draws from a
//! sequence of its own, so that the other histories stay as they are. No step knows what its outcome should be.

use std::time::Duration;

use futures::FutureExt as _;
use routewright_garage::{admin::GarageAdmin as _, testing::build_rules_update};
use serde_json::{Value, json};

use crate::{
    cluster,
    history::{Action, History, Step, Target},
    oracle, others,
    random::Random,
    universe,
    world::World,
};

/// Sets the sequence of this file apart from that of the history.
const STREAM: u64 = 0x6275_636b_6574_7321;
/// The histories of these seeds also change backends and logins.
pub const BACKEND_SEEDS: std::ops::Range<u64> = 400_000_000..500_000_000;
const BUCKETS: [(&str, &str); 4] = [
    ("web", "blog"),
    ("web", "blog"),
    ("web", "docs"),
    ("evil", "blog"),
];
const SUFFIXES: [&str; 4] = ["web.test", "evil.test", "example.com", "a.example.com"];

/// Returns the history unchanged, or with the steps of this file.
pub fn extend(mut history: History) -> History {
    let random = &mut Random::seeded(history.seed ^ STREAM);
    let has_backends = BACKEND_SEEDS.contains(&history.seed);
    let first = &mut history.installations[0].0;
    if !(first.buckets || first.ingress || first.gateway_api) || (random.chance(1, 2) && !has_backends) {
        return history;
    }
    let is_guarded = random.chance(1, 2);
    first.hostname_labels = is_guarded;
    let steps = &mut history.steps;
    for step in steps.iter_mut() {
        if let Action::Create { object, .. } = &mut step.action
            && object["kind"] == "GarageBucket"
            && random.chance(2, 3)
        {
            object["spec"]["lifecycle"] = json!({"rules": [{"id": "first", "expirationDays": 30}]});
            object["spec"]["cors"] =
                json!({"rules": [{"allowedOrigins": ["*"], "allowedMethods": ["HEAD"]}]});
        }
        if let Action::Cluster(cluster::Event::Upgrade {
            installation: 0,
            flags,
            ..
        }) = &mut step.action
        {
            flags.hostname_labels = is_guarded != random.chance(1, 6);
        }
    }
    for _ in 0..random.between(3, 12) {
        // Most of the first half creates the objects of every history.
        let at = steps.len() - usize::try_from(random.below(steps.len() as u64 / 2 + 1)).unwrap_or(0);
        let (action, after) = (draw_change(random, is_guarded), draw_delay(random));
        steps.insert(at, Step { after, action });
    }
    for _ in 0..random.below(7) {
        let at = steps.len() - usize::try_from(random.below(steps.len() as u64 / 2 + 1)).unwrap_or(0);
        let action = draw_redirect(random);
        steps.insert(
            at,
            Step {
                after: draw_delay(random),
                action,
            },
        );
    }
    for _ in 0..random.between(1, 5) {
        let at = steps.len() - usize::try_from(random.below(steps.len() as u64 / 2 + 1)).unwrap_or(0);
        let (action, after) = (draw_gateway(random), draw_delay(random));
        steps.insert(at, Step { after, action });
    }
    for _ in 0..if has_backends { random.between(2, 8) } else { 0 } {
        let at = steps.len() - usize::try_from(random.below(steps.len() as u64 / 2 + 1)).unwrap_or(0);
        let (action, after) = (draw_backend(random), draw_delay(random));
        steps.insert(at, Step { after, action });
    }
    if is_guarded {
        for (namespace, suffix) in [("web", "web.test"), ("web", "example.com"), ("evil", "evil.test")] {
            let (action, after) = (set_label(namespace, suffix, &json!("true")), Duration::ZERO);
            steps.insert(0, Step { after, action });
        }
    }
    history
}

/// Short delays meet the writes of the step before.
fn draw_delay(random: &mut Random) -> Duration {
    let longest = *random.pick(&[50, 2_000, 20_000]);
    Duration::from_millis(random.between(1, longest))
}

fn set_label(namespace: &str, suffix: &str, value: &Value) -> Action {
    Action::Edit {
        user: "user",
        target: Target::new("Namespace", "", namespace),
        patch: json!({"metadata": {"labels": {format!("hostnames.routewright.dev/{suffix}"): value}}}),
    }
}

fn draw_change(random: &mut Random, is_guarded: bool) -> Action {
    let (namespace, name) = *random.pick(&BUCKETS);
    let patch = match random.below(if is_guarded { 14 } else { 10 }) {
        0..=2 => json!({"spec": {"lifecycle": draw_lifecycle(random)}}),
        3 | 4 => json!({"spec": {"cors": draw_cors(random)}}),
        5 => json!({"spec": {"lifecycle": draw_lifecycle(random), "cors": draw_cors(random)}}),
        6 | 7 => json!({"spec": {"lifecycle": null, "cors": null}}),
        8 | 9 => {
            let value = random.chance(1, 2).then_some("paused");
            json!({"metadata": {"annotations": {"routewright.dev/reconcile": value}}})
        }
        10 => json!({"spec": {"globalAlias": random.pick(&["a.example.com", "b.example.com", "bank.test"])}}),
        _ => {
            let value = random.pick(&[json!("true"), json!("false"), Value::Null]).clone();
            return set_label(namespace, *random.pick(&SUFFIXES), &value);
        }
    };
    let target = Target::new("GarageBucket", namespace, name);
    Action::Edit {
        user: "user",
        target,
        patch,
    }
}

/// Sets or removes one kind of redirect. `web/docs` begins with a Gateway, and `web/blog` with an Ingress.
fn draw_redirect(random: &mut Random) -> Action {
    let moved = json!({"condition": {"keyPrefixEquals": "old"}, "redirect": {"replaceKeyWith": "new"}});
    let spec = match random.below(4) {
        0 => {
            let refused = json!([{"redirect": {"replaceKeyPrefixWith": "new"}}]);
            json!({"website": {"routingRules": random.pick(&[json!([moved]), json!([moved]), refused, Value::Null])}})
        }
        1 => json!({"website": {"fallbackDocument": random.pick(&[Some("app.html"), None])}}),
        2 => {
            let host = random.pick(&[
                Some("example.com"),
                Some("bank.test"),
                Some("docs.example.com"),
                None,
            ]);
            json!({"websiteExposure": {"redirectHostnames": host.map(|host| [host])}})
        }
        _ => {
            let parent = random.pick(&[Some("plain"), Some("plain"), Some("public"), None]);
            json!({"websiteExposure": {"gateway": {"httpsRedirect": parent.map(|name| json!({"parentRefs": [{"name": name}]}))}}})
        }
    };
    Action::Edit {
        user: "user",
        target: Target::new("GarageBucket", "web", *random.pick(&["docs", "docs", "blog"])),
        patch: json!({"spec": spec}),
    }
}

/// Changes the kind, the filters, the Gateway or the status of the redirects of `web/docs`.
fn draw_gateway(random: &mut Random) -> Action {
    let headers = json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": {"remove": ["Server"]}});
    let login = json!({"type": "ExtensionRef", "extensionRef": {"group": "example.org", "kind": "Login", "name": "staff"}});
    let exposure = match random.below(7) {
        0 => {
            json!({"gateway": null, "hostnames": null, "ingress": {"ingressClassName": random.pick(&["public", "pubilc"])}})
        }
        1 | 2 => {
            json!({"ingress": null, "gateway": {"parentRefs": [{"name": random.pick(&["public", "pubilc"])}]}})
        }
        3 => json!({"redirectStatusCode": random.pick(&[Some(302), None])}),
        _ => {
            let lists = [
                json!([headers]),
                json!([login]),
                json!([headers, login]),
                json!([]),
                Value::Null,
            ];
            json!({"gateway": {"filters": random.pick(&lists)}})
        }
    };
    Action::Edit {
        user: "user",
        target: Target::new("GarageBucket", "web", "docs"),
        patch: json!({"spec": {"websiteExposure": exposure}}),
    }
}

/// Changes the backend of a website, or its field `private`.
fn draw_backend(random: &mut Random) -> Action {
    let exposures = [
        json!({"private": true, "backendRef": {"name": "login", "port": 80}}),
        json!({"private": true}),
        json!({"private": false}),
        json!({"private": null, "backendRef": {"name": "garage", "port": 3902}}),
        json!({"backendRef": {"name": "garage", "port": null}}),
        json!({"backendRef": {"name": "garge"}}),
    ];
    Action::Edit {
        user: "user",
        target: Target::new("GarageBucket", "web", *random.pick(&["docs", "blog"])),
        patch: json!({"spec": {"websiteExposure": random.pick(&exposures)}}),
    }
}

fn draw_lifecycle(random: &mut Random) -> Value {
    let days = json!({"id": "days", "expirationDays": random.between(1, 4)});
    let rules = match random.below(8) {
        0 => json!([]),
        1 => json!([days, days]),
        2 => json!([{"id": "tags", "expirationDays": 1, "filter": {"tags": {"a": "b"}}}]),
        3 | 4 => {
            json!([{"id": "uploads", "abortIncompleteMultipartUploadDays": 2, "filter": {"prefix": "tmp/"}}, days])
        }
        5 => json!([{"id": "date", "status": "Disabled", "expirationDate": "2030-01-01T00:00:00Z",
                     "filter": {"prefix": "a", "objectSizeGreaterThan": 0, "objectSizeLessThan": 9}}]),
        _ => json!([days]),
    };
    json!({"rules": rules})
}

fn draw_cors(random: &mut Random) -> Value {
    let origin = *random.pick(&["*", "https://app.test", "https://*.test", "https://app.test/"]);
    let mut rule = json!({"allowedOrigins": [origin], "allowedMethods": ["GET", "PUT"]});
    if random.chance(1, 2) {
        rule["allowedHeaders"] = json!(["X-Token"]);
        rule["maxAgeSeconds"] = json!(random.below(3));
    }
    json!({"rules": if random.chance(1, 8) { vec![] } else { vec![rule] }})
}

/// Whether an action may separate rules in Garage from the object that records them.
pub fn may_lose_record(action: &Action) -> bool {
    match action {
        Action::Edit { target, patch, .. } if target.kind == "GarageBucket" => {
            patch.pointer("/metadata/annotations").is_some_and(Value::is_null)
                || ["/spec/bucketId", "/spec/clusterRef"]
                    .iter()
                    .any(|part| patch.pointer(part).is_some())
        }
        Action::Copy { target, .. } | Action::PutOld { target } | Action::Steal { target, .. } => {
            target.kind == "GarageBucket"
        }
        Action::Other(others::Event::GitOps { object, .. }) => object["kind"] == "GarageBucket",
        _ => false,
    }
}

/// Replaces the rules of every bucket, as an S3 client can.
pub fn overwrite_rules(world: &World) {
    let [lifecycle, cors] = oracle::rules::build_client_rules();
    let update = build_rules_update(&lifecycle, &cors).expect("the rules have Garage's shape");
    for site in world.sites.garages().values() {
        let buckets = site.garage.all_buckets().into_iter();
        for bucket in buckets.filter(|bucket| bucket.global_aliases != [universe::FOREIGN_ALIAS]) {
            let answer = site.garage.update_bucket(&bucket.id, &update).now_or_never();
            answer
                .expect("the fake answers at once")
                .expect("the rules are valid");
        }
    }
}
