//! The kinds that the commands read. The table replaces API discovery, which would cost a request per group.

/// A kind and its place in the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectKind {
    /// `group/version`, or `v1` for the core group.
    pub api_version: &'static str,
    /// The value of `kind`.
    pub name: &'static str,
    /// The resource in URLs and in RBAC.
    pub plural: &'static str,
    /// Whether objects of the kind live in namespaces.
    pub is_namespaced: bool,
}

impl ObjectKind {
    const fn new(api_version: &'static str, name: &'static str, plural: &'static str) -> Self {
        Self {
            api_version,
            name,
            plural,
            is_namespaced: true,
        }
    }

    const fn cluster_scoped(mut self) -> Self {
        self.is_namespaced = false;
        self
    }

    /// Returns the API group; empty for the core group.
    pub fn group(&self) -> &'static str {
        self.api_version.split_once('/').map_or("", |(group, _)| group)
    }

    /// Returns the name of the kind's CustomResourceDefinition.
    pub fn crd_name(&self) -> String {
        format!("{}.{}", self.plural, self.group())
    }

    /// Returns the path of the collection in a namespace, or in all namespaces if the name is empty.
    pub fn collection_path(&self, namespace: &str) -> String {
        let root = if self.group().is_empty() { "api" } else { "apis" };
        match self.is_namespaced && !namespace.is_empty() {
            true => format!(
                "/{root}/{}/namespaces/{namespace}/{}",
                self.api_version, self.plural
            ),
            false => format!("/{root}/{}/{}", self.api_version, self.plural),
        }
    }
}

const GARAGE: &str = "garage.rajsingh.info/v1beta1";
const GATEWAY_API: &str = "gateway.networking.k8s.io/v1";
const TYK: &str = "tyk.tyk.io/v1alpha1";
const NETWORKING: &str = "networking.k8s.io/v1";

/// ClusterRoleBinding
pub const CLUSTER_ROLE_BINDING: ObjectKind = ObjectKind::new(
    "rbac.authorization.k8s.io/v1",
    "ClusterRoleBinding",
    "clusterrolebindings",
)
.cluster_scoped();
/// GarageBucket
pub const BUCKET: ObjectKind = ObjectKind::new(GARAGE, "GarageBucket", "garagebuckets");
/// GarageKey
pub const KEY: ObjectKind = ObjectKind::new(GARAGE, "GarageKey", "garagekeys");
/// GarageCluster
pub const GARAGE_CLUSTER: ObjectKind =
    ObjectKind::new("garage.rajsingh.info/v1beta2", "GarageCluster", "garageclusters");
/// GarageReferenceGrant
pub const GARAGE_GRANT: ObjectKind = ObjectKind::new(GARAGE, "GarageReferenceGrant", "garagereferencegrants");
/// GatewayClass
pub const GATEWAY_CLASS: ObjectKind =
    ObjectKind::new(GATEWAY_API, "GatewayClass", "gatewayclasses").cluster_scoped();
