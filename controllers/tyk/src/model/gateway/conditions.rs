//! Decides the status of a Gateway from its contexts, data plane, addresses and listeners. A listener's own conditions belong
//! to `listener`.

use std::sync::Arc;

use reconcile_kit::Condition;

use super::{
    addresses::{self, Addresses},
    class, client_certificates, data_planes,
    listener::{self, JudgedListener, Surroundings},
    listener_certificates::resolve_certificate,
    listener_conflicts::ListenerOwner,
    listener_sets::{self, JudgedSet},
    managed, port_apis,
    refusal::{GatewayAccess, GatewayRefusal},
};
use crate::{
    installation::extension::Extension,
    model::{
        engine::{
            facts::{ClassFacts, Fault, GatewayAnswer, GatewayFacts, Plane, PlaneEntry, Unusable},
            view::View,
        },
        precedence::claims,
    },
    objects::{Gateway, Key, Kind, OperatorContext, Service},
    verdict::{CertificateUse, GatewayVerdict, Mode, Notice, PortDemand, shared::SharedDemand},
};

/// The context of `spec.infrastructure.parametersRef`, or why it cannot be read.
type OwnContext<'a> = Option<Result<&'a OperatorContext, String>>;

/// Computes the verdict (without route counts) and facts of one of our Gateways.
pub(in crate::model) fn evaluate(view: &View<'_>, gateway: &Gateway, class: &ClassFacts) -> GatewayAnswer {
    let key = &gateway.meta.key;
    let own_plane = managed::build_entry(view, gateway, class);
    let selected = data_planes::select(view, gateway, class).filter(|_| own_plane.is_none());
    let given = selected.map_or(class, |entry| &entry.class);
    let entry = own_plane.as_ref().or(selected);
    let class = entry.map_or(class, |entry| &entry.class);
    let own = find_own_context(view, gateway, class);
    let own_fault = own.as_ref().and_then(|own| own.as_ref().err());
    let refused = GatewayRefusal::find(view, gateway, given, own_fault);
    let refused = refused.as_ref();
    let is_held = refused.is_some_and(GatewayRefusal::is_hold);
    let own = own.and_then(Result::ok);
    let plane = merge(class.plane.as_ref(), own.and_then(Plane::of));
    let service =
        find_entry_service(view, entry).unwrap_or_else(|| find_service(view, gateway, class, plane.as_ref()));
    // A managed Service follows the listeners, and a context that cannot be read may name another Service.
    let limits_ports = own_plane.is_none() && !is_held;
    let surroundings = Surroundings {
        gateway,
        abilities: class.abilities,
        service: service.as_deref().ok().filter(|_| limits_ports),
        entry,
        unusable: find_unusable(refused, managed::find_fault(gateway, class), class),
        is_held,
    };
    let listeners = listener::judge_all(view, &ListenerOwner::of_gateway(gateway), &surroundings);
    let sets = listener_sets::judge_all(view, gateway, refused, &surroundings);
    let hiding_service = find_hiding(service.as_deref().ok(), class);
    let addresses = find_addresses(view, gateway, service);
    let [accepted, mut programmed] = conditions(gateway, class, refused, &listeners, &sets, &addresses);
    add_remarks(view, gateway, class, &addresses, &mut programmed);
    let GatewayAccess { connection, hold } = GatewayAccess::decide(gateway, class, refused);
    let is_programmed = programmed.status == true.into();
    listener::report_kept(&listeners, &mut programmed);
    let (verdicts, mut facts) = listeners.into_iter().map(|l| (l.verdict, l.facts)).unzip();
    let sets = (sets.into_iter()).map(|set| set.finish(key, is_programmed, &mut facts));
    let (client_certificate, of_tls) = judge_tls(view, gateway, refused.is_some());
    let mut answer = GatewayAnswer {
        accepted: accepted.message.clone(),
        verdict: GatewayVerdict {
            demands_certificates: client_certificates::has_strict_port(gateway),
            conditions: [vec![accepted, programmed], of_tls].concat(),
            addresses: addresses.unwrap_or_default(),
            keeps_addresses: is_held && own_plane.is_none(),
            may_stay_accepted: is_held && class.keeps_accepted,
            listeners: verdicts,
            notices: list_notices(class, entry, plane.as_ref(), own),
            ports: PortDemand::None,
            shared: SharedDemand::None,
            memory: None,
            listener_sets: sets.collect(),
            demand: managed::find_demand(view, gateway, class, own, refused.is_some(), &facts),
        },
        facts: GatewayFacts {
            key: key.clone(),
            site: connection.as_deref().ok().map(claims::site),
            connection,
            hold,
            keeps_accepted: class.keeps_accepted,
            tags: plane.and_then(|plane| plane.tags).unwrap_or_default().1.into(),
            observation: managed::find_observation(class, own),
            address_source: class.address_source,
            hiding_service,
            abilities: class.abilities,
            has_own_ports: own_plane.is_some() || entry.is_some_and(|entry| !entry.ports.is_empty()),
            bounds_uploads: managed::bounds_uploads(class, own),
            allows_pause: gateway.allows_pause,
            requires_authentication: gateway.requires_authentication,
            allows_acme: gateway.allows_acme,
            allows_anonymous: gateway.allows_anonymous,
            allows_logins: gateway.allows_logins,
            stray_demand: find_stray_demand(own, class),
            client_certificate,
            listeners: facts,
        },
    };
    answer.verdict.ports = port_apis::take_ports(&mut answer.facts);
    answer
}

