//! Stories about listeners that demand client certificates. The stand-in asks for none, so traffic needs a Tyk Gateway.

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicBool, Ordering},
};

use routewright_tyk::{
    objects::Kind,
    translate::{OasApi, translate},
};
use serde_json::{Value, json};

use super::{
    pki::{Authority, TlsClient},
    site::{Cluster, Site, context, edge, on_a_real_gateway, parse_key, route, service, spec, yaml},
};
use crate::tyk_gateway::allowed_port;

const NAMES: [&str; 3] = ["shop.test", "blog.test", "127.0.0.1"];

fn declare_ports([strict, open]: [u16; 2]) -> Value {
    let ports = [(443, strict), (81, open)]
        .map(|(port, target)| json!({"port": port, "protocol": "HTTPS", "targetPort": target}));
    json!({
        "gateway": {"rawHeaderNames": true, "noDefaultCertificate": true, "hopPort": allowed_port()},
        "dataPlanes": [{"gateways": ["infra/edge"], "ports": ports}],
    })
}

/// Builds a Gateway whose port 443 demands a certificate from the CA in `infra/clients`. Port 81 demands none.
fn build_gateway() -> Value {
    let mut gateway = edge(yaml(
        "[{name: strict, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}},
          {name: open, port: 81, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}]",
    ));
    gateway["spec"]["tls"] = yaml(
        "frontend: {default: {validation: {caCertificateRefs: [{group: '', kind: ConfigMap, name: clients}]}},
                    perPort: [{port: 81, tls: {}}]}",
    );
    gateway
}

fn on_strict(key: &str, age: usize, mut spec: Value) -> Value {
    spec["parentRefs"] = json!([{"namespace": "infra", "name": "edge", "sectionName": "strict"}]);
    route(key, age, spec)
}

struct Parties {
    ports: [u16; 2],
    servers: Authority,
    member: TlsClient,
    /// One without a certificate, and one with a certificate of another CA with the same name.
    strangers: [TlsClient; 2],
}

impl Parties {
    fn set_up(site: &mut Site) -> Self {
        let [servers, clients, other] = ["servers", "clients", "clients"].map(Authority::new);
        let ports = [allowed_port(), allowed_port()];
        let certificate = site.upload(servers.issue_server(&NAMES).to_secret("infra/cert"));
        site.cluster.set([
            context(declare_ports(ports)),
            certificate,
            clients.to_config_map("infra/clients"),
            build_gateway(),
        ]);
        Self {
            ports,
            member: TlsClient::new(&servers, Some(&clients.issue_client())),
            strangers: [None, Some(other.issue_client())].map(|own| TlsClient::new(&servers, own.as_ref())),
            servers,
        }
    }

    /// Returns what strangers get on the strict port, with every server name and host.
    fn try_strangers(&self) -> BTreeSet<String> {
        let mut answers = BTreeSet::new();
        for (stranger, server) in self
            .strangers
            .iter()
            .flat_map(|one| NAMES.map(|name| (one, name)))
        {
            answers.extend(NAMES.map(|host| stranger.ask(self.ports[0], server, &format!("{host}/"))));
        }
        answers
    }

