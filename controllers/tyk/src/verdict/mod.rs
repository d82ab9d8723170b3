//! The verdicts of the model, and the plans that it hands to translation.
//!
//! Plain data, comparable, without clients and times. Controllers write it, `routewright translate` prints it.
//!
//! [`ApiPlan`] holds all inputs of one document. `model::plain::apis` fills it without extensions, and `model::ranked::matches`
//! and `model::ranked::leaves` with them. `ranked` has the fields that exist only with extensions.

mod base;
mod changes;
pub mod gate;
mod limits;
pub mod partner;
pub mod ranked;
pub mod shared;
mod standby;
mod target;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Deref, DerefMut},
    sync::{Arc, LazyLock},
};

use reconcile_kit::Condition;
use sha2::{Digest as _, Sha256};

use crate::objects::{
    Key, KeyKind,
    client_address::AddressSource,
    core::Certificate,
    hex,
    managed::{Infrastructure, ManagedSettings},
    observation::ObservationLevel,
    route::{HeaderEdit, Method, ParentRef},
};
use crate::openapi::Mount;
pub use base::BaseDocument;
pub use changes::Changes;
use ranked::Role;
pub(crate) use standby::UnplannedLeaf;
pub use standby::{Spared, Standby, UnplannedLeaves};
pub(crate) use target::NO_ENDPOINTS;
pub use target::Target;

/// A Warning or Normal event to publish on a transition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// A Warning, or else Normal.
    pub warning: bool,
    /// CamelCase reason.
    pub reason: &'static str,
    /// The human-readable text.
    pub message: String,
}

impl Notice {
    pub(crate) fn warning(reason: &'static str, message: String) -> Self {
        Self {
            warning: true,
            reason,
            message,
        }
    }
}

/// The verdict for a GatewayClass of our controllerName.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassVerdict {
    /// Accepted, and SupportedVersion once the bundle is known.
    pub conditions: Vec<Condition>,
    /// status.supportedFeatures, sorted.
    pub supported_features: Vec<&'static str>,
    /// At least one Gateway names it: the gateway-exists finalizer is due.
    pub in_use: bool,
    /// The context or its Secret does not exist, as during a first install.
    pub lacks_object: bool,
}

/// The verdict for an OperatorContext that a GatewayClass names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ContextVerdict {
    pub state: ContextState,
    /// A class of another controller names the context.
    pub is_shared: bool,
}

/// The use of an OperatorContext by our classes. Where classes differ, the later variant counts.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ContextState {
    /// None of our classes names the context.
    #[default]
    Foreign,
    /// The context describes managed data planes, and holds no connection.
    Managed,
    /// The context gives no connection, for this reason.
    Unusable(String),
    /// The class waits for a read, usually of the Secret.
    Unread,
    Usable(Arc<Connection>),
}

/// A readable connection to Tyk. Which Tyk it leads to: [`Connection::tyk`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Connection {
    /// Normalised base URL: lower-case scheme and host, default port and trailing slashes removed.
    pub url: String,
    /// Organisation id; empty when none is given.
    pub org: String,
    /// Dashboard or gateway.
    pub mode: Mode,
    /// The context that it was read from; the credential is read there again when it is needed.
    pub context: Key,
    /// Changes with the credential or any other field.
    pub fingerprint: crate::objects::Fingerprint,
    /// How the replicas of an open-source gateway are treated.
    pub fleet: FleetSettings,
}

/// The fields of `spec.gateway` that concern the replicas of an open-source gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct FleetSettings {
    /// Each replica gets the readiness marker.
    pub has_marker: bool,
    /// The Service of the replicas, if the URL does not name it.
    pub service: Option<Key>,
}

impl Connection {
    /// Identifies a Tyk: the URL, and the organisation for a Dashboard. An open-source gateway compares ids, hosts and paths
    /// without the organisation, so a copy under another organisation would be the same API.
    pub fn tyk(&self) -> (&str, &str) {
        match self.mode {
            Mode::OpenSource => (&self.url, ""),
            Mode::Dashboard => (&self.url, &self.org),
        }
    }

