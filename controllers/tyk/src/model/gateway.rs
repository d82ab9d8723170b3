//! Gateway: contexts, data plane, addresses, the conditions that sum up its listeners.

use std::{net::IpAddr, sync::Arc};

use reconcile_kit::Condition;

use super::{
    claims, class,
    facts::{Abilities, ClassFacts, GatewayAnswer, GatewayFacts, Plane, Unusable},
    listener::{self, JudgedListener},
    text,
    view::View,
};
use crate::{
    objects::{Gateway, Key, Service, class::GATEWAY_NAMESPACES, core::IngressAddress, text::is_object_name},
    verdict::{GatewayVerdict, Mode, Notice},
};

/// The most addresses that status.addresses may hold.
const MAX_ADDRESSES: usize = 16;

/// Computes the verdict (without route counts) and facts of one of our Gateways.
pub(super) fn evaluate(view: &View<'_>, gateway: &Gateway, class: &ClassFacts) -> GatewayAnswer {
    let key = &gateway.meta.key;
    let own = gateway.parameters.as_ref().map(|parameters| {
        class::find_context(
            view,
            "spec.infrastructure.parametersRef",
            parameters,
            &key.namespace,
        )
    });
    let forbidden = check_namespace(gateway, class).err();
    let refused = if let Some(why) = &forbidden {
        Some(("Invalid", why.clone()))
    } else if let Err(Unusable::Unreadable(why)) = &class.connection {
        Some(("Invalid", format!("GatewayClass {}: {why}", gateway.class)))
    } else if let Some(Err(why)) = &own {
        Some(("InvalidParameters", why.clone()))
    } else if !gateway.problems.is_empty() {
        let problems = text::list(gateway.problems.iter().map(ToString::to_string));
        Some(("Invalid", problems))
    } else {
        None
    };
    let plane = merge(class.plane.as_ref(), own.and_then(Result::ok).and_then(Plane::of));
    let service = find_service(view, gateway, class, plane.as_ref());
    let unusable = match (&refused, &class.connection) {
        (Some((_, why)), _) => Some(("Invalid", why.as_str())),
        (None, Err(Unusable::Environment(why) | Unusable::Unreadable(why))) => {
            Some(("Pending", why.as_str()))
        }
        (None, Ok(_)) => None,
    };
    let listeners: Vec<JudgedListener> = (0..gateway.listeners.len())
        .filter_map(|index| listener::judge(view, gateway, index, service.as_deref().ok(), unusable))
        .collect();
    let addresses = service
        .map_err(|why| ("UnsupportedAddress", why))
        .and_then(|service| addresses(service, &view.settings.cluster_domain));
    let [accepted, mut programmed] = conditions(gateway, class, refused.as_ref(), &listeners, &addresses);
    let addresses = addresses.unwrap_or_default();
    report_ignored_addresses(gateway, &addresses, &mut programmed);
    let of_class = |why: &str| format!("GatewayClass {}: {why}", gateway.class);
    let connection = match (forbidden, &class.connection, refused) {
        (Some(why), _, _) | (None, Ok(_), Some((_, why))) => Err(Unusable::Unreadable(why)),
        (None, Err(Unusable::Unreadable(why)), _) => Err(Unusable::Unreadable(of_class(why))),
        (None, Err(Unusable::Environment(why)), _) => Err(Unusable::Environment(of_class(why))),
        (None, Ok(connection), None) => Ok(Arc::clone(connection)),
    };
    let (verdicts, facts) = listeners.into_iter().map(|l| (l.verdict, l.facts)).unzip();
    GatewayAnswer {
        accepted: accepted.message.clone(),
        verdict: GatewayVerdict {
            conditions: vec![accepted, programmed],
            addresses,
            listeners: verdicts,
            notices: notices(class, plane.as_ref()),
        },
        facts: GatewayFacts {
            key: key.clone(),
            site: connection.as_deref().ok().map(claims::site),
            connection,
            tags: plane.and_then(|plane| plane.tags).unwrap_or_default().1.into(),
            abilities: Abilities::default(),
            listeners: facts,
        },
    }
}

