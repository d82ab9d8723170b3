//! Gateway and its listeners, as far as decisions need them.

use std::{collections::BTreeMap, iter::zip};

use gateway_api::gateways::{self as api, GatewayListenersAllowedRoutesNamespacesFrom as FromNamespaces};
use serde_json::Value;

use super::{
    DecodeError, GATEWAY_GROUP, Meta, Problem, Scope,
    class::ParametersRef,
    field::{Field, non_empty},
    gateway_tls::{CertificateRef, FrontendTls},
    managed::{Infrastructure, ReportedReadiness},
    meta::{has_annotation, read_labels, requires_authentication},
    problem::Quoted,
    reported::{read_tyk_port, was_served},
    text::parse_hostname,
};
use crate::installation::markers::{ALLOW_ACME, ALLOW_ANONYMOUS, ALLOW_LOGIN_SERVICES, ALLOW_PAUSE};

/// A Gateway of any class.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gateway {
    /// Metadata.
    pub meta: Meta,
    /// metadata.labels
    pub(crate) labels: BTreeMap<String, String>,
    /// The Gateway has the annotation [`ALLOW_PAUSE`].
    pub(crate) allows_pause: bool,
    /// The Gateway has the annotation [`crate::installation::markers::REQUIRE_AUTHENTICATION`].
    pub(crate) requires_authentication: bool,
    /// The Gateway has the annotation [`ALLOW_ACME`].
    pub(crate) allows_acme: bool,
    /// The Gateway has the annotation [`ALLOW_ANONYMOUS`].
    pub(crate) allows_anonymous: bool,
    /// The Gateway has the annotation [`ALLOW_LOGIN_SERVICES`].
    pub(crate) allows_logins: bool,
    /// spec.gatewayClassName
    pub class: String,
    /// spec.listeners
    pub listeners: Vec<Listener>,
    /// spec.infrastructure.parametersRef
    pub parameters: Option<ParametersRef>,
    /// The labels and annotations of spec.infrastructure.
    pub(crate) infrastructure: Option<Box<Infrastructure>>,
    /// The state of its managed data plane, from its status.
    pub(crate) readiness: Option<Box<ReportedReadiness>>,
    /// spec.addresses as (type, value).
    pub(crate) addresses: Vec<(String, String)>,
    /// spec.allowedListeners.namespaces; `None` admits no ListenerSet.
    pub(crate) set_namespaces: Option<AllowedNamespaces>,
    /// Fields of spec.allowedListeners that do not decode. They refuse the ListenerSets, never the Gateway.
    pub(crate) set_problems: Vec<Problem>,
    /// spec.tls.frontend
    pub(crate) frontend: Option<Box<FrontendTls>>,
    /// spec.tls.backend.clientCertificateRef
    pub(crate) client_certificate: Option<Box<CertificateRef>>,
    /// Fields that do not decode.
    pub problems: Vec<Problem>,
}

/// One listener.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct Listener {
    pub(crate) name: String,
    pub(crate) port: u16,
    pub(crate) protocol: String,
    /// hostname, lower-cased; `None` when absent or empty.
    pub(crate) hostname: Option<String>,
    pub(crate) tls: Option<ListenerTls>,
    /// allowedRoutes.namespaces
    pub(crate) namespaces: AllowedNamespaces,
    /// allowedRoutes.kinds as (group, kind), the group defaulted; empty when left out.
    pub(crate) kinds: Vec<(String, String)>,
    /// The status of its owner says that it has served.
    pub(crate) was_served: bool,
    /// The port of Tyk that the status of its owner names.
    pub(crate) last_tyk_port: Option<u16>,
    /// Fields of this listener that do not decode.
    pub(crate) problems: Vec<Problem>,
}

/// TLS of a listener.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListenerTls {
    /// mode, as written; `Terminate` when left out.
    pub(crate) mode: String,
    pub(crate) certificates: Vec<CertificateRef>,
}

