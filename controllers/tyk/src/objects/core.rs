//! Kinds of Kubernetes itself: Service, EndpointSlice, Secret, ConfigMap, Namespace. A Secret's content is read once,
//! when it is decoded, and only conclusions are kept.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

use k8s_openapi::{
    ByteString,
    api::{core::v1 as api, discovery::v1 as discovery},
};
use serde_json::Value;

pub use super::tls::Certificate;
use super::{
    DecodeError, Key, Meta, Scope,
    context::ConnectionFields,
    document::{self, Document},
    field::{Field, non_empty},
    meta::read_labels,
    tls,
};

/// A Service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Service {
    pub(crate) key: Key,
    /// spec.type; `ClusterIP` when left out.
    pub(crate) type_: String,
    /// spec.clusterIP; `None` when empty, `Some("None")` for a headless one.
    pub(crate) cluster_ip: Option<String>,
    /// spec.ipFamilies has two entries.
    pub(crate) is_dual_stack: bool,
    pub(crate) external_name: Option<String>,
    /// spec.ports, those of TCP: HTTP is reached through no other.
    pub(crate) ports: Vec<ServicePort>,
    /// Whether it has ports of other protocols.
    pub(crate) other_ports: bool,
    /// Connections from outside the cluster arrive with the address of a node.
    pub(crate) hides_source: bool,
    /// status.loadBalancer.ingress, in order.
    pub(crate) ingress: Vec<IngressAddress>,
}

/// One port of a Service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServicePort {
    /// Name; empty for a single unnamed port.
    pub(crate) name: String,
    pub(crate) port: u16,
    pub(crate) app_protocol: Option<String>,
}

/// One address of a load balancer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IngressAddress {
    /// An IP address.
    Ip(String),
    /// A host name.
    Hostname(String),
}

/// An EndpointSlice of IP addresses; slices of type FQDN have no endpoints here.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EndpointSlice {
    pub(crate) key: Key,
    /// Label kubernetes.io/service-name.
    pub(crate) service: Option<String>,
    /// Ports of TCP by name (empty for unnamed); a port without number is left out.
    pub(crate) ports: Vec<(String, u16)>,
    /// Addresses of endpoints that are ready (`ready` absent counts as ready), in order, the first of each endpoint.
    pub(crate) ready: Vec<String>,
    /// The same for endpoints that are not ready because they terminate, and that still serve.
    pub(crate) draining: Vec<String>,
}

/// The facts derived from a Secret; its bytes are not kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Secret {
    /// Namespace and name.
    pub key: Key,
    /// type, e.g. `kubernetes.io/tls`.
    pub type_: String,
    /// The certificate, if the type is `kubernetes.io/tls`, or why it is invalid. The error quotes no content.
    pub tls: Option<Result<Certificate, String>>,
    /// The certificate of `tls.crt`, if only its key is at fault.
    pub keyless: Option<Certificate>,
    /// Its `TYK_…` keys.
    pub connection: ConnectionFields,
}

/// A ConfigMap; values are decoded where a definition asks for them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigMap {
    pub(crate) key: Key,
    /// The JSON or YAML document under each key, or why the value is not a document. Values are shared, not copied.
    pub(crate) documents: BTreeMap<String, Result<Document, String>>,
    /// The certificates under the key `ca.crt` as PEM, or why there are none; `None` without the key.
    pub(crate) authorities: Option<Result<Arc<[String]>, String>>,
}

/// A Namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Namespace {
    /// Its name (cluster-scoped).
    pub key: Key,
    /// Labels.
    pub labels: BTreeMap<String, String>,
    /// It carries the demand for authentication, which has no effect here.
    pub(crate) has_stray_demand: bool,
}

/// HTTP needs TCP; a Service may have one port of each protocol under one name.
fn is_tcp(port: Field<'_>) -> bool {
    matches!(port.field("protocol").text(), None | Some("" | "TCP"))
}

impl Service {
    /// Reads a Service. A field that does not decode counts as absent.
    pub fn decode(value: &Value) -> Result<Self, DecodeError> {
        let (spec, status) = (Field::root(value, "spec"), Field::root(value, "status"));
        let all_ports = spec.field("ports");
        let ports = all_ports.read_each(|at| {
            // `EndpointPort` has exactly the fields in use, so that a malformed targetPort cannot hide the port.
            let port: discovery::EndpointPort = is_tcp(at).then(|| at.decode())?;
            Some(ServicePort {
                name: port.name.unwrap_or_default(),
                port: at.check_port(port.port)?,
                app_protocol: non_empty(port.app_protocol),
            })
        });
        let balancer: api::LoadBalancerStatus = status.field("loadBalancer").decode();
        let ingress = balancer.ingress.into_iter().flatten().filter_map(|entry| {
            let hostname = non_empty(entry.hostname).map(IngressAddress::Hostname);
            hostname.or(non_empty(entry.ip).map(IngressAddress::Ip))
        });
        Ok(Self {
            key: Meta::decode(value, Scope::Namespaced)?.key,
            type_: non_empty(spec.field("type").decode()).unwrap_or_else(|| "ClusterIP".into()),
            cluster_ip: non_empty(spec.field("clusterIP").decode()),
            is_dual_stack: spec.field("ipFamilies").decode::<Vec<String>>().len() > 1,
            external_name: non_empty(spec.field("externalName").decode()),
            ports,
            other_ports: !all_ports.items().all(is_tcp),
            hides_source: matches!(spec.field("type").text(), Some("LoadBalancer" | "NodePort"))
                && spec.field("externalTrafficPolicy").text() != Some("Local"),
            ingress: ingress.collect(),
        })
    }
}

