//! Stories about a listener's certificates and its port, told by the whole operator.

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicBool, Ordering},
};

use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use rcgen::{CertificateParams, KeyPair};
use routewright_tyk::{
    objects::Secret,
    translate::{certificate_id, translate_port},
};
use serde_json::{Value, json};

use super::{
    holds::{add_pod, probe},
    operated::{Operated, Tyk, await_text, on_each_tyk},
    pki::{Authority, Identity, TlsClient},
    site::{Cluster, context, edge, parse_key, service, yaml},
};
use crate::{tyk_gateway::Given, tyk_objects::route_named};

pub(super) const KEPT: &str = "Invalid: Tyk keeps what it had for this listener until you repair this";
pub(super) const HOSTS: [&str; 3] = ["a.shop.test", "b.shop.test", "c.shop.test"];

pub(super) fn embedded() -> Value {
    json!({"embedCertificates": true})
}

pub(super) fn stored() -> Value {
    json!({"noDefaultCertificate": true})
}

/// Returns the settings for each way in which the given Tyk can hold a certificate.
pub(super) fn list_storages() -> Vec<Value> {
    if super::skips_on_5_13() {
        vec![stored()]
    } else {
        vec![embedded(), stored()]
    }
}

pub(super) fn put(site: &Operated, object: Value) {
    let [kind, namespace, name] = ["/kind", "/metadata/namespace", "/metadata/name"]
        .map(|at| object.pointer(at).unwrap().as_str().unwrap().to_owned());
    match site.server.get(&kind, &namespace, &name) {
        Some(_) => drop(site.server.edit(&kind, &namespace, &name, object)),
        None => drop(site.server.create(object)),
    }
}

pub(super) fn set_listeners(site: &Operated, listeners: &str) {
    let spec = edge(yaml(listeners))["spec"].clone();
    site.server
        .edit("Gateway", "infra", "edge", json!({"spec": spec}));
}

/// Issues the listener's certificate by a new CA, and returns a client that trusts only that CA.
pub(super) fn renew(site: &Operated) -> TlsClient {
    let authority = Authority::new("servers");
    put(
        site,
        authority.issue_server(&["*.shop.test"]).to_secret("infra/cert"),
    );
    TlsClient::new(&authority, None)
}

pub(super) fn add_route(site: &Operated, name: &str, host: Option<&str>) {
    let mut route = route_named(name, "", &["/"]);
    route["spec"]["hostnames"] = json!(Vec::from_iter(host));
    route["spec"]["rules"][0]["backendRefs"][0]["name"] = json!("echo");
    put(site, route);
}

pub(super) const HTTPS: &str =
    "[{name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}]";

pub(super) fn serve_https(site: &Operated) -> TlsClient {
    let client = renew(site);
    set_listeners(site, HTTPS);
    add_route(site, "r", Some(HOSTS[0]));
    await_text("echo", || visit(site, &client, HOSTS[0]));
    await_text("Programmed", || site.read_programmed());
    client
}

pub(super) fn visit(site: &Operated, client: &TlsClient, host: &str) -> String {
    client.ask(site.https, host, &format!("{host}/"))
}

/// Sends requests to the first host while `change` runs, and asserts that none fails.
fn assert_serves_during(client: &TlsClient, port: u16, change: impl FnOnce()) {
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let visitor = scope.spawn(|| {
            let visits = std::iter::repeat_with(|| client.ask(port, HOSTS[0], "a.shop.test/"));
            let mut visits = visits
                .take(20_000)
                .take_while(|_| !is_done.load(Ordering::SeqCst));
            visits.find(|answer| answer != "echo")
        });
        change();
        is_done.store(true, Ordering::SeqCst);
        assert_eq!(visitor.join().unwrap(), None);
    });
}

#[test]
fn a_listener_without_a_hostname_shakes_hands_once_it_is_programmed() {
    for settings in list_storages() {
        on_each_tyk(&settings, |site| {
            let client = renew(site);
            set_listeners(site, HTTPS);
            await_text("Programmed", || site.read_programmed());
            assert_eq!(visit(site, &client, HOSTS[0]), "404");
            add_route(site, "r", None);
            await_text("echo", || visit(site, &client, HOSTS[1]));
        });
    }
}

