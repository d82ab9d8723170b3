//! The lifecycle and CORS rules of the fake Garage, and the contract that a real Garage keeps too. For tests only.

use serde_json::{Value, json};

use super::{FakeGarage, Suite, expect, fails, lock, ok, refuse};
use crate::admin::{
    AdminError, AdminErrorClass, BucketInfo, BucketQuotas, BucketUpdate, Call, CorsRule, GarageAdmin,
    LifecycleRule, WebsiteUpdate,
};

/// The rules of one bucket.
#[derive(Clone, Debug, Default)]
pub(super) struct FakeRules {
    pub lifecycle: Option<Vec<LifecycleRule>>,
    pub cors: Option<Vec<CorsRule>>,
}

impl FakeGarage {
    /// Makes `UpdateBucket` succeed without storing rules, as Garage does before 2.3.
    pub fn ignore_rules(&self, is_ignoring: bool) {
        lock(&self.0).is_ignoring_rules = is_ignoring;
    }
}

impl FakeRules {
    /// Changes nothing if a rule is invalid.
    pub(super) fn apply(&mut self, update: &BucketUpdate) -> Result<(), AdminError> {
        let lifecycle = update.lifecycle_rules.iter().flatten();
        let lifecycle: Option<Vec<_>> = lifecycle.map(normalize_rule).collect();
        let is_cors_valid = update.cors_rules.iter().flatten().all(is_accepted);
        let Some(lifecycle) = lifecycle.filter(|_| is_cors_valid) else {
            return refuse(AdminErrorClass::Invalid, Call::UpdateBucket, "400 InvalidRequest");
        };
        if update.lifecycle_rules.is_some() {
            self.lifecycle = Some(lifecycle).filter(|rules| !rules.is_empty());
        }
        if let Some(cors) = &update.cors_rules {
            self.cors = Some(cors.clone()).filter(|rules| !rules.is_empty());
        }
        Ok(())
    }
}

/// Returns the rule as Garage returns it, or `None` if Garage refuses it.
fn normalize_rule(rule: &LifecycleRule) -> Option<LifecycleRule> {
    let outer = rule.filter.clone().unwrap_or_default();
    let is_filter_valid = outer.count_conditions() <= usize::from(outer.and.is_none());
    let flat = outer.and.as_deref().unwrap_or(&outer).clone();
    let is_expiration_valid = rule
        .expiration
        .as_ref()
        .is_none_or(|expiration| match &expiration.date {
            Some(date) => expiration.days.is_none() && date.ends_with("T00:00:00Z"),
            None => expiration.days.is_some(),
        });
    let is_status_valid = ["Enabled", "Disabled"].contains(&rule.status.as_str());
    (is_filter_valid && flat.and.is_none() && is_expiration_valid && is_status_valid).then(|| LifecycleRule {
        filter: flat.into_canonical(),
        ..rule.clone()
    })
}

fn is_accepted(rule: &CorsRule) -> bool {
    let lists = [&rule.allowed_methods, &rule.allowed_headers, &rule.expose_headers];
    let is_token = |word: &String| http::HeaderName::from_bytes(word.as_bytes()).is_ok();
    lists.into_iter().flatten().all(is_token)
}

/// Builds an update from two lists in the JSON of the Admin API. `null` leaves that kind of rules unchanged.
///
/// # Errors
/// A list does not have the shape of rules.
pub fn build_rules_update(lifecycle: &Value, cors: &Value) -> Suite<BucketUpdate> {
    Ok(BucketUpdate {
        lifecycle_rules: ok(serde_json::from_value(lifecycle.clone()), "lifecycle rules")?,
        cors_rules: ok(serde_json::from_value(cors.clone()), "CORS rules")?,
        ..BucketUpdate::default()
    })
}

fn expect_rules(info: &BucketInfo, lifecycle: &Value, cors: &Value, what: &str) -> Suite {
    let held = json!([info.lifecycle_rules, info.cors_rules]);
    expect(held == json!([lifecycle, cors]), || format!("{what}: {held}"))
}

