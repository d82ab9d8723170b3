//! Draws the spec of a bucket from a seed. Each spec is ordinary, except in one or two fields that reach Garage.

use fastrand::Rng;
use serde_json::{Value, json};

#[rustfmt::skip]
const PIECES: [&str; 44] = [
    " ", "\t", "\n", "\r\n", "\0", "\u{1b}", "\u{7f}", "\u{85}", "\u{a0}", "\u{2028}", "\u{feff}", "ä", "日本", "🙂",
    "<", ">", "`", "\"", "?\"", "'", "\\", "^", "|", "{}", "[]", "*", "%", "%0a", "%zz", "%ff", "?", "#", "&", "+", ";", ":",
    "@", "/", "//", "../", ".", "$1", "old/", "d",
];

/// Each function makes one field awkward.
const FIELDS: [fn(&mut Rng, &mut Value); 12] = [
    |rng, spec| spec["website"]["indexDocument"] = draw_text(rng, "index.html"),
    |rng, spec| spec["website"]["errorDocument"] = draw_text(rng, "404.html"),
    |rng, spec| spec["website"]["errorDocument"] = draw_text(rng, "d/index.html"),
    |rng, spec| spec["website"]["fallbackDocument"] = draw_text(rng, "index.html"),
    |rng, spec| spec["website"]["routingRules"] = json!([draw_rule(rng)]),
    |rng, spec| spec["website"]["routingRules"] = json!([draw_rule(rng)]),
    |rng, spec| spec["website"]["routingRules"] = json!([draw_rule(rng), draw_rule(rng)]),
    |rng, spec| spec["cors"] = json!({"rules": [draw_cors(rng)]}),
    |rng, spec| spec["lifecycle"] = json!({"rules": [draw_lifecycle(rng)]}),
    |rng, spec| spec["quotas"]["maxObjects"] = json!(pick(rng, &[-1, 0, 1, i64::MAX])),
    |rng, spec| spec["quotas"]["maxSize"] = json!(pick(rng, &["0", "1n", "7Ei", "15Ei", "1e30", "-1"])),
    |rng, spec| spec["globalAlias"] = draw_text(rng, spec["globalAlias"].as_str().unwrap_or("none")),
];

fn pick<T: Copy>(rng: &mut Rng, values: &[T]) -> T {
    values[rng.usize(..values.len())]
}

/// Inserts something awkward into an ordinary ASCII text.
fn draw_text(rng: &mut Rng, ordinary: &str) -> Value {
    let piece = match rng.u8(..12) {
        0 => pick(rng, &["a", "ä", "/"]).repeat(pick(rng, &[200, 500, 1000])),
        1 => char::from(rng.u8(..)).to_string(),
        2 => [pick(rng, &PIECES), pick(rng, &PIECES)].concat(),
        _ => pick(rng, &PIECES).to_owned(),
    };
    let (before, after) = ordinary
        .split_at_checked(rng.usize(..=ordinary.len()))
        .unwrap_or_default();
    json!(format!("{before}{piece}{after}"))
}

fn draw_rule(rng: &mut Rng) -> Value {
    let mut rule = json!({"redirect": {"httpRedirectCode": pick(rng, &[200, 200, 404, 301, 302, 308])}});
    if rng.u8(..4) > 0 {
        rule["condition"]["keyPrefixEquals"] = match rng.u8(..4) {
            0 => draw_text(rng, "old/"),
            1 => json!(""),
            _ => json!("old/"),
        };
    }
    if rng.u8(..3) == 0 {
        rule["condition"]["httpErrorCodeReturnedEquals"] = json!(404);
    }
    let (field, ordinary) = pick(
        rng,
        &[
            ("replaceKeyWith", "d"),
            ("replaceKeyWith", "index.html"),
            ("replaceKeyPrefixWith", "d/"),
            ("hostName", "other.example.test"),
        ],
    );
    rule["redirect"][field] = if rng.bool() {
        draw_text(rng, ordinary)
    } else {
        json!(ordinary)
    };
    if field == "hostName" && rng.bool() {
        rule["redirect"]["protocol"] = if rng.bool() {
            draw_text(rng, "https")
        } else {
            json!("https")
        };
    }
    rule
}