#[test]
fn an_embedded_certificate_is_renewed_without_redis_and_its_key_stays_in_one_document() {
    if super::skips_on_5_13() {
        return;
    }
    on_each_tyk(&embedded(), |site| {
        serve_https(site);
        assert_eq!(site.list_stored(), [Value::Null; 0]);
        site.stop_redis();
        let client = renew(site);
        await_text("echo", || visit(site, &client, HOSTS[0]));
        let documents = site.list_documents();
        let holders = documents
            .iter()
            .filter(|one| one.to_string().contains("PRIVATE KEY"));
        let owners: Vec<_> = holders
            .map(|one| &one["x-routewright-owner"]["route"]["name"])
            .collect();
        assert_eq!(owners, ["gateway:edge"]);
        for kind in ["Gateway", "HTTPRoute", "Event"] {
            assert!(!json!(site.server.list(kind, "")).to_string().contains("BEGIN"));
        }
        assert_eq!(site.read_programmed(), "Programmed: ");
        site.server.delete("Gateway", "infra", "edge");
        await_text("[]", || json!(site.list_documents()).to_string());
    });
}

#[test]
fn a_stored_certificate_stays_until_its_successor_is_stored() {
    on_each_tyk(&stored(), |site| {
        let old = serve_https(site);
        site.stop_redis();
        let new = renew(site);
        await_text(
            "Pending: Tyk does not have the certificate of Secret infra/cert",
            || site.read_programmed(),
        );
        // An edit of the route arrives all the same.
        let rules = json!([{"matches": [{"path": {"value": "/new"}}], "backendRefs": [{"name": "echo", "port": 80}]}]);
        site.server
            .edit("HTTPRoute", "shop", "r", json!({"spec": {"rules": rules}}));
        await_text("404", || visit(site, &old, HOSTS[0]));
        site.start_redis();
        await_text("404", || visit(site, &new, HOSTS[0]));
        await_text("Programmed", || site.read_programmed());
    });
}

/// Replaces the listener's certificate and leaves its key.
fn spoil(site: &Operated) {
    let mut secret = Authority::new("next")
        .issue_server(&["*.shop.test"])
        .to_secret("infra/cert");
    secret["stringData"]
        .as_object_mut()
        .unwrap()
        .remove("tls.key")
        .unwrap();
    put(site, secret);
    await_text(KEPT, || site.read_programmed());
}

/// Leaves no certificate in the listener's Secret, as a value that was encoded twice does.
fn garble(site: &Operated) {
    site.server.edit(
        "Secret",
        "infra",
        "cert",
        json!({"stringData": {"tls.crt": "LS0tLS1CRUdJTg=="}}),
    );
    await_text(KEPT, || site.read_programmed());
}

#[test]
fn the_last_good_certificate_serves_while_the_key_does_not_fit() {
    keep_last_certificate(spoil);
}

#[test]
fn the_last_good_certificate_serves_while_the_chain_cannot_be_read() {
    keep_last_certificate(garble);
}

fn keep_last_certificate(spoil: fn(&Operated)) {
    for settings in list_storages().into_iter().chain([json!({})]) {
        on_each_tyk(&settings, |site| {
            let old = serve_https(site);
            assert_serves_during(&old, site.https, || {
                // When the Secret is spoilt, then routes come and go as usual, also under a new process
                spoil(site);
                add_route(site, "s", Some(HOSTS[1]));
                await_text("echo", || visit(site, &old, HOSTS[1]));
                site.stop();
                site.start();
                site.server.delete("HTTPRoute", "shop", "s");
                add_route(site, "t", Some(HOSTS[2]));
                await_text("echo", || visit(site, &old, HOSTS[2]));
                await_text("404", || visit(site, &old, HOSTS[1]));
            });
            // A repair replaces the certificate, and a deletion withdraws it
            let new = renew(site);
            await_text("echo", || visit(site, &new, HOSTS[0]));
            await_text("Programmed", || site.read_programmed());
            spoil(site);
            site.server.delete("Secret", "infra", "cert");
            await_text("[]", || json!(site.list_documents()).to_string());
        });
    }
}

#[test]
fn a_new_pod_gets_the_last_good_certificate_from_its_sibling() {
    for mut settings in list_storages() {
        settings["controlServiceRef"] = json!({"name": "control"});
        settings["readinessMarker"] = json!(true);
        on_each_tyk(&settings, |site| {
            for object in service("tyk/control", &site.address().to_string()) {
                site.server.create(object);
            }
            serve_https(site);
            let list_certificates = |documents: &Value| -> BTreeSet<String> {
                let lists = documents.as_array().unwrap().iter();
                let lists = lists.filter_map(|one| {
                    one["x-tyk-api-gateway"]["server"]["customDomain"]["certificates"].as_array()
                });
                lists.flatten().map(Value::to_string).collect()
            };
            let before = list_certificates(&json!(site.list_documents()));
            assert_eq!(before.len(), 1);
            spoil(site);
            site.stop();
            site.start();
            let pod = add_pod(site, "tyk/control", "");
            await_text("200", || probe(&pod));
            let loaded: Value = pod.handle().loaded().into_values().collect();
            assert_eq!(list_certificates(&loaded), before);
        });
    }
}

