//! `spec.dataPlanes` and `spec.gateway` of a class's context: which Tyk and which of its ports serve a Gateway. A Gateway's own
//! context has no say here, because its author is a tenant.

use std::collections::BTreeMap;

use super::label_selector;
use crate::{
    Settings,
    data_plane::managed,
    installation::extension::Extension,
    model::{
        common::messages,
        engine::{
            facts::{Abilities, ClassFacts, PlaneEntry},
            view::View,
        },
    },
    objects::{
        Gateway, Key, OperatorContext,
        data_planes::{GatewaySettings, PortMapping},
        gateway::Listener,
    },
    verdict::{Connection, Mode},
};

/// The usual `listen_port` and `control_api_port` of a Tyk gateway.
const DEFAULT_RESERVED_PORTS: [u16; 2] = [8080, 9696];

fn protocol_name(secure: bool) -> &'static str {
    if secure { "HTTPS" } else { "HTTP" }
}

/// Explains why no API may name a port. An API that names Tyk's main port with another protocol closes that port for all APIs.
fn reserved_fault(port: u16, settings: &GatewaySettings, connection: Option<&Connection>) -> Option<String> {
    let reserved = settings
        .reserved_ports
        .as_deref()
        .unwrap_or(&DEFAULT_RESERVED_PORTS);
    if reserved.contains(&port) {
        return Some(format!(
            "{port} is Tyk's main or control port (spec.gateway.reservedPorts); choose another port"
        ));
    }
    let gateway = connection.filter(|connection| connection.mode == Mode::OpenSource);
    let control = gateway.and_then(|connection| reqwest::Url::parse(&connection.url).ok()?.port());
    (control == Some(port)).then(|| {
        format!("{port} is the port of Tyk's control API in the connection's url; choose another port")
    })
}

/// Returns the abilities that a context declares. Leaves out an unsafe hop port, and adds the reason to `faults`.
pub(in crate::model) fn read_abilities(
    settings: &Settings,
    context: &OperatorContext,
    connection: Option<&Connection>,
    faults: &mut Vec<String>,
) -> Abilities {
    let declared = &context.gateway;
    if !settings.extensions.has(Extension::Precedence) {
        return Abilities {
            has_no_default_certificate: declared.no_default_certificate,
            embeds_certificates: declared.embed_certificates,
            ..Abilities::default()
        };
    }
    let fault = declared
        .hop_port
        .and_then(|port| reserved_fault(port, declared, connection));
    let hop_port = declared.hop_port.filter(|_| fault.is_none());
    faults.extend(fault.map(|why| format!("OperatorContext {}: spec.gateway.hopPort: {why}", context.key)));
    Abilities {
        raw_header_names: declared.raw_header_names,
        hop_port,
        runs_scripts: declared.javascript,
        has_http2: declared.http2,
        has_no_default_certificate: declared.no_default_certificate,
        embeds_certificates: declared.embed_certificates,
    }
}

/// Whether a client can make one HTTPS port use the TLS settings of another. Tyk caches them under the server name followed by
/// the port, so `a1` on 8443 is `a` on 18443.
pub(in crate::model) fn share_tls_settings(one: u16, other: u16) -> bool {
    one.max(other).to_string().ends_with(&one.min(other).to_string())
}

/// The ports of each Tyk that earlier entries use. Tyk opens a port with one protocol, so the first entry decides.
#[derive(Default)]
pub(in crate::model) struct PortPlan {
    /// Whether the port is HTTPS and the entry that says so, by Tyk and port.
    opened: BTreeMap<(String, u16), (bool, usize)>,
    /// The Tyk, the port and the entry of every HTTPS mapping.
    secure: Vec<(String, u16, usize)>,
    /// The settings of every context that leads to a Tyk.
    settings: BTreeMap<String, Vec<GatewaySettings>>,
}

/// Names the Tyk of a context. While the connection cannot be read, the context's name must do.
fn name_tyk(context: &Key, facts: &ClassFacts) -> String {
    let connection = facts.connection.as_ref();
    connection.map_or_else(|_| context.to_string(), |connection| connection.digest())
}

impl PortPlan {
    /// Records the settings of a context, so that no entry for its Tyk takes a port that they exclude.
    pub(in crate::model) fn add_context(&mut self, context: &OperatorContext, facts: &ClassFacts) {
        let known = self.settings.entry(name_tyk(&context.key, facts)).or_default();
        if !known.contains(&context.gateway) {
            known.push(context.gateway.clone());
        }
    }