    /// [`Connection::tyk`] in eight hexadecimal digits, as annotations and documents name it.
    pub fn digest(&self) -> String {
        let (url, org) = self.tyk();
        let mut digest = Sha256::new();
        digest.update(url.as_bytes());
        digest.update(b"\n");
        digest.update(org.as_bytes());
        hex(digest.finalize().iter().take(4))
    }
}

/// The Tyk product behind a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Mode {
    /// `ce`: the API of an open-source gateway.
    OpenSource,
    /// `pro`: Tyk Dashboard.
    Dashboard,
}

/// Returns whether some gateway of one connection loads APIs with either of two sets of segment tags.
///
/// A gateway that is not segmented loads every API, tagged or not, and an untagged API may be meant for such gateways only:
/// so an API without tags shares a data plane with each other one. Symmetric, and no equivalence: to be asked of pairs.
pub(super) fn share_data_plane<T: PartialEq>(one: &[T], other: &[T]) -> bool {
    one.is_empty() || other.is_empty() || one.iter().any(|tag| other.contains(tag))
}

/// The verdict for a Gateway of one of our classes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewayVerdict {
    /// `spec.tls.frontend` demands client certificates on some port.
    pub demands_certificates: bool,
    /// Accepted and Programmed; ResolvedRefs and InsecureFrontendValidationMode only for `spec.tls`.
    pub conditions: Vec<Condition>,
    /// status.addresses as (type, value), at most 16.
    pub addresses: Vec<(&'static str, String)>,
    /// The context that names the Service cannot be read, so addresses that the status has already stay.
    pub keeps_addresses: bool,
    /// Only a context is at fault, so a generation that was accepted stays accepted.
    pub may_stay_accepted: bool,
    /// One per spec listener, in order.
    pub listeners: Vec<ListenerVerdict>,
    /// Events that hold while the Gateway looks like this (no data-plane context, …).
    pub notices: Vec<Notice>,
    /// The ListenerSets that name the Gateway, in order of precedence; empty unless `listener-sets` is enabled.
    pub listener_sets: Vec<ListenerSetVerdict>,
    /// The managed data plane that the Gateway needs.
    pub demand: PlaneDemand,
    /// The port APIs that the Gateway needs.
    pub ports: PortDemand,
    /// The shared APIs that its routes need.
    pub shared: shared::SharedDemand,
    /// `None` unless the Gateway has a managed data plane with a memory limit.
    pub memory: Option<shared::MemoryEstimate>,
}

/// What the controller `tyk-ports` does for a Gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PortDemand {
    /// The Gateway has no port APIs; earlier ones are removed.
    None,
    /// The connection cannot be read, so existing port APIs stay, as those of the routes do.
    Keep,
    /// The Gateway gets these port APIs.
    Serve(Arc<GatewayPorts>),
}

impl PortDemand {
    /// Returns the port APIs to write.
    pub fn find_served(&self) -> Option<&Arc<GatewayPorts>> {
        match self {
            Self::Serve(ports) => Some(ports),
            Self::None | Self::Keep => None,
        }
    }
}

/// The port APIs of one Gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewayPorts {
    /// The Gateway.
    pub gateway: Key,
    /// The open-source gateway to write them to.
    pub connection: Arc<Connection>,
    /// The documents hold the certificates with their keys. Otherwise they name entries of Tyk's store.
    pub is_embedded: bool,
    /// One for each port; never empty.
    pub plans: Vec<PortApiPlan>,
}

impl GatewayPorts {
    pub(crate) fn list_certificates(&self) -> impl Iterator<Item = &CertificateUse> {
        self.plans.iter().flat_map(|plan| &plan.certificates)
    }
}

/// The plan of one port API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortApiPlan {
    /// `None` for Tyk's main port.
    pub number: Option<u16>,
    /// The port speaks TLS. Only a ListenerSet whose certificates fit no hostname leaves such a port without any.
    pub is_secure: bool,
    /// In the order that Tyk gets them.
    pub certificates: Vec<CertificateUse>,
    /// The CAs of the clients that may connect, each as PEM; `None` if all may.
    pub authorities: Option<Arc<[String]>>,
}

