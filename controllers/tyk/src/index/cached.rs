//! The cached form of watched objects: their identity and the fields that we write. The decoded spec goes to the model once,
//! so that it is in memory only in the model's form.
//!
//! Reading never fails for an object that an API server may return. An object whose spec does not decode reaches the model
//! as unreadable ([`Watched::take_content`] gives the reason) and never looks absent.

use std::{borrow::Cow, fmt, marker::PhantomData, sync::Arc};

use k8s_openapi::{
    apimachinery::pkg::apis::meta::v1::{Condition, Time},
    jiff::Timestamp,
};
use kube::{
    Resource,
    core::{ClusterResourceScope, NamespaceResourceScope, ObjectMeta},
};
use parking_lot::Mutex;
use reconcile_kit::ApiKind;
use routewright_crds::ROUTEWRIGHT_GROUP;
use serde::{Deserialize, Deserializer, de::Error as _};
use serde_json::Value;

use super::packed::PackedStatus;
use crate::objects::{
    self, DecodeError, GATEWAY_GROUP, Key, Kind, Object, TYK_GROUP,
    unknown_fields::{CONTEXT_FIELDS, DEFINITION_FIELDS, FILTER_FIELDS, LIMIT_FIELDS, UnknownFields},
};

/// A kind that is watched.
pub trait Marker: Clone + Send + Sync + 'static {
    /// The kind in the model.
    const KIND: Kind;
    /// The group, version and resource of the kind.
    const API: ApiKind;
    /// Scope of the kind, for kube.
    type Scope: 'static;
}

/// Declares the [`ApiKind`], the [`Marker`] and the [`Watched`] alias of each kind.
macro_rules! kinds {
    ($($kind:ident: $marker:ident, $watched:ident, $scope:ty,
       $api:ident = ($group:expr, $version:literal, $name:literal, $plural:literal);)*) => {$(
        #[doc = concat!("The API of ", $name, ".")]
        pub const $api: ApiKind = ApiKind::new($group, $version, $name, $plural);

        #[doc = concat!("Marks the kind ", $name, ".")]
        #[derive(Clone, Copy, Debug)]
        pub enum $marker {}

        impl Marker for $marker {
            const KIND: Kind = Kind::$kind;
            const API: ApiKind = $api;
            type Scope = $scope;
        }

        #[doc = concat!("A cached ", $name, ".")]
        pub type $watched = Watched<$marker>;
    )*};
}

kinds! {
    GatewayClass: ClassMarker, WatchedClass, ClusterResourceScope,
        CLASSES = (GATEWAY_GROUP, "v1", "GatewayClass", "gatewayclasses");
    Gateway: GatewayMarker, WatchedGateway, NamespaceResourceScope,
        GATEWAYS = (GATEWAY_GROUP, "v1", "Gateway", "gateways");
    ListenerSet: SetMarker, WatchedListenerSet, NamespaceResourceScope,
        LISTENER_SETS = (GATEWAY_GROUP, "v1", "ListenerSet", "listenersets");
    HttpRoute: RouteMarker, WatchedRoute, NamespaceResourceScope,
        ROUTES = (GATEWAY_GROUP, "v1", "HTTPRoute", "httproutes");
    GrpcRoute: GrpcMarker, WatchedGrpcRoute, NamespaceResourceScope,
        GRPC_ROUTES = (GATEWAY_GROUP, "v1", "GRPCRoute", "grpcroutes");
    BackendTlsPolicy: PolicyMarker, WatchedPolicy, NamespaceResourceScope,
        POLICIES = (GATEWAY_GROUP, "v1", "BackendTLSPolicy", "backendtlspolicies");
    // Every bundle serves v1beta1.
    ReferenceGrant: GrantMarker, WatchedGrant, NamespaceResourceScope,
        GRANTS = (GATEWAY_GROUP, "v1beta1", "ReferenceGrant", "referencegrants");
    OperatorContext: ContextMarker, WatchedContext, NamespaceResourceScope,
        CONTEXTS = (TYK_GROUP, "v1alpha1", "OperatorContext", "operatorcontexts");
    TykOasApiDefinition: DefinitionMarker, WatchedDefinition, NamespaceResourceScope,
        DEFINITIONS = (TYK_GROUP, "v1alpha1", "TykOasApiDefinition", "tykoasapidefinitions");
    AuthenticationFilter: FilterMarker, WatchedFilter, NamespaceResourceScope,
        FILTERS = (ROUTEWRIGHT_GROUP, "v1alpha1", "AuthenticationFilter", "authenticationfilters");
    LimitFilter: LimitMarker, WatchedLimitFilter, NamespaceResourceScope,
        LIMIT_FILTERS = (ROUTEWRIGHT_GROUP, "v1alpha1", "LimitFilter", "limitfilters");
    Service: ServiceMarker, WatchedService, NamespaceResourceScope,
        SERVICES = ("", "v1", "Service", "services");
    EndpointSlice: SliceMarker, WatchedSlice, NamespaceResourceScope,
        SLICES = ("discovery.k8s.io", "v1", "EndpointSlice", "endpointslices");
    Secret: SecretMarker, WatchedSecret, NamespaceResourceScope,
        SECRETS = ("", "v1", "Secret", "secrets");
    ConfigMap: ConfigMapMarker, WatchedConfigMap, NamespaceResourceScope,
        CONFIG_MAPS = ("", "v1", "ConfigMap", "configmaps");
}

