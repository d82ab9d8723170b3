//! Names and metadata, which all kinds share. Nothing here reads a spec.

use std::{borrow::Cow, cmp::Ordering, collections::BTreeMap, fmt, ops::Deref, sync::Arc};

use jiff::Timestamp;
use routewright_crds::PREFIX;
use serde_json::Value;

use super::{
    DecodeError,
    field::Field,
    problem::Quoted,
    text::{is_label, is_object_name},
};
use crate::installation::markers::REQUIRE_AUTHENTICATION;

/// API group of Gateway API.
pub const GATEWAY_GROUP: &str = "gateway.networking.k8s.io";

/// Where objects of a kind live.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// In no namespace.
    Cluster,
    /// In a namespace; `default` when a manifest leaves it out.
    Namespaced,
}

/// Namespace, name and kind. Ordered by namespace, then name, as Gateway API breaks ties.
///
/// Clones share the text, because the model names each route and its Gateway in many indexes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Key(Arc<KeyParts>);

/// Tells apart the owners of Tyk's documents. They share the indexes of the model and of sync, and may share a name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum KeyKind {
    /// An HTTPRoute, or an object in a place that holds only one kind, such as the Service of a backend.
    #[default]
    Plain,
    /// A GRPCRoute.
    GrpcRoute,
    /// A Gateway as the owner of its port APIs.
    PortOwner,
    /// A Gateway as the owner of the APIs that its routes share.
    SharedOwner,
    /// A SecurityPolicy as the owner of its documents.
    PolicyOwner,
}

impl KeyKind {
    /// Returns the kind of key for the `kind` of a manifest or a reference.
    pub fn of(kind: &str) -> Self {
        match kind {
            "GRPCRoute" => Self::GrpcRoute,
            _ => Self::Plain,
        }
    }

    /// Returns the text that precedes the name in stored data. No object has a colon in its name.
    fn stored_prefix(self) -> Option<&'static str> {
        match self {
            Self::Plain | Self::GrpcRoute => None,
            Self::PortOwner => Some("gateway:"),
            // An operator of format 5 reads this as a missing Gateway, and so rewrites the routes before it removes these APIs.
            Self::SharedOwner => Some("gateway:shared:"),
            Self::PolicyOwner => Some("policy:"),
        }
    }
}

/// The content of a [`Key`].
#[derive(Debug, Default, PartialEq, Eq, Hash)]
pub struct KeyParts {
    /// Namespace; empty for a cluster-scoped object.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// Kind.
    pub kind: KeyKind,
}

impl KeyParts {
    /// Returns the name that API ids, the owners in documents and logs use.
    pub fn stored_name(&self) -> Cow<'_, str> {
        match self.kind.stored_prefix() {
            Some(prefix) => Cow::Owned(format!("{prefix}{}", self.name)),
            None => Cow::Borrowed(&self.name),
        }
    }
}

impl Ord for KeyParts {
    fn cmp(&self, other: &Self) -> Ordering {
        match self.namespace.cmp(&other.namespace) {
            Ordering::Equal if self.kind == other.kind => self.name.cmp(&other.name),
            Ordering::Equal => (self.stored_name(), self.kind).cmp(&(other.stored_name(), other.kind)),
            unequal => unequal,
        }
    }
}

impl PartialOrd for KeyParts {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Key {
    /// A namespaced name.
    pub fn new(namespace: impl Into<String>, name: impl Into<String>) -> Self {
        Self::of_kind(KeyKind::Plain, namespace, name)
    }

    /// A namespaced name with its kind.
    pub fn of_kind(kind: KeyKind, namespace: impl Into<String>, name: impl Into<String>) -> Self {
        Self(Arc::new(KeyParts {
            namespace: namespace.into(),
            name: name.into(),
            kind,
        }))
    }

    /// Reads a [stored name](KeyParts::stored_name) of any owner but a GRPCRoute, whose kind is stored beside its name.
    pub(crate) fn from_stored(namespace: impl Into<String>, stored: &str) -> Self {
        let (kind, name) = [KeyKind::SharedOwner, KeyKind::PortOwner, KeyKind::PolicyOwner]
            .into_iter()
            .find_map(|kind| Some((kind, stored.strip_prefix(kind.stored_prefix()?)?)))
            .unwrap_or((KeyKind::Plain, stored));
        Self::of_kind(kind, namespace, name)
    }