#[test]
fn a_public_chain_does_not_borrow_its_key_from_the_store() {
    let mut secret = Authority::new("servers")
        .issue_server(&["*.shop.test"])
        .to_secret("infra/cert");
    let whole = Secret::decode(&secret).unwrap().tls.unwrap().unwrap();
    secret["stringData"]
        .as_object_mut()
        .unwrap()
        .remove("tls.key")
        .unwrap();
    let keyless = Secret::decode(&secret).unwrap().keyless.unwrap();
    assert_eq!(keyless.names, whole.names);
    assert_ne!(certificate_id("o1", &keyless), certificate_id("o1", &whole));
}

#[test]
fn an_empty_store_is_filled_while_tyk_still_has_its_cache() {
    on_each_tyk(&stored(), |site| {
        serve_https(site);
        site.empty_redis();
        await_text("1", || site.list_stored().len().to_string());
    });
}

#[test]
fn the_move_from_the_store_into_the_document_fails_no_handshake() {
    on_each_tyk(&json!({}), |site| {
        let client = serve_https(site);
        // An earlier version wrote no port API.
        site.stop();
        for document in site.list_documents() {
            if document["x-routewright-owner"]["route"]["name"] == "gateway:edge" {
                site.control(
                    "DELETE",
                    &format!("/tyk/apis/oas/{}", document["info"]["title"].as_str().unwrap()),
                );
            }
        }
        site.control("GET", "/tyk/reload/?block=true");
        site.edit_context(json!({"gateway": embedded()}));
        let id = site.list_stored()[0].to_string();
        assert_serves_during(&client, site.https, || {
            site.start();
            await_text("false", || {
                json!(site.list_documents()).to_string().contains(&id).to_string()
            });
        });
    });
}

#[test]
fn a_restart_writes_nothing_and_keeps_programmed() {
    let mut site = Operated::begin(None, &embedded());
    serve_https(&site);
    let status = |site: &Operated| site.server.get("Gateway", "infra", "edge").unwrap()["status"].clone();
    await_text("1", || {
        status(&site)["listeners"][0]["attachedRoutes"].to_string()
    });
    site.stop();
    let Tyk::StandIn(running) = &site.tyk else {
        panic!()
    };
    let tyk = running.handle().clone();
    let (before, mark, asked) = (tyk.counts().writes, site.server.mark(), tyk.requests().len());
    site.start();
    let read_port = |one: &Value| one["x-routewright-owner"]["route"]["name"] == "gateway:edge";
    let document = site.list_documents().into_iter().find(read_port).unwrap();
    let id = document["info"]["title"].as_str().unwrap();
    await_text("true", || {
        format!("{:?}", &tyk.requests()[asked..]).contains(id).to_string()
    });
    site.stop();
    assert_eq!(tyk.counts().writes, before);
    let writes = crate::support::lines(&site.server.writes_since(mark));
    assert_eq!(writes.iter().find(|line| line.contains("gateways/status")), None);
}

