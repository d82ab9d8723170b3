//! The names, ports and connection of a managed data plane: the Tyk that Routewright runs for one Gateway. The model and the
//! controller `tyk-managed` both derive them from the Gateway's name, so neither trusts an object that a tenant can edit.

use std::ops::RangeInclusive;

use serde_json::{Value, json};

use crate::{
    objects::{Fingerprint, Key, digest::hash_fields},
    verdict::{Connection, FleetSettings, Mode},
};

/// The flag that enables managed data planes.
pub const FEATURE: &str = "enable-tyk-managed";

/// The ports of a Pod that no listener may have. They lie above Linux's ephemeral ports.
const RESERVED_PORTS: RangeInclusive<u16> = 62000..=63099;
/// Tyk's `listen_port`. It serves only the readiness marker.
pub const MAIN_PORT: u16 = 63080;
/// Tyk's `control_api_port`.
pub const CONTROL_PORT: u16 = 63096;
/// The port of Tyk's requests to itself.
pub const HOP_PORT: u16 = 63099;

/// The key of the generated Secret that holds the credential of Tyk's API.
pub(crate) const AUTH_KEY: &str = "TYK_AUTH";

/// The longest Gateway name that leaves room for `-tyk-control` in the name of a Service.
const MAX_PLAIN_NAME: usize = 51;

/// Returns the name of a Gateway's Deployment, Service, Secret and OperatorContext. Other objects add a suffix.
pub fn name_objects(gateway: &Key) -> Key {
    let name = gateway.name.as_str();
    let fits = name.len() <= MAX_PLAIN_NAME
        && name.starts_with(|c: char| c.is_ascii_lowercase())
        && !name.contains('.');
    if fits {
        return Key::new(&gateway.namespace, format!("{name}-tyk"));
    }
    let start: String = name.replace('.', "-").chars().take(32).collect();
    // The end differs from that of a plain name, so no Gateway can take the objects of another.
    Key::new(
        &gateway.namespace,
        format!("gw-{start}-tyk-{}", hash_fields([name], 5)),
    )
}

/// Whether [`name_objects`] can give this name.
pub(crate) fn is_generated_name(name: &str) -> bool {
    name.ends_with("-tyk") || (name.starts_with("gw-") && name.contains("-tyk-"))
}

/// Returns the name of the Service of Tyk's API.
pub(crate) fn name_control_service(objects: &Key) -> String {
    format!("{}-control", objects.name)
}

/// Returns the port that Tyk opens for a listener. It depends on no other listener, so a new one moves no API.
pub(crate) fn map_port(listener: u16) -> Result<u16, String> {
    let (first, last) = RESERVED_PORTS.into_inner();
    match listener {
        // Tyk runs without the right to open these.
        ..1024 => Ok(first + listener),
        _ if RESERVED_PORTS.contains(&listener) => Err(format!(
            "a managed data plane keeps the ports {first} to {last} for itself; choose another port"
        )),
        _ => Ok(listener),
    }
}

fn build_url(objects: &Key) -> String {
    let service = name_control_service(objects);
    format!("http://{service}.{}.svc:{CONTROL_PORT}", objects.namespace)
}

/// Returns the spec of the OperatorContext that leads to a data plane.
pub(crate) fn build_context_spec(objects: &Key, runs_scripts: bool) -> Value {
    json!({
        "env": {"mode": "ce", "url": build_url(objects)},
        "secretRef": {"name": objects.name},
        "dataPlane": {"serviceRef": {"name": objects.name}},
        "gateway": {
            "rawHeaderNames": true, "websockets": true, "javascript": runs_scripts, "readinessMarker": true,
            "hopPort": HOP_PORT, "reservedPorts": [MAIN_PORT, CONTROL_PORT],
        },
    })
}

/// Returns the Tyk that a generated context of this name leads to. The connection has no credential: it serves only to
/// compare Tyks.
pub(crate) fn locate_tyk(context: &Key) -> Connection {
    Connection {
        url: build_url(context),
        org: String::new(),
        mode: Mode::OpenSource,
        context: context.clone(),
        fingerprint: Fingerprint(String::new()),
        fleet: FleetSettings::default(),
    }
}

/// Whether a connection leads to the data plane of its own context.
pub(crate) fn is_managed(connection: &Connection) -> bool {
    let own = locate_tyk(&connection.context);
    (connection.mode, &connection.url, &connection.org) == (own.mode, &own.url, &own.org)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::objects::text::is_label;

    #[test]
    fn every_gateway_name_gives_its_own_valid_service_names() {
        let long = "a".repeat(253);
        let names = ["public", "1st", "a.b", "a-b", &long[..51], &long[..52], &long];
        let objects = names.map(|name| name_objects(&Key::new("web", name)));
        assert_eq!(objects[0].name, "public-tyk");
        assert_eq!(BTreeSet::from(objects.clone()).len(), names.len());
        assert!(objects.iter().all(|key| is_generated_name(&key.name)));
        for service in objects.iter().map(name_control_service) {
            assert!(is_label(&service), "{service}");
            assert!(service.starts_with(char::is_alphabetic), "{service}");
        }
    }

    #[test]
    fn no_two_listener_ports_share_a_port_of_tyk() {
        let mapped: Vec<u16> = (1..=u16::MAX).filter_map(|port| map_port(port).ok()).collect();
        let distinct: BTreeSet<u16> = mapped.iter().copied().collect();
        assert_eq!(distinct.len(), mapped.len());
        assert_eq!(distinct.first(), Some(&1024));
        assert!(distinct.is_disjoint(&[MAIN_PORT, CONTROL_PORT, HOP_PORT].into()));
        assert_eq!((map_port(443), map_port(8080)), (Ok(62443), Ok(8080)));
    }
}
