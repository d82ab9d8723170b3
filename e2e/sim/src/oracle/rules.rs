//! The lifecycle and CORS rules that Garage must hold, pauses, and the hostnames that a Namespace's labels allow. The
//! conditions are judged in `buckets` and `exposure`.

use serde_json::{Map, Value, json};

use super::{
    Judgement,
    snapshot::{Flags, GarageBucket, Object, World, at, list, map, text, texts},
};

/// The lifecycle and the CORS rules that an S3 client writes at the end of a history.
pub fn build_client_rules() -> [Value; 2] {
    [
        json!([{"ID": "client", "Status": "Enabled", "Expiration": {"Days": 99}}]),
        json!([{"AllowedOrigin": ["https://client.test"], "AllowedMethod": ["HEAD"], "AllowedHeader": [], "ExposeHeader": []}]),
    ]
}

pub(crate) fn is_paused(bucket: Object<'_>) -> bool {
    bucket.annotation("routewright.dev/reconcile") == Some("paused")
}

/// Whether the labels of the bucket's Namespace allow a hostname, or the guard is off.
pub(crate) fn is_host_allowed(world: &World<'_>, flags: &Flags, bucket: Object<'_>, host: &str) -> bool {
    let namespace = world.get("", "Namespace", "", bucket.namespace());
    let is_labelled = |suffix: &str| {
        namespace.and_then(|found| found.label(&format!("hostnames.routewright.dev/{suffix}")))
            == Some("true")
    };
    let mut suffixes = std::iter::successors(Some(host), |name| Some(name.split_once('.')?.1));
    !flags.require_hostname_labels || suffixes.any(is_labelled)
}

/// The rules of one kind as Garage spells them. `Ok(None)`: the spec has no list. `Err`: the list is invalid.
type Expected = Result<Option<Vec<Value>>, ()>;

fn expect_rules(spec: &Value) -> [Expected; 2] {
    let expect = |part: &Value, spell: fn(&Value) -> Option<Value>| -> Expected {
        if !part.is_null() && !has_only(part, &["rules"]) {
            return Err(());
        }
        let rules = part["rules"].as_array();
        rules
            .map(|rules| rules.iter().map(spell).collect::<Option<_>>().ok_or(()))
            .transpose()
    };
    let rules = list(spec, "/lifecycle/rules");
    let is_repeated = |rule: &Value| rules.iter().filter(|other| other["id"] == rule["id"]).count() > 1;
    let lifecycle = match rules.iter().any(is_repeated) {
        true => Err(()),
        false => expect(&spec["lifecycle"], spell_lifecycle),
    };
    [lifecycle, expect(&spec["cors"], spell_cors)]
}

pub(crate) fn has_invalid_rules(spec: &Value) -> bool {
    expect_rules(spec).iter().any(Result::is_err)
}

fn has_only(object: &Value, known: &[&str]) -> bool {
    object.is_object() && map(object, "").keys().all(|key| known.contains(&key.as_str()))
}

/// Builds an object of the entries that have a value; `null` if none has.
fn collect_set(entries: &[(&str, &Value)]) -> Value {
    let set = entries.iter().filter(|(_, value)| !value.is_null());
    let object: Map<_, _> = set
        .map(|(key, value)| ((*key).to_owned(), (*value).clone()))
        .collect();
    if object.is_empty() {
        Value::Null
    } else {
        object.into()
    }
}