#[test]
fn a_listener_whose_certificate_cannot_work_is_not_programmed() {
    let site = Operated::begin(None, &embedded());
    serve_https(&site);
    let issue = |key: KeyPair, year: i32| {
        let mut params = CertificateParams::new([HOSTS[0].to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        let certificate = params.self_signed(&key).unwrap().pem();
        let key = key.serialize_pem();
        put(&site, Identity { certificate, key }.to_secret("infra/cert"));
    };
    issue(KeyPair::generate().unwrap(), 2020);
    let start = "Invalid: the certificate of Secret infra/cert";
    await_text(
        &format!("{start} expired at 2020-01-01T00:00:00Z; renew it"),
        || site.read_programmed(),
    );
    // A gauge follows the end of the certificate, as long as the Gateway exists.
    let read_end = || {
        format!(
            "[{}]",
            site.list_series("tyk_certificate_expiry_timestamp_seconds")
                .join(" ")
        )
    };
    let labels = r#"{gateway_namespace="infra",gateway="edge",secret="infra/cert"}"#;
    await_text(&format!("[{labels} 1577836800]"), read_end);
    issue(KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap(), 3000);
    await_text(&format!("{start} has an Ed25519 key"), || site.read_programmed());
    await_text(&format!("[{labels} 32503680000]"), read_end);
    renew(&site);
    await_text("Programmed", || site.read_programmed());
    site.server.delete("Gateway", "infra", "edge");
    await_text("[]", read_end);
}

/// Returns the port API of another Gateway, which demands no client certificates.
fn build_open_port(port: u16, servers: &Authority) -> Vec<u8> {
    let own = servers.issue_server(&HOSTS);
    let secret = own.to_secret("infra/cert");
    let ports = json!([{"port": 443, "protocol": "HTTPS", "targetPort": port}]);
    let mut gateway = edge(yaml(HTTPS));
    gateway["metadata"]["name"] = json!("earlier");
    let mut cluster = Cluster::new("all");
    cluster.set([
        context(
            json!({"gateway": embedded(), "dataPlanes": [{"gateways": ["infra/earlier"], "ports": ports}]}),
        ),
        secret,
        gateway,
    ]);
    let verdict = cluster.model.gateway(&parse_key("infra/earlier")).unwrap();
    let ports = verdict.ports.find_served().unwrap();
    translate_port(ports, &ports.plans[0], |_| {
        format!("{}{}", own.certificate, own.key)
    })
    .canonical()
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn an_embedded_certificate_lets_only_known_clients_in() {
    if super::skips_on_5_13() {
        return;
    }
    let settings = json!({"embedCertificates": true, "noDefaultCertificate": true});
    let mut site = Operated::begin(Some(&Given::to_start().unwrap()), &settings);
    site.stop_redis();
    let (servers, clients) = (Authority::new("servers"), Authority::new("clients"));
    put(&site, servers.issue_server(&HOSTS).to_secret("infra/cert"));
    put(&site, clients.to_config_map("infra/clients"));
    let frontend =
        yaml("{default: {validation: {caCertificateRefs: [{group: '', kind: ConfigMap, name: clients}]}}}");
    site.server.edit(
        "Gateway",
        "infra",
        "edge",
        json!({"spec": {"tls": {"frontend": frontend}}}),
    );
    set_listeners(&site, HTTPS);
    let known = TlsClient::new(&servers, Some(&clients.issue_client()));
    let stranger = TlsClient::new(&servers, None);
    await_text("404", || visit(&site, &known, HOSTS[0]));
    assert_eq!(visit(&site, &stranger, HOSTS[0]), "refused");
    add_route(&site, "r", None);
    await_text("echo", || visit(&site, &known, HOSTS[0]));
    assert_eq!(visit(&site, &stranger, HOSTS[0]), "refused");
    // When the port API of an earlier Gateway is still there, then the demand holds
    let leftover = build_open_port(site.https, &servers);
    let secret = [("x-tyk-authorization", "s3cret-credential")];
    let posted = super::wire::send(site.address(), "POST", "/tyk/apis/oas", &secret, &leftover);
    assert_eq!(posted.status, 200, "{}", posted.body);
    site.control("GET", "/tyk/reload/?block=true");
    assert_eq!(visit(&site, &known, HOSTS[0]), "echo");
    assert_eq!(visit(&site, &stranger, HOSTS[0]), "refused");
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn an_open_connection_of_http2_follows_the_routes() {
    let site = Operated::begin(Some(&Given::to_start().unwrap()), &json!({}));
    await_text("1", || site.list_documents().len().to_string());
    let sender = site.runtime.block_on(async {
        let socket = tokio::net::TcpStream::connect(("127.0.0.1", site.http))
            .await
            .unwrap();
        let (sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(socket))
            .await
            .unwrap();
        tokio::spawn(connection);
        sender
    });
    let ask = || {
        let request = hyper::Request::get(format!("http://{}/", HOSTS[0]))
            .body(String::new())
            .unwrap();
        let answer = site.runtime.block_on(sender.clone().send_request(request));
        answer.map_or("closed".to_owned(), |answer| answer.status().to_string())
    };
    // The port's only route comes, goes, and comes again.
    add_route(&site, "r", Some(HOSTS[0]));
    await_text("200", ask);
    site.server.delete("HTTPRoute", "shop", "r");
    await_text("404", ask);
    await_text("0", || site.server.list("HTTPRoute", "").len().to_string());
    add_route(&site, "r", Some(HOSTS[0]));
    await_text("200", ask);
    // When the listener goes, then the connection keeps no route.
    renew(&site);
    set_listeners(&site, HTTPS);
    await_text("false", || {
        std::net::TcpStream::connect(("127.0.0.1", site.http))
            .is_ok()
            .to_string()
    });
    assert_ne!(ask(), "200 OK");
}
