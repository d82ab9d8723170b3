//! Compares a Tyk gateway with the list of settings that Routewright wants. Pure.

use routewright_tyk::{
    data_plane::tyk_settings::{AcceptedValues, H2C_CAVEAT, SettingNeed, TYK_SETTINGS, TykSetting},
    objects::Key,
};
use serde_json::Value;

use crate::cli::{
    diagnosis::{
        link::Link,
        operator::{find_variable, is_true},
    },
    snapshot::Fields,
};

/// Makes a gateway show its configuration.
pub(super) const INSPECTION: &str = "TYK_GW_ENABLECONFIGINSPECTION";

/// The facts about the gateways behind one Service.
pub(super) struct InspectedTyk<'a> {
    pub service: &'a Key,
    /// Null if the gateway does not show it.
    pub configuration: &'a Value,
    pub pod: &'a Value,
    /// `spec.gateway` of the context.
    pub declared: &'a Value,
    pub is_open_source: bool,
    /// Major and minor version, if known.
    pub version: Option<(u32, u32)>,
}

impl InspectedTyk<'_> {
    /// Judges each setting by the gateway's configuration, or else by the environment of its Pod.
    pub(super) fn check_listed(&self) -> Vec<Link> {
        TYK_SETTINGS
            .iter()
            .filter(|setting| setting.is_wanted(|field| self.declares(field)))
            .filter(|setting| self.is_open_source || setting.need != SettingNeed::AdvisedForOpenSource)
            .filter(|setting| self.is_new_enough(setting) != Some(false))
            .filter_map(|setting| self.judge(setting))
            .collect()
    }

    /// Whether Tyk has the version from which a setting is required; `None` for another setting or an unknown version.
    fn is_new_enough(&self, setting: &TykSetting) -> Option<bool> {
        match setting.need {
            SettingNeed::RequiredFrom(major, minor) => Some(self.version? >= (major, minor)),
            _ => None,
        }
    }

    fn declares(&self, field: &str) -> bool {
        *self.declared.at(field) == true
    }

    fn read(&self, setting: &TykSetting) -> Option<String> {
        match self.configuration.at(setting.path) {
            Value::String(text) => Some(text.clone()),
            value @ (Value::Bool(_) | Value::Number(_)) => Some(value.to_string()),
            _ => read_variable(self.pod, setting.variable).map(str::to_owned),
        }
    }

    /// Returns `None` for a setting that is not shown and whose default is right.
    fn judge(&self, setting: &TykSetting) -> Option<Link> {
        let subject = format!("{} of {}", setting.path.rsplit('.').next()?, self.service);
        let value = self.read(setting);
        if is_accepted(setting.accepts, value.as_deref().unwrap_or_default()) {
            return value.map(|value| Link::ok(subject, value));
        }
        let variable = setting.variable;
        let consequence = setting.consequence;
        let advice = match setting.accepts {
            AcceptedValues::Folder => "AN_EXISTING_FOLDER",
            _ => setting.value,
        };
        let caveat = match setting.need {
            SettingNeed::AdvisedWithoutH2c => format!(" {H2C_CAVEAT}"),
            _ => String::new(),
        };
        // No configuration file that Tyk ships has such a setting, and requests go wrong without any error.
        let is_demanded = self.is_new_enough(setting) == Some(true);
        if value.is_none() && !is_demanded {
            let mut remedy = format!(
                "Check that Tyk's configuration file sets it to {advice}. Otherwise {consequence}.{caveat}"
            );
            if self.is_open_source {
                remedy.push_str(&format!(
                    " With {INSPECTION}=true on the gateway, this command reads the value."
                ));
            }
            return Some(
                Link::unknown(subject, format!("the Pod does not set {variable}")).with_remedy(remedy),
            );
        }
        let reason = match setting.accepts {
            AcceptedValues::True => "SettingDisabled",
            _ => "SettingNotAdvised",
        };
        let is_promised = setting.declared_by.is_some_and(|field| self.declares(field));
        let link = match is_promised || is_demanded || setting.need == SettingNeed::Required {
            true => Link::broken(subject, reason, consequence),
            false => Link::warning(subject, reason, consequence),
        };
        Some(link.with_remedy(format!("Set {variable}={advice} on the Tyk gateway.{caveat}")))
    }
}