    /// Returns the Kubernetes kind of the route or other owner that this key names.
    pub fn owner_kind(&self) -> &'static str {
        match self.kind {
            KeyKind::Plain => "HTTPRoute",
            KeyKind::GrpcRoute => "GRPCRoute",
            KeyKind::PortOwner | KeyKind::SharedOwner => "Gateway",
            KeyKind::PolicyOwner => "SecurityPolicy",
        }
    }

    /// Returns `Kind namespace/name` of a route or other owner.
    pub fn route_title(&self) -> String {
        format!("{} {}", self.owner_kind(), self.with_kind(KeyKind::Plain))
    }

    /// Returns the same namespace and name with another kind.
    pub(crate) fn with_kind(&self, kind: KeyKind) -> Self {
        Self::of_kind(kind, &self.namespace, &self.name)
    }

    /// Names an object that is no GRPCRoute.
    pub fn of(object: &impl kube::Resource) -> Self {
        let meta = object.meta();
        Self::new(
            meta.namespace.clone().unwrap_or_default(),
            meta.name.clone().unwrap_or_default(),
        )
    }

    /// Returns the key under which this SecurityPolicy owns its documents. Sync treats it like the key of a route.
    pub fn to_policy_owner(&self) -> Self {
        self.with_kind(KeyKind::PolicyOwner)
    }

    /// Returns the SecurityPolicy of a policy owner; `None` for any other key.
    pub fn find_policy(&self) -> Option<Self> {
        (self.kind == KeyKind::PolicyOwner).then(|| self.with_kind(KeyKind::Plain))
    }

    /// Returns the key under which this Gateway owns its port APIs. Sync treats it like the key of a route.
    pub fn to_port_owner(&self) -> Self {
        self.with_kind(KeyKind::PortOwner)
    }

    /// Returns the key under which this Gateway owns its shared APIs.
    pub fn to_shared_owner(&self) -> Self {
        self.with_kind(KeyKind::SharedOwner)
    }

    /// Returns the Gateway of an owner of port APIs or shared APIs; `None` for any other key.
    pub fn find_gateway(&self) -> Option<Self> {
        matches!(self.kind, KeyKind::PortOwner | KeyKind::SharedOwner).then(|| self.with_kind(KeyKind::Plain))
    }

    /// A cluster-scoped name.
    pub fn cluster(name: impl Into<String>) -> Self {
        Self::new("", name)
    }
}

impl Deref for Key {
    type Target = KeyParts;

    fn deref(&self) -> &KeyParts {
        &self.0
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.namespace.is_empty() {
            f.write_str(&self.stored_name())
        } else {
            write!(f, "{}/{}", self.namespace, self.stored_name())
        }
    }
}

/// The metadata that decisions need.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Meta {
    /// Namespace and name.
    pub key: Key,
    /// metadata.uid; empty in a manifest.
    pub uid: String,
    /// metadata.generation; 0 in a manifest.
    pub generation: i64,
    /// metadata.creationTimestamp in seconds since 1970; `i64::MAX` if absent, so that a manifest without a timestamp is
    /// younger than the objects in the cluster.
    pub(crate) created: i64,
    /// metadata.deletionTimestamp is set.
    pub deleting: bool,
}

impl Meta {
    /// Order of precedence: oldest first, then namespace and name.
    pub(crate) fn age(&self) -> (i64, &Key) {
        (self.created, &self.key)
    }

