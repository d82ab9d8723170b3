//! A resolved exposure: all values that the Ingress or HTTPRoute needs. No check lives here.

use std::{collections::BTreeMap, fmt};

use reconcile_kit::{Desired, children::plan::ApplyOptions};
use routewright_crds::site_filter::SiteFilter;
use serde_json::Value;

use crate::{exposure::ExposureKind, facts::cluster::WEB_PORT_NAME};

pub(crate) const GATEWAY_GROUP: &str = "gateway.networking.k8s.io";

/// The description of the object that exposes a website.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Resolved {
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
    /// The public address.
    pub url: String,
    pub redirects: Vec<Redirect>,
}

/// An HTTPRoute that redirects every request, and keeps its path and query.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Redirect {
    pub name: String,
    pub hostnames: Vec<String>,
    pub parents: Vec<Parent>,
    /// `None` keeps the hostname of the request.
    pub to_hostname: Option<String>,
    /// Otherwise the scheme of the request stays.
    pub is_to_https: bool,
    pub to_port: Option<u16>,
    pub status_code: i32,
}

impl Resolved {
    /// Returns the hostnames that only redirect.
    pub(crate) fn redirect_hostnames(&self) -> &[String] {
        let redirect = self
            .redirects
            .iter()
            .find(|redirect| redirect.to_hostname.is_some());
        redirect.map_or(&[], |redirect| &redirect.hostnames)
    }

    pub(crate) fn find_redirect(&self, name: &str) -> Option<&Redirect> {
        self.redirects.iter().find(|redirect| redirect.name == name)
    }

    /// Gives a child the namespace, labels and annotations of the exposure.
    pub(crate) fn describe_child(&self, name: &str, body: Value, options: ApplyOptions) -> Desired {
        Desired {
            kind: self.kind().api(),
            namespace: self.namespace.clone(),
            name: name.to_owned(),
            labels: self.labels.clone(),
            annotations: self.annotations.clone(),
            body,
            options,
        }
    }

    /// Whether the route has an ExtensionRef.
    pub(crate) fn is_protected(&self) -> bool {
        matches!(&self.via, Via::HttpRoute(settings) if settings.filters.iter().any(|one| one.extension_ref.is_some()))
    }

    pub(crate) fn kind(&self) -> ExposureKind {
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
pub(crate) enum Via {
    Ingress(IngressSettings),
    HttpRoute(RouteSettings),
}

/// Settings of an Ingress.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct IngressSettings {
    /// Class; the cluster's default one when `None`.
    pub class: Option<String>,
    /// Secret with the certificate for all hostnames.
    pub tls_secret: Option<String>,
}

/// Settings of an HTTPRoute.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RouteSettings {
    /// The list has at least one entry.
    pub parents: Vec<Parent>,
    /// The canonical host, if the Host must be rewritten to it because some hostname does not resolve by itself.
    pub rewrite_to: Option<String>,
    /// The filters of the spec.
    pub filters: Vec<SiteFilter>,
}

/// A parent of an HTTPRoute with every default filled in: the key of an entry in `status.parents`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Parent {
    pub group: String,
    pub kind: String,
    pub namespace: String,
    pub name: String,
    pub section_name: Option<String>,
    pub port: Option<u16>,
}

impl Parent {
    /// Lists the parents of a live route.
    pub(crate) fn list(route: &Value) -> Vec<Self> {
        let namespace = route.pointer("/metadata/namespace").and_then(Value::as_str);
        let references = route.pointer("/spec/parentRefs").and_then(Value::as_array);
        (references.into_iter().flatten())
            .map(|reference| Self::read(reference, namespace.unwrap_or_default()))
            .collect()
    }

    fn read(reference: &Value, route_namespace: &str) -> Self {
        let text = |field: &str| reference.get(field).and_then(Value::as_str);
        let port = reference.get("port").and_then(Value::as_u64);
        Self {
            group: text("group").unwrap_or(GATEWAY_GROUP).to_owned(),
            kind: text("kind").unwrap_or("Gateway").to_owned(),
            namespace: text("namespace").unwrap_or(route_namespace).to_owned(),
            name: text("name").unwrap_or_default().to_owned(),
            section_name: text("sectionName").map(str::to_owned),
            port: port.and_then(|port| port.try_into().ok()),
        }
    }

    /// Returns the reference to all listeners of this parent.
    pub(crate) fn to_whole(&self) -> Self {
        Self {
            section_name: None,
            port: None,
            ..self.clone()
        }
    }

    /// Whether the references alone show that both have no listener in common.
    pub(crate) fn is_apart_from(&self, other: &Self) -> bool {
        let sections = self.section_name.as_ref().zip(other.section_name.as_ref());
        self.to_whole() != other.to_whole()
            || sections.is_some_and(|(own, other)| own != other)
            || self.port.zip(other.port).is_some_and(|(own, other)| own != other)
    }

    /// Whether the port or the name of the listener stands for HTTPS. `websecure` is Traefik's name for it.
    pub(crate) fn suggests_https(&self) -> bool {
        let section = self.section_name.as_deref().unwrap_or_default();
        let is_named_so = section.split('-').any(|word| word == "https") || section == "websecure";
        self.port == Some(443) || (is_named_so && self.port != Some(80))
    }

    /// Whether the references alone show that both take in the same listener.
    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        let is_whole = |parent: &Self| parent.section_name.is_none() && parent.port.is_none();
        (&self.group, &self.kind, &self.namespace, &self.name)
            == (&other.group, &other.kind, &other.namespace, &other.name)
            && (self == other || is_whole(self) || is_whole(other))
    }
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
pub(crate) struct Backend {
    /// API group; empty for the core group.
    pub group: String,
    pub kind: String,
    /// Namespace, only if it is not the bucket's.
    pub namespace: Option<String>,
    pub name: String,
    pub port: BackendPort,
}

impl Backend {
    /// Reads the reference in a live child of either kind.
    pub(crate) fn read(reference: &Value) -> Option<Self> {
        let [group, kind, namespace, name] =
            ["group", "kind", "namespace", "name"].map(|field| reference.get(field).and_then(Value::as_str));
        let port = reference.get("port")?;
        let number = port.get("number").unwrap_or(port).as_u64();
        Some(Self {
            group: group.unwrap_or_default().to_owned(),
            kind: kind.unwrap_or("Service").to_owned(),
            namespace: namespace.map(str::to_owned),
            name: name?.to_owned(),
            port: match number {
                Some(number) => BackendPort::Number(number.try_into().ok()?),
                None => BackendPort::Name(WEB_PORT_NAME),
            },
        })
    }
}

/// Port of a backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BackendPort {
    /// By name. Only for an Ingress.
    Name(&'static str),
    Number(u16),
}

impl fmt::Display for BackendPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => write!(f, "named {name}"),
            Self::Number(number) => write!(f, "{number}"),
        }
    }
}