/// What the controller `tyk-managed` does for a Gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlaneDemand {
    /// The Gateway has no managed data plane; an earlier one is removed.
    None,
    /// The class or the Gateway is invalid, so an existing data plane stays as it is.
    Keep,
    /// The Gateway gets this data plane.
    Deploy(Arc<ManagedPlane>),
}

impl PlaneDemand {
    /// Sets [`ManagedPlane::has_h2c_backend`], which follows from the routes and so from a later stage than the demand.
    pub(crate) fn set_h2c_backend(&mut self, has_one: bool) {
        if let Self::Deploy(plane) = self {
            Arc::make_mut(plane).has_h2c_backend = has_one;
        }
    }
}

/// Whether the routes of a Gateway use Tyk's cache.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum CacheUse {
    #[default]
    Unused,
    /// A route keeps APIs whose documents only Tyk has.
    Unknown,
    Used,
}

/// The Tyk that Routewright runs for one Gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManagedPlane {
    /// The name of the GatewayClass.
    pub(crate) class: String,
    /// Those of the class, with the overrides of the Gateway's own context.
    pub(crate) settings: Arc<ManagedSettings>,
    /// A message about the fields of the Gateway's own context that have no effect.
    pub(crate) ignored: Option<String>,
    pub(crate) infrastructure: Infrastructure,
    /// The port of Tyk and whether it is HTTPS, by listener port. Never empty.
    pub(crate) ports: BTreeMap<u16, (u16, bool)>,
    /// The address to ask the load balancer for.
    pub(crate) address: Option<std::net::IpAddr>,
    /// Tyk needs the settings for gRPC.
    pub(crate) serves_grpc: bool,
    /// A route of the Gateway has a backend that speaks HTTP/2 without TLS.
    pub(crate) has_h2c_backend: bool,
    pub(crate) cache: CacheUse,
    pub(crate) address_source: AddressSource,
    /// The listener ports that demand client certificates.
    pub(crate) strict_ports: BTreeSet<u16>,
    /// The Gateway names a certificate for backends, which is in Tyk's store.
    pub(crate) uses_store: bool,
}

impl GatewayVerdict {
    /// Returns status.attachedListenerSets: the number of accepted ListenerSets.
    pub fn count_attached_sets(&self) -> usize {
        let is_accepted = |c: &Condition| c.type_ == "Accepted" && c.status == true.into();
        let sets = self.listener_sets.iter();
        sets.filter(|set| set.conditions.iter().any(is_accepted)).count()
    }

    /// Iterates over the listeners of the Gateway and then of its ListenerSets: the order of listener indexes.
    pub(crate) fn merged_listeners_mut(&mut self) -> impl Iterator<Item = &mut ListenerVerdict> {
        let of_sets = self.listener_sets.iter_mut().flat_map(|set| &mut set.listeners);
        self.listeners.iter_mut().chain(of_sets)
    }
}

/// The verdict for a ListenerSet that names one of our Gateways.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerSetVerdict {
    /// The ListenerSet.
    pub key: Key,
    /// Its Gateway.
    pub gateway: Key,
    /// Accepted, Programmed.
    pub conditions: Vec<Condition>,
    /// One per spec listener, in order; empty if the whole set is refused.
    pub listeners: Vec<ListenerVerdict>,
}

/// The verdict for a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerVerdict {
    /// The listener's name.
    pub name: String,
    /// (group, kind) of the routes that may attach; may be empty, is always written.
    pub supported_kinds: Vec<(&'static str, &'static str)>,
    /// Routes that attach and are accepted.
    pub attached_routes: u32,
    /// Accepted, ResolvedRefs, Programmed; Conflicted and OverlappingTLSConfig only while True.
    pub conditions: Vec<Condition>,
    /// The certificates that Tyk must serve for the listener.
    pub certificates: Vec<CertificateUse>,
}

