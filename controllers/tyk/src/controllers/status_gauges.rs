//! Gauges of GatewayClasses, Gateways and routes by the reasons in their status, counted as the caches change. Followers
//! count too. No object name and no text from a status becomes a label.

use std::collections::{BTreeMap, BTreeSet};

use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{family::Family, gauge::Gauge},
};
use reconcile_kit::{
    Object,
    cache::{Change, Listener},
    metrics::Metrics,
};
use serde_json::Value;

use crate::{
    index::{Caches, ChangeListener, Index, Watched, cached::Marker},
    objects::{Key, Kind},
};

/// The conditions that are counted.
const CONDITIONS: [&str; 9] = [
    "Accepted",
    "Connected",
    "PartiallyInvalid",
    "Programmed",
    "ResolvedRefs",
    crate::access::demands::AUTHENTICATION,
    crate::access::demands::LIMIT_FILTER,
    crate::model::LIMITED,
    super::last_served::RECONCILED,
];

/// The reasons of those conditions. Any other reason counts as `Other`, because another client can write a status too.
pub const REASONS: &[&str] = &[
    "Accepted",
    "AddressNotAssigned",
    "AddressNotUsable",
    "AttachmentConflict",
    "AuthenticationRemoved",
    "BackendNotFound",
    "BaseDocumentInvalid",
    "BaseDocumentUnresolved",
    "Bypassed",
    "Connected",
    "DataPlaneShared",
    "Delegated",
    "Enforced",
    "EnvironmentUnresolved",
    "FilterNotFound",
    "HostnameConflict",
    "Invalid",
    "InvalidClientCertificateRef",
    "InvalidConnection",
    "InvalidFilter",
    "InvalidKind",
    "InvalidParameters",
    "ListenersNotValid",
    "NoMatchingListenerHostname",
    "NoMatchingParent",
    "NotAllowedByListeners",
    "Outranked",
    "OverlappingPolicies",
    "PathsClosed",
    "Paused",
    "Pending",
    "PolicyNotFound",
    "Programmed",
    "RefNotPermitted",
    "ResolvedRefs",
    "SourceHidden",
    "TokensRejected",
    "TranslationFailed",
    "TykLimit",
    "Unauthorized",
    "UnexpectedResponse",
    "Unreachable",
    "UnsupportedAddress",
    "UnsupportedProtocol",
    "UnsupportedValue",
];

/// The labels of one series.
#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq, PartialOrd, Ord, EncodeLabelSet)]
struct ReasonLabel {
    condition: &'static str,
    status: &'static str,
    reason: &'static str,
}

impl ReasonLabel {
    fn parse(condition: &str, status: &str, reason: &str) -> Option<Self> {
        let find = |known: &[&'static str], word: &str| known.iter().copied().find(|known| *known == word);
        Some(Self {
            condition: find(&CONDITIONS, condition)?,
            status: find(&["True", "False", "Unknown"], status)?,
            reason: find(REASONS, reason).unwrap_or("Other"),
        })
    }
}

/// The series that count one object.
type Series = BTreeSet<ReasonLabel>;
type ReasonGauge = Family<ReasonLabel, Gauge>;

/// The gauges `tyk_classes`, `tyk_gateways`, `tyk_routes` and `tyk_grpc_routes`.
#[derive(Clone, Debug, Default)]
pub struct StatusGauges {
    classes: ReasonGauge,
    gateways: ReasonGauge,
    routes: ReasonGauge,
    grpc_routes: ReasonGauge,
}

impl StatusGauges {
    /// Registers the gauges.
    pub fn new(metrics: &Metrics) -> Self {
        let this = Self::default();
        metrics.register(|r| {
            r.register("tyk_classes", "GatewayClasses by condition", this.classes.clone());
            r.register("tyk_gateways", "Gateways by condition", this.gateways.clone());
            r.register("tyk_routes", "HTTPRoutes by condition", this.routes.clone());
            r.register(
                "tyk_grpc_routes",
                "GRPCRoutes by condition",
                this.grpc_routes.clone(),
            );
        });
        this
    }

    /// Returns a listener that counts our classes and Gateways. Only the index knows which Gateways are ours.
    pub(super) fn follow_index(&self, index: Index, caches: Caches) -> ChangeListener {
        let (this, counted) = (self.clone(), parking_lot::Mutex::new(BTreeMap::new()));
        Box::new(move |changes| {
            let mut counted = counted.lock();
            let mut count = |gauge, kind, key: Key, series: Option<Series>| {
                let new = series.filter(|_| index.is_ours(kind, &key)).unwrap_or_default();
                let id = (kind, key);
                move_counts(gauge, &counted.remove(&id).unwrap_or_default(), &new);
                if !new.is_empty() {
                    counted.insert(id, new);
                }
            };
            for name in &changes.classes {
                let series = caches
                    .classes
                    .store()
                    .get_cluster(name)
                    .map(|class| read_conditions(&*class));
                count(&this.classes, Kind::GatewayClass, Key::cluster(name), series);
            }
            for key in &changes.gateways {
                let gateway = caches.gateways.store().get(&key.namespace, &key.name);
                let series = gateway.map(|gateway| read_conditions(&*gateway));
                count(&this.gateways, Kind::Gateway, key.clone(), series);
            }
        })
    }

    /// Returns a listener that counts routes by the status entries of `controller`. Keeps nothing per route.
    pub(super) fn follow_routes<M: Marker>(&self, controller: String) -> Listener<Watched<M>> {
        let gauge = match M::KIND {
            Kind::GrpcRoute => self.grpc_routes.clone(),
            _ => self.routes.clone(),
        };
        Box::new(move |change| {
            let (old, new) = match change {
                Change::Applied { old: Some(old), new } if old.has_same_status(new) => return,
                Change::Applied { old, new } => (old.as_ref(), Some(new)),
                Change::Deleted { old } => (Some(old), None),
                Change::Ready => return,
                Change::Stopped => return gauge.clear(),
            };
            let [old, new] = [old, new].map(|route| route.map(|route| read_entries(route, &controller)));
            move_counts(&gauge, &old.unwrap_or_default(), &new.unwrap_or_default());
        })
    }
}

fn move_counts(gauge: &ReasonGauge, old: &Series, new: &Series) {
    for label in old.difference(new) {
        gauge.get_or_create(label).dec();
    }
    for label in new.difference(old) {
        gauge.get_or_create(label).inc();
    }
}

fn read_conditions(object: &impl Object) -> Series {
    let conditions = object.conditions().iter();
    conditions
        .filter_map(|c| ReasonLabel::parse(&c.type_, &c.status, &c.reason))
        .collect()
}

/// A route with several parents counts once for each different answer.
fn read_entries<M: Marker>(route: &Watched<M>, controller: &str) -> Series {
    fn text<'a>(value: &'a Value, key: &str) -> &'a str {
        value.get(key).and_then(Value::as_str).unwrap_or_default()
    }
    let parents = route.status_field("parents");
    let entries = parents.as_ref().and_then(Value::as_array).into_iter().flatten();
    entries
        .filter(|entry| text(entry, "controllerName") == controller)
        .filter_map(|entry| entry.get("conditions")?.as_array())
        .flatten()
        .filter_map(|c| ReasonLabel::parse(text(c, "type"), text(c, "status"), text(c, "reason")))
        .collect()
}