/// The namespaces whose routes may attach.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum AllowedNamespaces {
    /// Those of the Gateway's namespace (the default).
    #[default]
    Same,
    /// All.
    All,
    /// Those of namespaces that the selector matches.
    Selector(LabelSelector),
    /// A value of `from` that is not known: admits nothing.
    Unknown(String),
}

/// A label selector; without any requirement it matches everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LabelSelector {
    /// matchLabels
    pub(crate) labels: BTreeMap<String, String>,
    /// matchExpressions as (key, operator, values).
    pub(crate) expressions: Vec<(String, String, Vec<String>)>,
}

impl Gateway {
    /// Reads a Gateway. Unknown fields are ignored, except where they might restrict access: in a listener, an address or
    /// `spec.tls.frontend`.
    pub fn decode(value: &Value) -> Result<Self, DecodeError> {
        let meta = Meta::decode(value, Scope::Namespaced)?;
        let (gateway, problems) = Field::root(value, "spec").collect(|spec| Self::read(meta, spec, value));
        Ok(Self {
            labels: read_labels(value),
            allows_pause: has_annotation(value, ALLOW_PAUSE),
            requires_authentication: requires_authentication(value),
            allows_acme: has_annotation(value, ALLOW_ACME),
            allows_anonymous: has_annotation(value, ALLOW_ANONYMOUS),
            allows_logins: has_annotation(value, ALLOW_LOGIN_SERVICES),
            infrastructure: Infrastructure::read(value),
            readiness: ReportedReadiness::read(value),
            problems,
            ..gateway
        })
    }

    fn read(meta: Meta, spec: Field<'_>, whole: &Value) -> Self {
        let listeners = Listener::read_list(spec.field("listeners"), whole);
        let (set_namespaces, set_problems) = spec.field("allowedListeners").collect(read_allowed_listeners);
        let parameters: Option<_> = spec.field("infrastructure").field("parametersRef").decode();
        let addresses: Vec<api::GatewayAddresses> = spec.field("addresses").decode_strict();
        let addresses = addresses.into_iter().map(|address| {
            let type_ = non_empty(address.r#type).unwrap_or_else(|| "IPAddress".into());
            (type_, address.value.unwrap_or_default())
        });
        let tls = spec.field("tls");
        // A reference that does not decode names no Secret.
        let (client_certificate, _) = tls
            .field("backend")
            .collect(|at| CertificateRef::read(at.field("clientCertificateRef")));
        Self {
            meta,
            labels: BTreeMap::new(),
            allows_pause: false,
            requires_authentication: false,
            allows_acme: false,
            allows_anonymous: false,
            allows_logins: false,
            class: spec.field("gatewayClassName").decode(),
            listeners,
            parameters: parameters.map(ParametersRef::reduce),
            infrastructure: None,
            readiness: None,
            addresses: addresses.collect(),
            set_namespaces: set_namespaces.filter(|_| set_problems.is_empty()),
            set_problems,
            frontend: FrontendTls::read(tls.field("frontend")),
            client_certificate: client_certificate.map(Box::new),
            problems: Vec::new(),
        }
    }
}

fn read_allowed_listeners(at: Field<'_>) -> Option<AllowedNamespaces> {
    let namespaces = at.field("namespaces");
    let (from, selector) = (namespaces.field("from"), namespaces.field("selector"));
    match from.text()? {
        "None" => None,
        "Same" => Some(AllowedNamespaces::Same),
        "All" => Some(AllowedNamespaces::All),
        "Selector" if selector.is_set() => LabelSelector::read(selector).map(AllowedNamespaces::Selector),
        "Selector" => selector.fail("must be set when from is Selector"),
        _ => from.refuse_value("use None, Same, All or Selector"),
    }
}

impl Listener {
    /// Reads the listeners of a Gateway or ListenerSet. Each listener keeps its own problems.
    pub(super) fn read_list(list: Field<'_>, owner: &Value) -> Vec<Self> {
        list.read_each(|at| {
            at.check_type(at.value.as_object(), "must be an object")?;
            let (listener, problems) = at.collect(Self::read);
            Some(Self {
                problems,
                was_served: was_served(owner, &listener.name),
                last_tyk_port: read_tyk_port(owner, &listener.name),
                ..listener
            })
        })
    }