/// The verdict for a route that has at least one of our Gateways as a parent.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RouteVerdict {
    /// One per parentRef that is ours, in spec order.
    pub parents: Vec<ParentVerdict>,
    /// The action for the route's APIs on each of our Gateways.
    pub gateways: Dispositions,
    /// The APIs of the Gateways whose disposition is [`Disposition::Serve`], sorted by (gateway, host, path). With
    /// extensions, also the public APIs in front of kept ones: they hold no settings, and other routes depend on them.
    pub apis: Vec<ApiPlan>,
    /// Ids ([`crate::translate::identity`]) that may remain in addition to `apis`, by Gateway. For a parent with
    /// [`Disposition::Keep`], these are the hosts and paths that the route still has, that no other route took, and that a
    /// valid listener still serves. The Gateway's other APIs are removed. These ids are never created.
    pub keep: BTreeMap<Key, BTreeSet<String>>,
    /// The route keeps APIs on a Gateway whose context is missing or invalid.
    pub is_held: bool,
    /// The replacements for kept APIs that must not stay open.
    pub standbys: Box<[Standby]>,
    /// The same for Gateways without a connection; `None` unless one of those APIs must be protected.
    pub unplanned: Option<Box<UnplannedLeaves>>,
    /// Events that hold while the route looks like this (a reserved path, overlapping hosts, …).
    pub notices: Box<[Notice]>,
}

impl RouteVerdict {
    /// Whether both verdicts ask the same of Tyk.
    pub(crate) fn has_same_apis(&self, other: &Self) -> bool {
        self.apis == other.apis
            && self.keep == other.keep
            && self.standbys == other.standbys
            && self.unplanned == other.unplanned
    }
}

/// A [`Disposition`] for each Gateway, sorted by Gateway. A map would take 500 bytes for one entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Dispositions(pub Box<[(Key, Disposition)]>);

#[cfg(test)]
impl std::ops::Index<&Key> for Dispositions {
    type Output = Disposition;

    fn index(&self, gateway: &Key) -> &Disposition {
        &self.0.iter().find(|(key, _)| key == gateway).unwrap().1
    }
}

/// The verdict for one parentRef.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParentVerdict {
    /// The reference, as it goes to status.
    pub parent: ParentRef,
    /// The Gateway that it names.
    pub gateway: Key,
    /// Accepted and ResolvedRefs always; PartiallyInvalid only while True.
    pub conditions: Vec<Condition>,
    /// No fault has withdrawn the parent's APIs, and its class asks that a served generation stays accepted.
    pub may_stay_accepted: bool,
    /// A login protects a rule, so an API without authentication may be protected.
    pub has_login: bool,
}

/// The action to take for the APIs of a route on one Gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disposition {
    /// Write the listed APIs; remove the rest, except those in [`RouteVerdict::keep`].
    Serve,
    /// Keep the existing APIs in [`RouteVerdict::keep`]; create nothing.
    Keep,
    /// Remove all APIs.
    Remove,
}

/// The verdict for a TykOasApiDefinition with targetRefs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DefinitionVerdict {
    /// Accepted.
    pub condition: Condition,
    /// Whether a target is ours. If so, we write the condition; otherwise only if no other field manager owns it.
    pub ours: bool,
    /// Events that hold while the document looks like this.
    pub notices: Vec<Notice>,
}

/// The verdict for a BackendTLSPolicy whose Service is a backend of one of our Gateways.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyVerdict {
    /// Those Gateways, sorted.
    pub gateways: Vec<Key>,
    /// Accepted and ResolvedRefs, which are the same for each Gateway.
    pub conditions: Vec<Condition>,
}

