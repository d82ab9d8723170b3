//! A resolved exposure: all values that the Ingress or HTTPRoute needs. No check lives here.

use std::{collections::BTreeMap, fmt};

use super::ExposureKind;

pub(super) const GATEWAY_GROUP: &str = "gateway.networking.k8s.io";

/// The description of the object that exposes a website.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resolved {
    /// Namespace of the bucket and of the object.
    pub namespace: String,
    pub name: String,
    /// Hostnames, at least one, in the order of the spec.
    pub hostnames: Vec<String>,
    pub backend: Backend,
    /// Labels of the object: the user's and the bucket's name.
    pub labels: BTreeMap<String, String>,
    /// Annotations of the object: the user's.
    pub annotations: BTreeMap<String, String>,
    pub via: Via,
}

impl Resolved {
    pub fn kind(&self) -> ExposureKind {
        match self.via {
            Via::Ingress(_) => ExposureKind::Ingress,
            Via::HttpRoute(_) => ExposureKind::HttpRoute,
        }
    }
}

impl fmt::Display for Resolved {
    /// `Ingress ns/name` or `HTTPRoute ns/name`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}/{}", self.kind().as_str(), self.namespace, self.name)
    }
}

/// The settings that depend on the kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Via {
    Ingress(IngressSettings),
    HttpRoute(RouteSettings),
}

/// Settings of an Ingress.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IngressSettings {
    /// Class; the cluster's default one when `None`.
    pub class: Option<String>,
    /// Secret with the certificate for all hostnames.
    pub tls_secret: Option<String>,
}

/// Settings of an HTTPRoute.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RouteSettings {
    /// The list has at least one entry.
    pub parents: Vec<Parent>,
    /// The canonical host, if the Host must be rewritten to it because some hostname does not resolve by itself.
    pub rewrite_to: Option<String>,
}

/// A parent of an HTTPRoute with every default filled in: the key of an entry in `status.parents`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parent {
    pub group: String,
    pub kind: String,
    pub namespace: String,
    pub name: String,
    pub section_name: Option<String>,
    pub port: Option<u16>,
}

impl fmt::Display for Parent {
    /// `Gateway ns/name, listener https, port 443`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}/{}", self.kind, self.namespace, self.name)?;
        if let Some(section) = &self.section_name {
            write!(f, ", listener {section}")?;
        }
        if let Some(port) = self.port {
            write!(f, ", port {port}")?;
        }
        Ok(())
    }
}

/// The target of the traffic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backend {
    /// API group; empty for the core group.
    pub group: String,
    pub kind: String,
    /// Namespace, only if it is not the bucket's.
    pub namespace: Option<String>,
    pub name: String,
    pub port: BackendPort,
}

/// Port of a backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackendPort {
    /// By name. Only for an Ingress.
    Name(&'static str),
    Number(u16),
}
