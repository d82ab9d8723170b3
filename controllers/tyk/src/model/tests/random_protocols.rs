//! Adds GRPCRoutes, BackendTLSPolicies, client certificates and sessions to the random worlds.

use serde_json::json;

use super::{
    fixtures::{key, seen},
    random::{self, Random},
};
use crate::objects::{
    BackendTlsPolicy, Event, Gateway, Key, KeyKind, Kind, Object,
    data_planes::{DataPlaneEntry, GatewaySelection, PortMapping},
    route::SessionCookie,
};

const GRPC_ROUTES: [(&str, &str); 3] = [("shop", "a"), ("shop", "g"), ("blog", "a")];
const POLICIES: [&str; 2] = ["p1", "p2"];

fn build_grpc_route(r: &mut Random, (namespace, name): (&str, &str)) -> Object {
    let mut route = random::route_object(r, namespace, name);
    route.meta.key = Key::of_kind(KeyKind::GrpcRoute, namespace, name);
    for rule in &mut route.rules {
        rule.filters_mut().redirect = None;
        rule.filters_mut().rewrite = None;
        rule.matches.iter_mut().for_each(|one| one.method = None);
    }
    route.into()
}

fn build_policy(r: &mut Random, name: &str) -> Object {
    let service = r.of(&["web", "api"]);
    let target = json!({"kind": "Service", "name": service, "sectionName": r.chance(15).then_some("other")});
    let hostname = format!("{}.shop.svc", if r.chance(80) { service } else { "other" });
    let validation = json!({"wellKnownCACertificates": "System", "hostname": hostname});
    let policy = json!({
        "metadata": {"namespace": "shop", "name": name, "creationTimestamp": r.of(&["2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z"])},
        "spec": {"targetRefs": [target], "validation": validation},
    });
    Object::BackendTlsPolicy(BackendTlsPolicy::decode(&policy).unwrap())
}

fn add_protocols(r: &mut Random, mut object: Object) -> Object {
    match &mut object {
        Object::Gateway(gateway) if r.chance(60) => {
            let reference = json!({"group": "", "kind": "ConfigMap", "name": "docs"});
            let mode = r.of(&["AllowValidOnly", "AllowValidOnly", "AllowInsecureFallback"]);
            let tls = json!({
                "frontend": {"default": {"validation": {"caCertificateRefs": [reference], "mode": mode}}},
                "backend": {"clientCertificateRef": r.chance(50).then(|| json!({"name": "cert"}))},
            });
            let decoded = json!({"metadata": {"namespace": "a", "name": "b"}, "spec": {"tls": tls}});
            let decoded = Gateway::decode(&decoded).unwrap();
            (gateway.frontend, gateway.client_certificate) = (decoded.frontend, decoded.client_certificate);
        }
        Object::ConfigMap(map) => {
            map.authorities = r
                .chance(90)
                .then(|| Ok([r.of(&["one", "two"]).to_owned()].into()))
        }
        Object::OperatorContext(context) => {
            let settings = &mut context.gateway;
            [
                settings.http2,
                settings.no_default_certificate,
                settings.raw_header_names,
            ] = [(); 3].map(|()| r.chance(85));
            let ports = [(80, false, 9011), (443, true, 9012)].map(|(port, secure, target)| PortMapping {
                port,
                secure,
                target,
            });
            let own = DataPlaneEntry {
                selection: GatewaySelection {
                    names: Some(vec![key("infra", "edge")]),
                    ..GatewaySelection::default()
                },
                ports: ports.to_vec(),
                ..DataPlaneEntry::default()
            };
            if r.chance(70) {
                context.entries.insert(0, own);
            }
        }
        Object::HttpRoute(route) if r.chance(20) => {
            route.rules[0].session = Some(SessionCookie::default().into());
        }
        Object::ReferenceGrant(grant) if r.chance(20) => grant.from[0].1 = "GRPCRoute".into(),
        Object::TykOasApiDefinition(definition) if r.chance(20) => {
            definition
                .targets
                .iter_mut()
                .for_each(|target| target.kind = "GRPCRoute".into());
        }
        _ => {}
    }
    object
}

pub(super) fn objects(r: &mut Random) -> Vec<Object> {
    let mut found: Vec<Object> = random::extended_objects(r)
        .into_iter()
        .map(|one| add_protocols(r, one))
        .collect();
    found.extend(GRPC_ROUTES.map(|place| build_grpc_route(r, place)));
    found.push(build_policy(r, POLICIES[0]));
    r.shuffle(&mut found);
    found
}

pub(super) fn event(r: &mut Random) -> Event {
    let (route, policy) = (r.of(&GRPC_ROUTES), r.of(&POLICIES));
    match r.below(20) {
        0 => Event::Gone(
            Kind::GrpcRoute,
            Key::of_kind(KeyKind::GrpcRoute, route.0, route.1),
        ),
        1 => Event::Gone(Kind::BackendTlsPolicy, key("shop", policy)),
        2..=4 => seen(build_grpc_route(r, route)),
        5 | 6 => seen(build_policy(r, policy)),
        _ => match random::extended_event(r) {
            Event::Seen(object) => seen(add_protocols(r, *object)),
            other => other,
        },
    }
}
