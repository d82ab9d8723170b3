//! The Service behind a website, and the login that it may be.

use super::{
    exposure::{Backend, Kind, Port, cluster_of},
    snapshot::{Object, World, at, list, text},
};

pub(super) const LOGIN: &str = "routewright.dev/login-service";

/// The backend of a live child.
pub(super) fn read_live(child: Object<'_>) -> Option<Backend> {
    let reference = match list(child.spec(), "/rules/0/http/paths").last() {
        Some(path) => at(path, "/backend/service"),
        None => at(child.spec(), "/rules/0/backendRefs/0"),
    };
    let number = at(reference, "/port/number")
        .as_i64()
        .or(at(reference, "/port").as_i64());
    Some(Backend {
        group: text(reference, "/group").unwrap_or_default().to_owned(),
        kind: text(reference, "/kind").unwrap_or("Service").to_owned(),
        namespace: text(reference, "/namespace")
            .unwrap_or(child.namespace())
            .to_owned(),
        name: text(reference, "/name")?.to_owned(),
        port: number.map_or(Port::Name("web"), Port::Number),
    })
}

fn has_port(service: Object<'_>, wanted: &Port) -> bool {
    list(service.spec(), "/ports").iter().any(|port| {
        text(port, "/protocol").is_none_or(|protocol| protocol == "TCP")
            && match wanted {
                Port::Name(name) => port["name"] == *name,
                Port::Number(number) => port["port"] == *number,
            }
    })
}

/// Whether a Service of the bucket's or its cluster's namespace is missing, or lacks the port.
pub(super) fn is_dead(world: &World<'_>, bucket: Object<'_>, backend: &Backend) -> bool {
    let is_near = [bucket.namespace(), cluster_of(bucket).0].contains(&backend.namespace.as_str());
    let service = world.get("", "Service", &backend.namespace, &backend.name);
    is_near
        && (backend.group.as_str(), backend.kind.as_str()) == ("", "Service")
        && service.is_none_or(|service| {
            service.spec()["type"] != "ExternalName" && !has_port(service, &backend.port)
        })
}

/// The port of a `backendRef` that names none. Without its Service, an Ingress keeps the port that it has.
pub(super) fn choose_port(world: &World<'_>, bucket: Object<'_>, kind: Kind, web_port: i64) -> Port {
    let (named, number) = (Port::Name("web"), Port::Number(web_port));
    let name = text(bucket.spec(), "/websiteExposure/backendRef/name").unwrap_or_default();
    let is_by_number = match world.get("", "Service", bucket.namespace(), name) {
        _ if kind == Kind::HttpRoute => true,
        Some(service) => !has_port(service, &named) && has_port(service, &number),
        None => (super::exposure::own_child(world, bucket, kind).and_then(read_live))
            .is_some_and(|live| live.name == name && live.port == number),
    };
    if is_by_number { number } else { named }
}

/// Whether the spec, or else the mark on the bucket, puts the website behind a login.
pub(super) fn wants_login(bucket: Object<'_>) -> bool {
    let private = at(bucket.spec(), "/websiteExposure/private").as_bool();
    private.unwrap_or(bucket.annotation("routewright.dev/login-website").is_some())
}

/// Whether the child leads to the login that it names.
pub(super) fn has_login(child: Object<'_>) -> bool {
    let named = child.annotation(LOGIN).and_then(|login| login.rsplit('/').next());
    read_live(child).is_some_and(|backend| named == Some(&backend.name))
}

/// The Service of the Admin API, if it is in the cluster's namespace. No simulated Service has a selector, and so none has a sibling.
pub(super) fn find_admin_service<'a>(cluster: Object<'a>) -> Option<&'a str> {
    let (_, host) = text(cluster.spec(), "/connectTo/adminApiEndpoint")?.split_once("://")?;
    let (name, _) = host.split_once(&format!(".{}.svc", cluster.namespace()))?;
    Some(name)
}