    /// Runs `change` while strangers keep trying, and asserts that none gets any answer.
    fn assert_closed_during(&self, change: impl FnOnce()) {
        struct Stop<'a>(&'a AtomicBool);
        impl Drop for Stop<'_> {
            fn drop(&mut self) {
                self.0.store(true, Ordering::Relaxed);
            }
        }
        let is_done = AtomicBool::new(false);
        let answers = std::thread::scope(|scope| {
            let trying = scope.spawn(|| {
                let mut answers = BTreeSet::new();
                while !is_done.load(Ordering::Relaxed) {
                    answers.extend(self.try_strangers());
                }
                answers
            });
            let stop = Stop(&is_done);
            change();
            drop(stop);
            trying.join().unwrap()
        });
        assert_eq!(Vec::from_iter(&answers | &self.try_strangers()), ["refused"]);
    }
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn a_client_cannot_describe_its_own_certificate_on_a_port_that_demands_one() {
    if super::skips_on_5_13() {
        return;
    }
    const NAME: &str = "x-forwarded-client-cert";
    on_a_real_gateway("all", |site| {
        let parties = Parties::set_up(site);
        let [strict, open] = parties.ports;
        let rules = yaml(&format!(
            "
- {{}}
- matches: [{{path: {{value: /hop}}}}]
  filters: [{{type: URLRewrite, urlRewrite: {{hostname: inner.test}}}}]
- matches: [{{queryParams: [{{name: q, value: '1'}}]}}]
  filters: [{{type: RequestHeaderModifier, requestHeaderModifier: {{remove: [x-other]}}}}]
- matches: [{{path: {{value: /set}}}}]
  filters: [{{type: RequestHeaderModifier, requestHeaderModifier: {{set: [{{name: {NAME}, value: route}}]}}}}]"
        ));
        let mut shop = route("red/shop", 1, json!({"hostnames": ["shop.test"], "rules": rules}));
        for rule in shop["spec"]["rules"].as_array_mut().unwrap() {
            rule["backendRefs"] = json!([{"name": "a", "port": 80}]);
        }
        site.apply([shop]);
        for (port, path, wanted) in [
            (strict, "/", None),
            (strict, "/hop", None),
            (strict, "/?q=1", None),
            (strict, "/set", Some("route")),
            (open, "/", Some("client")),
        ] {
            let url = format!("shop.test{path}");
            let answer = parties
                .member
                .send(port, "shop.test", &url, &format!("{NAME}: client\r\n"));
            assert_eq!(answer.unwrap().echo()["headers"][NAME].as_str(), wanted, "{path}");
        }
    });
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn only_clients_of_the_ca_pass_and_the_other_port_stays_open() {
    if super::skips_on_5_13() {
        return;
    }
    on_a_real_gateway("all", |site| {
        let parties = Parties::set_up(site);
        let [strict, open] = parties.ports;
        let conditional = [
            ("c", "{path: {value: /x}, queryParams: [{name: q, value: '1'}]}"),
            ("a", "{}"),
        ];
        site.apply([
            route("red/shop", 1, spec(&["shop.test"], &conditional)),
            route("blue/any", 2, spec(&[], &[("b", "{}")])),
        ]);
        assert_eq!(site.cluster.list_troubles(), [""; 0]);
        for (url, backend) in [
            ("shop.test/", "a"),
            ("SHOP.test/x?q=1", "c"),
            ("shop.test/x", "a"),
            ("blog.test/", "b"),
        ] {
            let server = url.split('/').next().unwrap();
            assert_eq!(parties.strangers[0].ask(open, server, url), backend, "{url}");
            assert_eq!(parties.member.ask(strict, server, url), backend, "{url}");
        }
        assert_eq!(Vec::from_iter(parties.try_strangers()), ["refused"]);
    });
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn with_an_insecure_fallback_every_client_is_asked_and_passes() {
    on_a_real_gateway("client-certificates,data-planes", |site| {
        let (parties, mut gateway) = (Parties::set_up(site), build_gateway());
        gateway["spec"]["tls"]["frontend"]["default"]["validation"]["mode"] = json!("AllowInsecureFallback");
        site.apply([
            gateway,
            route("red/shop", 1, spec(&["shop.test"], &[("a", "{}")])),
        ]);
        for client in parties.strangers.iter().chain([&parties.member]) {
            assert_eq!(client.ask(parties.ports[0], "shop.test", "shop.test/"), "a");
        }
        assert_eq!(
            parties
                .ports
                .map(|port| parties.member.is_asked(port, "shop.test")),
            [true, false]
        );
    });
}

/// A crash, a new Pod's first fill, and a reload between two writes all leave some subset of the documents.
#[test]
#[ignore = "needs a Tyk Gateway"]
fn no_subset_of_the_documents_opens_the_port() {
    if super::skips_on_5_13() {
        return;
    }
    on_a_real_gateway("all", |site| {
        let parties = Parties::set_up(site);
        site.cluster.set([
            on_strict("red/shop", 1, spec(&["shop.test"], &[("a", "{}")])),
            on_strict("blue/any", 2, spec(&[], &[("b", "{}")])),
        ]);
        let model = &site.cluster.model;
        let plans = model.routes().flat_map(|(_, verdict)| &verdict.apis);
        let apis: Vec<OasApi> = plans.map(|plan| translate(plan).unwrap()).collect();
        let is_guard =
            |api: &OasApi| !api.document["x-tyk-api-gateway"]["server"]["clientCertificates"].is_null();
        assert_eq!(
            (apis.len(), apis.iter().filter(|api| is_guard(api)).count()),
            (5, 2)
        );
        parties.assert_closed_during(|| {
            // A Gray code visits every subset with one write per step, and ends with the empty one.
            let mut is_loaded = [false; 5];
            for step in 1..=32_u32 {
                let index = step.trailing_zeros().min(4) as usize;
                let path = format!("/tyk/apis/oas/{}", apis[index].id);
                match is_loaded[index] {
                    true => drop(site.gateway.control("DELETE", &path, b"")),
                    false => site.gateway.post(&apis[index]),
                }
                is_loaded[index] ^= true;
                site.gateway.reload();
                assert_eq!(
                    Vec::from_iter(parties.try_strangers()),
                    ["refused"],
                    "{is_loaded:?}"
                );
                let has_guard = apis
                    .iter()
                    .zip(is_loaded)
                    .any(|(api, is_loaded)| is_loaded && is_guard(api));
                let answer = parties.member.ask(parties.ports[0], "shop.test", "shop.test/");
                assert_eq!(answer != "refused", has_guard, "{is_loaded:?}");
            }
        });
    });
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn the_port_stays_closed_while_routes_and_cas_change() {
    if super::skips_on_5_13() {
        return;
    }
    on_a_real_gateway("all", |site| {
        let parties = Parties::set_up(site);
        let ask = |client: &TlsClient| client.ask(parties.ports[0], "shop.test", "shop.test/");
        let shop = |backend| on_strict("red/shop", 1, spec(&["shop.test"], &[(backend, "{}")]));
        let successor = Authority::new("successor");
        let newcomer = TlsClient::new(&parties.servers, Some(&successor.issue_client()));
        parties.assert_closed_during(|| {
            site.apply([shop("a"), on_strict("blue/any", 2, spec(&[], &[("b", "{}")]))]);
            site.apply([shop("c")]);
            site.cluster.delete(Kind::HttpRoute, "blue/any");
            site.apply([]);
            assert_eq!([&parties.member, &newcomer].map(ask), ["c", "refused"]);
            site.apply([successor.to_config_map("infra/clients")]);
            assert_eq!([&parties.member, &newcomer].map(ask), ["refused", "c"]);
            site.cluster.delete(Kind::ConfigMap, "infra/clients");
            site.apply([]);
            assert_eq!(ask(&newcomer), "refused");
        });
    });
}

/// Returns `type=reason` of the conditions of the strict listener that are not True.
fn list_faults(cluster: &Cluster) -> Vec<String> {
    let verdict = cluster.model.gateway(&parse_key("infra/edge")).unwrap();
    let conditions = verdict.listeners[0].conditions.iter();
    let faults = conditions
        .filter(|one| matches!(one.type_, "Accepted" | "ResolvedRefs") && one.status.as_str() != "True");
    faults
        .map(|one| format!("{}={}", one.type_, one.reason))
        .collect()
}

#[test]
fn a_listener_that_cannot_be_sure_of_its_port_serves_nothing() {
    let (authority, right) = (Authority::new("ca"), declare_ports([9443, 9444]));
    let change = |mut object: Value, pointer: &str, value: Value| {
        *object.pointer_mut(pointer).unwrap() = value;
        object
    };
    let settings = |pointer, value| context(change(right.clone(), pointer, value));
    let reference = "/spec/tls/frontend/default/validation/caCertificateRefs/0";
    let unusable = |reason: &str| {
        vec![
            "Accepted=NoValidCACertificate".to_owned(),
            format!("ResolvedRefs={reason}"),
        ]
    };
    let unavailable = || vec!["Accepted=PortUnavailable".to_owned()];
    for (object, wanted) in [
        (build_gateway(), vec![]),
        (
            settings("/gateway/noDefaultCertificate", json!(false)),
            unavailable(),
        ),
        (
            settings("/dataPlanes/0/gateways", json!(["infra/edge", "infra/other"])),
            unavailable(),
        ),
        (settings("/dataPlanes/0/gateways", Value::Null), unavailable()),
        (settings("/dataPlanes/0/ports", Value::Null), unavailable()),
        (context(declare_ports([9443, 19443])), unavailable()),
        (
            change(
                authority.to_config_map("infra/clients"),
                "/data/ca.crt",
                json!("text"),
            ),
            unusable("InvalidCACertificateRef"),
        ),
        (
            change(build_gateway(), reference, yaml("{kind: Secret, name: cert}")),
            unusable("InvalidCACertificateKind"),
        ),
        (
            change(
                build_gateway(),
                reference,
                yaml("{kind: ConfigMap, name: a, namespace: red}"),
            ),
            unusable("RefNotPermitted"),
        ),
    ] {
        let mut cluster = Cluster::new("all");
        cluster.set(service("red/a", "127.0.0.1:1"));
        cluster.set([
            context(right.clone()),
            authority.issue_server(&NAMES).to_secret("infra/cert"),
            authority.to_config_map("infra/clients"),
            build_gateway(),
            on_strict("red/shop", 1, spec(&["shop.test"], &[("a", "{}")])),
            object.clone(),
        ]);
        assert_eq!(list_faults(&cluster), wanted, "{object}");
        assert_eq!(
            cluster.verdict("red/shop").apis.is_empty(),
            !wanted.is_empty(),
            "{object}"
        );
    }
}

#[test]
fn without_the_extension_a_gateway_that_demands_certificates_is_refused() {
    let mut cluster = Cluster::new("data-planes");
    cluster.set([context(declare_ports([9443, 9444])), build_gateway()]);
    let accepted = &cluster
        .model
        .gateway(&parse_key("infra/edge"))
        .unwrap()
        .conditions[0];
    assert_eq!(accepted.reason, "Invalid");
    assert!(
        accepted
            .message
            .contains("enable the extension client-certificates"),
        "{}",
        accepted.message
    );
}
