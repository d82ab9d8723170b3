//! Stories about APIs whose number must follow that of the routes: literal server names, and copies of a selector.

use routewright_tyk::{installation::markers::PAUSE, objects::Kind, translate::translate};
use serde_json::{Value, json};

use super::{
    operated::{Operated, await_text, count_answers_during, on_each_tyk},
    pki::{Authority, TlsClient},
    ports::{put, set_listeners},
    site::{Cluster, context, edge, on_a_real_gateway, route, spec, yaml},
    wire,
};
use crate::{tyk_gateway::allowed_port, tyk_objects::route_named};

const HTTPS: &str = "[{name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}]";

fn declare_port(port: u16) -> Value {
    context(json!({
        "gateway": {"noDefaultCertificate": true},
        "dataPlanes": [{"gateways": ["infra/edge"], "ports": [{"port": 443, "protocol": "HTTPS", "targetPort": port}]}],
    }))
}

fn build_site(n: usize) -> Value {
    route(
        &format!("red/r{n}"),
        n,
        spec(&[&format!("h{n}.shop.test")], &[("a", "{}")]),
    )
}

/// Lists `route: domain` of each API in this role.
fn list_domains(cluster: &Cluster, role: &str) -> Vec<String> {
    cluster.assert_equal_to_scratch();
    let plans = cluster.model.routes().flat_map(|(_, verdict)| &verdict.apis);
    let plans = plans.filter(|plan| plan.ranked.as_ref().unwrap().role.name() == role);
    let domains = plans.map(|plan| {
        let server = &translate(plan).unwrap().document["x-tyk-api-gateway"]["server"];
        format!(
            "{}: {}",
            plan.route,
            server["customDomain"]["name"].as_str().unwrap()
        )
    });
    domains.collect()
}

