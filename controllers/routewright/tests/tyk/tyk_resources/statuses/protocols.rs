//! Rows about `spec.tls` of a Gateway, and about the two kinds of route.

use serde_json::{Value, json};

use super::{At, Row, objects::*, row};

fn with_tls(name: &str, listener: Value, tls: Value) -> [Value; 1] {
    [with(gateway_with(name, json!([listener])), "/spec/tls", tls)]
}

fn with_authority(name: &str, kind: &str) -> [Value; 1] {
    let validation = json!({"caCertificateRefs": [{"group": "", "kind": kind, "name": "absent"}]});
    let listener = https("tls", "good.example.org", json!({"name": "good"}));
    with_tls(
        name,
        listener,
        json!({"frontend": {"default": {"validation": validation}}}),
    )
}

fn with_own_certificate(name: &str, reference: Value) -> [Value; 1] {
    with_tls(
        name,
        http("http", 80),
        json!({"backend": {"clientCertificateRef": reference}}),
    )
}

pub(super) fn rows() -> Vec<Row> {
    let optional = json!({"mode": "AllowInsecureFallback", "caCertificateRefs": [{"group": "", "kind": "ConfigMap", "name": "absent"}]});
    let older = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "GRPCRoute", "metadata": {"namespace": "web", "name": "calls"},
        "spec": {"parentRefs": [{"name": "public"}], "hostnames": ["rival.example.com"], "rules": [{}]},
    });
    vec![
        row(
            with_own_certificate("shown", json!({"name": "good"})),
            At::Gateway("shown"),
            &[
                "Accepted True/Accepted",
                "Programmed True/Programmed",
                "ResolvedRefs True/ResolvedRefs",
            ],
            &[],
        ),
        row(
            with_own_certificate("lost", json!({"name": "absent"})),
            At::Gateway("lost"),
            &[
                "Accepted True/Accepted",
                "Programmed True/Programmed",
                "ResolvedRefs False/InvalidClientCertificateRef",
            ],
            &["spec.tls.backend.clientCertificateRef", "web/absent"],
        ),
        row(
            with_own_certificate("denied", json!({"namespace": "storage", "name": "good"})),
            At::Gateway("denied"),
            &[
                "Accepted True/Accepted",
                "Programmed True/Programmed",
                "ResolvedRefs False/RefNotPermitted",
            ],
            &["spec.tls.backend.clientCertificateRef", "ReferenceGrant"],
        ),
        row(
            with_tls(
                "open",
                http("http", 80),
                json!({"frontend": {"default": {"validation": optional}}}),
            ),
            At::Gateway("open"),
            &[
                "Accepted True/Accepted",
                "Programmed True/Programmed",
                "InsecureFrontendValidationMode True/ConfigurationChanged",
            ],
            &["spec.tls.frontend", "every client"],
        ),
        row(
            with_authority("no-ca", "ConfigMap"),
            At::Listener("no-ca", "tls"),
            &[
                "Accepted False/NoValidCACertificate",
                "ResolvedRefs False/InvalidCACertificateRef",
                "Programmed False/Invalid",
            ],
            &["caCertificateRefs"],
        ),
        row(
            with_authority("odd-ca", "Secret"),
            At::Listener("odd-ca", "tls"),
            &[
                "Accepted False/NoValidCACertificate",
                "ResolvedRefs False/InvalidCACertificateKind",
                "Programmed False/Invalid",
            ],
            &["caCertificateRefs"],
        ),
        row(
            [older, route_to("rival", "public")],
            At::Parent("rival", 0),
            &[
                "Accepted False/HostnameConflict",
                "ResolvedRefs True/ResolvedRefs",
            ],
            &["spec.hostnames", "GRPCRoute web/calls"],
        ),
    ]
}
