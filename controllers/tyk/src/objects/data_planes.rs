//! `spec.gateway` and `spec.dataPlanes` of an OperatorContext. The model decides whether they count, and which ports are safe.

use routewright_crds::tyk::TykReference;

use super::{
    Key,
    field::{Field, non_empty},
    gateway::LabelSelector,
    text::{is_label, is_object_name},
};

/// The settings of the Tyk gateways behind a connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GatewaySettings {
    pub(crate) raw_header_names: bool,
    pub(crate) websockets: bool,
    pub(crate) javascript: bool,
    pub(crate) http2: bool,
    pub(crate) no_default_certificate: bool,
    pub(crate) embed_certificates: bool,
    pub(crate) hop_port: Option<u16>,
    /// `None` when the field is left out.
    pub(crate) reserved_ports: Option<Vec<u16>>,
    pub(crate) readiness_marker: bool,
    /// Name, and namespace if written (default: the context's own).
    pub(crate) control_service: Option<(String, Option<String>)>,
}

/// One entry of `spec.dataPlanes`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataPlaneEntry {
    pub(crate) selection: GatewaySelection,
    /// Name, and namespace if written (default: the context's own).
    pub(crate) service_ref: Option<(String, Option<String>)>,
    /// Empty if Tyk's main port serves the listeners.
    pub(crate) ports: Vec<PortMapping>,
    pub(crate) context_name: Option<String>,
}

/// The requirements that a Gateway must all meet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GatewaySelection {
    pub(crate) names: Option<Vec<Key>>,
    pub(crate) labels: Option<LabelSelector>,
    pub(crate) namespace_labels: Option<LabelSelector>,
}

/// A listener port, and the port of Tyk that serves it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PortMapping {
    pub(crate) port: u16,
    /// HTTPS, else HTTP.
    pub(crate) secure: bool,
    pub(crate) target: u16,
}

impl GatewaySettings {
    pub(super) fn read(at: Field<'_>) -> Self {
        let is_true = |name| at.field(name).decode::<Option<bool>>() == Some(true);
        let reserved = at.field("reservedPorts");
        Self {
            raw_header_names: is_true("rawHeaderNames"),
            websockets: is_true("websockets"),
            javascript: is_true("javascript"),
            http2: is_true("http2"),
            embed_certificates: is_true("embedCertificates"),
            no_default_certificate: is_true("noDefaultCertificate"),
            hop_port: Some(at.field("hopPort"))
                .filter(Field::is_set)
                .and_then(read_port),
            reserved_ports: reserved.is_set().then(|| reserved.read_each(read_port)),
            readiness_marker: is_true("readinessMarker"),
            control_service: read_reference(at.field("controlServiceRef")),
        }
    }
}

impl DataPlaneEntry {
    /// Refuses an empty list, which may be meant as all or as none.
    pub(super) fn read(at: Field<'_>) -> Self {
        let (names, ports) = (at.field("gateways"), at.field("ports"));
        for list in [names, ports] {
            if list.is_set() && list.items().len() == 0 {
                list.refuse("must have an entry, or be left out");
            }
        }
        let selector = |name| {
            Some(at.field(name))
                .filter(Field::is_set)
                .and_then(LabelSelector::read)
        };
        let mut mappings: Vec<PortMapping> = Vec::new();
        for at in ports.items() {
            match read_mapping(at) {
                Some(new) if mappings.iter().any(|known| known.port == new.port) => {
                    at.field("port").refuse("is listed twice; remove one entry");
                }
                new => mappings.extend(new),
            }
        }
        Self {
            selection: GatewaySelection {
                names: names.is_set().then(|| names.read_each(read_gateway_name)),
                labels: selector("selector"),
                namespace_labels: selector("namespaceSelector"),
            },
            service_ref: read_reference(at.field("serviceRef")),
            ports: mappings,
            context_name: non_empty(at.field("contextName").decode()),
        }
    }
}

fn read_port(at: Field<'_>) -> Option<u16> {
    at.check_range(at.decode(), 1..=65535)
}

fn read_mapping(at: Field<'_>) -> Option<PortMapping> {
    let protocol = at.field("protocol");
    let secure = match protocol.text() {
        Some("HTTP") => Some(false),
        Some("HTTPS") => Some(true),
        _ => protocol.fail("must be HTTP or HTTPS"),
    };
    let (port, target) = (read_port(at.field("port")), read_port(at.field("targetPort")));
    Some(PortMapping {
        port: port?,
        secure: secure?,
        target: target?,
    })
}

fn read_gateway_name(at: Field<'_>) -> Option<Key> {
    match at.text()?.split_once('/') {
        Some((namespace, name)) if is_label(namespace) && is_object_name(name) => {
            Some(Key::new(namespace, name))
        }
        _ => at.fail("must be namespace/name"),
    }
}

/// Reads a reference as name and namespace.
pub(super) fn read_reference(at: Field<'_>) -> Option<(String, Option<String>)> {
    let TykReference { name, namespace } = at.decode::<Option<_>>()?;
    Some((at.require("name", name)?, non_empty(namespace)))
}
