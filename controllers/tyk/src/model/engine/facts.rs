//! The results that the stages store and that later stages read. Data only; each stage computes its own in its file.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::graph::TargetKind;
use crate::{
    model::{
        common::hostname,
        precedence::{
            bypasses::Bypasses,
            claims::Claim,
            decision_lists::Contribution,
            route_kinds::{Bid, Rivals},
        },
    },
    objects::{
        Key, OperatorContext,
        client_address::AddressSource,
        context::DataPlane,
        data_planes::{GatewaySelection, PortMapping},
        gateway::AllowedNamespaces,
        managed::ManagedSettings,
        observation::ObservationLevel,
    },
    verdict::{
        BaseDocument, CertificateUse, ClassVerdict, Connection, DefinitionVerdict, GatewayVerdict, Notice,
        PolicyVerdict, RouteVerdict,
    },
};

/// The reason and the message of a condition that fails.
pub(in crate::model) type Fault = (&'static str, String);

/// Why a Gateway cannot be used by routes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::model) enum Unusable {
    /// An object that it needs cannot be read, or is not valid.
    Unreadable(String),
    /// The connection cannot be read: Secret, url or credential missing.
    Environment(String),
}

/// The data plane of a context, its namespace resolved.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::model) struct Plane {
    /// The source of the settings; the Gateway's own context if the class has one too.
    pub(in crate::model) context: Key,
    /// The context that names the gateways' Service, and that Service.
    pub(in crate::model) service: Option<(Key, Key)>,
    /// The context that sets the segment tags, and those tags.
    pub(in crate::model) tags: Option<(Key, Vec<String>)>,
}

impl Plane {
    pub(in crate::model) fn of(context: &OperatorContext) -> Option<Self> {
        let DataPlane { service_ref, tags } = context.data_plane.as_ref()?;
        let service = service_ref
            .as_ref()
            .map(|(name, namespace)| Key::new(namespace.as_ref().unwrap_or(&context.key.namespace), name));
        let here = || context.key.clone();
        Some(Self {
            context: here(),
            service: service.map(|service| (here(), service)),
            tags: tags.clone().map(|tags| (here(), tags)),
        })
    }
}

/// The facts that Gateways need about their class.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::model) struct ClassFacts {
    /// The connection, or the reason why it is unusable.
    pub(in crate::model) connection: Result<Arc<Connection>, Unusable>,
    /// Defaults of the data plane.
    pub(in crate::model) plane: Option<Plane>,
    /// Namespaces whose Gateways may be of the class; `None` for all.
    pub(in crate::model) namespaces: Option<Vec<String>>,
    pub(in crate::model) abilities: Abilities,
    /// The entries of `spec.dataPlanes` in order; empty unless `data-planes` is enabled.
    pub(in crate::model) entries: Vec<PlaneEntry>,
    /// The class's context, if it can be read.
    pub(in crate::model) context: Option<Key>,
    /// That context has `spec.dataPlanes`, but `data-planes` is not enabled.
    pub(in crate::model) ignores_entries: bool,
    /// That context asks that served generations stay accepted during a fault. It need not be valid.
    pub(in crate::model) keeps_accepted: bool,
    pub(in crate::model) address_source: AddressSource,
    /// The class or its context, if that carries the demand for authentication.
    pub(in crate::model) stray_demand: Option<String>,
    /// Each Gateway gets its own Tyk with these settings. The class itself then has no connection.
    pub(in crate::model) managed: Option<Arc<ManagedSettings>>,
}

/// An entry of `spec.dataPlanes`, with its references resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::model) struct PlaneEntry {
    /// The context and the field, for messages.
    pub(in crate::model) origin: String,
    pub(in crate::model) selection: GatewaySelection,
    /// The facts that replace those of the class for the selected Gateways. They have no entries.
    pub(in crate::model) class: ClassFacts,
    pub(in crate::model) service: Option<Key>,
    /// Each port, with the reason why Tyk must not open it. Empty if Tyk's main port serves the listeners.
    pub(in crate::model) ports: Vec<(PortMapping, Option<String>)>,
    /// The HTTPS ports of Tyk on which others could switch off the demand for client certificates, each with the reason.
    pub(in crate::model) exposed_ports: BTreeMap<u16, String>,
}