/// Whether a controller writes the status of this kind, so that the cache must keep it.
pub(super) fn has_own_status(kind: Kind) -> bool {
    matches!(
        kind,
        Kind::GatewayClass
            | Kind::Gateway
            | Kind::ListenerSet
            | Kind::HttpRoute
            | Kind::GrpcRoute
            | Kind::BackendTlsPolicy
            | Kind::TykOasApiDefinition
            | Kind::AuthenticationFilter
            | Kind::LimitFilter
            | Kind::OperatorContext
    )
}

/// Whether only the metadata of this kind is watched, and the content read on demand.
pub(super) fn is_read_on_demand(kind: Kind) -> bool {
    matches!(kind, Kind::Secret | Kind::ConfigMap)
}

/// The decoded object for the model, or the decoding error.
pub type Content = Result<Box<Object>, DecodeError>;

/// A watched object: name, namespace, uid, resourceVersion, generation, deletionTimestamp, finalizers and our own
/// annotations; of kinds whose status we write, the status too.
#[derive(Clone)]
pub struct Watched<M> {
    metadata: ObjectMeta,
    /// Our own annotations. The map in `metadata` would take 500 bytes for one entry.
    annotations: Box<[(Box<str>, Box<str>)]>,
    conditions: Vec<Condition>,
    status: Option<PackedStatus>,
    content: Arc<Mutex<Option<Content>>>,
    targets: bool,
    unknown: Option<Box<UnknownFields>>,
    marker: PhantomData<fn() -> M>,
}

impl<M: Marker> Watched<M> {
    /// Whether the object is a definition with targetRefs.
    pub(crate) fn has_targets(&self) -> bool {
        self.targets
    }

    pub(crate) fn unknown_fields(&self) -> Option<&UnknownFields> {
        self.unknown.as_deref()
    }

    /// Takes the decoded object out. Returns `None` on later calls, and for kinds that are read on demand.
    pub(crate) fn take_content(&self) -> Option<Content> {
        self.content.lock().take()
    }

    /// Namespace (empty for a cluster-scoped kind) and name.
    pub fn key(&self) -> Key {
        M::KIND.name_object(
            self.metadata.namespace.clone().unwrap_or_default(),
            self.metadata.name.clone().unwrap_or_default(),
        )
    }

    /// One of our own annotations.
    pub fn annotation(&self, name: &str) -> Option<&str> {
        let (_, value) = self.annotations.iter().find(|(key, _)| **key == *name)?;
        Some(value)
    }

    pub(crate) fn has_same_status(&self, other: &Self) -> bool {
        self.status == other.status
    }

    /// Whether the change needs a reconcile: true for everything but a new resourceVersion alone. A status change by another
    /// client counts; the echo of our own write costs one reconcile that finds nothing to do.
    pub(crate) fn differs(&self, old: &Self) -> bool {
        let (a, b) = (&self.metadata, &old.metadata);
        a.uid != b.uid
            || a.generation != b.generation
            || a.deletion_timestamp != b.deletion_timestamp
            || a.finalizers != b.finalizers
            || self.annotations != old.annotations
            || self.status != old.status
    }
}