/// Behind a trusted proxy, the address of the connection does not matter.
fn find_hiding(service: Option<&Service>, class: &ClassFacts) -> Option<Key> {
    let hiding = service.filter(|one| one.hides_source && class.address_source.count_proxies().is_none());
    hiding.map(|one| one.key.clone())
}

/// Names an object around the Gateway that has the demand for authentication, where it has no effect.
fn find_stray_demand(own: Option<&OperatorContext>, class: &ClassFacts) -> Option<String> {
    own.filter(|own| own.has_stray_demand)
        .map(|own| format!("OperatorContext {}", own.key))
        .or_else(|| class.stray_demand.clone())
}

/// Adds the fault of a managed data plane to Programmed, and the settings that have no effect.
fn add_remarks(
    view: &View<'_>,
    gateway: &Gateway,
    class: &ClassFacts,
    found: &Addresses,
    programmed: &mut Condition,
) {
    managed::report_fault(managed::find_fault(gateway, class), programmed);
    client_certificates::remark_on_connections(gateway, class, programmed);
    if !view.settings.extensions.has(Extension::StaticAddresses) {
        addresses::report_ignored(gateway, found.as_deref().unwrap_or_default(), programmed);
    }
}

fn list_notices(
    class: &ClassFacts,
    entry: Option<&PlaneEntry>,
    plane: Option<&Plane>,
    own: Option<&OperatorContext>,
) -> Vec<Notice> {
    // An entry of `spec.dataPlanes` gives the Gateway a data plane, even if no context has `spec.dataPlane`.
    let of_plane = notices(class, plane)
        .into_iter()
        .filter(|_| entry.is_none() || plane.is_some());
    of_plane.chain(warn_of_ignored_entries(class, own)).collect()
}

fn find_own_context<'a>(view: &View<'a>, gateway: &Gateway, class: &ClassFacts) -> OwnContext<'a> {
    let (field, namespace) = ("spec.infrastructure.parametersRef", &gateway.meta.key.namespace);
    let found = class::find_context(view, field, gateway.parameters.as_ref()?, namespace);
    Some(found.and_then(|own| managed::check_overrides(class, own)))
}

