//! Plans the port APIs of a Gateway. A port API takes no request: it keeps its port of Tyk open, and holds the certificates
//! of the port's listeners. "Port APIs" in docs/src/design.md has the reasons.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use indexmap::IndexSet;

use crate::{
    model::engine::facts::{GatewayFacts, ListenerFacts, Unusable},
    verdict::{CertificateUse, GatewayPorts, Mode, PortApiPlan, PortDemand},
};

/// The rank of a certificate that does not fit the hostname of the Gateway's own listener.
const UNFIT: u8 = 1;

/// Decides the port APIs. If those embed the certificates, takes the certificates out of the facts that routes read.
pub(in crate::model) fn take_ports(gateway: &mut GatewayFacts) -> PortDemand {
    let connection = match &gateway.connection {
        Ok(connection) if connection.mode == Mode::OpenSource => Arc::clone(connection),
        Err(Unusable::Environment(_)) => return PortDemand::Keep,
        _ => return PortDemand::None,
    };
    let is_embedded = gateway.abilities.embeds_certificates;
    let needs_main_port = is_embedded || gateway.abilities.has_no_default_certificate;
    let mut by_port = BTreeMap::<_, Vec<_>>::new();
    for listener in gateway.listeners.iter().filter(|one| one.broken.is_none()) {
        if listener.tyk_port.is_some() || (listener.secure && needs_main_port) {
            by_port.entry(listener.tyk_port).or_default().push(listener);
        }
    }
    let plans: Vec<PortApiPlan> = by_port
        .into_iter()
        .map(|(number, listeners)| PortApiPlan {
            number,
            is_secure: listeners.iter().any(|one| one.secure),
            certificates: order_certificates(&listeners),
            authorities: listeners.iter().find_map(|one| one.authorities.clone()),
        })
        .collect();
    if is_embedded {
        let listeners = gateway.listeners.iter_mut();
        listeners.for_each(|listener| listener.certificates.clear());
    }
    if plans.is_empty() {
        return PortDemand::None;
    }
    PortDemand::Serve(Arc::new(GatewayPorts {
        gateway: gateway.key.clone(),
        connection,
        is_embedded,
        plans,
    }))
}

/// Tyk serves the first certificate for unknown names, and the last of several for one name. So the Gateway's catch-all
/// listener comes first, and no ListenerSet comes after an older one or after a hostname of the Gateway.
fn order_certificates(listeners: &[&ListenerFacts]) -> Vec<CertificateUse> {
    let mut ranked = Vec::new();
    for (index, listener) in listeners.iter().enumerate() {
        for used in &listener.certificates {
            let fits = listener
                .hostname
                .as_deref()
                .map(|host| used.certificate.is_for(host));
            let rank = match (&listener.set, fits) {
                (None, None) => 0,
                (None, Some(false)) => UNFIT,
                // It could serve only the hosts of other tenants.
                (Some(_), Some(false)) => continue,
                (Some(_), _) => 2,
                (None, Some(true)) => 3,
            };
            ranked.push(((rank, Reverse(index)), used));
        }
    }
    // Such a certificate is better than none, but must not take a name from one that fits.
    if ranked.iter().any(|((rank, _), _)| *rank != UNFIT) {
        ranked.retain(|((rank, _), _)| *rank != UNFIT);
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    let mut all = ranked.into_iter().map(|(_, used)| used);
    let first = all.next();
    let last_uses: IndexSet<&CertificateUse> = all.rev().collect();
    first
        .into_iter()
        .chain(last_uses.into_iter().rev())
        .cloned()
        .collect()
}
