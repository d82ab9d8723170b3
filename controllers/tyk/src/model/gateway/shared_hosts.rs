//! Gateways of one data plane whose listeners are meant for one host. Tyk knows no Gateways: a route through either may
//! serve any path of the host that no other route has.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    installation::extension::{Extension, Extensions},
    model::{
        common::{hostname, messages},
        engine::facts::GatewayFacts,
    },
    objects::{Key, class::GATEWAY_NAMESPACES},
    verdict::{Mode, share_data_plane},
};

/// How many pairs of one hostname are looked for: enough for a message.
const SHOWN: usize = 4;

/// Finds the Gateways of a site that share hosts with another Gateway, with a message for each. Two listeners without
/// hostname are no news: nothing in their specs claims a host.
pub(in crate::model) fn find_shared_hosts(
    gateways: &[&GatewayFacts],
    extensions: Extensions,
) -> BTreeMap<Key, String> {
    let mut ports: BTreeMap<Option<u16>, PortHosts<'_>> = BTreeMap::new();
    for gateway in gateways {
        let listeners = gateway.claiming_listeners().filter(|(_, listener)| {
            !listener.has_bad_hostname && (listener.tyk_port.is_some() || !gateway.has_own_ports)
        });
        let hosts: BTreeSet<_> = listeners
            .map(|(_, listener)| (listener.tyk_port, listener.hostname.as_deref()))
            .collect();
        for (port, host) in hosts {
            let of_port = ports.entry(port).or_default();
            match host {
                Some(name) => of_port.named.entry(name).or_default().push(gateway),
                None => of_port.open.push(gateway),
            }
        }
    }
    let ports_remedy = match extensions.has(Extension::DataPlanes) {
        true => " ports of their own (spec.dataPlanes of the class's OperatorContext) or",
        false => "",
    };
    let mut found = SharedHosts::new();
    ports.values().for_each(|hosts| find_on_port(hosts, &mut found));
    found
        .into_iter()
        .map(|(key, pairs)| {
            let pairs = pairs.into_iter().map(|(name, other)| format!("{name} with Gateway {other}"));
            let message = format!(
                "hosts are shared with other Gateways of the data plane, whose routes may serve paths of them: {}; give the \
                 Gateways{ports_remedy} tags of their own (Dashboard), or name the namespaces whose Gateways the GatewayClass allows in its \
                 annotation {GATEWAY_NAMESPACES}",
                messages::list(pairs)
            );
            (key.clone(), message)
        })
        .collect()
}

/// The Gateways that have listeners on one port of Tyk.
#[derive(Default)]
struct PortHosts<'a> {
    named: BTreeMap<&'a str, Vec<&'a GatewayFacts>>,
    /// The Gateways with a listener without hostname.
    open: Vec<&'a GatewayFacts>,
}

/// Pairs of a hostname and the other Gateway, by Gateway.
type SharedHosts<'a> = BTreeMap<&'a Key, BTreeSet<(&'a str, &'a Key)>>;

fn find_on_port<'a>(PortHosts { named, open }: &PortHosts<'a>, found: &mut SharedHosts<'a>) {
    for (name, owners) in named {
        let covering: Vec<&Vec<&GatewayFacts>> = hostname::covering_wildcards(name)
            .iter()
            .filter_map(|wild| named.get(wild.as_str()))
            .collect();
        for owner in owners {
            let others = owners
                .iter()
                .chain(open)
                .chain(covering.iter().flat_map(|others| *others));
            let others = others.filter(|other| other.key != owner.key && shares_data_plane(owner, other));
            for other in others.take(SHOWN) {
                found.entry(&owner.key).or_default().insert((*name, &other.key));
                let theirs = found.entry(&other.key).or_default();
                if theirs.len() <= SHOWN {
                    theirs.insert((*name, &owner.key));
                }
            }
        }
    }
}

fn shares_data_plane(one: &GatewayFacts, other: &GatewayFacts) -> bool {
    let open_source = |gateway: &GatewayFacts| {
        let connection = gateway.connection.as_ref();
        connection.is_ok_and(|connection| connection.mode == Mode::OpenSource)
    };
    open_source(one) || open_source(other) || share_data_plane(&one.tags, &other.tags)
}
