//! The IP families and DNS domains of a kind cluster. Only settings live here: `kind` applies them.

use serde::Serialize;
use serde_json::{Value, json};

/// The IP families of Pods and Services, as kind names them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum IpFamily {
    /// Only IPv4.
    Ipv4,
    /// Only IPv6.
    Ipv6,
    /// Both, with IPv4 first.
    Dual,
}

/// The network of a cluster.
#[derive(Debug, Clone, Copy)]
pub struct Network {
    /// The families of Pods and Services.
    pub family: IpFamily,
    /// The cluster's domain. The CoreDNS of the assembled node image serves another one only with a Corefile of the scenario.
    pub domain: &'static str,
    /// A search domain of the nodes, which Pods inherit.
    pub search_domain: Option<&'static str>,
}

impl Default for Network {
    fn default() -> Self {
        Self {
            family: IpFamily::Ipv4,
            domain: "cluster.local",
            search_domain: None,
        }
    }
}

/// The addresses of one family that the Pods of one node get.
pub(super) struct PodRange {
    pub subnet: String,
    default_route: &'static str,
    /// The field of `docker inspect` with the node's address of that family.
    pub address_field: &'static str,
}

impl Network {
    /// Returns `resolv.conf` for a program in a node's network.
    pub(super) fn build_resolver(&self) -> String {
        let server = if self.family == IpFamily::Ipv6 {
            "fd00:10:96::a"
        } else {
            "10.96.0.10"
        };
        let domain = self.domain;
        format!(
            "nameserver {server}\nsearch default.svc.{domain} svc.{domain} {domain}\noptions ndots:5 timeout:1 attempts:2\n"
        )
    }

    /// Lists the ranges of the node with this index.
    pub(super) fn list_ranges(&self, node: usize) -> Vec<PodRange> {
        let ipv4 = PodRange {
            subnet: format!("10.244.{}.0/24", 100 + node),
            default_route: "0.0.0.0/0",
            address_field: "IPAddress",
        };
        let ipv6 = PodRange {
            subnet: format!("fd00:10:244:{node}::/64"),
            default_route: "::/0",
            address_field: "GlobalIPv6Address",
        };
        match self.family {
            IpFamily::Ipv4 => vec![ipv4],
            IpFamily::Ipv6 => vec![ipv6],
            IpFamily::Dual => vec![ipv4, ipv6],
        }
    }

    /// Returns the configuration of the network plugins for those ranges.
    pub(super) fn build_plugins(&self, node: usize) -> Value {
        let all = self.list_ranges(node);
        let routes = Value::from_iter(all.iter().map(|range| json!({"dst": range.default_route})));
        let ranges = Value::from_iter(all.iter().map(|range| json!([{"subnet": range.subnet}])));
        let ipam = json!({"type": "host-local", "dataDir": "/run/cni", "routes": routes, "ranges": ranges});
        json!({"cniVersion": "0.3.1", "name": "families", "plugins": [{"type": "ptp", "ipam": ipam}]})
    }
}
