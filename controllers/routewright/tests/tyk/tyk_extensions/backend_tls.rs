//! Stories about TLS to backends. The stand-in speaks none, so traffic needs a Tyk Gateway.

use routewright_tyk::{objects::Kind, translate::translate};
use serde_json::{Value, json};

use super::{
    attached::with_key,
    pki::{Authority, start_tls_backend},
    site::{
        Cluster, Site, edge, object, on_a_real_gateway, on_each_gateway, parse_key, route, service, spec,
        yaml,
    },
};

const EXTENSIONS: &str = "all,backend-tls";
const NAME: &str = "safe.red.svc.cluster.local";

fn build_policy(key: &str, age: usize, service: &str, validation: &str) -> Value {
    let spec = json!({"targetRefs": [{"group": "", "kind": "Service", "name": service}], "validation": yaml(validation)});
    object("gateway.networking.k8s.io/v1", "BackendTLSPolicy", key, age, spec)
}

fn require_system_cas(key: &str, age: usize) -> Value {
    build_policy(
        key,
        age,
        "safe",
        &format!("{{wellKnownCACertificates: System, hostname: {NAME}}}"),
    )
}

/// Builds the Service `red/safe`, and a route to it.
fn lead_to(port: u16, protocol: Option<&str>) -> [Value; 2] {
    let service = json!({"clusterIP": "10.0.0.2", "ports": [{"port": port, "appProtocol": protocol}]});
    let rules = json!([{"backendRefs": [{"name": "safe", "port": port}]}]);
    [
        object("v1", "Service", "red/safe", 0, service),
        route("red/shop", 1, json!({"hostnames": ["shop.test"], "rules": rules})),
    ]
}

fn with_system_ca(story: impl Fn(&mut Site, &Authority)) {
    on_a_real_gateway(EXTENSIONS, |site| {
        let system = Authority::new("system");
        site.gateway.tyk.as_ref().unwrap().trust(&system.pem());
        site.local_name = Some(NAME);
        story(site, &system);
    });
}

/// Returns `reason: message` of a policy's Accepted.
fn read_verdict(cluster: &Cluster, key: &str) -> String {
    let accepted = &cluster.model.policy(&parse_key(key)).unwrap().conditions[0];
    format!("{}: {}", accepted.reason, accepted.message)
}

#[test]
fn a_backend_is_verified_by_the_system_cas_and_its_name() {
    with_system_ca(|site, system| {
        let other = Authority::new("other");
        for (identity, answer) in [
            (system.issue_server(&["127.0.0.1"]), "202"),
            (system.issue_server(&["elsewhere.test"]), "500"),
            (other.issue_server(&["127.0.0.1"]), "500"),
        ] {
            let port = start_tls_backend(&identity, system);
            site.cluster.delete(Kind::BackendTlsPolicy, "red/p");
            site.apply(lead_to(port, Some("https")));
            site.expect(&[], &[("GET shop.test/", answer)]);
            site.apply(
                lead_to(port, None)
                    .into_iter()
                    .chain([require_system_cas("red/p", 1)]),
            );
            site.expect(&[], &[("GET shop.test/", answer)]);
            assert!(read_verdict(&site.cluster, "red/p").starts_with("Accepted"));
        }
    });
}

#[test]
fn a_definition_cannot_switch_off_the_verification_of_a_policy() {
    with_system_ca(|site, system| {
        let port = start_tls_backend(&Authority::new("other").issue_server(&["127.0.0.1"]), system);
        let [mut map, definition] = with_key();
        let document = "{openapi: 3.0.3, info: {title: t, version: '1'}, paths: {},
            x-tyk-api-gateway: {upstream: {tlsTransport: {insecureSkipVerify: true}}}}";
        map["data"]["oas.yaml"] = json!(yaml(document).to_string());
        site.apply(lead_to(port, Some("https")).into_iter().chain([map, definition]));
        site.expect(&[], &[("GET shop.test/", "202")]);
        site.apply([require_system_cas("red/p", 1)]);
        site.expect(&[], &[("GET shop.test/", "500")]);
    });
}

