//! Reads a live Ingress. No judgement lives here.

use reconcile_kit::Child;
use serde_json::Value;

use crate::exposure::site::{hostname::list_distinct, resolved::Backend};

/// The older way to name a class. Controllers that know only this way have no IngressClass object.
pub const CLASS_ANNOTATION: &str = "kubernetes.io/ingress.class";

/// The parts of a live Ingress that exposure reads.
#[derive(Clone, Debug)]
pub(crate) struct LiveIngress {
    pub hostnames: Vec<String>,
    pub backend: Option<Backend>,
    /// False if only the metadata is known.
    pub has_spec: bool,
    /// `spec.ingressClassName`
    pub class: Option<String>,
    /// The value of [`CLASS_ANNOTATION`].
    pub annotated_class: Option<String>,
    pub addresses: Vec<String>,
    pub generation: Option<i64>,
}

impl LiveIngress {
    pub(crate) fn read(child: &Child) -> Self {
        let object = child.rest();
        let spec = object.get("spec").unwrap_or_default();
        let rules = spec.get("rules").and_then(Value::as_array).into_iter().flatten();
        Self {
            hostnames: list_distinct(rules.filter_map(|rule| rule.get("host")?.as_str())),
            backend: read_backend(spec),
            has_spec: !spec.is_null(),
            class: spec
                .get("ingressClassName")
                .and_then(Value::as_str)
                .map(str::to_owned),
            annotated_class: child.annotations.get(CLASS_ANNOTATION).map(str::to_owned),
            addresses: read_addresses(&object),
            generation: child.metadata.generation,
        }
    }
}

fn read_backend(spec: &Value) -> Option<Backend> {
    // The paths of cert-manager's solver come first.
    let path = spec.pointer("/rules/0/http/paths")?.as_array()?.last()?;
    Backend::read(path.get("backend")?.get("service")?)
}

/// Addresses that the load balancer of a live Ingress has, each once and sorted: the order in its status may change with
/// every write of it.
fn read_addresses(live: &Value) -> Vec<String> {
    let mut found: Vec<String> = Vec::new();
    let entries = live
        .pointer("/status/loadBalancer/ingress")
        .and_then(Value::as_array);
    for entry in entries.into_iter().flatten() {
        for field in ["ip", "hostname"] {
            if let Some(address) = entry.get(field).and_then(Value::as_str).filter(|a| !a.is_empty())
                && !found.iter().any(|known| known == address)
            {
                found.push(address.to_owned());
            }
        }
    }
    found.sort();
    found
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn addresses_are_listed_once_each_in_an_order_of_their_own() {
        let live = json!({ "status": { "loadBalancer": { "ingress": [
            { "ip": "192.0.2.1", "ports": [] }, { "hostname": "lb.example.com" }, { "ip": "192.0.2.1" }, { "ip": "" },
            { "ip": "192.0.2.0" },
        ] } } });
        assert_eq!(
            read_addresses(&live),
            ["192.0.2.0", "192.0.2.1", "lb.example.com"]
        );
    }

    #[test]
    fn no_status_has_no_addresses() {
        for live in [
            json!({}),
            json!({ "status": {} }),
            json!({ "status": { "loadBalancer": { "ingress": "odd" } } }),
        ] {
            assert!(read_addresses(&live).is_empty(), "{live}");
        }
    }
}