fn draw_cors(rng: &mut Rng) -> Value {
    let mut rule = json!({
        "id": draw_text(rng, "app"), "allowedOrigins": ["*"], "allowedMethods": ["GET", "HEAD"],
        "maxAgeSeconds": pick(rng, &[0, i32::MAX]),
    });
    let (field, ordinary) = pick(
        rng,
        &[
            ("allowedOrigins", "https://*.example.test"),
            ("allowedHeaders", "x-*"),
            ("exposeHeaders", "etag"),
        ],
    );
    rule[field] = json!(["*", draw_text(rng, ordinary)]);
    rule
}

fn draw_lifecycle(rng: &mut Rng) -> Value {
    let mut rule = json!({
        "id": draw_text(rng, "old"),
        "filter": {"prefix": draw_text(rng, "tmp/"), "objectSizeLessThan": pick(rng, &[1, i64::MAX])},
    });
    let (field, value) = match rng.u8(..3) {
        0 => ("expirationDays", json!(pick(rng, &[1, i32::MAX]))),
        1 => ("abortIncompleteMultipartUploadDays", json!(i32::MAX)),
        _ => (
            "expirationDate",
            json!(pick(rng, &["1970-01-01T00:00:00Z", "9999-12-30T00:00:00Z"])),
        ),
    };
    rule[field] = value;
    rule
}

pub(super) fn build_ordinary(alias: &str) -> Value {
    json!({"globalAlias": alias, "website": {"enabled": true, "errorDocument": "404.html"}})
}

/// Returns a merge patch that also removes the fields of the previous spec.
pub(super) fn draw(seed: u64, alias: &str) -> Value {
    let (mut rng, mut spec) = (Rng::with_seed(seed), build_ordinary(alias));
    for field in ["indexDocument", "fallbackDocument", "routingRules"] {
        spec["website"][field] = Value::Null;
    }
    spec["quotas"] = json!({"maxObjects": null, "maxSize": null});
    (spec["cors"], spec["lifecycle"]) = (Value::Null, Value::Null);
    for _ in 0..rng.u8(1..=2) {
        pick(&mut rng, &FIELDS)(&mut rng, &mut spec);
    }
    spec
}

/// Writes the website of a spec as the body of PutBucketWebsite, with the rules that Routewright makes of it.
pub(super) fn build_website_xml(website: &Value) -> String {
    let mut rules = website["routingRules"].as_array().cloned().unwrap_or_default();
    for rule in &mut rules {
        let is_serving = [json!(200), json!(404)].contains(&rule["redirect"]["httpRedirectCode"]);
        if is_serving && rule.get("condition").is_none() {
            rule["condition"] = json!({});
        }
    }
    if let Some(document) = website["fallbackDocument"].as_str() {
        let redirect = json!({"httpRedirectCode": 200, "replaceKeyWith": document});
        rules.push(json!({"condition": {"httpErrorCodeReturnedEquals": 404}, "redirect": redirect}));
    }
    let rules: String = rules
        .iter()
        .map(|rule| build_element("routingRule", rule))
        .collect();
    let documents = "<IndexDocument><Suffix>index.html</Suffix></IndexDocument><ErrorDocument><Key>404.html</Key></ErrorDocument>";
    // Garage refuses an empty list.
    let rules = (!rules.is_empty()).then(|| format!("<RoutingRules>{rules}</RoutingRules>"));
    format!(
        "<WebsiteConfiguration>{documents}{}</WebsiteConfiguration>",
        rules.unwrap_or_default()
    )
}

fn build_element(field: &str, value: &Value) -> String {
    let name = field[..1].to_uppercase() + &field[1..];
    let content: String = match value {
        Value::Object(fields) => fields
            .iter()
            .map(|(field, value)| build_element(field, value))
            .collect(),
        Value::String(text) => text.replace('&', "&amp;").replace('<', "&lt;"),
        other => other.to_string(),
    };
    format!("<{name}>{content}</{name}>")
}