/// Returns the Gateway's certificate for backends, and the conditions about `spec.tls`.
fn judge_tls(
    view: &View<'_>,
    gateway: &Gateway,
    is_refused: bool,
) -> (Option<Arc<CertificateUse>>, Vec<Condition>) {
    if is_refused {
        return Default::default();
    }
    let reference = gateway.client_certificate.as_ref();
    let reference = reference.filter(|_| view.settings.extensions.has(Extension::BackendTls));
    let resolved = reference.map(|one| resolve_certificate(view, (Kind::Gateway, &gateway.meta.key), one));
    let locate = |(reason, why): &Fault| {
        let reason = if *reason == "RefNotPermitted" {
            *reason
        } else {
            "InvalidClientCertificateRef"
        };
        (reason, format!("spec.tls.backend.clientCertificateRef: {why}"))
    };
    let condition = resolved
        .as_ref()
        .map(|found| listener::report_fault("ResolvedRefs", found.as_ref().err().map(locate), String::new()));
    let conditions = condition
        .into_iter()
        .chain(client_certificates::report_mode(gateway));
    (resolved.and_then(Result::ok).map(Arc::new), conditions.collect())
}

/// Returns why no listener serves, as reason of Programmed and message.
fn find_unusable<'a>(
    refused: Option<&'a GatewayRefusal>,
    plane_fault: Option<&'a str>,
    class: &'a ClassFacts,
) -> Option<(&'static str, &'a str)> {
    match (refused, plane_fault, &class.connection) {
        (Some(refusal), _, _) => Some(("Invalid", &refusal.message)),
        (None, Some(why), _) => Some(("Pending", why)),
        (None, None, Err(Unusable::Environment(why) | Unusable::Unreadable(why))) => Some(("Pending", why)),
        (None, None, Ok(_)) => None,
    }
}

fn find_addresses(view: &View<'_>, gateway: &Gateway, service: Result<&Service, String>) -> Addresses {
    let service = service.map_err(|why| ("UnsupportedAddress", why))?;
    let offered = addresses::of_service(service, &view.settings.cluster_domain)?;
    match view.settings.extensions.has(Extension::StaticAddresses) {
        true => addresses::keep_requested(gateway, &service.key, offered),
        false => Ok(offered),
    }
}

/// Finds the Service that an entry of `spec.dataPlanes` names. That Service overrides the one of a Gateway's own context.
fn find_entry_service<'a>(
    view: &View<'a>,
    entry: Option<&PlaneEntry>,
) -> Option<Result<&'a Service, String>> {
    let PlaneEntry { origin, service, .. } = entry?;
    let service = service.as_ref()?;
    let missing = || format!("{origin}.serviceRef: Service {service} does not exist");
    Some(view.service(service).ok_or_else(missing))
}

fn warn_of_ignored_entries(class: &ClassFacts, own: Option<&OperatorContext>) -> Option<Notice> {
    let is_the_class_context = |own: &OperatorContext| class.context.as_ref() == Some(&own.key);
    let message = match (&class.context, own) {
        (Some(context), _) if class.ignores_entries => format!(
            "OperatorContext {context}: spec.dataPlanes is ignored; enable the extension {}",
            Extension::DataPlanes
        ),
        (_, Some(own)) if !own.entries.is_empty() && !is_the_class_context(own) => format!(
            "OperatorContext {}: spec.dataPlanes is ignored; set it in the OperatorContext of the GatewayClass",
            own.key
        ),
        _ => return None,
    };
    Some(Notice::warning("DataPlanesIgnored", message))
}

/// The Gateway's own context overrides that of the class, field by field.
fn merge(class: Option<&Plane>, own: Option<Plane>) -> Option<Plane> {
    match (class, own) {
        (class, None) => class.cloned(),
        (None, own) => own,
        (Some(class), Some(own)) => Some(Plane {
            context: own.context,
            service: own.service.or_else(|| class.service.clone()),
            tags: own.tags.or_else(|| class.tags.clone()),
        }),
    }
}

