//! The kinds that the model reads, and the dispatch from an untyped object to the decoder of its kind.

use std::fmt;

use routewright_crds::ROUTEWRIGHT_GROUP;
use serde_json::Value;

pub use super::meta::own_annotations;
use super::{
    AuthenticationFilter, BackendTlsPolicy, ConfigMap, DecodeError, EndpointSlice, GATEWAY_GROUP, Gateway,
    GatewayClass, HttpRoute, Key, KeyKind, LimitFilter, ListenerSet, Namespace, OperatorContext,
    ReferenceGrant, Scope, Secret, Service, TYK_GROUP, TykOasApiDefinition,
};

/// The kinds that the model looks at.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[allow(missing_docs)]
pub enum Kind {
    GatewayClass,
    Gateway,
    ListenerSet,
    HttpRoute,
    GrpcRoute,
    BackendTlsPolicy,
    ReferenceGrant,
    OperatorContext,
    TykOasApiDefinition,
    AuthenticationFilter,
    LimitFilter,
    Service,
    EndpointSlice,
    Secret,
    ConfigMap,
    Namespace,
}

const V1_OR_BETA: &[&str] = &["v1", "v1beta1"];

/// Kinds with their API groups and the versions that are read: the same shape in each.
const KINDS: [(Kind, &str, &[&str], &str); 16] = [
    (Kind::GatewayClass, GATEWAY_GROUP, V1_OR_BETA, "GatewayClass"),
    (Kind::Gateway, GATEWAY_GROUP, V1_OR_BETA, "Gateway"),
    (Kind::ListenerSet, GATEWAY_GROUP, &["v1"], "ListenerSet"),
    (Kind::HttpRoute, GATEWAY_GROUP, V1_OR_BETA, "HTTPRoute"),
    (Kind::GrpcRoute, GATEWAY_GROUP, &["v1"], "GRPCRoute"),
    (Kind::BackendTlsPolicy, GATEWAY_GROUP, &["v1"], "BackendTLSPolicy"),
    (Kind::ReferenceGrant, GATEWAY_GROUP, V1_OR_BETA, "ReferenceGrant"),
    (Kind::OperatorContext, TYK_GROUP, &["v1alpha1"], "OperatorContext"),
    (
        Kind::TykOasApiDefinition,
        TYK_GROUP,
        &["v1alpha1"],
        "TykOasApiDefinition",
    ),
    (
        Kind::AuthenticationFilter,
        ROUTEWRIGHT_GROUP,
        &["v1alpha1"],
        "AuthenticationFilter",
    ),
    (Kind::LimitFilter, ROUTEWRIGHT_GROUP, &["v1alpha1"], "LimitFilter"),
    (Kind::Service, "", &["v1"], "Service"),
    (Kind::EndpointSlice, "discovery.k8s.io", &["v1"], "EndpointSlice"),
    (Kind::Secret, "", &["v1"], "Secret"),
    (Kind::ConfigMap, "", &["v1"], "ConfigMap"),
    (Kind::Namespace, "", &["v1"], "Namespace"),
];

impl Kind {
    /// The kind that `apiVersion` and `kind` name; `None` for one that is not looked at, in this version or at all.
    pub fn of(api_version: &str, kind: &str) -> Option<Self> {
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        KINDS
            .into_iter()
            .find(|(_, known, versions, name)| {
                *known == group && *name == kind && versions.contains(&version)
            })
            .map(|(kind, ..)| kind)
    }