/// The API server has checked types, enumerations and lower bounds.
fn spell_lifecycle(rule: &Value) -> Option<Value> {
    const ABORT: &str = "abortIncompleteMultipartUploadDays";
    let (filter, days, date) = (&rule["filter"], &rule["expirationDays"], &rule["expirationDate"]);
    let (above, below) = (&filter["objectSizeGreaterThan"], &filter["objectSizeLessThan"]);
    let is_valid = has_only(
        rule,
        &[
            "id",
            "status",
            "filter",
            "expirationDays",
            "expirationDate",
            ABORT,
        ],
    ) && (filter.is_null()
        || has_only(filter, &["prefix", "objectSizeGreaterThan", "objectSizeLessThan"]))
        && text(rule, "/id").is_some()
        && date
            .as_str()
            .is_none_or(|date| days.is_null() && date.ends_with("T00:00:00Z"))
        && [days, date, &rule[ABORT]].iter().any(|action| !action.is_null())
        && above
            .as_i64()
            .zip(below.as_i64())
            .is_none_or(|(above, below)| above < below);
    let prefix = json!(text(filter, "/prefix"));
    let flat = collect_set(&[
        ("Prefix", &prefix),
        ("ObjectSizeGreaterThan", above),
        ("ObjectSizeLessThan", below),
    ]);
    let filter = if map(&flat, "").len() > 1 {
        json!({"And": flat})
    } else {
        flat
    };
    is_valid.then(|| {
        collect_set(&[
            ("ID", &rule["id"]),
            ("Status", &json!(text(rule, "/status").unwrap_or("Enabled"))),
            ("Filter", &filter),
            ("Expiration", &collect_set(&[("Days", days), ("Date", date)])),
            (
                "AbortIncompleteMultipartUpload",
                &collect_set(&[("DaysAfterInitiation", &rule[ABORT])]),
            ),
        ])
    })
}

fn spell_cors(rule: &Value) -> Option<Value> {
    let is_origin = |origin: &String| {
        let host = origin.split_once("://").map(|(_, host)| host);
        origin == "*" || host.is_some_and(|host| !host.contains('/'))
    };
    let is_header = |name: &String| !name.is_empty() && !name.contains([':', '/', ' ']);
    let [origins, methods, allowed, exposed] = [
        "/allowedOrigins",
        "/allowedMethods",
        "/allowedHeaders",
        "/exposeHeaders",
    ]
    .map(|field| texts(rule, field));
    let is_valid = !origins.is_empty()
        && !methods.is_empty()
        && origins.iter().all(is_origin)
        && allowed.iter().chain(&exposed).all(is_header);
    let allowed: Vec<String> = allowed.iter().map(|name| name.to_lowercase()).collect();
    is_valid.then(|| {
        collect_set(&[
            ("ID", &rule["id"]),
            ("AllowedOrigin", &json!(origins)),
            ("AllowedMethod", &json!(methods)),
            ("AllowedHeader", &json!(allowed)),
            ("ExposeHeader", &json!(exposed)),
            ("MaxAgeSeconds", &rule["maxAgeSeconds"]),
        ])
    })
}

/// A ready bucket has the rules that its spec lists. Of other kinds it has the S3 client's rules, or none.
pub(crate) fn judge_rules(
    world: &World<'_>,
    bucket: Object<'_>,
    found: &GarageBucket,
    judgement: &mut Judgement,
) {
    let kinds = expect_rules(bucket.spec()).into_iter().zip(build_client_rules());
    for ((expected, of_client), held) in kinds.zip(&found.rules) {
        let (rule, expected) = match expected {
            Ok(Some(rules)) => ("garage.rules", json!(rules)),
            _ if world.snapshot.has_client_rules => ("garage.rules.client", of_client),
            _ if world.snapshot.has_lost_records => {
                judgement.skip("rules: a user may have removed the record");
                continue;
            }
            _ => ("garage.rules.removed", json!([])),
        };
        judgement.check(rule, bucket, json!(held) == expected, &expected, json!(held));
    }
    let list_ids = |rules: &[Value]| json!(rules.iter().map(|rule| at(rule, "/id")).collect::<Vec<_>>());
    let named = list_ids(list(bucket.spec(), "/lifecycle/rules"));
    let shown = list_ids(list(bucket.status(), "/lifecycleRules"));
    judgement.check("buckets.status", bucket, named == shown, &named, &shown);
}

/// The S3 client's rules stay in a paused bucket, unless another object manages that bucket.
pub(crate) fn judge_paused(world: &World<'_>, bucket: Object<'_>, judgement: &mut Judgement) {
    let id = text(bucket.status(), "/bucketId");
    let objects = world.all(bucket.group(), bucket.kind());
    let holders = objects
        .iter()
        .filter(|other| text(other.status(), "/bucketId") == id);
    if !world.snapshot.has_client_rules || holders.count() > 1 {
        return;
    }
    let mut held = world.snapshot.garage.values().flatten();
    if let Some(found) = held.find(|found| Some(found.id.as_str()) == id) {
        let (expected, held) = (json!(build_client_rules()), json!(found.rules));
        judgement.check("garage.paused", bucket, held == expected, &expected, &held);
    }
}