#[test]
fn each_host_of_a_crowded_https_port_has_one_literal_name() {
    for (extensions, wanted) in [("data-planes", 0), ("all", 11)] {
        let mut cluster = Cluster::new(extensions);
        let certificate = Authority::new("servers").issue_server(&["*.shop.test"]);
        cluster.set([
            declare_port(9443),
            certificate.to_secret("infra/cert"),
            edge(yaml(HTTPS)),
        ]);
        cluster.set((0..10).map(build_site));
        cluster.set([route(
            "blue/wide",
            20,
            spec(&["*.shop.test", "h0.shop.test"], &[("a", "{path: {value: /b}}")]),
        )]);
        assert_eq!(list_domains(&cluster, "server-name"), [""; 0]);
        cluster.set([build_site(10)]);
        assert_eq!(list_domains(&cluster, "server-name").len(), wanted);
        cluster.delete(Kind::HttpRoute, "red/r0");
        let first = list_domains(&cluster, "server-name").into_iter().next();
        assert_eq!(
            first.as_deref(),
            (wanted > 0).then_some("blue/wide: h0.shop.test")
        );
        cluster.delete(Kind::HttpRoute, "red/r1");
        assert_eq!(list_domains(&cluster, "server-name"), [""; 0]);
    }
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn literal_names_serve_every_spelling_and_go_when_their_port_demands_certificates() {
    if super::skips_on_5_13() {
        return;
    }
    on_a_real_gateway("all", |site| {
        let [servers, clients] = ["servers", "clients"].map(Authority::new);
        let certificate = site.upload(servers.issue_server(&["*.shop.test"]).to_secret("infra/cert"));
        let (port, mut gateway) = (allowed_port(), edge(yaml(HTTPS)));
        gateway["metadata"]["annotations"] = json!({"routewright.dev/allow-pause": "true"});
        site.cluster.set([
            declare_port(port),
            certificate,
            clients.to_config_map("infra/clients"),
            gateway.clone(),
        ]);
        site.apply((0..12).map(build_site));
        let mut paused = build_site(0);
        paused["metadata"]["annotations"] = json!({PAUSE.0: PAUSE.1});
        site.apply([paused]);
        assert_eq!(list_domains(&site.cluster, "server-name").len(), 12);
        let stranger = TlsClient::new(&servers, None);
        let ask_all = |client: &TlsClient, host: &str| {
            Vec::from_iter((0..12).map(|n| client.ask(port, &format!("h{n}.shop.test"), &format!("{host}/"))))
        };
        assert_eq!(ask_all(&stranger, "H0.Shop.Test."), ["a"; 12]);
        assert!(!stranger.is_asked(port, "h1.shop.test"));
        gateway["spec"]["tls"] = yaml(
            "frontend: {default: {validation: {caCertificateRefs: [{group: '', kind: ConfigMap, name: clients}]}}}",
        );
        site.apply([gateway]);
        assert_eq!(ask_all(&stranger, "h1.shop.test"), ["refused"; 12]);
        let member = TlsClient::new(&servers, Some(&clients.issue_client()));
        assert_eq!(ask_all(&member, "h1.shop.test"), ["a"; 12]);
    });
}

fn choose_preview(n: usize) -> String {
    format!("{{headers: [{{name: X-Preview, value: p{n}}}]}}")
}

#[test]
fn six_routes_write_the_selector_of_many_previews_and_all_declare_its_limits() {
    let mut cluster = Cluster::new("all");
    for n in 0..30 {
        cluster.set([route(
            &format!("red/r{n:02}"),
            n,
            spec(&["shop.test"], &[("a", &choose_preview(n))]),
        )]);
    }
    let list_writers = |cluster: &Cluster| {
        let domains = list_domains(cluster, "selector").into_iter();
        Vec::from_iter(domains.map(|line| line[5..7].to_owned())).join(" ")
    };
    assert_eq!(list_writers(&cluster), "00 01 02 03 04 05");
    assert_eq!(cluster.limits("red/r29"), cluster.limits("red/r00"));
    cluster.delete(Kind::HttpRoute, "red/r01");
    assert_eq!(list_writers(&cluster), "00 02 03 04 05 06");
}

fn ask_preview(port: u16, n: usize) -> String {
    let headers = [("Host", "shop.test"), ("X-Preview", &format!("p{n}"))];
    wire::send(([127, 0, 0, 1], port).into(), "GET", "/", &headers, b"").name_backend()
}

fn count_routes(site: &Operated) -> String {
    format!("{} routes", site.server.list("HTTPRoute", "shop").len())
}

/// Returns the distinct answers of several clients, so that a reload meets a request inside of Tyk.
fn ask_together(port: u16, preview: usize) -> String {
    std::thread::scope(|scope| {
        let clients = [(); 8].map(|()| scope.spawn(|| [(); 10].map(|()| ask_preview(port, preview))));
        let mut answers = clients.map(|client| client.join().unwrap()).concat();
        answers.sort();
        answers.dedup();
        answers.join(" ")
    })
}

#[test]
fn a_preview_keeps_its_requests_when_all_writers_of_its_selector_go_at_once() {
    on_each_tyk(&json!({}), |site| {
        set_listeners(site, "[{name: http, port: 80, protocol: HTTP}]");
        await_text("Programmed", || site.read_programmed());
        for n in 0..9 {
            let mut route = route_named(&format!("r{n}"), "shop.test", &[]);
            route["spec"]["rules"] = spec(&[], &[("echo", &choose_preview(n))])["rules"].clone();
            put(site, route);
        }
        let port = site.http;
        await_text("true", || {
            std::net::TcpStream::connect(("127.0.0.1", port))
                .is_ok()
                .to_string()
        });
        for n in 0..9 {
            await_text("echo", || ask_preview(port, n));
        }
        // Tyk may hold an older copy of the selector a moment longer.
        await_text("true", || {
            let documents = site.list_documents().into_iter().map(|one| one.to_string());
            let copies = documents.filter(|text| text.contains("p0") && text.contains("p8"));
            (copies.count() == 6).to_string()
        });
        let answers = count_answers_during(
            || ask_together(port, 8),
            || {
                for n in 0..7 {
                    site.server.delete("HTTPRoute", "shop", &format!("r{n}"));
                }
                await_text("2 routes", || count_routes(site));
            },
        );
        assert_eq!(Vec::from_iter(answers.keys()), ["echo"], "{answers:?}");
    });
}