/// Returns the major and minor version of a text such as `v5.16.0`.
pub(super) fn parse_version(text: &str) -> Option<(u32, u32)> {
    let mut numbers = text.trim_start_matches('v').split('.').map(str::parse::<u32>);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

/// Returns the version in the tag of a Pod's image of Tyk Gateway.
pub(super) fn read_image_version(pod: &Value) -> Option<(u32, u32)> {
    pod.items("spec.containers").iter().find_map(|container| {
        let (name, tag) = container.text("image").split('@').next()?.rsplit_once(':')?;
        parse_version(tag).filter(|_| name.contains("tyk-gateway"))
    })
}

/// Returns the literal value of a variable in any container of a Pod.
pub(super) fn read_variable<'a>(pod: &'a Value, variable: &str) -> Option<&'a str> {
    let mut containers = pod.items("spec.containers").iter();
    containers.find_map(|container| find_variable(container, variable))
}

fn is_accepted(accepts: AcceptedValues, value: &str) -> bool {
    match accepts {
        AcceptedValues::True => is_true(value),
        AcceptedValues::False => !is_true(value),
        AcceptedValues::SecondsAbove(default) => value
            .parse()
            .is_ok_and(|seconds: f64| seconds > f64::from(default)),
        AcceptedValues::AnySeconds => value.parse().is_ok_and(|seconds: u64| seconds > 0),
        AcceptedValues::OneOf(words) => words.contains(&value),
        AcceptedValues::Folder => !value.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cli::diagnosis::link::Health;

    fn find_faults(configuration: &Value, declared: &Value) -> Vec<(String, Health)> {
        let shipped = TYK_SETTINGS
            .iter()
            .map(|setting| json!({"name": setting.variable, "value": setting.value}));
        let tyk = InspectedTyk {
            service: &Key::new("tyk", "gw"),
            configuration,
            pod: &json!({"spec": {"containers": [{"env": shipped.collect::<Vec<_>>()}]}}),
            declared,
            is_open_source: true,
            version: Some((5, 16)),
        };
        let faults = tyk
            .check_listed()
            .into_iter()
            .filter(|link| link.state != Health::Ok);
        faults.map(|link| (link.subject, link.state)).collect()
    }

    #[test]
    fn the_shipped_values_pass_and_a_short_timeout_only_warns() {
        assert_eq!(find_faults(&Value::Null, &json!({"http2": true})), []);
        let shown = json!({"proxy_default_timeout": 0, "http_server_options": {"read_timeout": 600}});
        assert_eq!(
            find_faults(&shown, &Value::Null),
            [("proxy_default_timeout of tyk/gw".to_owned(), Health::Warning)]
        );
    }

    #[test]
    fn connections_without_an_age_only_warn() {
        let judge = |age: u8| find_faults(&json!({"max_conn_time": age}), &Value::Null);
        assert_eq!(
            judge(0),
            [("max_conn_time of tyk/gw".to_owned(), Health::Warning)]
        );
        assert_eq!(judge(60), []);
    }

    #[test]
    fn the_stripping_of_rewritten_paths_is_demanded_from_5_16_on() {
        let judge = |image: &str| {
            let pod = json!({"spec": {"containers": [{"image": "proxy:9.1"}, {"image": image}]}});
            let tyk = InspectedTyk {
                service: &Key::new("tyk", "gw"),
                configuration: &Value::Null,
                pod: &pod,
                declared: &Value::Null,
                is_open_source: true,
                version: read_image_version(&pod),
            };
            let mut links = tyk.check_listed().into_iter();
            links
                .find(|link| link.subject.starts_with("apply_strip"))
                .map(|link| link.state)
        };
        assert_eq!(judge("tykio/tyk-gateway:v5.15.1"), None);
        assert_eq!(judge("tykio/tyk-gateway:latest"), Some(Health::Unknown));
        assert_eq!(
            judge("tykio/tyk-gateway-ee:v5.16.0@sha256:0"),
            Some(Health::Broken)
        );
        assert_eq!(judge("localhost:5000/tyk-gateway:6.0"), Some(Health::Broken));
    }

    #[test]
    fn missing_http2_fails_only_a_context_that_declares_it() {
        let shown = json!({"http_server_options": {"enable_http2": false}});
        for (is_declared, health) in [(false, Health::Warning), (true, Health::Broken)] {
            assert_eq!(
                find_faults(&shown, &json!({"http2": is_declared})),
                [("enable_http2 of tyk/gw".to_owned(), health)]
            );
        }
    }
}
