//! `why` before an HTTPS port whose conditions are true: alerts, and certificates that are not the Secret's.

use std::{io::Read, sync::Arc};

use k8s_openapi::ByteString;
use rcgen::{CertificateParams, KeyPair};
use rustls::{
    RootCertStore, ServerConfig,
    crypto::aws_lc_rs,
    pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer},
    server::{ResolvesServerCertUsingSni, WebPkiClientVerifier},
};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::TlsAcceptor;

use super::{
    outages::serve_status,
    protocols::add_grpc_route,
    reasons::{build_healthy_cluster, set_listeners},
    terminal::{Printed, Terminal, run_command},
};

const HOST: &str = "r1.example.com";
const GATEWAY: &str = "why gateway/edge -n infra";
const ROUTE: &str = "why route/r1 -n shop";

/// A self-signed certificate with its key.
struct Identity {
    certificate: rcgen::Certificate,
    key: KeyPair,
}

impl Identity {
    fn new(host: &str) -> Self {
        Self::until(host, 2100)
    }

    fn until(host: &str, year: i32) -> Self {
        let mut parameters = CertificateParams::new([host.to_owned()]).unwrap();
        parameters.not_after = rcgen::date_time_ymd(year, 1, 1);
        let key = KeyPair::generate().unwrap();
        Self {
            certificate: parameters.self_signed(&key).unwrap(),
            key,
        }
    }
}

/// The behaviour of an HTTPS port.
enum Port<'a> {
    Serves(&'a Identity),
    DemandsCertificate(&'a Identity),
    HasNoCertificate,
}

/// Answers every request with 200. Returns the port's number.
async fn serve_tls(port: Port<'_>) -> u16 {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let builder = ServerConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .unwrap();
    let builder = match port {
        Port::DemandsCertificate(identity) => {
            let mut roots = RootCertStore::empty();
            roots.add(identity.certificate.der().clone()).unwrap();
            let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider);
            builder.with_client_cert_verifier(verifier.build().unwrap())
        }
        _ => builder.with_no_client_auth(),
    };
    let config = match port {
        Port::Serves(identity) | Port::DemandsCertificate(identity) => {
            let key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(identity.key.serialize_der()));
            builder
                .with_single_cert(vec![identity.certificate.der().clone()], key)
                .unwrap()
        }
        Port::HasNoCertificate => builder.with_cert_resolver(Arc::new(ResolvesServerCertUsingSni::new())),
    };
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let socket = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let number = socket.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((stream, _)) = socket.accept().await {
            if let Ok(mut stream) = acceptor.accept(stream).await {
                let _ = stream.read(&mut [0; 4096]).await;
                let _ = stream
                    .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
                    .await;
                let _ = stream.shutdown().await;
            }
        }
    });
    number
}

/// Builds a Gateway with a working HTTP listener, and an HTTPS listener without a hostname whose Secret holds `stored`.
async fn build_gateway(stored: &Identity, port: Port<'_>) -> Terminal {
    let terminal = build_healthy_cluster().await;
    let key = stored.key.serialize_pem();
    // Some tools put the key into tls.crt too.
    let bundle = format!("{key}{}", stored.certificate.pem());
    terminal.server.create(json!({
        "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls", "metadata": {"namespace": "infra", "name": "cert"},
        "data": {"tls.crt": ByteString(bundle.into_bytes()), "tls.key": ByteString(key.into_bytes())},
    }));
    let listeners = json!([
        {"name": "web", "protocol": "HTTP", "port": serve_status(200).await},
        {"name": "tls", "protocol": "HTTPS", "port": serve_tls(port).await, "tls": {"certificateRefs": [{"name": "cert"}]}},
    ]);
    set_listeners(&terminal, listeners);
    terminal
}

async fn run_trusting(terminal: &Terminal, line: &str, trusted: &Identity) -> Printed {
    let mut command = terminal.command(line);
    command.env(
        "SSL_CERT_FILE",
        terminal.folder.file("trusted.pem", &trusted.certificate.pem()),
    );
    run_command(command, "").await
}

