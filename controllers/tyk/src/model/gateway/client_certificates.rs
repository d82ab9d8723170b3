//! `spec.tls.frontend` of a Gateway: the CAs of a listener's clients, and whether its port of Tyk can demand certificates.
//!
//! Tyk decides for a whole port, and any ordinary API on it switches the demand off. A listener that cannot be sure of its
//! port therefore serves nothing. "Client certificates" in docs/src/design.md has the reasons.

use std::{collections::BTreeSet, sync::Arc};

use reconcile_kit::Condition;

use super::{
    data_planes::{find_tyk_port, share_tls_settings},
    reference_grants,
};
use crate::{
    installation::extension::Extension,
    model::{
        common::messages,
        engine::{
            facts::{ClassFacts, Fault, PlaneEntry},
            view::View,
        },
    },
    objects::{
        Gateway, Key, Kind,
        gateway::Listener,
        gateway_tls::{CertificateRef, ClientValidation},
    },
    phrases::CLIENT_CERTIFICATES,
};

/// The condition of a Gateway that lets clients pass without a valid certificate.
pub const INSECURE_MODE: &str = "InsecureFrontendValidationMode";

/// The most bytes of CAs for one port. Each route on the port has a copy.
const MAX_BYTES: usize = 64 << 10;

/// The result for one listener. The default lets every client connect.
#[derive(Default)]
pub(in crate::model) struct ClientCheck {
    /// See [`crate::model::engine::facts::ListenerFacts::authorities`].
    pub(in crate::model) authorities: Option<Arc<[String]>>,
    /// Clients are asked for a certificate, and pass without one.
    pub(in crate::model) is_asked: bool,
    pub(in crate::model) unresolved: Option<Fault>,
    pub(in crate::model) refused: Option<Fault>,
}

/// Explains why the whole Gateway is refused.
pub(in crate::model) fn check_gateway(view: &View<'_>, gateway: &Gateway) -> Option<String> {
    let problems = &gateway.frontend.as_ref()?.problems;
    if !view.settings.extensions.has(Extension::ClientCertificates) {
        let why = "client certificates are not verified; remove the field (or enable the extension client-certificates)";
        return Some(format!("spec.tls.frontend: {why}"));
    }
    (!problems.is_empty()).then(|| messages::list(problems.iter().map(ToString::to_string)))
}

/// Returns the condition [`INSECURE_MODE`], which exists only while it is True.
pub(in crate::model) fn report_mode(gateway: &Gateway) -> Option<Condition> {
    let message = "spec.tls.frontend: with AllowInsecureFallback, every client may connect";
    let is_insecure = gateway.frontend.as_ref()?.has_mode(true);
    is_insecure.then(|| Condition::new(INSECURE_MODE, true, "ConfigurationChanged", message))
}

/// Says in Programmed that Tyk checks only handshakes. A managed data plane replaces its Pods instead.
pub(in crate::model) fn remark_on_connections(
    gateway: &Gateway,
    class: &ClassFacts,
    programmed: &mut Condition,
) {
    if has_strict_port(gateway) && class.managed.is_none() && programmed.status == true.into() {
        programmed.message =
            "spec.tls.frontend applies to new connections; restart Tyk once to end older ones".to_owned();
    }
}

pub(in crate::model) fn has_strict_port(gateway: &Gateway) -> bool {
    gateway
        .frontend
        .as_ref()
        .is_some_and(|frontend| frontend.has_mode(false))
}

fn find_validation<'a>(gateway: &'a Gateway, listener: &Listener) -> Option<&'a ClientValidation> {
    let frontend = gateway
        .frontend
        .as_ref()
        .filter(|_| listener.protocol == "HTTPS")?;
    frontend.find_validation(listener.port)
}

fn is_strict(gateway: &Gateway, listener: &Listener) -> bool {
    find_validation(gateway, listener).is_some_and(|validation| !validation.is_optional)
}

/// Judges a listener of the Gateway or of one of its ListenerSets. `others` are the listeners that it must not disturb.
pub(in crate::model) fn judge_clients<'a>(
    view: &View<'_>,
    (gateway, entry): (&Gateway, Option<&PlaneEntry>),
    listener: &Listener,
    others: impl Iterator<Item = &'a Listener>,
) -> ClientCheck {
    if gateway.frontend.is_none() || !view.settings.extensions.has(Extension::ClientCertificates) {
        return ClientCheck::default();
    }
    let mut check = ClientCheck::default();
    if let Some(validation) = find_validation(gateway, listener) {
        let authorities;
        (authorities, check.unresolved) = resolve_authorities(view, &gateway.meta.key, validation);
        if authorities.is_empty() {
            check.refused = Some((
                "NoValidCACertificate",
                format!("{}: no reference is valid", validation.path),
            ));
        }
        if validation.is_optional {
            // The clients of another Gateway on the port must not be asked.
            let port = entry.zip(find_tyk_port(entry, listener).ok().flatten());
            check.is_asked = port.is_some_and(|(entry, port)| !entry.exposed_ports.contains_key(&port));
        } else {
            check.authorities = Some(authorities);
            check.refused = check
                .refused
                .or_else(|| check_port(entry, listener).map(|why| ("PortUnavailable", why)));
        }
    }
    check.refused = check
        .refused
        .or_else(|| find_confusable(gateway, entry, listener, others));
    check
}