    /// Returns the name of the kind in the API.
    pub fn as_str(self) -> &'static str {
        KINDS
            .into_iter()
            .find(|(kind, ..)| *kind == self)
            .map_or("", |(.., name)| name)
    }

    /// Returns the kind of the route that a key names.
    pub fn of_route(key: &Key) -> Self {
        if key.kind == KeyKind::GrpcRoute {
            Self::GrpcRoute
        } else {
            Self::HttpRoute
        }
    }

    /// Whether this is a kind of route.
    pub fn is_route(self) -> bool {
        matches!(self, Self::HttpRoute | Self::GrpcRoute)
    }

    /// Returns the key of an object of this kind.
    pub fn name_object(self, namespace: impl Into<String>, name: impl Into<String>) -> Key {
        let kind = if self == Self::GrpcRoute {
            KeyKind::GrpcRoute
        } else {
            KeyKind::Plain
        };
        Key::of_kind(kind, namespace, name)
    }

    /// Returns whether objects of the kind live in namespaces.
    pub fn scope(self) -> Scope {
        match self {
            Self::GatewayClass | Self::Namespace => Scope::Cluster,
            _ => Scope::Namespaced,
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// One object of a kind that the model looks at.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs)]
pub enum Object {
    GatewayClass(GatewayClass),
    Gateway(Gateway),
    ListenerSet(ListenerSet),
    /// A GRPCRoute too.
    HttpRoute(HttpRoute),
    BackendTlsPolicy(BackendTlsPolicy),
    ReferenceGrant(ReferenceGrant),
    OperatorContext(OperatorContext),
    TykOasApiDefinition(TykOasApiDefinition),
    AuthenticationFilter(AuthenticationFilter),
    LimitFilter(LimitFilter),
    Service(Service),
    EndpointSlice(EndpointSlice),
    Secret(Secret),
    ConfigMap(ConfigMap),
    Namespace(Namespace),
}

impl Object {
    /// Returns the kind and key, as [`Event::Gone`] would name it.
    pub fn id(&self) -> (Kind, &Key) {
        match self {
            Self::GatewayClass(o) => (Kind::GatewayClass, &o.meta.key),
            Self::Gateway(o) => (Kind::Gateway, &o.meta.key),
            Self::ListenerSet(o) => (Kind::ListenerSet, &o.meta.key),
            Self::HttpRoute(o) => (Kind::of_route(&o.meta.key), &o.meta.key),
            Self::BackendTlsPolicy(o) => (Kind::BackendTlsPolicy, &o.meta.key),
            Self::ReferenceGrant(o) => (Kind::ReferenceGrant, &o.key),
            Self::OperatorContext(o) => (Kind::OperatorContext, &o.key),
            Self::TykOasApiDefinition(o) => (Kind::TykOasApiDefinition, &o.meta.key),
            Self::AuthenticationFilter(o) => (Kind::AuthenticationFilter, &o.meta.key),
            Self::LimitFilter(o) => (Kind::LimitFilter, &o.meta.key),
            Self::Service(o) => (Kind::Service, &o.key),
            Self::EndpointSlice(o) => (Kind::EndpointSlice, &o.key),
            Self::Secret(o) => (Kind::Secret, &o.key),
            Self::ConfigMap(o) => (Kind::ConfigMap, &o.key),
            Self::Namespace(o) => (Kind::Namespace, &o.key),
        }
    }

    /// Reads an object as the API server or a manifest gives it. `None` for a kind or version that is not looked at.
    pub fn decode(value: &Value) -> Result<Option<Self>, DecodeError> {
        let field = |name| {
            value
                .get(name)
                .and_then(Value::as_str)
                .filter(|text| !text.is_empty())
                .ok_or_else(|| DecodeError::new(name, "must be set"))
        };
        if !value.is_object() {
            return Err(DecodeError::new("the document", "must be an object"));
        }
        let kind = Kind::of(field("apiVersion")?, field("kind")?);
        kind.map(|kind| Self::decode_as(kind, value)).transpose()
    }

    /// Reads an object of a known kind. The items of a list do not name theirs.
    pub fn decode_as(kind: Kind, value: &Value) -> Result<Self, DecodeError> {
        Ok(match kind {
            Kind::GatewayClass => Self::GatewayClass(GatewayClass::decode(value)?),
            Kind::Gateway => Self::Gateway(Gateway::decode(value)?),
            Kind::ListenerSet => Self::ListenerSet(ListenerSet::decode(value)?),
            Kind::HttpRoute => Self::HttpRoute(HttpRoute::decode(value)?),
            Kind::GrpcRoute => Self::HttpRoute(HttpRoute::decode_grpc(value)?),
            Kind::BackendTlsPolicy => Self::BackendTlsPolicy(BackendTlsPolicy::decode(value)?),
            Kind::ReferenceGrant => Self::ReferenceGrant(ReferenceGrant::decode(value)?),
            Kind::OperatorContext => Self::OperatorContext(OperatorContext::decode(value)?),
            Kind::TykOasApiDefinition => Self::TykOasApiDefinition(TykOasApiDefinition::decode(value)?),
            Kind::AuthenticationFilter => Self::AuthenticationFilter(AuthenticationFilter::decode(value)?),
            Kind::LimitFilter => Self::LimitFilter(LimitFilter::decode(value)?),
            Kind::Service => Self::Service(Service::decode(value)?),
            Kind::EndpointSlice => Self::EndpointSlice(EndpointSlice::decode(value)?),
            Kind::Secret => Self::Secret(Secret::decode(value)?),
            Kind::ConfigMap => Self::ConfigMap(ConfigMap::decode(value)?),
            Kind::Namespace => Self::Namespace(Namespace::decode(value)?),
        })
    }
}

/// A change to an object. Events of different objects may come in any order.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// The current state of an object.
    Seen(Box<Object>),
    /// The object was deleted.
    Gone(Kind, Key),
    /// A Secret or ConfigMap that exists and may not be read. It counts as missing, and statuses give this reason
    /// instead (continuing "Secret a/b …").
    Unreadable(Kind, Key, String),
    /// `gateway.networking.k8s.io/bundle-version` of each CRD of Gateway API, by CRD name; `None` without the
    /// annotation. Not known until the first such event.
    Bundles(std::collections::BTreeMap<String, Option<String>>),
}

#[cfg(test)]
#[path = "objects_tests.rs"]
mod tests;
