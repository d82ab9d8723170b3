//! APIs on ports of their own: listeners, collisions, certificates.

use std::{
    net::{SocketAddr, TcpStream},
    sync::Arc,
};

use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned, crypto::aws_lc_rs};
use serde_json::{Value, json};

use super::api::{Api, get, load, served_by, story, url};
use crate::{
    Backends, Case,
    gateway::Gateway,
    tyk_gateway::{PORTS, allowed_port},
    wire,
};

fn at(port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], port))
}

fn ask(port: u16, target: &str) -> String {
    served_by(&wire::send(
        at(port),
        "GET",
        target,
        &[("Host", "ports.test")],
        b"",
    ))
}

fn listens(port: u16) -> bool {
    TcpStream::connect(at(port)).is_ok()
}

pub(super) fn raw_ports_open_and_close_at_reloads(backends: &Backends) -> Case {
    let backend = url(&backends.a);
    Case::new([], move |gateway| {
        let api = |id: &str| {
            let path = format!("/p{{{}:/|$}}", id.replace('-', "_"));
            Api::new(id, &path, &backend).host("ports.test").marked()
        };
        let [one, two, three, hidden] = [(); 4].map(|()| allowed_port());
        let forbidden = (1024..*PORTS.start()).rev().find(|port| !listens(*port)).unwrap();
        let apis = [
            api("port-main").port(gateway.address().port(), "http"),
            api("port-one").port(one, "http"),
            api("port-two").with(json!({"server": {"port": two}})),
            api("port-forbidden").port(forbidden, "http"),
            Api::internal("port-hidden", &backend).port(hidden, "http"),
            // The protocol of a port is that of its first API.
            api("port-tls").listen("/t", false).port(one, "https"),
        ];
        load(gateway, &apis);
        assert_eq!(served_by(&get(gateway, "ports.test", "/p")), "port-main");
        assert_eq!(
            [one, two, hidden].map(|port| ask(port, "/p")),
            ["port-one", "port-two", "404"]
        );
        for target in ["/hello", "/ready", "/tyk/apis/oas", "/port-two/x", "/t"] {
            assert_eq!(ask(one, target), "404", "{target}");
        }
        assert!(!listens(forbidden));
        gateway.get("port-forbidden");

        assert_eq!(api("port-two").port(three, "http").post(gateway).status, 200);
        gateway.control("DELETE", "/tyk/apis/oas/port-hidden", b"");
        assert_eq!([two, three, hidden].map(listens), [true, false, true]);
        gateway.reload();
        assert_eq!([two, three, hidden].map(listens), [false, true, false]);
        assert_eq!([one, three].map(|port| ask(port, "/p")), ["port-one", "port-two"]);
    })
}

pub(super) fn raw_listen_paths_collide_across_ports(backends: &Backends) -> Case {
    let ports = [allowed_port(), allowed_port()];
    let api = |id, path, port| Api::new(id, path, &url(&backends.a)).port(port, "http");
    let inner = |id| Api::internal(id, &url(&backends.a)).host("same.invalid");
    let apis = [
        api("same-a", "/same", ports[0]),
        api("same-b", "/same", ports[1]),
        api("same-c", "/alike{p:/|$}", ports[0]),
        api("same-d", "/alike{p:/|$}", ports[1]),
        inner("same-e"),
        inner("same-f"),
    ];
    story(apis, move |gateway| {
        for (id, path) in [
            ("same-a", "/same-same-a"),
            ("same-d", "/alike{p:/|$}-same-d"),
            ("same-e", "/-same-e"),
        ] {
            assert_eq!(
                gateway.get(id)["x-tyk-api-gateway"]["server"]["listenPath"]["value"],
                path
            );
        }
        for port in ports {
            assert_eq!([ask(port, "/same"), ask(port, "/alike")], ["404", "404"]);
        }
    })
}

