//! The addresses of a Gateway: those of its data plane's Service, compared with `spec.addresses`. Routewright assigns none.

use std::net::IpAddr;

use reconcile_kit::Condition;

use crate::{
    model::common::messages,
    objects::{Gateway, Key, Service, core::IngressAddress, text::is_object_name},
};

/// The most addresses that status.addresses may hold.
const MAX_ADDRESSES: usize = 16;

/// Addresses as (type, value), or the reason and message for having none.
pub(in crate::model) type Addresses = Result<Vec<(&'static str, String)>, (&'static str, String)>;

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
pub(in crate::model) fn of_service(service: &Service, domain: &str) -> Addresses {
    let (written, none) = match service.type_.as_str() {
        "LoadBalancer" if service.is_dual_stack => (
            service.ingress.clone(),
            "the load balancer has no address yet; if it cannot serve both IP families, give the Service ipFamilyPolicy: \
             SingleStack, for a managed Gateway in spec.managed.service of the OperatorContext",
        ),
        "LoadBalancer" => (service.ingress.clone(), "the load balancer has no address yet"),
        "ExternalName" => {
            let name = service.external_name.clone().filter(|name| !name.is_empty());
            let name = name.map(IngressAddress::Hostname);
            (name.into_iter().collect(), "spec.externalName is empty")
        }
        _ => {
            let address = service.cluster_ip.as_deref().map(|ip| match ip {
                "None" => {
                    let (namespace, name) = (&service.key.namespace, &service.key.name);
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
        format!("it has nothing that is an address: {}", messages::list(written))
    };
    Err(("AddressNotAssigned", format!("Service {}: {why}", service.key)))
}

/// Adds the requested addresses that are unavailable to Programmed, the condition that covers addresses.
pub(in crate::model) fn report_ignored(
    gateway: &Gateway,
    addresses: &[(&str, String)],
    programmed: &mut Condition,
) {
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
            "spec.addresses is ignored ({}): the address is that of the Service of the data plane; enable the extension \
             static-addresses to check it",
            messages::list(unmet)
        ));
    }
}

/// Explains why the type of a requested address is not supported.
pub(in crate::model) fn type_fault(gateway: &Gateway) -> Option<String> {
    let is_unknown = |(type_, _): &(String, String)| !matches!(type_.as_str(), "IPAddress" | "Hostname");
    let index = gateway.addresses.iter().position(is_unknown)?;
    Some(format!(
        "spec.addresses[{index}].type: is not supported; use IPAddress or Hostname"
    ))
}

/// Narrows the addresses of a Service to the requested ones. Fails if the Service lacks one of those.
pub(in crate::model) fn keep_requested(
    gateway: &Gateway,
    service: &Key,
    offered: Vec<(&'static str, String)>,
) -> Addresses {
    let satisfies = |(type_, value): &(&str, String), (wanted_type, wanted): &(String, String)| {
        let is_same = match (value.parse::<IpAddr>(), wanted.parse::<IpAddr>()) {
            (Ok(one), Ok(other)) => one == other,
            _ => value.eq_ignore_ascii_case(wanted),
        };
        // Without a value any address of the type will do.
        type_ == wanted_type && (wanted.is_empty() || is_same)
    };
    for (index, wanted @ (type_, value)) in gateway.addresses.iter().enumerate() {
        if !offered.iter().any(|one| satisfies(one, wanted)) {
            let (reason, lacking) = match value.is_empty() {
                true => ("AddressNotAssigned", format!("address of type {type_}")),
                false => (
                    "AddressNotUsable",
                    format!("{type_} {}", messages::cut(value.clone(), 253)),
                ),
            };
            let message = format!(
                "spec.addresses[{index}]: Service {service} of the data plane has no {lacking}; give the Service this \
                 address, or request one that it has: {}",
                messages::list(offered.into_iter().map(|(_, value)| value))
            );
            return Err((reason, message));
        }
    }
    let requested = &gateway.addresses;
    let is_requested =
        |one: &_| requested.is_empty() || requested.iter().any(|wanted| satisfies(one, wanted));
    Ok(offered.into_iter().filter(is_requested).collect())
}
