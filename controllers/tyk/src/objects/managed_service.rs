//! `spec.managed.service` of an OperatorContext: the fields of a managed Gateway's Service.

use std::collections::BTreeMap;

use super::field::Field;

const TYPES: [&str; 3] = ["LoadBalancer", "NodePort", "ClusterIP"];

/// The fields of a Service that a context may set; `None` if left out. The API server validates ranges and IP families.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServiceSettings {
    pub(crate) type_: Option<&'static str>,
    pub(crate) traffic_policy: Option<&'static str>,
    pub(crate) balancer_class: Option<String>,
    pub(crate) source_ranges: Option<Vec<String>>,
    pub(crate) ip_family_policy: Option<&'static str>,
    pub(crate) ip_families: Option<Vec<String>>,
    /// The node port by listener port.
    pub(crate) node_ports: Option<BTreeMap<u16, u16>>,
}

impl ServiceSettings {
    pub(super) fn read(at: Field<'_>) -> Self {
        let policies = ["SingleStack", "PreferDualStack", "RequireDualStack"];
        Self {
            type_: read_type(at.field("type")),
            traffic_policy: read_word(at.field("externalTrafficPolicy"), &["Cluster", "Local"]),
            balancer_class: at.field("loadBalancerClass").decode(),
            source_ranges: at.field("loadBalancerSourceRanges").decode(),
            ip_family_policy: read_word(at.field("ipFamilyPolicy"), &policies),
            ip_families: at.field("ipFamilies").decode(),
            node_ports: read_node_ports(at.field("nodePorts")),
        }
    }

    /// Takes each field that is left out from `defaults`.
    pub(super) fn or(self, defaults: Self) -> Self {
        Self {
            type_: self.type_.or(defaults.type_),
            traffic_policy: self.traffic_policy.or(defaults.traffic_policy),
            balancer_class: self.balancer_class.or(defaults.balancer_class),
            source_ranges: self.source_ranges.or(defaults.source_ranges),
            ip_family_policy: self.ip_family_policy.or(defaults.ip_family_policy),
            ip_families: self.ip_families.or(defaults.ip_families),
            node_ports: self.node_ports.or(defaults.node_ports),
        }
    }
}

pub(super) fn read_type(at: Field<'_>) -> Option<&'static str> {
    read_word(at, &TYPES)
}

fn read_word(at: Field<'_>, words: &[&'static str]) -> Option<&'static str> {
    let text = at.text()?;
    let known = words.iter().copied().find(|word| *word == text);
    known.or_else(|| at.refuse_value(&format!("use one of {}", words.join(", "))))
}

fn read_node_ports(list: Field<'_>) -> Option<BTreeMap<u16, u16>> {
    let read_port = |at: Field<'_>| at.check_range::<u16>(at.decode(), 1..=65535);
    let mut ports = BTreeMap::new();
    for at in list.items() {
        if let Some(port) = read_port(at.field("port"))
            && let Some(node_port) = read_port(at.field("nodePort"))
            && ports.insert(port, node_port).is_some()
        {
            at.field("port").refuse("is listed twice; remove one entry");
        }
    }
    list.is_set().then_some(ports)
}