impl EndpointSlice {
    /// Reads an EndpointSlice. Only IP addresses are kept, because an address becomes the host of an upstream URL.
    pub fn decode(value: &Value) -> Result<Self, DecodeError> {
        let service = value.pointer("/metadata/labels/kubernetes.io~1service-name");
        let (ports, endpoints) = (Field::root(value, "ports"), Field::root(value, "endpoints"));
        let ports = ports.read_each(|at| {
            let port: discovery::EndpointPort = is_tcp(at).then(|| at.decode())?;
            Some((port.name.unwrap_or_default(), at.check_port(port.port)?))
        });
        let has_ips = Field::root(value, "addressType").text() != Some("FQDN");
        // Endpoints are many and change often, so only the fields in use are decoded.
        let (mut ready, mut draining) = (Vec::with_capacity(endpoints.items().len()), Vec::new());
        for at in endpoints.items().filter(|_| has_ips) {
            let is = |name, wanted| at.field("conditions").field(name).value.as_bool() == Some(wanted);
            let address = at.value.pointer("/addresses/0").and_then(Value::as_str);
            let address = address.and_then(|text| text.parse::<IpAddr>().ok());
            let address = address.as_ref().map(IpAddr::to_string);
            if !is("ready", false) {
                ready.extend(address);
            } else if is("terminating", true) && is("serving", true) {
                draining.extend(address);
            }
        }
        Ok(Self {
            key: Meta::decode(value, Scope::Namespaced)?.key,
            service: service.and_then(Value::as_str).map(str::to_owned),
            ports,
            ready,
            draining,
        })
    }
}

impl Secret {
    /// Reads a Secret and keeps conclusions only. `stringData` of a manifest beats `data`, as on the API server.
    pub fn decode(value: &Value) -> Result<Self, DecodeError> {
        let key = Meta::decode(value, Scope::Namespaced)?.key;
        let type_ = Field::root(value, "type").text().unwrap_or("Opaque").to_owned();
        let bytes = |name: &str| -> Option<Vec<u8>> {
            if let Some(text) = value.get("stringData").and_then(|data| data.get(name)) {
                return text.as_str().map(|text| text.as_bytes().to_vec());
            }
            let encoded = value.get("data")?.get(name)?;
            serde_json::from_value::<ByteString>(encoded.clone())
                .ok()
                .map(|decoded| decoded.0)
        };
        let tls = (type_ == "kubernetes.io/tls")
            .then(|| tls::parse_certificate(bytes("tls.crt").as_deref(), bytes("tls.key").as_deref()));
        let invalid = bytes("tls.crt").filter(|_| matches!(tls, Some(Err(_))));
        let keyless = invalid.and_then(|chain| tls::parse_keyless(&chain));
        let connection =
            ConnectionFields::from_secret(|name| bytes(name).and_then(|bytes| String::from_utf8(bytes).ok()));
        Ok(Self {
            key,
            type_,
            tls,
            keyless,
            connection,
        })
    }
}

/// The most bytes of JSON that the documents of one ConfigMap may expand to: twice the most that it can hold.
const MOST_BYTES_PER_MAP: usize = 2 << 20;

impl ConfigMap {
    /// Reads a ConfigMap. Only values that look like an OpenAPI document are parsed; for any other value, and for an
    /// invalid document, the reason is kept.
    pub fn decode(value: &Value) -> Result<Self, DecodeError> {
        let mut map = Self {
            key: Meta::decode(value, Scope::Namespaced)?.key,
            ..Self::default()
        };
        let values = |name: &str| value.get(name).and_then(Value::as_object).into_iter().flatten();
        let bundle = value.pointer("/data/ca.crt").and_then(Value::as_str);
        map.authorities = bundle.map(tls::parse_authorities);
        let mut bytes = 0;
        let texts = values("data").map(|entry| (entry, false));
        for ((name, text), is_binary) in values("binaryData").map(|entry| (entry, true)).chain(texts) {
            let parsed = match text.as_str() {
                None => Err("is no text".to_owned()),
                Some(_) if bytes > MOST_BYTES_PER_MAP => Err(format!(
                    "follows over {MOST_BYTES_PER_MAP} bytes of documents: move it to another ConfigMap"
                )),
                Some(text) if is_binary => document::parse_binary(text),
                Some(text) => document::parse(text),
            };
            bytes += parsed.as_ref().map_or(0, document::Document::bytes);
            map.documents.insert(name.clone(), parsed);
        }
        Ok(map)
    }
}

impl Namespace {
    /// Reads a Namespace. The label with its own name, which the API server sets, is added where it is missing.
    pub fn decode(value: &Value) -> Result<Self, DecodeError> {
        let key = Meta::decode(value, Scope::Cluster)?.key;
        let mut labels = read_labels(value);
        labels.insert("kubernetes.io/metadata.name".to_owned(), key.name.clone());
        Ok(Self {
            key,
            labels,
            has_stray_demand: super::requires_authentication(value),
        })
    }
}
