//! Checks that no search domain of a node answers for the names that a gateway calls. Pure.

use routewright_tyk::{
    data_plane::tyk_settings::{NDOTS, SEARCH_VARIABLE, join_search_domains},
    objects::Key,
};
use serde_json::Value;

use super::listed_settings::read_variable;
use crate::cli::{diagnosis::link::Link, snapshot::Fields};

/// The value that the kubelet gives a Pod with the cluster's search domains.
const CLUSTER_NDOTS: u8 = 5;
/// The value without an option.
const SYSTEM_NDOTS: u8 = 1;

/// Only warns, because the API does not show whether a node has a search domain.
pub(super) fn judge_ndots(pod: &Value, service: &Key) -> Link {
    let subject = format!("ndots of {service}");
    let ndots = read_ndots(pod);
    if ndots <= NDOTS {
        return Link::ok(subject, ndots.to_string());
    }
    let message =
        "a wildcard record in a node's search domain would take the requests for backends and key sets";
    Link::warning(subject, "SearchDomainsFirst", message).with_remedy(format!(
        "Set the option ndots to {NDOTS} in dnsConfig of the gateway's Pods, or RES_OPTIONS=ndots:{NDOTS} in Tyk's container."
    ))
}

/// Warns of a Pod that inherits the search domains of its node.
pub(super) fn judge_search_domains(pod: &Value, service: &Key) -> Link {
    let subject = format!("Search domains of {service}");
    if read_variable(pod, SEARCH_VARIABLE).is_some() || pod.text("spec.dnsPolicy") == "None" {
        return Link::ok(subject, "none come from the node");
    }
    let message = "a wildcard record in a node's search domain would take names with one dot, and names that do not exist";
    let domains = join_search_domains(&service.namespace, "DOMAIN");
    Link::warning(subject, "SearchDomainsInherited", message).with_remedy(format!(
        "Set {SEARCH_VARIABLE}=\"{domains}\" in Tyk's container, with the cluster's domain, such as cluster.local."
    ))
}

/// The variable overrides the Pod's option, and the last value of each counts.
fn read_ndots(pod: &Value) -> u8 {
    let words = read_variable(pod, "RES_OPTIONS")
        .unwrap_or_default()
        .split_whitespace();
    let of_variable = words.rev().find_map(|word| word.strip_prefix("ndots:"));
    let options = pod.items("spec.dnsConfig.options");
    let option = options.iter().rfind(|option| option.text("name") == "ndots");
    let given = of_variable.or(option.map(|option| option.text("value")));
    let default = match pod.text("spec.dnsPolicy") {
        "None" | "Default" => SYSTEM_NDOTS,
        _ => CLUSTER_NDOTS,
    };
    given.and_then(|text| text.parse().ok()).unwrap_or(default)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cli::diagnosis::link::Health;

    #[test]
    fn either_the_option_or_the_variable_lowers_ndots() {
        let option = |value| json!({"options": [{"name": "ndots", "value": value}]});
        let variable = |value| json!([{"env": [{"name": "RES_OPTIONS", "value": value}]}]);
        for (spec, health) in [
            (json!({"dnsPolicy": "ClusterFirst"}), Health::Warning),
            (json!({"dnsPolicy": "None"}), Health::Ok),
            (json!({"dnsConfig": option("2")}), Health::Ok),
            (json!({"dnsConfig": option("3")}), Health::Warning),
            (json!({"dnsConfig": option("two")}), Health::Warning),
            (json!({"containers": variable("timeout:1 ndots:2")}), Health::Ok),
            (
                json!({"containers": variable("timeout:1"), "dnsConfig": option("1")}),
                Health::Ok,
            ),
            (
                json!({"containers": variable("ndots:4"), "dnsConfig": option("2")}),
                Health::Warning,
            ),
        ] {
            let link = judge_ndots(&json!({"spec": spec}), &Key::new("tyk", "gw"));
            assert_eq!(link.state, health, "{spec}");
        }
    }

    #[test]
    fn the_sample_values_pass() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../samples/tyk-oss.values");
        let values: Value = serde_saphyr::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
        let env = &values["tyk-gateway"]["gateway"]["extraEnvs"];
        let pod = json!({"spec": {"containers": [{"env": env}]}});
        assert_eq!(read_ndots(&pod), NDOTS);
        assert_eq!(
            judge_search_domains(&pod, &Key::new("tyk", "gw")).state,
            Health::Ok
        );
    }
}
