//! Port APIs: an open-source gateway has one for each port of its own that a valid listener uses, and no other.

use std::collections::BTreeSet;

use super::{
    super::{
        Judgement,
        snapshot::{World, at},
    },
    Installation, Tri,
    claims::{Claims, Held, list_documents},
    platform::{Gateway, Platform},
};

fn read_port(held: &Held<'_>) -> Option<i64> {
    at(held.document, "/x-tyk-api-gateway/server/port").as_i64()
}

fn is_of(held: &Held<'_>, gateway: &Gateway<'_>) -> bool {
    held.find_gateway() == Some(gateway.object.name())
        && held
            .owner
            .as_ref()
            .is_some_and(|owner| owner.namespace == gateway.object.namespace())
}

/// Lists the ports of the listeners that are valid, or with `Tri::Maybe` of those that may be.
fn list_ports(gateway: &Gateway<'_>, least: Tri) -> BTreeSet<i64> {
    let listeners = gateway.listeners.iter();
    let valid = listeners.filter(|one| one.valid == Tri::Yes || one.valid == least);
    valid.filter_map(|one| one.tyk_port).collect()
}

pub(super) fn judge(
    world: &World<'_>,
    installation: &Installation<'_>,
    platform: &Platform<'_>,
    claims: &Claims,
    judgement: &mut Judgement,
) {
    let mut held = list_documents(world, installation);
    held.retain(|one| {
        one.find_gateway().is_some() && platform.leads_to(&one.url) && claims.answers(&one.url)
    });
    for one in &held {
        let subject = format!("port API {:?} of {:?} at {}", read_port(one), one.owner, one.url);
        judgement.check(
            "tyk.port.silent",
            &subject,
            one.path.ends_with(":a^/}"),
            "no path",
            &one.path,
        );
        let is_wanted = |gateway: &Gateway<'_>| match &gateway.connection {
            Some(connection) if gateway.open.is_none() => {
                connection.url == one.url
                    && read_port(one).is_some_and(|port| list_ports(gateway, Tri::Maybe).contains(&port))
            }
            // The APIs stay while the connection cannot be read.
            _ => true,
        };
        let mut owners = platform.gateways.iter().filter(|gateway| is_of(one, gateway));
        judgement.check("tyk.port.leftover", &subject, owners.any(is_wanted), "none", "it");
    }
    for gateway in platform.gateways.iter().filter(|gateway| gateway.open.is_none()) {
        let connection = gateway.connection.as_ref();
        let Some(connection) = connection.filter(|one| one.is_open_source && claims.answers(&one.url)) else {
            continue;
        };
        let own = held
            .iter()
            .filter(|one| is_of(one, gateway) && one.url == connection.url);
        let found: BTreeSet<i64> = own.filter_map(read_port).collect();
        let wanted = list_ports(gateway, Tri::Yes);
        let is_open = wanted.is_subset(&found);
        judgement.check(
            "tyk.port",
            gateway.object,
            is_open,
            format!("{wanted:?}"),
            format!("{found:?}"),
        );
    }
}