/// Explains why the port of a listener cannot demand certificates.
fn check_port(entry: Option<&PlaneEntry>, listener: &Listener) -> Option<String> {
    let why = match entry.zip(find_tyk_port(entry, listener).ok()?) {
        None => {
            "the listener has no port of its own in Tyk; give it one in spec.dataPlanes, or use a managed data plane"
        }
        Some((entry, _)) if !entry.class.abilities.has_no_default_certificate => {
            "Tyk may have a certificate of its own; remove it from Tyk's configuration, and set \
             spec.gateway.noDefaultCertificate in the OperatorContext of the GatewayClass"
        }
        Some((entry, port)) => entry.exposed_ports.get(&port)?,
    };
    Some(format!(
        "port {} cannot demand {CLIENT_CERTIFICATES}: {why}",
        listener.port
    ))
}

/// Finds an HTTPS listener whose TLS settings Tyk could take for this one's, if either demands certificates.
fn find_confusable<'a>(
    gateway: &Gateway,
    entry: Option<&PlaneEntry>,
    listener: &Listener,
    others: impl Iterator<Item = &'a Listener>,
) -> Option<Fault> {
    let locate = |one: &Listener| {
        find_tyk_port(entry, one)
            .ok()
            .flatten()
            .filter(|_| one.protocol == "HTTPS")
    };
    let own = locate(listener)?;
    let theirs = others
        .filter(|other| {
            other.port != listener.port && (is_strict(gateway, listener) || is_strict(gateway, other))
        })
        .filter_map(locate)
        .find(|theirs| share_tls_settings(own, *theirs))?;
    let message = format!(
        "Tyk confuses the TLS settings of its ports {own} and {theirs}, and one of them demands {CLIENT_CERTIFICATES}; choose \
         a port whose number does not end like the other"
    );
    Some(("PortUnavailable", message))
}

/// Returns the CAs of the valid references, and the faults of the others under the reason of the first.
fn resolve_authorities(
    view: &View<'_>,
    gateway: &Key,
    validation: &ClientValidation,
) -> (Arc<[String]>, Option<Fault>) {
    let (mut found, mut faults) = (BTreeSet::<&String>::new(), Vec::new());
    for (index, reference) in validation.authorities.iter().enumerate() {
        let has_room =
            |more: &[String]| found.iter().copied().chain(more).map(String::len).sum::<usize>() <= MAX_BYTES;
        let resolved = resolve_reference(view, gateway, reference).and_then(|more| match has_room(more) {
            true => Ok(more),
            false => Err((
                INVALID,
                format!("the CAs of a port may have {MAX_BYTES} bytes together; name fewer"),
            )),
        });
        match resolved {
            Ok(more) => found.extend(more),
            Err((reason, why)) => faults.push((reason, format!("{}[{index}]: {why}", validation.path))),
        }
    }
    let reason = faults.first().map(|(reason, _)| *reason);
    let fault = reason.map(|reason| (reason, messages::list(faults.into_iter().map(|(_, why)| why))));
    (found.into_iter().cloned().collect(), fault)
}

const INVALID: &str = "InvalidCACertificateRef";

fn resolve_reference<'a>(
    view: &View<'a>,
    gateway: &Key,
    reference: &CertificateRef,
) -> Result<&'a [String], Fault> {
    if !reference.group.is_empty() || reference.kind != "ConfigMap" {
        return Err((
            "InvalidCACertificateKind",
            "must refer to a ConfigMap of the core group".to_owned(),
        ));
    }
    let key = Key::new(
        reference.namespace.as_ref().unwrap_or(&gateway.namespace),
        &reference.name,
    );
    reference_grants::require_grant(view, ("Gateway", &gateway.namespace), ("", "ConfigMap", &key))?;
    let why = match view.config_map(&key).map(|found| &found.authorities) {
        Some(Some(Ok(authorities))) => return Ok(authorities),
        Some(Some(Err(why))) => format!("ConfigMap {key}: ca.crt {why}"),
        Some(None) => format!("ConfigMap {key} has no key ca.crt"),
        None => format!("ConfigMap {key} {}", view.absence(Kind::ConfigMap, &key)),
    };
    Err((INVALID, why))
}