/// The facts that routes need about one of our Gateways.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::model) struct GatewayFacts {
    pub(in crate::model) key: Key,
    /// The connection, or why routes cannot use the Gateway.
    pub(in crate::model) connection: Result<Arc<Connection>, Unusable>,
    /// Why the APIs of the Gateway's routes only stay as they are: a context is missing or invalid.
    pub(in crate::model) hold: Option<String>,
    /// Served generations stay accepted during a fault.
    pub(in crate::model) keeps_accepted: bool,
    /// The Tyk behind the connection, as claims compare it.
    pub(in crate::model) site: Option<Arc<str>>,
    /// Segment tags.
    pub(in crate::model) tags: Arc<[String]>,
    pub(in crate::model) observation: ObservationLevel,
    pub(in crate::model) address_source: AddressSource,
    /// The Gateway's Service, if Tyk takes its nodes for the clients.
    pub(in crate::model) hiding_service: Option<Key>,
    pub(in crate::model) abilities: Abilities,
    /// Tyk's main port serves none of the listeners: a listener without `tyk_port` has no port in Tyk.
    pub(in crate::model) has_own_ports: bool,
    /// A managed Tyk reads each body whole, to compare it with a bound.
    pub(in crate::model) bounds_uploads: bool,
    /// The Gateway's owner lets routes pause.
    pub(in crate::model) allows_pause: bool,
    /// Every rule that reaches a backend must demand a credential.
    pub(in crate::model) requires_authentication: bool,
    /// ACME challenges are exempt from that demand, and from the Gateway's definition.
    pub(in crate::model) allows_acme: bool,
    /// A rule that is open on purpose meets that demand.
    pub(in crate::model) allows_anonymous: bool,
    /// So does a rule that leads to its route's login.
    pub(in crate::model) allows_logins: bool,
    /// The class or context that carries the demand, where it has no effect.
    pub(in crate::model) stray_demand: Option<String>,
    /// The certificate for backends that speak TLS.
    pub(in crate::model) client_certificate: Option<Arc<CertificateUse>>,
    /// The Gateway's own listeners, then those of its ListenerSets.
    pub(in crate::model) listeners: Vec<ListenerFacts>,
}

impl GatewayFacts {
    /// Returns the listeners that affect other listeners and their routes, each with its index. A refused listener of a
    /// ListenerSet does not, because its owner may be any tenant.
    pub(in crate::model) fn claiming_listeners(&self) -> impl Iterator<Item = (usize, &ListenerFacts)> {
        let all = self.listeners.iter().enumerate();
        all.filter(|(_, listener)| listener.set.is_none() || listener.is_accepted)
    }
}

/// The settings of a Gateway's Tyk gateways that some extensions need. Tyk does not report them, so the class's context does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::model) struct Abilities {
    /// `spec.gateway.rawHeaderNames`: Tyk writes header names as they are spelled.
    pub(in crate::model) raw_header_names: bool,
    /// `spec.gateway.hopPort`: a plain HTTP port that Tyk may open for requests to itself, and that no listener uses.
    pub(in crate::model) hop_port: Option<u16>,
    /// `spec.gateway.javascript`: Tyk runs scripts.
    pub(in crate::model) runs_scripts: bool,
    /// `spec.gateway.http2`: Tyk speaks HTTP/2 over TLS, to clients and to backends.
    pub(in crate::model) has_http2: bool,
    /// `spec.gateway.noDefaultCertificate`: a port has only the certificates of its APIs.
    pub(in crate::model) has_no_default_certificate: bool,
    /// `spec.gateway.embedCertificates`: the port APIs hold the listeners' certificates, and Tyk's store is not used.
    pub(in crate::model) embeds_certificates: bool,
}

impl Abilities {
    /// Stands in for the abilities of a context that cannot be read. No rule and no listener is refused for want of one, so
    /// every API that Tyk may have is kept.
    pub(in crate::model) const ASSUMED: Self = Self {
        raw_header_names: true,
        hop_port: Some(crate::data_plane::managed::HOP_PORT),
        runs_scripts: true,
        has_http2: true,
        has_no_default_certificate: true,
        embeds_certificates: false,
    };

    pub(in crate::model) fn can_mirror(self) -> bool {
        self.runs_scripts && self.hop_port.is_some()
    }
}

/// The facts that routes need about a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::model) struct ListenerFacts {
    pub(in crate::model) name: String,
    /// The ListenerSet that has the listener; `None` for the Gateway's own.
    pub(in crate::model) set: Option<Key>,
    pub(in crate::model) port: u16,
    /// The port that Tyk opens for the listener's APIs; `None` for Tyk's main port.
    pub(in crate::model) tyk_port: Option<u16>,
    /// HTTPS, else HTTP.
    pub(in crate::model) secure: bool,
    pub(in crate::model) hostname: Option<String>,
    /// The hostname is set but invalid: the listener matches no host, rather than every host.
    pub(in crate::model) has_bad_hostname: bool,
    pub(in crate::model) namespaces: AllowedNamespaces,
    /// The kinds of route that may attach.
    pub(in crate::model) kinds: Vec<&'static str>,
    /// The condition Accepted is True. The listener may still lack its certificate.
    pub(in crate::model) is_accepted: bool,
    /// Why it serves nothing: reason and message; `None` for a listener that serves.
    pub(in crate::model) broken: Option<(&'static str, String)>,
    /// Sorted; empty without TLS. Routes see none if the port APIs embed them.
    pub(in crate::model) certificates: Vec<CertificateUse>,
    /// The CAs of the clients that may connect, each as PEM; `None` if all may.
    pub(in crate::model) authorities: Option<Arc<[String]>>,
    /// See [`crate::verdict::ranked::TykPort::asks_clients`].
    pub(in crate::model) asks_clients: bool,
}