    /// Gives a port to entry `index`, or returns why Tyk must not open the port.
    pub(in crate::model) fn assign(
        &mut self,
        index: usize,
        mapping: PortMapping,
        (context, facts): (&Key, &ClassFacts),
    ) -> Option<String> {
        let (tyk, port) = (name_tyk(context, facts), mapping.target);
        for settings in self.settings.get(&tyk).into_iter().flatten() {
            if settings.hop_port == Some(port) {
                return Some(format!("{port} is spec.gateway.hopPort; choose another port"));
            }
            if let Some(why) = reserved_fault(port, settings, facts.connection.as_deref().ok()) {
                return Some(why);
            }
        }
        self.secure
            .extend(mapping.secure.then(|| (tyk.clone(), port, index)));
        let (secure, first) = *self.opened.entry((tyk, port)).or_insert((mapping.secure, index));
        (secure != mapping.secure).then(|| {
            format!(
                "{port} serves {} for spec.dataPlanes[{first}], and a port of Tyk has one protocol; choose another port",
                protocol_name(secure)
            )
        })
    }

    /// Returns [`PlaneEntry::exposed_ports`] of entry `index`, once all ports are assigned.
    pub(in crate::model) fn list_exposed(&self, index: usize, entry: &PlaneEntry) -> BTreeMap<u16, String> {
        let is_single = entry
            .selection
            .names
            .as_ref()
            .is_some_and(|names| names.len() == 1);
        let explain = |tyk: &String, port: u16| {
            if !is_single {
                return Some(format!("{}.gateways must name this Gateway alone", entry.origin));
            }
            let others = self
                .secure
                .iter()
                .filter(|(there, _, other)| there == tyk && *other != index);
            let settings = self.settings.get(tyk).into_iter().flatten();
            let reserved =
                settings.flat_map(|one| one.reserved_ports.as_deref().unwrap_or(&DEFAULT_RESERVED_PORTS));
            let mut taken = others.map(|(_, other, _)| other).chain(reserved);
            let other = taken.find(|other| share_tls_settings(port, **other))?;
            Some(format!(
                "{}: targetPort {port} shares its TLS settings with port {other}, which is used elsewhere; choose a port whose \
                 number does not end like another",
                entry.origin
            ))
        };
        let own = self.secure.iter().filter(|(.., other)| *other == index);
        own.filter_map(|(tyk, port, _)| Some((*port, explain(tyk, *port)?)))
            .collect()
    }
}

/// Returns the first entry that selects a Gateway.
pub(in crate::model) fn select<'a>(
    view: &View<'_>,
    gateway: &Gateway,
    class: &'a ClassFacts,
) -> Option<&'a PlaneEntry> {
    let key = &gateway.meta.key;
    class.entries.iter().find(|PlaneEntry { selection, .. }| {
        let (labels, namespace) = (selection.labels.as_ref(), selection.namespace_labels.as_ref());
        selection.names.as_ref().is_none_or(|names| names.contains(key))
            && labels.is_none_or(|wanted| label_selector::matches(wanted, &gateway.labels))
            && namespace.is_none_or(|wanted| label_selector::matches_namespace(view, wanted, &key.namespace))
    })
}

/// Returns the port that Tyk opens for a listener (`None` for the main port), or why the listener has none. An entry with
/// ports never falls back to the main port, which other Gateways share.
pub(in crate::model) fn find_tyk_port(
    entry: Option<&PlaneEntry>,
    listener: &Listener,
) -> Result<Option<u16>, String> {
    if entry.is_some_and(|entry| entry.class.managed.is_some()) {
        return managed::map_port(listener.port).map(Some);
    }
    let Some(PlaneEntry { origin, ports, .. }) = entry.filter(|entry| !entry.ports.is_empty()) else {
        return Ok(None);
    };
    let is_wanted = |PortMapping { port, secure, .. }: &PortMapping| {
        *port == listener.port && protocol_name(*secure) == listener.protocol
    };
    match ports.iter().find(|(mapping, _)| is_wanted(mapping)) {
        Some((mapping, None)) => Ok(Some(mapping.target)),
        Some((_, Some(why))) => Err(why.clone()),
        None => {
            let offered = ports
                .iter()
                .map(|(one, _)| format!("{} ({})", one.port, protocol_name(one.secure)));
            Err(format!(
                "port {} ({}) is not in {origin}.ports; it has: {}",
                listener.port,
                listener.protocol,
                messages::list(offered)
            ))
        }
    }
}
