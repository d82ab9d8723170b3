//! Builds the document of a port API. The caller supplies the text of each certificate, so no key passes through the model.

use serde_json::{Value, json};

use super::api::{EXTENSION, ID, OasApi, certificate_id, identity_of};
use crate::{
    objects::digest::hash_fields,
    verdict::{CertificateUse, GatewayPorts, PortApiPlan},
};

/// Returns the id of a port API. It does not depend on the protocol, so one write changes that.
pub fn identify_port(ports: &GatewayPorts, plan: &PortApiPlan) -> String {
    let key = format!("port {}", plan.number.unwrap_or_default());
    identity_of(&ports.gateway.to_port_owner(), &ports.gateway, None, &key)
}

/// The JSON pointer to a document's certificates, below the extension.
pub(crate) const CERTIFICATES: &str = "/server/customDomain/certificates";

/// Lists the certificates in the document of a port API.
pub(crate) fn list_embedded(document: &Value) -> impl Iterator<Item = &str> {
    let extension = document.get(EXTENSION);
    let list = extension.and_then(|found| found.pointer(CERTIFICATES)?.as_array());
    list.into_iter().flatten().filter_map(Value::as_str)
}

/// Builds a port API. `embed` returns a certificate with its key as PEM, or nothing to leave it out. It is called
/// only if the Gateway embeds those.
pub fn translate_port(
    ports: &GatewayPorts,
    plan: &PortApiPlan,
    embed: impl Fn(&CertificateUse) -> String,
) -> OasApi {
    let id = identify_port(ports, plan);
    let org = &ports.connection.org;
    // The pattern matches no path.
    let path = format!("/{{p{}:a^/}}", id.trim_start_matches(ID));
    let name_certificate = |used: &CertificateUse| match ports.is_embedded {
        true => embed(used),
        false => certificate_id(org, &used.certificate),
    };
    let named = plan.certificates.iter().map(name_certificate);
    let certificates: Vec<String> = named.filter(|text| !text.is_empty()).collect();
    let protocol = if plan.is_secure { "https" } else { "http" };
    // Without a domain, a leftover would switch off the demand for client certificates of the port's next Gateway.
    let secret = hash_fields([ports.connection.fingerprint.0.as_str(), "port"], 16);
    let is_hidden = plan.number.is_some() && plan.authorities.is_none();
    let name = if is_hidden {
        format!("{{h{secret}:a^}}")
    } else {
        String::new()
    };
    let domain = json!({"enabled": true, "name": name, "certificates": certificates});
    let mut server = json!({
        "listenPath": {"value": path, "strip": false},
        "port": plan.number,
        "protocol": plan.number.map(|_| protocol),
        "customDomain": (!certificates.is_empty()).then_some(domain),
        "clientCertificates": plan.authorities.as_deref().map(|all| json!({"enabled": true, "allowlist": all})),
    });
    let mut info = json!({
        "id": id, "name": id, "state": {"active": true}, "orgId": (!org.is_empty()).then_some(org),
    });
    for fields in [&mut server, &mut info]
        .into_iter()
        .filter_map(|part| part.as_object_mut())
    {
        fields.retain(|_, value| !value.is_null());
    }
    let document = json!({
        "openapi": "3.0.3", "info": {"title": id, "version": "1.0.0"}, "paths": {},
        EXTENSION: {"info": info, "server": server, "upstream": {"url": "http://127.0.0.1:1"}},
    });
    OasApi { id, document }
}
