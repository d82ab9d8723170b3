//! Compares the backend of a website with the Services: chooses its defaults, and finds out whether it leads nowhere. Pure.
//!
//! A Service that the operator may not read counts as right.

use routewright_crds::{GarageBucket, GarageCluster};

use crate::{
    exposure::{
        observe::{live_child::LiveChild, live_site::LiveSite},
        site::resolved::{Backend, BackendPort},
    },
    facts::{
        Facts, FoundService,
        cluster::{Shape, WEB_PORT_NAME, web_port},
        metadata::namespace_of,
        reference::cluster_of,
        service::{ServiceAddress, ServiceShape},
    },
    phrases::BACKEND_SERVICE,
};

/// Looks only into the namespaces of the bucket and its cluster, so that a tenant learns nothing about the others.
pub(crate) fn find_service(backend: &Backend, bucket: &GarageBucket, facts: &dyn Facts) -> FoundService {
    let own = namespace_of(&bucket.metadata);
    let namespace = backend.namespace.as_deref().unwrap_or(own);
    if backend.group.is_empty()
        && backend.kind == "Service"
        && [own, cluster_of(bucket).0].contains(&namespace)
    {
        facts.service(namespace, &backend.name)
    } else {
        FoundService::Unseen
    }
}

fn has_port(service: &ServiceShape, port: BackendPort) -> bool {
    match port {
        BackendPort::Name(name) => service.ports.iter().any(|port| port.name == name),
        BackendPort::Number(number) => service.find_port(number).is_some(),
    }
}

/// Returns the Service with the web port of a connect-only cluster. It leads to the same Pods as the Service of the Admin API.
///
/// A live child with another backend gets no default, because that backend may be a login.
pub(crate) fn find_web_service<'a>(
    cluster: &'a GarageCluster,
    site: &LiveSite,
    facts: &dyn Facts,
) -> Option<&'a str> {
    let port = web_port(cluster.spec.web_api.as_ref()).ok()?;
    let admin = ServiceAddress::of_admin_api(cluster, facts.cluster_domain())?;
    if Shape::of(&cluster.spec) != Shape::Handle || admin.namespace != namespace_of(&cluster.metadata) {
        return None;
    }
    let selector = facts.service(admin.namespace, admin.name).shape()?.selector;
    let found = admin.list_related().find(|name| {
        facts
            .service(admin.namespace, name)
            .shape()
            .is_some_and(|service| {
                let has_same_pods =
                    *name == admin.name || (selector.is_some() && service.selector == selector);
                has_same_pods && service.find_port(port).is_some()
            })
    })?;
    for live in site.list_both_kinds().filter_map(LiveChild::backend) {
        let is_web = [BackendPort::Number(port), BackendPort::Name(WEB_PORT_NAME)].contains(&live.port);
        if !is_web || !admin.list_related().any(|name| name == live.name) {
            return None;
        }
    }
    Some(found)
}

/// Chooses the port of a `backendRef`. For an Ingress, the number of the web port replaces a name that the Service lacks.
pub(crate) fn choose_port(
    backend: &Backend,
    bucket: &GarageBucket,
    cluster: &GarageCluster,
    site: &LiveSite,
    facts: &dyn Facts,
) -> BackendPort {
    let number = web_port(cluster.spec.web_api.as_ref()).map(BackendPort::Number);
    let (BackendPort::Name(_), Ok(number)) = (backend.port, number) else {
        return backend.port;
    };
    let is_by_number = match find_service(backend, bucket, facts).shape() {
        Some(service) => !has_port(service, backend.port) && has_port(service, number),
        None => site
            .child
            .as_ref()
            .and_then(LiveChild::backend)
            .is_some_and(|live| live.name == backend.name && live.port == number),
    };
    if is_by_number { number } else { backend.port }
}

/// Explains that the Service of a backend or its port does not exist, with the remedy.
pub(crate) fn find_dead_end(backend: &Backend, bucket: &GarageBucket, facts: &dyn Facts) -> Option<String> {
    let problem = match find_service(backend, bucket, facts) {
        FoundService::Missing => {
            "does not exist: create it, or name another one in spec.websiteExposure.backendRef".to_owned()
        }
        FoundService::Found(found)
            if !found.shape.is_external_name && !has_port(&found.shape, backend.port) =>
        {
            let numbers = Vec::from_iter(found.shape.ports.iter().map(|port| port.number));
            format!(
                "has no port {}: name one of {numbers:?} in spec.websiteExposure.backendRef.port",
                backend.port
            )
        }
        FoundService::Found(_) | FoundService::Unseen => return None,
    };
    let namespace = backend
        .namespace
        .as_deref()
        .unwrap_or(namespace_of(&bucket.metadata));
    Some(format!(
        "{BACKEND_SERVICE} {namespace}/{} {problem}",
        backend.name
    ))
}