#[test]
fn the_gateway_shows_its_client_certificate() {
    with_system_ca(|site, system| {
        let clients = Authority::new("clients");
        let port = start_tls_backend(&system.issue_server(&["127.0.0.1"]), &clients);
        let mut gateway = edge(yaml("[{name: http, port: 80, protocol: HTTP}]"));
        gateway["spec"]["tls"] = yaml("{backend: {clientCertificateRef: {name: own}}}");
        site.apply(lead_to(port, Some("https")).into_iter().chain([gateway]));
        let conditions = &site
            .cluster
            .model
            .gateway(&parse_key("infra/edge"))
            .unwrap()
            .conditions;
        assert_eq!(conditions[2].reason, "InvalidClientCertificateRef");
        site.expect(&[], &[("GET shop.test/", "202")]);
        site.apply([site.upload(clients.issue_client().to_secret("infra/own"))]);
        site.expect(&[], &[("GET shop.test/", "201")]);
    });
}

#[test]
fn the_backend_of_a_refused_policy_gets_no_plain_text() {
    on_each_gateway(EXTENSIONS, |site| {
        site.apply([
            route("red/shop", 1, spec(&["shop.test"], &[("a", "{}")])),
            Authority::new("private").to_config_map("red/ca"),
        ]);
        site.expect(&[], &[("GET shop.test/", "a")]);
        for (validation, field) in [
            (
                "{hostname: a.red.svc, caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]}",
                "caCertificateRefs",
            ),
            (
                "{hostname: shop.example.com, wellKnownCACertificates: System}",
                "hostname",
            ),
            (
                "{hostname: a.red.svc, wellKnownCACertificates: System, subjectAltNames: [{type: URI, uri: 'spiffe://a'}]}",
                "subjectAltNames",
            ),
        ] {
            site.apply([build_policy("red/p", 1, "a", validation)]);
            let verdict = read_verdict(&site.cluster, "red/p");
            assert!(
                verdict.starts_with(&format!("Invalid: spec.validation.{field}")),
                "{verdict}"
            );
            assert!(
                site.cluster
                    .conditions("red/shop")
                    .contains("BackendTLSPolicy red/p is refused")
            );
            site.expect(&[], &[("GET shop.test/", "500")]);
        }
    });
}

#[test]
fn a_broken_definition_keeps_no_plain_text_alive_under_a_policy() {
    on_each_gateway(EXTENSIONS, |site| {
        let [mut map, definition] = with_key();
        map["data"]["oas.yaml"] = json!("{{{ broken");
        site.apply([route("red/shop", 1, spec(&["shop.test"], &[("a", "{}")]))]);
        site.apply([map, definition]);
        site.expect(&[], &[("GET shop.test/", "a")]);
        site.apply([build_policy(
            "red/p",
            1,
            "a",
            "{hostname: a.red.svc, wellKnownCACertificates: System}",
        )]);
        site.expect(&[], &[("GET shop.test/", "500")]);
        assert!(
            site.cluster
                .conditions("red/shop")
                .contains("not served, because a backend has BackendTLSPolicy red/p")
        );
    });
}