/// Gateway
pub const GATEWAY: ObjectKind = ObjectKind::new(GATEWAY_API, "Gateway", "gateways");
/// ListenerSet
pub const LISTENER_SET: ObjectKind = ObjectKind::new(GATEWAY_API, "ListenerSet", "listenersets");
/// HTTPRoute
pub const ROUTE: ObjectKind = ObjectKind::new(GATEWAY_API, "HTTPRoute", "httproutes");
/// GRPCRoute
pub const GRPC_ROUTE: ObjectKind = ObjectKind::new(GATEWAY_API, "GRPCRoute", "grpcroutes");
/// BackendTLSPolicy
pub const TLS_POLICY: ObjectKind = ObjectKind::new(GATEWAY_API, "BackendTLSPolicy", "backendtlspolicies");
/// ReferenceGrant
pub const GRANT: ObjectKind = ObjectKind::new(
    "gateway.networking.k8s.io/v1beta1",
    "ReferenceGrant",
    "referencegrants",
);
/// OperatorContext
pub const CONTEXT: ObjectKind = ObjectKind::new(TYK, "OperatorContext", "operatorcontexts");
/// TykOasApiDefinition
pub const DEFINITION: ObjectKind = ObjectKind::new(TYK, "TykOasApiDefinition", "tykoasapidefinitions");
/// SecurityPolicy
pub const SECURITY_POLICY: ObjectKind = ObjectKind::new(TYK, "SecurityPolicy", "securitypolicies");
/// TykSession
pub const SESSION: ObjectKind = ObjectKind::new(TYK, "TykSession", "tyksessions");
/// AuthenticationFilter
pub const FILTER: ObjectKind = ObjectKind::new(
    "routewright.dev/v1alpha1",
    "AuthenticationFilter",
    "authenticationfilters",
);
/// LimitFilter
pub const LIMIT_FILTER: ObjectKind =
    ObjectKind::new("routewright.dev/v1alpha1", "LimitFilter", "limitfilters");
/// Ingress
pub const INGRESS: ObjectKind = ObjectKind::new(NETWORKING, "Ingress", "ingresses");
/// NetworkPolicy.
pub const NETWORK_POLICY: ObjectKind = ObjectKind::new(NETWORKING, "NetworkPolicy", "networkpolicies");
/// IngressClass
pub const INGRESS_CLASS: ObjectKind =
    ObjectKind::new(NETWORKING, "IngressClass", "ingressclasses").cluster_scoped();
/// Service
pub const SERVICE: ObjectKind = ObjectKind::new("v1", "Service", "services");
/// EndpointSlice
pub const ENDPOINT_SLICE: ObjectKind =
    ObjectKind::new("discovery.k8s.io/v1", "EndpointSlice", "endpointslices");
/// Secret
pub const SECRET: ObjectKind = ObjectKind::new("v1", "Secret", "secrets");
/// ConfigMap
pub const CONFIG_MAP: ObjectKind = ObjectKind::new("v1", "ConfigMap", "configmaps");
/// Namespace
pub const NAMESPACE: ObjectKind = ObjectKind::new("v1", "Namespace", "namespaces").cluster_scoped();
/// Event
pub const EVENT: ObjectKind = ObjectKind::new("v1", "Event", "events");
/// Pod
pub const POD: ObjectKind = ObjectKind::new("v1", "Pod", "pods");
/// Deployment
pub const DEPLOYMENT: ObjectKind = ObjectKind::new("apps/v1", "Deployment", "deployments");
/// Lease
pub const LEASE: ObjectKind = ObjectKind::new("coordination.k8s.io/v1", "Lease", "leases");
/// CustomResourceDefinition
pub const CRD: ObjectKind = ObjectKind::new(
    "apiextensions.k8s.io/v1",
    "CustomResourceDefinition",
    "customresourcedefinitions",
)
.cluster_scoped();

/// The kinds with a status, each with its short names. `why` takes them, `status` counts them and `collect` saves them.
/// A kind that has only `status.conditions`, and maybe `spec.clusterRef`, needs no more than a row here.
pub const DIAGNOSED: &[(ObjectKind, &[&str])] = &[
    (GARAGE_CLUSTER, &["gc"]),
    (BUCKET, &["bucket", "gb"]),
    (KEY, &["key", "gk"]),
    (GATEWAY_CLASS, &["class"]),
    (CONTEXT, &["context"]),
    (GATEWAY, &["gtw"]),
    (LISTENER_SET, &["lset"]),
    (ROUTE, &["route"]),
    (GRPC_ROUTE, &["grpc"]),
    (TLS_POLICY, &["btlspolicy"]),
    (DEFINITION, &["definition", "tykoas"]),
    (SECURITY_POLICY, &["policy", "tykpolicies"]),
    (SESSION, &["session"]),
    (FILTER, &["filter", "authfilter"]),
    (LIMIT_FILTER, &["limit"]),
];
