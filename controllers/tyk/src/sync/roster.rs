//! The Pods behind the Service of a connection, and the seam that finds them. Pure.

use std::{collections::BTreeMap, net::SocketAddr};

use futures::stream::BoxStream;
use k8s_openapi::api::{core::v1::Service, discovery::v1::EndpointSlice};

use crate::{objects::Key, verdict::Connection};

/// Whether a member gets traffic. Later variants are further from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// The Service sends it requests.
    Ready,
    /// It starts, or fails its probe.
    Unready,
    /// Its Pod is terminating.
    Leaving,
}

/// One gateway process. A new uid at an old address is another one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Replica {
    /// The name of the Pod, or the address of an endpoint without a Pod.
    pub name: String,
    /// The uid of the Pod; empty without one.
    pub uid: String,
    /// Where its control API listens.
    pub address: SocketAddr,
}

/// The endpoints of the Service that a connection names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Roster {
    /// `None` if the connection names no Service that can be read.
    pub service: Option<Key>,
    /// Ready or not.
    pub replicas: BTreeMap<Replica, Standing>,
}

/// Finds the Pods behind a connection. A seam: the operator watches EndpointSlices, a test says what it likes.
pub trait Discovery: Send + Sync + 'static {
    /// Yields the roster once it is known, and again after each change.
    fn follow(&self, connection: &Connection) -> BoxStream<'static, Roster>;
}

/// Returns the Service that a host name would resolve to in a Pod of `namespace`.
pub fn find_service(host: &str, namespace: &str, cluster_domain: &str) -> Option<Key> {
    let host = host.trim_end_matches('.');
    let labels: Vec<&str> = host.splitn(4, '.').collect();
    match labels[..] {
        ["localhost"] => None,
        [name] if !name.starts_with('[') => Some(Key::new(namespace, name)),
        [name, namespace] | [name, namespace, "svc"] => Some(Key::new(namespace, name)),
        [name, namespace, "svc", domain] if domain == cluster_domain => Some(Key::new(namespace, name)),
        _ => None,
    }
}

/// Lists the endpoints behind one port of a Service. `may_guess`: a Service with a single port has that port.
pub fn list_replicas<'a>(
    service: &Service,
    (port, may_guess): (u16, bool),
    slices: impl IntoIterator<Item = &'a EndpointSlice>,
) -> BTreeMap<Replica, Standing> {
    let ports = service.spec.iter().flat_map(|spec| spec.ports.iter().flatten());
    let ports: Vec<_> = ports
        .filter(|one| one.protocol.as_deref().is_none_or(|protocol| protocol == "TCP"))
        .collect();
    let only = ports.first().filter(|_| may_guess && ports.len() == 1);
    let Some(wanted) = ports.iter().find(|one| one.port == i32::from(port)).or(only) else {
        return BTreeMap::new();
    };
    let wanted = wanted.name.as_deref().unwrap_or_default();
    let mut found: Vec<_> = slices
        .into_iter()
        .flat_map(|slice| read_slice(slice, wanted))
        .collect();
    // A Pod is in one slice for each IP family, and in two of a family while it moves between slices.
    found.sort();
    found.dedup_by(|(later, _), (first, _)| (&later.name, &later.uid) == (&first.name, &first.uid));
    found.into_iter().collect()
}

fn read_slice(slice: &EndpointSlice, port_name: &str) -> Vec<(Replica, Standing)> {
    let mut ports = slice.ports.iter().flatten();
    let port = ports.find(|port| port.name.as_deref().unwrap_or_default() == port_name);
    let Some(port) = port.and_then(|port| u16::try_from(port.port?).ok()) else {
        return Vec::new();
    };
    let replicas = slice.endpoints.iter().flatten().filter_map(|endpoint| {
        let address = SocketAddr::new(endpoint.addresses.first()?.parse().ok()?, port);
        let pod = endpoint.target_ref.clone().unwrap_or_default();
        let conditions = endpoint.conditions.clone().unwrap_or_default();
        // With publishNotReadyAddresses only `serving` tells the truth.
        let standing = match (conditions.terminating, conditions.serving.or(conditions.ready)) {
            (Some(true), _) => Standing::Leaving,
            (_, Some(false)) => Standing::Unready,
            _ => Standing::Ready,
        };
        let replica = Replica {
            name: pod.name.unwrap_or_else(|| address.to_string()),
            uid: pod.uid.unwrap_or_default(),
            address,
        };
        Some((replica, standing))
    });
    replicas.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn only_a_name_that_the_cluster_resolves_is_a_service() {
        let find = |host| find_service(host, "own", "cluster.local").map(|key| key.to_string());
        for host in [
            "gw.tyk",
            "gw.tyk.svc",
            "gw.tyk.svc.cluster.local",
            "gw.tyk.svc.cluster.local.",
        ] {
            assert_eq!(find(host).as_deref(), Some("tyk/gw"), "{host}");
        }
        assert_eq!(find("gw").as_deref(), Some("own/gw"));
        for host in [
            "localhost",
            "10.0.0.1",
            "[::1]",
            "tyk.example.com",
            "gw.tyk.svc.other.cluster",
        ] {
            assert_eq!(find(host), None, "{host}");
        }
    }

    fn slice(family: &str, endpoints: Value) -> EndpointSlice {
        let ports = json!([{"name": "http", "port": 8080}, {"name": "control", "port": 9696}]);
        from_value(json!({"addressType": family, "ports": ports, "endpoints": endpoints})).unwrap()
    }

    fn pod(name: &str, address: &str, conditions: Value) -> Value {
        json!({"addresses": [address], "conditions": conditions, "targetRef": {"name": name, "uid": name}})
    }

    #[test]
    fn each_pod_counts_once_with_the_target_of_the_port() {
        let ports = json!([{"name": "http", "port": 80}, {"name": "control", "port": 81}]);
        let service: Service = from_value(json!({"spec": {"ports": ports}})).unwrap();
        let slices = [
            slice("IPv6", json!([pod("a", "fd00::1", json!({}))])),
            slice(
                "IPv4",
                json!([
                    pod("a", "10.0.0.1", json!({})),
                    pod("b", "10.0.0.2", json!({"ready": true, "serving": false})),
                    pod(
                        "c",
                        "10.0.0.3",
                        json!({"ready": false, "serving": true, "terminating": true})
                    ),
                ]),
            ),
        ];
        let found: Vec<_> = list_replicas(&service, (81, false), &slices)
            .iter()
            .map(|(replica, standing)| format!("{} {} {standing:?}", replica.name, replica.address))
            .collect();
        assert_eq!(
            found,
            [
                "a 10.0.0.1:9696 Ready",
                "b 10.0.0.2:9696 Unready",
                "c 10.0.0.3:9696 Leaving"
            ]
        );
        assert!(list_replicas(&service, (82, true), &slices).is_empty());
    }
}