#[test]
fn the_oldest_policy_wins_and_every_kind_of_reference_uses_tls() {
    let mut cluster = Cluster::new(EXTENSIONS);
    cluster.set([super::site::context(
        json!({"gateway": {"rawHeaderNames": true, "javascript": true, "hopPort": 9000}}),
    )]);
    cluster.set(
        lead_to(80, None)
            .into_iter()
            .chain(service("red/a", "127.0.0.1:1")),
    );
    cluster.set([
        require_system_cas("red/young", 2),
        require_system_cas("red/old", 1),
    ]);
    assert!(read_verdict(&cluster, "red/old").starts_with("Accepted"));
    assert!(read_verdict(&cluster, "red/young").starts_with("Conflicted"));
    for rules in [
        "[{backendRefs: [{name: safe, port: 80}, {name: a, port: 80}]}]",
        "[{backendRefs: [{name: a, port: 80}], filters: [{type: RequestMirror, requestMirror: {backendRef: {name: safe, port: 80}}}]}]",
        "[{backendRefs: [{name: safe, port: 80}], filters: [{type: URLRewrite, urlRewrite: {hostname: new.test}}]}]",
        "[{backendRefs: [{name: a, port: 80}]}, {matches: [{headers: [{name: x, value: '1'}]}], backendRefs: [{name: safe, port: 80}]}]",
        "[{backendRefs: [{name: a, port: 80}]}, {matches: [{method: POST}], backendRefs: [{name: safe, port: 80}]}]",
    ] {
        cluster.set([route(
            "red/shop",
            1,
            json!({"hostnames": ["shop.test"], "rules": yaml(rules)}),
        )]);
        let plans = cluster.verdict("red/shop").apis.iter();
        let text: String = plans
            .map(|plan| translate(plan).unwrap().document.to_string())
            .collect();
        assert_eq!(
            text.matches(NAME).count(),
            text.matches(&format!("https://{NAME}")).count(),
            "{rules}"
        );
        assert!(
            text.contains(NAME) || !cluster.list_troubles().is_empty(),
            "{rules}"
        );
    }
}

#[test]
fn an_invalid_ca_has_the_reasons_of_gateway_api() {
    let mut cluster = Cluster::new(EXTENSIONS);
    cluster.set(lead_to(80, None));
    cluster.set([
        Authority::new("private").to_config_map("red/ca"),
        object("v1", "ConfigMap", "red/empty", 0, Value::Null),
    ]);
    let none = "NoValidCACertificate";
    for (references, accepted, resolved, says) in [
        ("{kind: ConfigMap, name: ca}", "Invalid", "ResolvedRefs", ""),
        (
            "{kind: ConfigMap, name: absent}",
            none,
            "InvalidCACertificateRef",
            "[0]: ConfigMap red/absent does not exist",
        ),
        (
            "{kind: ConfigMap, name: empty}",
            none,
            "InvalidCACertificateRef",
            "has no key ca.crt",
        ),
        ("{kind: Secret, name: ca}", none, "InvalidKind", "kind Secret"),
        (
            "{kind: ConfigMap, name: ca}, {kind: ConfigMap, name: absent}",
            "Invalid",
            "InvalidCACertificateRef",
            "[1]",
        ),
    ] {
        let validation = format!("{{hostname: {NAME}, caCertificateRefs: [{references}]}}");
        cluster.set([build_policy("red/p", 1, "safe", &validation)]);
        let conditions = &cluster.model.policy(&parse_key("red/p")).unwrap().conditions;
        assert_eq!([conditions[0].reason, conditions[1].reason], [accepted, resolved]);
        assert!(conditions[0].message.contains("wellKnownCACertificates: System"));
        assert!(conditions[1].message.contains(says), "{}", conditions[1].message);
    }
    cluster.delete(Kind::ConfigMap, "red/ca");
    assert!(read_verdict(&cluster, "red/p").starts_with(none));
}

#[test]
fn a_policy_names_the_gateways_that_its_status_has_no_room_for() {
    let mut cluster = Cluster::new(EXTENSIONS);
    let [service, mut shop] = lead_to(80, None);
    let names = Vec::from_iter((10..27).map(|number| format!("g{number}")));
    for name in &names {
        let mut gateway = edge(yaml("[{name: http, port: 80, protocol: HTTP}]"));
        gateway["metadata"]["name"] = json!(name);
        cluster.set([gateway]);
    }
    shop["spec"]["parentRefs"] = names
        .iter()
        .map(|name| json!({"namespace": "infra", "name": name}))
        .collect();
    cluster.set([service, shop, require_system_cas("red/p", 1)]);
    assert_eq!(
        cluster.model.policy(&parse_key("red/p")).unwrap().gateways.len(),
        16
    );
    let verdict = read_verdict(&cluster, "red/p");
    assert!(verdict.ends_with("these Gateways: infra/g26"), "{verdict}");
}