/// The plan of one Tyk OAS API: all inputs of its document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiPlan {
    /// The route that it serves.
    pub route: Key,
    /// Its parent Gateway.
    pub gateway: Key,
    /// The Tyk to write the API to.
    pub connection: Arc<Connection>,
    /// Effective hostname, lower-cased, maybe `*.…`; `None` for any.
    pub host: Option<String>,
    /// Path value of the match (normalised).
    pub path: String,
    /// dataPlane.tags
    pub tags: Arc<[String]>,
    /// How closely the Gateway's requests are observed.
    pub observation: ObservationLevel,
    /// Where Tyk learns a client's address.
    pub address_source: AddressSource,
    /// Certificates of the listeners that yielded the host, sorted; empty without a host.
    pub certificates: Vec<CertificateUse>,
    /// The Gateway's certificate for backends that speak TLS.
    pub client_certificate: Option<Arc<CertificateUse>>,
    /// Where requests go. Empty: nothing (a 500, or only redirects).
    pub targets: Vec<Target>,
    /// ReplacePrefixMatch: the replacement for `path`; `None` keeps the path.
    pub prefix: Option<String>,
    /// One per matched method.
    pub operations: Operations,
    /// The attached definition's document.
    pub base: Option<Arc<BaseDocument>>,
    /// The API's entrance and role; `None` without extensions.
    pub ranked: Option<Box<crate::verdict::ranked::RankedApi>>,
}

impl ApiPlan {
    pub(crate) fn mount(&self) -> Mount<'_> {
        Mount {
            path: &self.path,
            replacement: self.prefix.as_deref(),
        }
    }

    /// Whether Tyk caches the API's answers. Its cache ignores the host, so an API for several hosts has none.
    pub(crate) fn caches(&self) -> bool {
        self.base.as_ref().is_some_and(|base| base.caches)
            && self.host.as_ref().is_some_and(|host| !host.starts_with('*'))
            && !self.shares_session()
    }

    /// Whether Tyk parses forms for the claims that the API passes on, so that a rewrite must refuse those without a length.
    pub(crate) fn refuses_damaged_forms(&self) -> bool {
        self.route.kind != KeyKind::GrpcRoute
            && !self.targets.is_empty()
            && self.base.as_ref().is_some_and(|base| base.document.has_claims())
    }

    /// Returns the certificate that this API shows to its targets.
    pub fn find_client_certificate(&self) -> Option<&CertificateUse> {
        match &self.ranked.as_ref()?.role {
            Role::Leaf(leaf) if leaf.transport.is_tls() => self.client_certificate.as_deref(),
            _ => None,
        }
    }
}

/// The operations of an API by method: a map that clones share until one of them changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Operations(Arc<BTreeMap<Method, OperationPlan>>);

impl From<BTreeMap<Method, OperationPlan>> for Operations {
    fn from(operations: BTreeMap<Method, OperationPlan>) -> Self {
        // All rules without methods and filters share one map.
        static PLAIN: LazyLock<Operations> = LazyLock::new(|| {
            let plain = Method::ALL.map(|method| (method, OperationPlan::default()));
            Operations(Arc::new(plain.into()))
        });
        match operations == *PLAIN.0 {
            true => PLAIN.clone(),
            false => Self(Arc::new(operations)),
        }
    }
}

impl FromIterator<(Method, OperationPlan)> for Operations {
    fn from_iter<I: IntoIterator<Item = (Method, OperationPlan)>>(operations: I) -> Self {
        BTreeMap::from_iter(operations).into()
    }
}

impl Deref for Operations {
    type Target = BTreeMap<Method, OperationPlan>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl DerefMut for Operations {
    fn deref_mut(&mut self) -> &mut Self::Target {
        Arc::make_mut(&mut self.0)
    }
}

/// A certificate, and the Secret to upload it from.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct CertificateUse {
    /// The certificate's digest and names.
    pub certificate: Certificate,
    /// The Secret that holds the certificate.
    pub secret: Key,
}

/// The behaviour of one method of an API.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct OperationPlan {
    /// Changes to request headers; shared by the methods of a rule.
    pub request_headers: Arc<HeaderEdit>,
    /// Changes to response headers; shared by the methods of a rule.
    pub response_headers: Arc<HeaderEdit>,
    /// ReplaceFullPath
    pub full_path: Option<String>,
    /// A redirect instead of a backend.
    pub redirect: Option<StaticRedirect>,
}

/// A redirect with everything decided.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StaticRedirect {
    /// Value of the Location header; empty for an answer without a fixed one.
    pub location: String,
    /// Status code.
    pub status: u16,
}