/// Finds the Service of the data plane, or explains why no address is known.
fn find_service<'a>(
    view: &View<'a>,
    gateway: &Gateway,
    class: &ClassFacts,
    plane: Option<&Plane>,
) -> Result<&'a Service, String> {
    let Some(plane) = plane else {
        let why = match &gateway.parameters {
            None => {
                "no address is known: set spec.infrastructure.parametersRef to an OperatorContext with \
                 spec.dataPlane.serviceRef"
            }
            Some(_) => "no address is known: set spec.dataPlane.serviceRef in the Gateway's OperatorContext",
        };
        return Err(why.to_owned());
    };
    let Some((context, service)) = &plane.service else {
        let default = class
            .plane
            .as_ref()
            .map_or("", |_| " or in that of the GatewayClass");
        return Err(format!(
            "no address is known: set spec.dataPlane.serviceRef in OperatorContext {}{default}",
            plane.context
        ));
    };
    view.service(service).ok_or_else(|| {
        format!("OperatorContext {context}: spec.dataPlane.serviceRef: Service {service} does not exist")
    })
}

fn conditions(
    gateway: &Gateway,
    class: &ClassFacts,
    refused: Option<&GatewayRefusal>,
    listeners: &[JudgedListener],
    sets: &[JudgedSet],
    addresses: &Addresses,
) -> [Condition; 2] {
    // The listeners of a ListenerSet keep serving while the Gateway's own are broken.
    let serving = listeners.iter().any(|l| l.facts.broken.is_none()) || sets.iter().any(JudgedSet::serves);
    let accepted = match refused {
        Some(refusal) => Condition::new("Accepted", false, refusal.reason, refusal.message.clone()),
        None => listener::summarise(listeners, serving),
    };
    let programmed = match (refused, serving, &class.connection, addresses.clone().err()) {
        (Some(refusal), _, _, _) => {
            let note = if refusal.is_hold() {
                "; meanwhile the APIs of its routes stay as they are, and a new Pod of Tyk stays unready unless it can copy them"
            } else {
                ""
            };
            Condition::new(
                "Programmed",
                false,
                "Invalid",
                format!("{}{note}", refusal.message),
            )
        }
        (None, false, _, _) => Condition::new("Programmed", false, "Invalid", "no listener is valid"),
        (None, true, _, Some((reason, why))) => Condition::new("Programmed", false, reason, why),
        (None, true, Err(Unusable::Environment(why) | Unusable::Unreadable(why)), None) => Condition::new(
            "Programmed",
            false,
            "Pending",
            format!("GatewayClass {}: {why}", gateway.class),
        ),
        (None, true, Ok(_), None) => Condition::new("Programmed", true, "Programmed", ""),
    };
    [accepted, programmed]
}

fn notices(class: &ClassFacts, plane: Option<&Plane>) -> Vec<Notice> {
    let Ok(connection) = &class.connection else {
        return Vec::new();
    };
    let tags = plane
        .and_then(|plane| plane.tags.as_ref())
        .filter(|(_, tags)| !tags.is_empty());
    let (reason, message) = match (plane, connection.mode, tags) {
        (None, _, _) => (
            "NoDataPlane",
            "there is no data-plane context: every Tyk Gateway that is not segmented loads the APIs of this \
             Gateway's routes; set spec.infrastructure.parametersRef to an OperatorContext with spec.dataPlane.tags"
                .to_owned(),
        ),
        (Some(plane), Mode::Dashboard, None) => (
            "NoGatewayTags",
            format!(
                "spec.dataPlane.tags is not set in OperatorContext {}: every Tyk Gateway that is not segmented loads \
                 the APIs of this Gateway's routes",
                plane.context
            ),
        ),
        (Some(_), Mode::OpenSource, Some((context, _))) => (
            "GatewayTagsIgnored",
            format!(
                "an open-source Tyk Gateway ignores tags: spec.dataPlane.tags of OperatorContext {context} separate \
                 nothing; remove them, and give a data plane of its own a GatewayClass of its own"
            ),
        ),
        _ => return Vec::new(),
    };
    vec![Notice::warning(reason, message)]
}