    fn read(at: Field<'_>) -> Self {
        let listener: api::GatewayListeners = at.decode_strict();
        let (allowed, allowed_at) = (
            listener.allowed_routes.unwrap_or_default(),
            at.field("allowedRoutes"),
        );
        let kinds_at = allowed_at.field("kinds");
        let kinds = zip(allowed.kinds.unwrap_or_default(), kinds_at.items()).filter_map(|(kind, at)| {
            let group = kind.group.unwrap_or_else(|| GATEWAY_GROUP.into());
            Some((group, at.require("kind", kind.kind)?))
        });
        let hostname = non_empty(listener.hostname);
        let namespaces = allowed.namespaces.unwrap_or_default();
        Self {
            name: at.require("name", listener.name).unwrap_or_default(),
            protocol: at.require("protocol", listener.protocol).unwrap_or_default(),
            port: at.check_port(Some(listener.port)).unwrap_or_default(),
            hostname: hostname.and_then(|name| at.field("hostname").accept(parse_hostname(&name, true))),
            tls: listener.tls.map(|_| ListenerTls::read(at.field("tls"))),
            namespaces: AllowedNamespaces::reduce(namespaces, allowed_at.field("namespaces")),
            kinds: kinds.collect(),
            was_served: false,
            last_tyk_port: None,
            problems: Vec::new(),
        }
    }
}

impl ListenerTls {
    fn read(at: Field<'_>) -> Self {
        // Older experimental CRDs have this field; the crate does not.
        at.forbid(
            "frontendValidation",
            "client certificates are not verified for a listener; use spec.tls.frontend of the Gateway",
        );
        let mode = at.field("mode");
        if mode.is_refused() {
            mode.refuse_value::<()>("use Terminate");
        }
        Self {
            mode: mode.text().unwrap_or("Terminate").to_owned(),
            certificates: at.field("certificateRefs").read_each(CertificateRef::read),
        }
    }
}

impl AllowedNamespaces {
    fn reduce(namespaces: api::GatewayListenersAllowedRoutesNamespaces, at: Field<'_>) -> Self {
        let (from, selector_at) = (at.field("from"), at.field("selector"));
        let allowed = match (namespaces.from, namespaces.selector) {
            _ if from.is_refused() => from.refuse_value("use Same, All or Selector"),
            (None | Some(FromNamespaces::Same), _) => Some(Self::Same),
            (Some(FromNamespaces::All), _) => Some(Self::All),
            (Some(FromNamespaces::Selector), None) => selector_at.fail("must be set when from is Selector"),
            (Some(FromNamespaces::Selector), Some(selector)) => {
                LabelSelector::reduce(selector, selector_at).map(Self::Selector)
            }
        };
        let written = from.text().map(Quoted);
        allowed.unwrap_or_else(|| Self::Unknown(written.map(|from| from.to_string()).unwrap_or_default()))
    }
}

impl LabelSelector {
    pub(super) fn read(at: Field<'_>) -> Option<Self> {
        Self::reduce(at.decode(), at)
    }

    /// Returns `None` if any part does not decode: leaving one out would select more.
    fn reduce(selector: api::GatewayListenersAllowedRoutesNamespacesSelector, at: Field<'_>) -> Option<Self> {
        at.forbid_unknown(&["matchLabels", "matchExpressions"]);
        let labels = selector.match_labels.unwrap_or_default();
        let written = selector.match_expressions.unwrap_or_default();
        let mut expressions = Vec::new();
        for (expression, at) in zip(written, at.field("matchExpressions").items()) {
            let operator = at.require("operator", expression.operator)?;
            if !["In", "NotIn", "Exists", "DoesNotExist"].contains(&operator.as_str()) {
                return at
                    .field("operator")
                    .refuse_value("use In, NotIn, Exists or DoesNotExist");
            }
            let key = at.require("key", expression.key)?;
            expressions.push((key, operator, expression.values.unwrap_or_default()));
        }
        (!at.has_problems()).then_some(Self { labels, expressions })
    }
}
