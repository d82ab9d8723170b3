//! Recognises the settings of one bucket that end Garage's process for all buckets, and removes stored ones. Pure.
//!
//! Garage accepts these settings, and fails only when a visitor or its daily lifecycle pass meets them. `routing` and
//! `rule_values` refuse a superset of the rules in a spec.

use crate::admin::{
    BucketInfo, BucketUpdate, LifecycleRule, RoutingRedirect, RoutingRule, WebsiteDocuments, WebsiteUpdate,
};

/// The longest key of an object in S3, in bytes.
pub(super) const LONGEST_KEY: usize = 1024;
/// With these codes, Garage serves the other object in place of a redirect.
pub(super) const SERVING_CODES: [i32; 2] = [200, 404];
/// The most days that a spec can name. Far more days overflow Garage's durations.
const MOST_DAYS: i64 = i32::MAX as i64;
/// The most characters of the removed values in a message.
const QUOTE_LIMIT: usize = 600;

/// The update that makes a bucket harmless.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct HazardRemoval {
    pub update: BucketUpdate,
    /// Quotes the removed values, of which Garage keeps no copy.
    pub message: String,
}

/// Garage puts the name of the error document into a URI without escaping it.
pub(super) fn is_fatal_document(name: &str) -> bool {
    let is_outside_uri = |c: char| c.is_ascii_control() || matches!(c, ' ' | '<' | '>' | '`');
    let has_quote_in_query = name.split_once('?').is_some_and(|(_, query)| query.contains('"'));
    name.len() > LONGEST_KEY || name.contains(is_outside_uri) || has_quote_in_query
}

/// Garage puts the target of a redirect into a header without escaping it. A replaced prefix brings the visitor's path along.
pub(super) fn is_fatal_rule(RoutingRule { condition, redirect }: &RoutingRule) -> bool {
    let RoutingRedirect {
        http_redirect_code,
        replace_key_with,
        replace_key_prefix_with,
        host_name,
        protocol,
    } = redirect;
    if condition.is_some() && http_redirect_code.is_some_and(|code| SERVING_CODES.contains(&code)) {
        return false;
    }
    let has_prefix = condition.as_ref().is_some_and(|c| c.key_prefix_equals.is_some());
    let parts = [replace_key_with, replace_key_prefix_with, host_name, protocol];
    (has_prefix && replace_key_prefix_with.is_some())
        || (parts.into_iter().flatten()).any(|part| part.bytes().any(|byte| byte.is_ascii_control()))
}

fn has_fatal_days(rule: &LifecycleRule) -> bool {
    let objects = rule.expiration.as_ref().and_then(|expiration| expiration.days);
    let uploads = (rule.abort_incomplete_multipart_upload).map(|uploads| uploads.days_after_initiation);
    (objects.into_iter().chain(uploads)).any(|days| days != limit_days(days))
}

fn limit_days(days: i64) -> i64 {
    days.clamp(-MOST_DAYS, MOST_DAYS)
}

/// Returns `None` for a harmless bucket. All other settings stay.
pub(super) fn plan_hazard_removal(info: &BucketInfo) -> Option<HazardRemoval> {
    let mut removed = Vec::new();
    let website = info.website_config.as_ref().filter(|_| info.website_access);
    let update = BucketUpdate {
        website: website.and_then(|website| clean_website(website, &mut removed)),
        lifecycle_rules: (info.lifecycle_rules.as_deref())
            .and_then(|rules| clean_lifecycle(rules, &mut removed)),
        ..BucketUpdate::default()
    };
    if removed.is_empty() {
        return None;
    }
    let quoted: String = removed.join("; ").chars().take(QUOTE_LIMIT).collect();
    let message = format!(
        "Routewright removed settings from the bucket that can stop Garage for all buckets; replace them with values \
         that the spec accepts: {quoted}"
    );
    Some(HazardRemoval { update, message })
}

fn clean_website(held: &WebsiteDocuments, removed: &mut Vec<String>) -> Option<WebsiteUpdate> {
    let document = held
        .error_document
        .as_deref()
        .filter(|name| is_fatal_document(name));
    let rules = held.routing_rules.as_deref().unwrap_or_default();
    let has_fatal_rule = rules.iter().any(is_fatal_rule);
    if document.is_none() && !has_fatal_rule {
        return None;
    }
    let (fatal, harmless): (Vec<_>, Vec<_>) = rules.iter().cloned().partition(is_fatal_rule);
    removed.extend(document.map(|name| format!("the error document {name:?}")));
    removed.extend((fatal.iter()).map(|rule| format!("the routing rule {}", serde_json::json!(rule))));
    Some(WebsiteUpdate::Enable(WebsiteDocuments {
        index_document: held.index_document.clone(),
        error_document: held.error_document.clone().filter(|_| document.is_none()),
        routing_rules: has_fatal_rule.then_some(harmless),
    }))
}

/// The limit is millions of years, so each rule keeps its effect.
fn clean_lifecycle(held: &[LifecycleRule], removed: &mut Vec<String>) -> Option<Vec<LifecycleRule>> {
    if !held.iter().any(has_fatal_days) {
        return None;
    }
    removed.push(format!("the days beyond {MOST_DAYS} of a lifecycle rule"));
    let mut rules = held.to_vec();
    for rule in &mut rules {
        if let Some(expiration) = &mut rule.expiration {
            expiration.days = expiration.days.map(limit_days);
        }
        if let Some(uploads) = &mut rule.abort_incomplete_multipart_upload {
            uploads.days_after_initiation = limit_days(uploads.days_after_initiation);
        }
    }
    Some(rules)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_name_that_garage_serves_stays_allowed_and_each_allowed_name_fits_a_uri() {
        for name in [
            "404.html",
            "/errors/404.html",
            "fehler-ä.html",
            "a%20b",
            "{a}\"|^[b]",
            "a?b#c",
        ] {
            assert!(!is_fatal_document(name), "{name}");
        }
        for start in ["a", "a?", "a#"] {
            for name in ('\0'..='\u{ff}').map(|c| format!("{start}{c}b")) {
                let fits = format!("http://site.test/{name}").parse::<http::Uri>().is_ok();
                assert!(fits || is_fatal_document(&name), "{name:?}");
            }
        }
        assert!(is_fatal_document(&"a".repeat(70_000)));
    }

    #[test]
    fn only_a_rule_that_can_put_a_control_character_into_a_redirect_is_fatal() {
        let (prefix, missing) = (
            json!({"KeyPrefixEquals": ""}),
            json!({"HttpErrorCodeReturnedEquals": 404}),
        );
        for (condition, code, field, value, is_fatal) in [
            (&prefix, 301, "ReplaceKeyPrefixWith", "a", true),
            (&prefix, 200, "ReplaceKeyPrefixWith", "a\n", false),
            (&prefix, 301, "ReplaceKeyWith", "a ä<", false),
            (&prefix, 302, "HostName", "a\u{7f}", true),
            (&missing, 301, "ReplaceKeyPrefixWith", "a", false),
            (&missing, 301, "ReplaceKeyWith", "a\n", true),
            (&Value::Null, 404, "ReplaceKeyWith", "a\n", true),
        ] {
            let rule = json!({"Condition": condition, "Redirect": {"HttpRedirectCode": code, field: value}});
            let decoded = serde_json::from_value(rule.clone()).unwrap();
            assert_eq!(is_fatal_rule(&decoded), is_fatal, "{rule}");
        }
    }
}