/// Uploads a new certificate, and returns its id and a client that trusts no other one.
fn certificate(gateway: &Gateway, names: &[&str]) -> (Value, Arc<ClientConfig>) {
    let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
    let made = rcgen::generate_simple_self_signed(names).unwrap();
    let pem = made.cert.pem() + &made.signing_key.serialize_pem();
    let answer = gateway.control("POST", "/tyk/certs?org_id=org1", pem.as_bytes());
    let mut roots = RootCertStore::empty();
    roots.add(made.cert.der().clone()).unwrap();
    let client = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let uploaded: Value = serde_json::from_str(&answer.body).unwrap();
    (uploaded["id"].clone(), Arc::new(client))
}

/// Returns the status of a request over TLS, or the error of the handshake.
fn ask_tls(port: u16, host: &'static str, client: &Arc<ClientConfig>) -> String {
    use std::io::{Read as _, Write as _};
    let connection = ClientConnection::new(Arc::clone(client), host.try_into().unwrap()).unwrap();
    let mut stream = StreamOwned::new(connection, TcpStream::connect(at(port)).unwrap());
    let mut start = [0; 12];
    let sent = write!(
        stream,
        "GET /x HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n"
    );
    match sent.and_then(|()| stream.read_exact(&mut start)) {
        Ok(()) => String::from_utf8_lossy(&start[9..]).into_owned(),
        Err(error) if error.to_string().contains("invalid peer certificate") => {
            "other certificate".to_owned()
        }
        Err(_) => "no certificate".to_owned(),
    }
}

pub(super) fn raw_certificates_count_per_port(backends: &Backends) -> Case {
    let backend = url(&backends.a);
    Case::new([], move |gateway| {
        let [one, two, bare] = [(); 3].map(|()| allowed_port());
        let (wide, trusts_wide) = certificate(gateway, &["tls-a.test", "tls-b.test"]);
        let (own, trusts_own) = certificate(gateway, &["tls-b.test"]);
        let (wild, trusts_wild) = certificate(gateway, &["*.tls.test"]);
        let api = |id, port, certificate: &Value| {
            let api = Api::site(id, &backend).port(port, "https");
            api.with(json!({"server": {"customDomain": {"certificates": [certificate]}}}))
        };
        let apis = [
            api("tls-a", one, &wide),
            api("tls-b", two, &own),
            api("tls-wild", two, &wild).host("{h:(?i).+[.]tls[.]test[.]?}"),
            Api::site("tls-bare", &backend).port(bare, "https"),
        ];
        load(gateway, &apis);
        assert_eq!(ask_tls(one, "tls-a.test", &trusts_wide), "200");
        assert_eq!(ask_tls(one, "tls-b.test", &trusts_wide), "404");
        assert_eq!(ask_tls(two, "tls-b.test", &trusts_own), "200");
        assert_eq!(ask_tls(two, "x.tls.test", &trusts_wild), "200");
        assert_eq!(ask_tls(two, "tls-a.test", &trusts_wide), "other certificate");
        assert_eq!(ask_tls(bare, "tls-a.test", &trusts_wide), "no certificate");

        // A reload changes the certificate of an open port, and the protocol of another.
        let (new, trusts_new) = certificate(gateway, &["tls-b.test"]);
        let plain = Api::site("tls-bare", &backend)
            .host("ports.test")
            .port(bare, "http")
            .marked();
        load(gateway, &[api("tls-b", two, &new), plain]);
        assert_eq!(ask_tls(two, "tls-b.test", &trusts_new), "200");
        assert_eq!(ask(bare, "/x"), "tls-bare");

        // Of two certificates for one name, that of the API with the later id wins.
        load(gateway, &[api("tls-a", two, &wide)]);
        assert_eq!(ask_tls(two, "tls-b.test", &trusts_new), "200");
        load(gateway, &[api("tls-c", two, &wide)]);
        assert_eq!(ask_tls(two, "tls-b.test", &trusts_wide), "200");
    })
}