/// Checks how a Garage stores, replaces, refuses and removes rules.
pub(super) async fn check_rules_contract(admin: &dyn GarageAdmin, alias: &str) -> Suite {
    let (null, empty) = (&Value::Null, &json!([]));
    let created = ok(admin.create_bucket(alias).await, "create a bucket for rules")?;
    expect_rules(&created, null, null, "a new bucket")?;
    let id = &created.id;
    let lifecycle = &json!([
        {"ID": "z", "Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 7}},
        {"ID": "a", "Status": "Disabled", "Expiration": {"Date": "2030-01-01T00:00:00Z"},
         "Filter": {"And": {"Prefix": "x", "ObjectSizeGreaterThan": 0, "ObjectSizeLessThan": 1_i64 << 40}}},
        {"Status": "Enabled", "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 2}},
    ]);
    let cors = &json!([
        {"ID": "app", "AllowedOrigin": ["https://b.test", "https://*.a.test"], "AllowedMethod": ["PUT", "GET"],
         "AllowedHeader": ["x-amz-*"], "ExposeHeader": ["ETag"], "MaxAgeSeconds": 0},
        {"AllowedOrigin": ["*"], "AllowedMethod": ["GET"], "AllowedHeader": [], "ExposeHeader": []},
    ]);
    let info = ok(
        admin
            .update_bucket(id, &build_rules_update(lifecycle, cors)?)
            .await,
        "set rules",
    )?;
    expect_rules(&info, lifecycle, cors, "the answer keeps order and spelling")?;

    let other = BucketUpdate {
        website: Some(WebsiteUpdate::Disable),
        quotas: Some(BucketQuotas::default()),
        ..BucketUpdate::default()
    };
    ok(admin.update_bucket(id, &other).await, "update the rest")?;
    let rule = |name: &str, value: Value| json!([{"Status": "Enabled", name: value}]);
    for (lifecycle, cors) in [
        (rule("Status", json!("On")), json!([])),
        (
            rule("Filter", json!({"Prefix": "a", "ObjectSizeLessThan": 5})),
            json!([]),
        ),
        (rule("Filter", json!({"Prefix": "a", "And": {}})), json!([])),
        (rule("Expiration", json!({})), json!([])),
        (
            rule("Expiration", json!({"Days": 1, "Date": "2030-01-01T00:00:00Z"})),
            json!([]),
        ),
        (
            rule("Expiration", json!({"Date": "2030-01-01T12:00:00Z"})),
            json!([]),
        ),
        (json!([]), json!([{"AllowedMethod": ["GET PUT"]}])),
        (json!([]), json!([{"AllowedHeader": ["a b"]}])),
    ] {
        let answer = admin
            .update_bucket(id, &build_rules_update(&lifecycle, &cors)?)
            .await;
        fails(answer, AdminErrorClass::Invalid, &format!("{lifecycle} {cors}"))?;
    }
    let info = ok(admin.bucket_by_id(id).await, "read rules")?;
    expect_rules(&info, lifecycle, cors, "other and refused updates keep the rules")?;

    let wrapped = &rule("Filter", json!({"And": {"Prefix": "a"}}));
    let flat = &rule("Filter", json!({"Prefix": "a"}));
    for (sent, held, what) in [
        ((wrapped, null), (flat, cors), "a list replaces the list"),
        ((null, empty), (flat, null), "an empty list removes CORS rules"),
        (
            (empty, null),
            (null, null),
            "an empty list removes lifecycle rules",
        ),
    ] {
        let info = ok(
            admin
                .update_bucket(id, &build_rules_update(sent.0, sent.1)?)
                .await,
            what,
        )?;
        expect_rules(&info, held.0, held.1, what)?;
    }
    ok(admin.delete_bucket(id).await, "clean up")
}