fn check_namespace(gateway: &Gateway, class: &ClassFacts) -> Result<(), String> {
    let namespace = &gateway.meta.key.namespace;
    match &class.namespaces {
        Some(allowed) if !allowed.contains(namespace) => Err(format!(
            "GatewayClass {} allows no Gateways of namespace {namespace}: the namespaces that it allows are in its \
             annotation {GATEWAY_NAMESPACES}",
            gateway.class
        )),
        _ => Ok(()),
    }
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

/// Addresses as (type, value), or the reason and message for having none.
type Addresses = Result<Vec<(&'static str, String)>, (&'static str, String)>;

/// Converts an address for status.addresses, where one invalid entry would fail the whole write. A Service allows more: a
/// trailing dot in a name, leading zeros in numbers.
fn to_status_address(address: &IngressAddress) -> Option<(&'static str, String)> {
    match address {
        IngressAddress::Ip(ip) => ip.parse::<IpAddr>().ok().map(|_| ("IPAddress", ip.clone())),
        IngressAddress::Hostname(name) => {
            let name = name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase();
            is_object_name(&name).then_some(("Hostname", name))
        }
    }
}

/// Derives status.addresses from the Service.
fn addresses(service: &Service, domain: &str) -> Addresses {
    let (written, none) = match service.type_.as_str() {
        "LoadBalancer" => (service.ingress.clone(), "the load balancer has no address yet"),
        "ExternalName" => {
            let name = service.external_name.clone().filter(|name| !name.is_empty());
            let name = name.map(IngressAddress::Hostname);
            (name.into_iter().collect(), "spec.externalName is empty")
        }
        _ => {
            let address = service.cluster_ip.as_deref().map(|ip| match ip {
                "None" => {
                    let Key { namespace, name } = &service.key;
                    IngressAddress::Hostname(format!("{name}.{namespace}.svc.{domain}"))
                }
                ip => IngressAddress::Ip(ip.to_owned()),
            });
            (address.into_iter().collect(), "it has no cluster IP yet")
        }
    };
    let found: Vec<_> = written
        .iter()
        .filter_map(to_status_address)
        .take(MAX_ADDRESSES)
        .collect();
    if !found.is_empty() {
        return Ok(found);
    }
    let why = if written.is_empty() {
        none.to_owned()
    } else {
        let written = written.into_iter().map(|address| match address {
            IngressAddress::Ip(text) | IngressAddress::Hostname(text) => text,
        });
        format!("it has nothing that is an address: {}", text::list(written))
    };
    Err(("AddressNotAssigned", format!("Service {}: {why}", service.key)))
}

fn conditions(
    gateway: &Gateway,
    class: &ClassFacts,
    refused: Option<&(&'static str, String)>,
    listeners: &[JudgedListener],
    addresses: &Addresses,
) -> [Condition; 2] {
    let broken: Vec<String> = listeners
        .iter()
        .filter(|l| !l.clean)
        .map(|l| {
            let why = l
                .verdict
                .conditions
                .iter()
                .find(|c| c.status == reconcile_kit::ConditionStatus::False && c.type_ != "Programmed");
            format!("{}: {}", l.verdict.name, why.map_or("", |c| c.reason))
        })
        .collect();
    let serving = listeners.iter().any(|l| l.facts.broken.is_none());
    let accepted = match refused {
        Some((reason, why)) => Condition::new("Accepted", false, reason, why.clone()),
        None if !serving => Condition::new(
            "Accepted",
            false,
            "ListenersNotValid",
            if broken.is_empty() {
                "spec.listeners: no listener".to_owned()
            } else {
                format!("no listener is valid: {}", text::list(broken))
            },
        ),
        None if !broken.is_empty() => Condition::new(
            "Accepted",
            true,
            "ListenersNotValid",
            format!("some listeners are not valid: {}", text::list(broken)),
        ),
        None => Condition::new("Accepted", true, "Accepted", ""),
    };
    let programmed = match (refused, serving, &class.connection, addresses.clone().err()) {
        (Some((_, why)), _, _, _) => Condition::new("Programmed", false, "Invalid", why.clone()),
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

/// Adds the requested addresses that are unavailable to Programmed, the condition that covers addresses.
fn report_ignored_addresses(gateway: &Gateway, addresses: &[(&str, String)], programmed: &mut Condition) {
    let unmet: Vec<String> = gateway
        .addresses
        .iter()
        .filter(|(type_, value)| {
            // Without a value any address of the type will do.
            let had = |(of, have): &(_, String)| have == value || (value.is_empty() && of == type_);
            !addresses.iter().any(had)
        })
        .map(|(type_, value)| {
            if value.is_empty() {
                format!("any {type_}")
            } else {
                value.clone()
            }
        })
        .collect();
    if !unmet.is_empty() {
        if !programmed.message.is_empty() {
            programmed.message.push_str("; ");
        }
        programmed.message.push_str(&format!(
            "spec.addresses is ignored ({}): the address is that of the Service of the data plane",
            text::list(unmet)
        ));
    }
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