impl<M: Marker> reconcile_kit::Object for Watched<M> {
    fn conditions(&self) -> &[Condition] {
        &self.conditions
    }

    fn status_field(&self, field: &str) -> Option<Value> {
        let mut status: serde_json::Map<String, Value> =
            serde_json::from_str(&self.status.as_ref()?.unpack()).ok()?;
        status.remove(field)
    }
}

impl<M> fmt::Debug for Watched<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watched")
            .field("metadata", &self.metadata)
            .field("annotations", &self.annotations)
            .field("status", &self.status)
            .finish_non_exhaustive()
    }
}

impl<M: Marker> Resource for Watched<M> {
    type DynamicType = ();
    type Scope = M::Scope;

    fn kind((): &()) -> Cow<'_, str> {
        M::API.kind.into()
    }
    fn group((): &()) -> Cow<'_, str> {
        M::API.group.into()
    }
    fn version((): &()) -> Cow<'_, str> {
        M::API.version.into()
    }
    fn plural((): &()) -> Cow<'_, str> {
        M::API.plural.into()
    }
    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }
    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

impl<'de, M: Marker> Deserialize<'de> for Watched<M> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        let metadata = metadata(&value);
        if metadata.name.is_none() {
            return Err(D::Error::custom("metadata.name: must be set"));
        }
        let status = value
            .get("status")
            .filter(|status| has_own_status(M::KIND) && !status.is_null());
        let content = (!is_read_on_demand(M::KIND)).then(|| Object::decode_as(M::KIND, &value).map(Box::new));
        let targets = match &content {
            Some(Ok(object)) => match &**object {
                Object::TykOasApiDefinition(definition) => !definition.targets.is_empty(),
                _ => false,
            },
            _ => false,
        };
        let annotations = objects::decode::own_annotations(&value).into_iter();
        Ok(Self {
            metadata,
            annotations: annotations
                .map(|(name, text)| (name.into(), text.into()))
                .collect(),
            conditions: status.map(conditions).unwrap_or_default(),
            status: status.map(PackedStatus::pack),
            content: Arc::new(Mutex::new(content)),
            targets,
            unknown: find_unknown_fields(M::KIND, &value),
            marker: PhantomData,
        })
    }
}

fn find_unknown_fields(kind: Kind, object: &Value) -> Option<Box<UnknownFields>> {
    let known = match kind {
        Kind::OperatorContext => &CONTEXT_FIELDS,
        Kind::TykOasApiDefinition => &DEFINITION_FIELDS,
        Kind::AuthenticationFilter => &FILTER_FIELDS,
        Kind::LimitFilter => &LIMIT_FIELDS,
        _ => return None,
    };
    UnknownFields::find(known, object)
}

/// The parts of metadata that are kept. Read one by one: an odd timestamp must not take the object away.
fn metadata(value: &Value) -> ObjectMeta {
    let metadata = value.get("metadata").unwrap_or(&Value::Null);
    let text = |name: &str| {
        let text = metadata.get(name).and_then(Value::as_str);
        text.filter(|text| !text.is_empty()).map(str::to_owned)
    };
    let finalizers: Option<Vec<String>> = metadata
        .get("finalizers")
        .and_then(|list| serde_json::from_value(list.clone()).ok());
    ObjectMeta {
        name: text("name"),
        namespace: text("namespace"),
        uid: text("uid"),
        resource_version: text("resourceVersion"),
        generation: metadata.get("generation").and_then(Value::as_i64),
        deletion_timestamp: metadata
            .get("deletionTimestamp")
            .filter(|at| !at.is_null())
            .map(|at| {
                Time(
                    at.as_str()
                        .and_then(|at| at.parse().ok())
                        .unwrap_or(Timestamp::UNIX_EPOCH),
                )
            }),
        finalizers: finalizers.filter(|list| !list.is_empty()),
        ..ObjectMeta::default()
    }
}

