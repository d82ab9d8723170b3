//! A Service as the controllers cache it, and the Services that the URLs of a GarageCluster name. Looks nothing up.

use std::{
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
    sync::Arc,
};

use k8s_openapi::{api::core::v1::Service, apimachinery::pkg::util::intstr::IntOrString};
use kube::{Resource, core::ObjectMeta};
use routewright_crds::GarageCluster;
use serde::Deserialize;

use super::{
    cluster::Shape,
    metadata::{name_of, namespace_of},
};

/// The result of looking up a Service.
#[derive(Clone, Debug)]
pub enum FoundService {
    /// The Service may exist: its namespace is not watched, or a right is missing.
    Unseen,
    /// There is certainly no such Service.
    Missing,
    /// The Service exists.
    Found(Arc<CachedService>),
}

impl FoundService {
    pub(crate) fn shape(&self) -> Option<&ServiceShape> {
        match self {
            Self::Found(service) => Some(&service.shape),
            Self::Unseen | Self::Missing => None,
        }
    }
}

/// The identity and the shape of a Service. The cache holds every Service, so it keeps nothing else.
#[derive(Clone, Debug, Deserialize, Resource)]
#[resource(inherit = Service)]
#[serde(from = "Service")]
pub struct CachedService {
    metadata: ObjectMeta,
    pub(crate) shape: ServiceShape,
}

/// Where a Service leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ServiceShape {
    /// Only the ports for TCP.
    pub ports: Box<[ServicePort]>,
    /// A digest of the selector; `None` without one.
    pub selector: Option<u64>,
    pub is_headless: bool,
    pub is_external_name: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ServicePort {
    pub name: String,
    pub number: i32,
    /// `None` unless `targetPort` is a number.
    pub target: Option<i32>,
}

impl ServiceShape {
    pub(crate) fn find_port(&self, number: u16) -> Option<&ServicePort> {
        self.ports.iter().find(|port| port.number == i32::from(number))
    }
}

impl From<Service> for CachedService {
    fn from(service: Service) -> Self {
        let (metadata, spec) = (service.metadata, service.spec.unwrap_or_default());
        let ports = (spec.ports.into_iter().flatten())
            .filter(|port| port.protocol.as_deref().is_none_or(|protocol| protocol == "TCP"))
            .map(|port| ServicePort {
                name: port.name.unwrap_or_default(),
                number: port.port,
                target: match port.target_port {
                    Some(IntOrString::Int(number)) => Some(number),
                    _ => None,
                },
            });
        let selector = spec.selector.filter(|selector| !selector.is_empty());
        Self {
            metadata: ObjectMeta {
                namespace: metadata.namespace,
                name: metadata.name,
                uid: metadata.uid,
                resource_version: metadata.resource_version,
                ..ObjectMeta::default()
            },
            shape: ServiceShape {
                ports: ports.collect(),
                selector: selector
                    .map(|labels| BuildHasherDefault::<DefaultHasher>::default().hash_one(labels)),
                is_headless: spec.cluster_ip.as_deref() == Some("None"),
                is_external_name: spec.type_.as_deref() == Some("ExternalName"),
            },
        }
    }
}

/// The Service and the port that a URL names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ServiceAddress<'a> {
    pub namespace: &'a str,
    pub name: &'a str,
    pub port: u16,
    /// False for a host of two labels, which may as well be a domain outside.
    pub is_certain: bool,
}

impl<'a> ServiceAddress<'a> {
    /// Reads a URL without allocating. Returns `None` if its host is no Service of this cluster.
    pub(crate) fn parse(url: &'a str, cluster_domain: &str) -> Option<Self> {
        let (scheme, rest) = url.trim().split_once("://")?;
        let authority = rest.split('/').next()?;
        let usual_port = if scheme == "https" { "443" } else { "80" };
        let (host, port) = authority.split_once(':').unwrap_or((authority, usual_port));
        let mut labels = host.trim_end_matches('.').splitn(4, '.');
        let (name, namespace, svc, domain) = (labels.next()?, labels.next()?, labels.next(), labels.next());
        let is_inside = svc.is_none_or(|label| label == "svc")
            && domain.is_none_or(|domain| domain.eq_ignore_ascii_case(cluster_domain.trim_matches('.')));
        is_inside.then_some(Self {
            namespace,
            name,
            port: port.parse().ok()?,
            is_certain: svc.is_some(),
        })
    }

    pub(crate) fn of_admin_api(cluster: &'a GarageCluster, cluster_domain: &str) -> Option<Self> {
        let url = cluster.spec.connect_to.as_ref()?.admin_api_endpoint.as_ref()?;
        Self::parse(url, cluster_domain)
    }

    /// Lists the name without its last word, and the name. Charts call their further Services `garage-headless` or `garage-admin`.
    pub(crate) fn list_related(self) -> impl Iterator<Item = &'a str> {
        let main = self.name.rsplit_once('-').map(|(main, _)| main);
        main.into_iter().chain([self.name])
    }
}

/// Whether the spec of a cluster names or implies this Service for one of Garage's APIs.
pub(crate) fn is_service_of(
    cluster: &GarageCluster,
    namespace: &str,
    name: &str,
    cluster_domain: &str,
) -> bool {
    let urls = (cluster.spec.connect_to.iter()).flat_map(|to| [&to.admin_api_endpoint, &to.s3_api_endpoint]);
    let is_named = urls
        .filter_map(|url| ServiceAddress::parse(url.as_ref()?, cluster_domain))
        .any(|address| address.namespace == namespace && address.list_related().any(|one| one == name));
    let own = Shape::of(&cluster.spec).web_service(name_of(&cluster.metadata));
    is_named || (namespace == namespace_of(&cluster.metadata) && own.as_deref() == Some(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_host_inside_the_cluster_names_a_service() {
        for (url, expected) in [
            ("http://garage.storage.svc:3900", Some((3900, true))),
            ("https://garage.storage.svc.corp.test./s3", Some((443, true))),
            ("http://garage.storage", Some((80, false))),
            ("http://garage.storage.svc.clusterset.local:3900", None),
            ("http://garage-0.garage.storage.svc:3900", None),
            ("http://garage:3900", None),
            ("http://192.0.2.1:3900", None),
            ("http://[2001:db8::1]:3900", None),
        ] {
            let expected = expected.map(|(port, is_certain)| ServiceAddress {
                namespace: "storage",
                name: "garage",
                port,
                is_certain,
            });
            assert_eq!(ServiceAddress::parse(url, "corp.test"), expected, "{url}");
        }
    }
}
