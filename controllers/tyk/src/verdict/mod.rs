//! The verdicts of the model, and the plans that it hands to translation.
//!
//! Plain data, comparable, without clients and times. Controllers write it, `routewright translate` prints it.
//!
//! [`ApiPlan`] holds all inputs of one document. `model::plain::apis` fills it without extensions, and `model::ranked::matches`
//! and `model::ranked::leaves` with them. `ranked` has the fields that exist only with extensions.

mod api_plan;
mod base;
mod changes;
mod connection;
pub mod gate;
mod kept_certificates;
mod limits;
pub mod partner;
pub mod ranked;
pub mod shared;
mod standby;
mod target;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use reconcile_kit::Condition;

use crate::objects::{
    Key,
    client_address::AddressSource,
    managed::{Infrastructure, ManagedSettings},
    route::ParentRef,
};
pub use api_plan::{ApiPlan, CertificateUse, OperationPlan, Operations, StaticRedirect};
pub use base::BaseDocument;
pub use changes::Changes;
pub use connection::{Connection, FleetSettings, Mode};
pub use kept_certificates::KeptCertificates;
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
    /// The certificates of those that need one from Tyk's store.
    pub kept_certificates: Box<[KeptCertificates]>,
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
            && self.kept_certificates == other.kept_certificates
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