fn conditions(status: &Value) -> Vec<Condition> {
    let list = status.get("conditions").and_then(Value::as_array);
    list.into_iter()
        .flatten()
        .filter_map(|condition| Condition::deserialize(condition).ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use reconcile_kit::cache::Cached;
    use serde_json::json;

    use super::*;
    use reconcile_kit::Object as _;

    fn cacheable<K: Cached + Resource<DynamicType = ()>>() {}

    fn route() -> Value {
        json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
            "metadata": {
                "name": "shop", "namespace": "team", "uid": "u", "resourceVersion": "7", "generation": 3,
                "creationTimestamp": "2026-01-01T00:00:00Z", "finalizers": ["a/b"], "labels": {"a": "b"},
                "annotations": {"routewright.dev/tyk-apis": "x", "routewright.development/a": "no", "other": "no"},
            },
            "spec": {"parentRefs": [{"name": "gw"}]},
            "status": {"parents": [{"controllerName": "a/b", "odd": [1]}], "later": 1},
        })
    }

    #[test]
    fn an_object_keeps_what_is_written_to_it_and_hands_its_spec_over_once() {
        cacheable::<WatchedRoute>();
        // Given a route as the API server shows it, when it is read
        let watched: WatchedRoute = serde_json::from_value(route()).unwrap();
        // then metadata is what writes need, and annotations are ours alone
        assert_eq!(watched.key(), Key::new("team", "shop"));
        assert_eq!(watched.annotation("routewright.dev/tyk-apis"), Some("x"));
        assert_eq!(watched.annotations.len(), 1);
        assert_eq!(
            (watched.meta().generation, &watched.meta().labels),
            (Some(3), &None)
        );
        // and status is what it was, unknown fields too
        assert_eq!(watched.status_field("parents").unwrap()[0]["odd"], json!([1]));
        assert_eq!(watched.status_field("nothing"), None);
        // and only the first caller gets the spec
        let copy = watched.clone();
        let Some(Ok(object)) = watched.take_content() else {
            panic!("nothing handed over")
        };
        assert_eq!(object.id(), (Kind::HttpRoute, &Key::new("team", "shop")));
        assert_eq!(copy.take_content(), None);
    }

    #[test]
    fn items_of_a_list_without_kind_are_read_too() {
        let item =
            json!({"metadata": {"name": "web", "namespace": "team"}, "spec": {"clusterIP": "10.0.0.1"}});
        let watched: WatchedService = serde_json::from_value(item).unwrap();
        assert!(matches!(
            *watched.take_content().unwrap().unwrap(),
            Object::Service(_)
        ));
    }

    #[test]
    fn an_object_that_nobody_can_read_is_there_all_the_same() {
        // Given a Gateway whose name the model does not take, with an odd deletionTimestamp
        let mut odd = route();
        odd["metadata"]["name"] = json!("Shop_1");
        odd["metadata"]["deletionTimestamp"] = json!(7);
        // when it is read, then it is there, deleting, and says why it cannot be told to the model
        let watched: WatchedGateway = serde_json::from_value(odd).unwrap();
        assert_eq!(watched.key().name, "Shop_1");
        assert!(watched.meta().deletion_timestamp.is_some());
        assert!(watched.take_content().unwrap().is_err());
    }

    #[test]
    fn a_secret_shows_no_content() {
        let secret = json!({"metadata": {"name": "s", "namespace": "n", "annotations": {"a": "b"}}, "data": {"a": "c2VjcmV0"}});
        let watched: WatchedSecret = serde_json::from_value(secret).unwrap();
        assert_eq!(watched.take_content(), None);
        assert!(!format!("{watched:?}").contains("c2Vj"));
    }

    #[test]
    fn only_what_a_controller_looks_at_makes_a_difference() {
        let read = |value: Value| -> WatchedRoute { serde_json::from_value(value).unwrap() };
        let with = |change: fn(&mut Value)| {
            let mut value = route();
            change(&mut value);
            read(value).differs(&read(route()))
        };
        assert!(!with(|v| v["metadata"]["resourceVersion"] = json!("8")));
        assert!(!with(|v| v["metadata"]["annotations"]["other"] = json!("else")));
        assert!(with(
            |v| v["metadata"]["annotations"]["routewright.dev/tyk-apis"] = json!("y")
        ));
        assert!(with(|v| v["metadata"]["generation"] = json!(4)));
        assert!(with(|v| v["metadata"]["finalizers"] = json!([])));
        assert!(with(|v| v["status"]["parents"] = json!([])));
        assert!(with(|v| v["metadata"]["uid"] = json!("another")));
    }
}