impl ListenerFacts {
    /// Effective hostnames of a route here (`None` in the set: any host). Empty: they do not meet.
    pub(in crate::model) fn effective(&self, route: &[String]) -> BTreeSet<Option<String>> {
        if self.has_bad_hostname {
            return BTreeSet::new();
        }
        hostname::effective(self.hostname.as_deref(), route)
    }
}

/// Why a definition gives no document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::model) enum DocumentFault {
    /// The ConfigMap is not found.
    Unresolved(String),
    /// The definition or its document is invalid.
    Invalid(String),
    /// The document has a slip that switches a check off. Its last APIs may have the slip too.
    Slip(String),
}

/// The definition that applies to a target: the oldest, even if invalid. Falling back to a younger one would let a typo change
/// how the API is protected.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::model) struct Attached {
    pub(in crate::model) definition: Key,
    /// For the routes of the definition's own namespace.
    pub(in crate::model) document: Result<Arc<BaseDocument>, DocumentFault>,
    /// The same with its descriptions, for a Dashboard; `None` if it has none, or they must be left out.
    pub(in crate::model) described: Option<Arc<BaseDocument>>,
    /// What Tyk validates, and where that is weaker than the document.
    pub(in crate::model) validation: Vec<String>,
    /// The document could be read, and demands a credential. It may still be invalid.
    pub(in crate::model) asks_authentication: bool,
    /// The fields of the document that have no effect.
    pub(in crate::model) warnings: Vec<String>,
    /// The names of its SecurityPolicies, and the document without their ids; `None` if it names none.
    pub(in crate::model) policies: Option<(Vec<String>, BaseDocument)>,
}

#[derive(Debug)]
pub(in crate::model) struct ClassAnswer {
    pub(in crate::model) verdict: ClassVerdict,
    pub(in crate::model) facts: ClassFacts,
}

#[derive(Debug)]
pub(in crate::model) struct GatewayAnswer {
    pub(in crate::model) verdict: GatewayVerdict,
    pub(in crate::model) facts: GatewayFacts,
    /// The message of Accepted, without the note about shared hosts.
    pub(in crate::model) accepted: String,
}

impl GatewayAnswer {
    /// Sets or clears the notice that hosts are shared with other Gateways.
    pub(in crate::model) fn set_shared(&mut self, message: Option<&String>) {
        self.verdict.notices.retain(|notice| notice.reason != SHARED_HOST);
        let notice = message.map(|message| Notice::warning(SHARED_HOST, message.clone()));
        self.verdict.notices.extend(notice);
        let mut conditions = self.verdict.conditions.iter_mut();
        if let Some(accepted) = conditions.find(|condition| condition.type_ == "Accepted") {
            let messages = [
                Some(&self.accepted).filter(|messages| !messages.is_empty()),
                message,
            ];
            let messages: Vec<&str> = messages.into_iter().flatten().map(String::as_str).collect();
            accepted.message = messages.join("; ");
        }
    }
}

/// Reason of the notice that Gateways share hosts.
const SHARED_HOST: &str = "SharedHost";

#[derive(Debug)]
pub(in crate::model) struct RouteAnswer {
    /// Sync shares it, and builds the documents from its plans.
    pub(in crate::model) verdict: Arc<RouteVerdict>,
    pub(in crate::model) claims: Box<[Claim]>,
    pub(in crate::model) contributions: Box<[Arc<Contribution>]>,
    pub(in crate::model) counted: Box<[(Key, usize)]>,
    pub(in crate::model) bids: Box<[Arc<Bid>]>,
    /// Each BackendTLSPolicy of the route's backends, with each Gateway that the route attaches to.
    pub(in crate::model) policies: Box<[(Key, Key)]>,
    /// The Gateways that the route attaches to, if a backend speaks HTTP/2 without TLS.
    pub(in crate::model) h2c_gateways: Option<Arc<Vec<Key>>>,
}

/// The stored results of the stages.
#[derive(Debug, Default)]
pub(in crate::model) struct Answers {
    pub(in crate::model) classes: BTreeMap<String, ClassAnswer>,
    pub(in crate::model) gateways: BTreeMap<Key, GatewayAnswer>,
    pub(in crate::model) attached: BTreeMap<(TargetKind, Key), Attached>,
    pub(in crate::model) routes: BTreeMap<Key, Box<RouteAnswer>>,
    pub(in crate::model) definitions: BTreeMap<Key, DefinitionVerdict>,
    pub(in crate::model) policies: BTreeMap<Key, PolicyVerdict>,
    pub(in crate::model) rivals: Rivals,
    pub(in crate::model) bypasses: Bypasses,
}