#[track_caller]
fn assert_cause(printed: &Printed, code: i32, reason: &str) {
    assert_eq!(
        printed.has(code, &[]).json()["cause"]["reason"],
        reason,
        "{}",
        printed.out
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_certificate_of_the_secret_holds_and_its_key_reaches_no_output() {
    let identity = Identity::new(HOST);
    let terminal = build_gateway(&identity, Port::Serves(&identity)).await;
    let mut outputs = String::new();
    for why in [GATEWAY, ROUTE] {
        let parts = [
            "that of Secret infra/cert, for r1.example.com, valid until 2100-01-01",
            "Every link holds",
        ];
        run_trusting(&terminal, why, &identity).await.has(0, &parts);
        for format in ["table", "json", "yaml"] {
            let printed = terminal.run(&format!("{why} -o {format}")).await;
            outputs.extend([printed.out, printed.error]);
        }
    }
    let mark = terminal.server.mark();
    terminal.run(&format!("{ROUTE} --no-probe")).await.has(0, &[]);
    terminal.run("collect -f a.tar.gz").await.has(0, &[]);
    assert!(
        terminal
            .server
            .calls_since(mark)
            .iter()
            .all(|call| call.resource != "secrets")
    );
    let archive = std::fs::File::open(terminal.folder.0.join("a.tar.gz")).unwrap();
    flate2::read::GzDecoder::new(archive)
        .read_to_string(&mut outputs)
        .unwrap();
    let secret = terminal.server.get("Secret", "infra", "cert").unwrap();
    let key = identity.key.serialize_pem();
    for part in key.lines().chain(secret["data"]["tls.key"].as_str()) {
        assert!(!outputs.contains(part), "{part} is in {outputs}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_alert_is_an_answer_also_next_to_a_listener_that_works() {
    let terminal = build_gateway(&Identity::new(HOST), Port::HasNoCertificate).await;
    terminal.run(ROUTE).await.has(
        1,
        &[
            "✓ GET http://r1.example.com:",
            "Next step: Read the gateway's log",
        ],
    );
    for why in [GATEWAY, ROUTE, "why https://r1.example.com/"] {
        assert_cause(&terminal.run(&format!("{why} -o json")).await, 1, "TlsAlert");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_route_without_hostnames_is_asked_for_a_name_of_the_certificate() {
    let terminal = build_gateway(&Identity::new("*.shop.test"), Port::HasNoCertificate).await;
    let server = &terminal.server;
    let mut status =
        server.edit("HTTPRoute", "shop", "r1", json!({"spec": {"hostnames": null}}))["status"].take();
    status["parents"][0]["conditions"][0]["observedGeneration"] = json!(2);
    server.set_status("HTTPRoute", "shop", "r1", status);
    terminal
        .run(ROUTE)
        .await
        .has(1, &["Cause: GET https://probe.shop.test:", "TlsAlert"]);
    // Without the Secret, the alert may only mean that the command has guessed the wrong host
    server.deny("operator", "get", "secrets");
    terminal
        .run(ROUTE)
        .await
        .has(3, &["! GET https://127.0.0.1:", "is only a guess"]);
    terminal.run(GATEWAY).await.has(
        0,
        &["not checked: no single hostname is known, and you may not get secrets"],
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_certificate_than_that_of_the_secret_is_broken() {
    // The second is the trusted certificate from before a renewal.
    for served in [Identity::new("other.example.com"), Identity::until(HOST, 2099)] {
        let terminal = build_gateway(&Identity::new(HOST), Port::Serves(&served)).await;
        for why in [GATEWAY, ROUTE] {
            let printed = run_trusting(&terminal, &format!("{why} -o json"), &served).await;
            assert_cause(&printed, 1, "CertificateMismatch");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_the_secret_a_certificate_is_judged_by_its_names_and_its_time() {
    for (served, code, part) in [
        (
            Identity::new("other.example.com"),
            1,
            "CertificateForOtherHost\n  the certificate does not cover",
        ),
        (
            Identity::until(HOST, 2001),
            1,
            "CertificateExpired\n  the certificate has expired",
        ),
        (
            Identity::new(HOST),
            0,
            "not checked: whether it is that of Secret infra/cert: you may not get secrets",
        ),
    ] {
        let terminal = build_gateway(&Identity::new(HOST), Port::Serves(&served)).await;
        terminal.server.deny("operator", "get", "secrets");
        let printed = run_trusting(&terminal, ROUTE, &served).await;
        assert!(
            !printed.has(code, &[part]).out.contains("Every link holds"),
            "{printed:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unusable_certificate_in_the_secret_explains_an_alert() {
    for (stored, cause) in [
        (
            Identity::until(HOST, 2001),
            "Cause: Secret infra/cert: CertificateExpired",
        ),
        (
            Identity::new("other.example.com"),
            "Cause: Secret infra/cert: CertificateForOtherHost",
        ),
    ] {
        let terminal = build_gateway(&stored, Port::HasNoCertificate).await;
        terminal.run(ROUTE).await.has(1, &[cause, "TlsAlert"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_certificate_that_this_machine_does_not_trust_breaks_no_link_and_fails_only_a_strict_run() {
    let identity = Identity::new(HOST);
    let terminal = build_gateway(&identity, Port::Serves(&identity)).await;
    let parts = [
        "! GET https://r1.example.com:",
        "CertificateNotTrusted",
        "Next step: Use a certificate for this hostname",
    ];
    let authority = Identity::new("ca.test");
    run_trusting(&terminal, ROUTE, &authority).await.has(0, &parts);
    run_trusting(&terminal, &format!("{ROUTE} --strict"), &authority)
        .await
        .has(3, &parts);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_port_may_demand_a_client_certificate_only_if_the_gateway_says_so() {
    let identity = Identity::new(HOST);
    let terminal = build_gateway(&identity, Port::DemandsCertificate(&identity)).await;
    run_trusting(&terminal, ROUTE, &identity)
        .await
        .has(1, &["Cause: GET https://r1.example.com:"]);
    let validation = json!({"caCertificateRefs": [{"group": "", "kind": "ConfigMap", "name": "clients"}]});
    let frontend = json!({"spec": {"tls": {"frontend": {"default": {"validation": validation}}}}});
    let gateway = terminal.server.edit("Gateway", "infra", "edge", frontend);
    set_listeners(&terminal, gateway["spec"]["listeners"].clone());
    let parts = [
        "that of Secret infra/cert",
        "ClientCertificateRequired",
        "Next step: Repeat the request with --cert",
    ];
    run_trusting(&terminal, ROUTE, &identity).await.has(0, &parts);
    run_trusting(&terminal, &format!("{ROUTE} --strict"), &identity)
        .await
        .has(3, &parts);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_url_of_a_grpc_route_leads_to_its_rule_and_its_certificate() {
    let identity = Identity::new("rpc.example.com");
    let terminal = build_gateway(&identity, Port::Serves(&identity)).await;
    add_grpc_route(&terminal);
    let status = terminal.server.get("HTTPRoute", "shop", "r1").unwrap()["status"].take();
    terminal.server.set_status("GRPCRoute", "shop", "r1", status);
    for (url, part) in [
        (
            "https://rpc.example.com/shop.Orders/Get",
            "Rule 0 of GRPCRoute shop/r1 (PathPrefix /shop.Orders): wins POST",
        ),
        ("https://rpc.example.com", "names no method"),
        ("rpc.example.com:443", "names no method"),
    ] {
        let parts = [
            part,
            "✓ GRPCRoute shop/r1",
            "that of Secret infra/cert",
            "? Call to GRPCRoute shop/r1",
        ];
        terminal.run(&format!("why {url}")).await.has(0, &parts);
    }
    terminal
        .run("why rpc.example.com/shop.Carts/Get")
        .await
        .has(1, &["NoMatchingRule"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_ingress_must_serve_the_certificate_of_its_secret() {
    let terminal = build_gateway(&Identity::new(HOST), Port::HasNoCertificate).await;
    let server = &terminal.server;
    server.create(json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"namespace": "infra", "name": "site"},
        "spec": {"rules": [{"host": HOST}], "tls": [{"hosts": [HOST], "secretName": "cert"}]}}));
    let port = serve_tls(Port::Serves(&Identity::new("default.test"))).await;
    let entry = json!({"ip": "127.0.0.1", "ports": [{"port": port, "protocol": "TCP"}]});
    server.set_status(
        "Ingress",
        "infra",
        "site",
        json!({"loadBalancer": {"ingress": [entry]}}),
    );
    assert_cause(
        &terminal.run("why ing/site -n infra -o json").await,
        1,
        "CertificateMismatch",
    );
}
