//! Checks the settings of Tyk's gateways that keys, policies, rate limits and protected paths depend on. Pure.

use routewright_tyk::objects::Key;
use serde_json::Value;

use crate::cli::{
    diagnosis::{
        link::Link,
        operator::{find_variable, is_true},
    },
    snapshot::Fields,
};

/// A setting that open routes do not need, so a wrong value is a warning.
struct AccessSetting {
    path: &'static str,
    variable: &'static str,
    is_right: fn(&str) -> bool,
    /// The value to set.
    advice: &'static str,
    consequence: &'static str,
}

const OF_ALL_EDITIONS: [AccessSetting; 4] = [
    AccessSetting {
        path: "http_server_options.skip_url_cleaning",
        variable: "TYK_GW_HTTPSERVEROPTIONS_SKIPURLCLEANING",
        is_right: |value| !is_true(value),
        advice: "false",
        consequence: "a request for /public/../private can avoid the authentication of /private",
    },
    AccessSetting {
        path: "hash_key_function",
        variable: "TYK_GW_HASHKEYFUNCTION",
        is_right: |value| matches!(value, "sha256" | "murmur128" | "murmur64"),
        advice: "sha256",
        consequence: "Tyk compares only 32 bits of a hashed key; after the change, replace the older keys",
    },
    AccessSetting {
        path: "enable_fixed_window_rate_limiter",
        variable: "TYK_GW_ENABLEFIXEDWINDOWRATELIMITER",
        is_right: is_true,
        advice: "true",
        consequence: "several Pods can reject nearly all requests of a client that exceeds its rate",
    },
    AccessSetting {
        path: "local_session_cache.disable_cached_session_state",
        variable: "TYK_GW_LOCALSESSIONCACHE_DISABLECACHESESSIONSTATE",
        is_right: is_true,
        advice: "true",
        consequence: "on Tyk 5.14, one request brings back a deleted key that has a quota",
    },
];

const OF_OPEN_SOURCE: [AccessSetting; 2] = [
    AccessSetting {
        path: "policies.policy_path",
        variable: "TYK_GW_POLICIES_POLICYPATH",
        is_right: |value| !value.is_empty(),
        advice: "an existing folder",
        consequence: "Tyk's API stores no policy, and a valid JWT without its policy gets 500",
    },
    AccessSetting {
        path: "enable_hashed_keys_listing",
        variable: "TYK_GW_ENABLEHASHEDKEYSLISTING",
        is_right: is_true,
        advice: "true",
        consequence: "you cannot list hashed keys to revoke one",
    },
];

/// Judges each setting by the gateway's configuration, or else by the environment of its Pod.
pub(super) fn check_access(
    configuration: &Value,
    pod: &Value,
    service: &Key,
    is_open_source: bool,
) -> Vec<Link> {
    let settings = OF_ALL_EDITIONS
        .iter()
        .chain(OF_OPEN_SOURCE.iter().filter(|_| is_open_source));
    settings
        .filter_map(|setting| setting.judge(setting.read(configuration, pod), service))
        .collect()
}

impl AccessSetting {
    fn read<'a>(&self, configuration: &'a Value, pod: &'a Value) -> Option<&'a str> {
        match configuration.at(self.path) {
            Value::Bool(true) => Some("true"),
            Value::Bool(false) => Some("false"),
            Value::String(text) => Some(text),
            _ => pod
                .items("spec.containers")
                .iter()
                .find_map(|one| find_variable(one, self.variable)),
        }
    }

    /// Returns `None` for a setting that is not shown and whose default is right.
    fn judge(&self, value: Option<&str>, service: &Key) -> Option<Link> {
        let Self {
            variable,
            advice,
            consequence,
            ..
        } = self;
        let subject = format!("{} of {service}", self.path.rsplit('.').next()?);
        if (self.is_right)(value.unwrap_or_default()) {
            return value.map(|value| Link::ok(subject, value));
        }
        Some(match value {
            Some(_) => Link::warning(subject, "SettingNotAdvised", *consequence)
                .with_remedy(format!("Set {variable} to {advice} on the Tyk gateway.")),
            None => Link::unknown(subject, format!("the Pod does not set {variable}")).with_remedy(format!(
                "Check that Tyk's configuration file sets it to {advice}. Otherwise {consequence}."
            )),
        })
    }
}
