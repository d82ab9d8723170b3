//! Turns a history with a fleet into one with GRPCRoutes, and with a listener that demands client certificates.

use std::sync::LazyLock;

use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use serde_json::{Value, json};

use super::steps::{GATEWAY_API, create};
use crate::{
    history::{Action, Target},
    random::Random,
};

/// The ports of Tyk behind the listeners `web` and `strict`.
pub(super) const OPEN_PORT: u64 = 9080;
pub(super) const STRICT_PORT: u64 = 9443;
/// Both routes of this name have the same hostname.
pub(super) const CONTESTED: &str = "r3";

/// The rest of a plain history is left out, because each route now has three APIs to play.
const MAX_PLAIN_STEPS: usize = 22;

/// The certificate and key of the listener, and of two CAs. Ed25519 signs without chance, so a seed stays one history.
static CERTIFICATES: LazyLock<[(String, String); 3]> = LazyLock::new(|| {
    let pkcs8_head = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
    [0, 1, 2].map(|number| {
        let key =
            KeyPair::try_from([&pkcs8_head[..], &[number; 32]].concat()).expect("any 32 bytes are a key");
        let mut params = CertificateParams::new(["*.example.com".to_owned()]).expect("the name is valid");
        if number > 0 {
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        }
        (
            params.self_signed(&key).expect("the key can sign").pem(),
            key.serialize_pem(),
        )
    })
});

fn build_object(api_version: &str, kind: &str, name: &str, mut fields: Value) -> Value {
    (fields["apiVersion"], fields["kind"]) = (json!(api_version), json!(kind));
    (fields["metadata"]["namespace"], fields["metadata"]["name"]) = (json!("tyk"), json!(name));
    fields
}

fn edit(kind: &str, name: &str, patch: Value) -> Action {
    Action::Edit {
        user: "user",
        target: Target::new(kind, "tyk", name),
        patch,
    }
}

fn delete(kind: &str, name: &str) -> Action {
    Action::Delete {
        user: "user",
        target: Target::new(kind, "tyk", name),
    }
}

/// Returns the edits that give the listener's certificate another key, and its own again.
pub(super) fn spoil_key() -> [Action; 2] {
    [1, 0].map(|number| {
        edit(
            "Secret",
            "edge",
            json!({"stringData": {"tls.key": CERTIFICATES[number].1}}),
        )
    })
}

fn draw_authority(random: &mut Random) -> Value {
    json!({"data": {"ca.crt": random.pick(&CERTIFICATES[1..]).0}})
}

fn draw_endpoints(random: &mut Random) -> Value {
    json!({"endpoints": [{"addresses": [format!("10.2.0.{}", random.between(1, 9))]}]})
}

fn draw_call_rules(random: &mut Random, name: &str) -> Value {
    let service = format!("{name}_{}", random.below(3));
    json!([{"matches": [{"method": {"service": service}}], "backendRefs": [{"name": "backend", "port": 80}]}])
}

fn draw_grpc_route(random: &mut Random, name: &str) -> Action {
    let host = format!(
        "{}{name}.example.com",
        if name == CONTESTED { "" } else { "rpc-" }
    );
    let spec = json!({"parentRefs": [{"name": "edge"}], "hostnames": [host], "rules": draw_call_rules(random, name)});
    create(build_object(
        GATEWAY_API,
        "GRPCRoute",
        name,
        json!({"spec": spec}),
    ))
}

fn draw_change(random: &mut Random, may_lose_authority: bool) -> Action {
    let name = *random.pick(&["r1", "r2", CONTESTED]);
    match random.below(10) {
        0..3 => draw_grpc_route(random, name),
        3 => delete("GRPCRoute", name),
        4 | 5 => edit(
            "GRPCRoute",
            name,
            json!({"spec": {"rules": draw_call_rules(random, name)}}),
        ),
        6 => edit("EndpointSlice", "backend", draw_endpoints(random)),
        7 if may_lose_authority => delete("ConfigMap", "clients"),
        8 if may_lose_authority => create(build_object("v1", "ConfigMap", "clients", draw_authority(random))),
        _ => edit("ConfigMap", "clients", draw_authority(random)),
    }
}

/// Changes an object of the plain history. Returns the objects that it then needs.
fn adapt_object(random: &mut Random, object: &mut Value) -> Vec<Value> {
    let (kind, spec) = (object["kind"].clone(), &mut object["spec"]);
    match kind.as_str().unwrap_or_default() {
        "Service" => {
            spec["ports"] = json!([{"name": "web", "port": 80}, {"name": "strict", "port": 443}]);
            let mut slice = draw_endpoints(random);
            slice["metadata"]["labels"] = json!({"kubernetes.io/service-name": "backend"});
            (slice["addressType"], slice["ports"]) = (json!("IPv4"), json!([{"name": "web", "port": 50051}]));
            let (certificate, key) = &CERTIFICATES[0];
            let secret =
                json!({"type": "kubernetes.io/tls", "stringData": {"tls.crt": certificate, "tls.key": key}});
            return vec![
                build_object("discovery.k8s.io/v1", "EndpointSlice", "backend", slice),
                build_object("v1", "Secret", "edge", secret),
                build_object("v1", "ConfigMap", "clients", draw_authority(random)),
            ];
        }
        "OperatorContext" => {
            for switch in ["http2", "noDefaultCertificate", "rawHeaderNames"] {
                spec["gateway"][switch] = json!(true);
            }
            spec["dataPlanes"] = json!([{"gateways": ["tyk/edge"], "ports": [
                {"port": 80, "protocol": "HTTP", "targetPort": OPEN_PORT},
                {"port": 443, "protocol": "HTTPS", "targetPort": STRICT_PORT}]}]);
        }
        "Gateway" => {
            let strict = json!({"name": "strict", "protocol": "HTTPS", "port": 443, "tls": {"certificateRefs": [{"name": "edge"}]}});
            spec["listeners"] = json!([spec["listeners"][0], strict]);
            let authorities = json!([{"group": "", "kind": "ConfigMap", "name": "clients"}]);
            spec["tls"] =
                json!({"frontend": {"default": {"validation": {"caCertificateRefs": authorities}}}});
        }
        // A route for every host would be the rival of every GRPCRoute.
        "HTTPRoute" if spec["hostnames"][0].is_null() => spec["hostnames"] = json!(["r0.example.com"]),
        _ => {}
    }
    Vec::new()
}

/// The CRD of GRPCRoute comes with the first such route, so most histories begin without it.
pub(super) fn add_protocols(random: &mut Random, plain: Vec<(u64, Action)>) -> Vec<(u64, Action)> {
    let (mut actions, mut has_routes) = (Vec::new(), false);
    let may_lose_authority = random.chance(1, 3);
    for (pause, mut action) in plain.into_iter().take(MAX_PLAIN_STEPS) {
        if let Action::Create { object, .. } = &mut action {
            has_routes |= object["kind"] == "HTTPRoute";
            actions.extend(
                adapt_object(random, object)
                    .into_iter()
                    .map(|more| (100, create(more))),
            );
        }
        actions.push((pause, action));
        if has_routes && random.chance(1, 2) {
            let pause = *random.pick(&[200, 2_000, 8_000]);
            actions.push((random.below(pause), draw_change(random, may_lose_authority)));
        }
    }
    actions
}