    /// Reads metadata. Names are checked as the API server checks them: they become parts of upstream URLs.
    pub(super) fn decode(value: &Value, scope: Scope) -> Result<Self, DecodeError> {
        let metadata = Field::root(value, "metadata");
        let text = |name| metadata.field(name).text().unwrap_or_default();
        let name = text("name");
        if name.is_empty() {
            return Err(DecodeError::new("metadata.name", "must be set"));
        }
        if !is_object_name(name) {
            let message = format!("{} is no name of a Kubernetes object", Quoted(name));
            return Err(DecodeError::new("metadata.name", message));
        }
        let namespace = match (scope, text("namespace")) {
            (Scope::Cluster, _) => "",
            (Scope::Namespaced, "") => "default",
            (Scope::Namespaced, namespace) if is_label(namespace) => namespace,
            (Scope::Namespaced, namespace) => {
                let message = format!("{} is no name of a namespace", Quoted(namespace));
                return Err(DecodeError::new("metadata.namespace", message));
            }
        };
        let created = text("creationTimestamp").parse();
        Ok(Self {
            key: Key::new(namespace, name),
            uid: text("uid").to_owned(),
            generation: metadata.field("generation").value.as_i64().unwrap_or_default(),
            created: created.map_or(i64::MAX, Timestamp::as_second),
            deleting: metadata.field("deletionTimestamp").is_set(),
        })
    }
}

/// Returns the annotations of an object that have the operator's prefix.
pub fn own_annotations(object: &Value) -> BTreeMap<String, String> {
    let is_own = |name: &str| name.split_once('/').is_some_and(|(prefix, _)| prefix == PREFIX);
    Field::root(object, "metadata")
        .field("annotations")
        .entries()
        .filter(|(name, _)| is_own(name))
        .filter_map(|(name, value)| Some((name.to_owned(), value.text()?.to_owned())))
        .collect()
}

/// Whether an object has an annotation with this value.
pub(super) fn has_annotation(object: &Value, (name, value): (&str, &str)) -> bool {
    let metadata = Field::root(object, "metadata");
    metadata.field("annotations").field(name).text() == Some(value)
}

/// Whether two names differ by a few typos at most.
pub(super) fn is_near(one: &str, other: &str) -> bool {
    const MOST_TYPOS: usize = 3;
    one.len().abs_diff(other.len()) <= MOST_TYPOS && strsim::osa_distance(one, other) <= MOST_TYPOS
}

/// Lists the annotations and the labels of an object.
pub(super) fn list_marks(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    let maps = ["/metadata/annotations", "/metadata/labels"].into_iter();
    maps.filter_map(|at| object.pointer(at)?.as_object()).flatten()
}

/// Whether the name of an annotation or a label is meant as the demand: it has about our prefix, and speaks of authentication or a demand.
/// The operator ignores the names of other projects.
fn is_like_demand(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let (prefix, rest) = name.split_once('/').unwrap_or_default();
    let is_ours = prefix.starts_with("routewright.") || prefix == "routewright" || is_near(prefix, PREFIX);
    (is_ours && (rest.contains("auth") || rest.contains("requir"))) || is_near(&name, REQUIRE_AUTHENTICATION)
}

/// Whether an object demands authentication. A slip must not lift the demand, so only the value `false` declines it, and a
/// similar name or a label counts too.
pub fn requires_authentication(object: &Value) -> bool {
    list_marks(object).any(|(name, value)| is_demand(name, value.as_str().unwrap_or_default()))
}

/// Whether one annotation or label demands authentication.
pub(crate) fn is_demand(name: &str, value: &str) -> bool {
    value != "false" && is_like_demand(name)
}

/// Returns the labels of an object.
pub(super) fn read_labels(object: &Value) -> BTreeMap<String, String> {
    Field::root(object, "metadata")
        .field("labels")
        .entries()
        .filter_map(|(name, label)| Some((name.to_owned(), label.text()?.to_owned())))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_owner_is_stored_and_sorted_with_the_prefix_of_its_kind() {
        let edge = Key::new("n", "edge");
        let keys = [
            (edge.clone(), "edge", "HTTPRoute n/edge"),
            (edge.to_port_owner(), "gateway:edge", "Gateway n/edge"),
            (edge.to_shared_owner(), "gateway:shared:edge", "Gateway n/edge"),
            (Key::new("n", "home"), "home", "HTTPRoute n/home"),
            (edge.to_policy_owner(), "policy:edge", "SecurityPolicy n/edge"),
        ];
        for (key, stored, title) in &keys {
            assert_eq!(key.to_string(), format!("n/{stored}"));
            assert_eq!(Key::from_stored("n", stored), *key);
            assert_eq!(key.route_title(), *title);
        }
        assert!(keys.is_sorted());
    }
}
