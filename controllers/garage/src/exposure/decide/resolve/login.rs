//! Keeps a private website behind the login that its `backendRef` names. Pure.
//!
//! Routewright cannot know what a backend does. It only makes sure that no slip leads the visitors straight to Garage.

use super::backend::find_service;
use crate::{
    exposure::{
        observe::{live_child::LiveChild, live_site::LiveSite},
        site::{
            blocked::{Blocked, blame_bucket},
            resolved::{Backend, BackendPort, Resolved},
            selection::WantedExposure,
        },
    },
    facts::{
        Bucket, Facts, FoundCluster, cluster::web_port, metadata::namespace_of, protection::needs_login,
        reference::cluster_of, service::is_service_of,
    },
};

/// Names the login on a child. A Gateway on Tyk reads it too.
const SERVICE_ANNOTATION: &str = "routewright.dev/login-service";
const BACKEND_FIELD: &str = "spec.websiteExposure.backendRef";

fn name_login(backend: &Backend) -> String {
    match &backend.namespace {
        Some(namespace) => format!("{namespace}/{}", backend.name),
        None => backend.name.clone(),
    }
}

/// Whether the backend is a Service of the bucket's cluster, has that cluster's name, or has Garage's web port.
fn is_garage(backend: &Backend, bucket: &Bucket, facts: &dyn Facts) -> bool {
    let (namespace, name) = cluster_of(bucket);
    let (BackendPort::Number(port), Ok(FoundCluster::Found(cluster))) =
        (backend.port, facts.cluster(namespace, name))
    else {
        return false;
    };
    let service = find_service(backend, bucket, facts);
    let target = service
        .shape()
        .and_then(|service| service.find_port(port)?.target);
    let namespace = backend
        .namespace
        .as_deref()
        .unwrap_or(namespace_of(&bucket.metadata));
    web_port(cluster.spec.web_api.as_ref()).is_ok_and(|web| port == web || target == Some(web.into()))
        || (namespace, backend.name.as_str()) == cluster_of(bucket)
        || is_service_of(&cluster, namespace, &backend.name, facts.cluster_domain())
}

/// Whether a live child of either kind names a login. Only that remembers it for the bucket of another operator.
fn has_private_child(site: &LiveSite) -> bool {
    site.list_both_kinds()
        .any(|live| live.object.annotations.get(SERVICE_ANNOTATION).is_some())
}

/// Fails if the spec of a private site has lost the field `private`, or its login.
pub(crate) fn check_login_kept(
    bucket: &Bucket,
    wanted: &WantedExposure<'_>,
    site: &LiveSite,
) -> Result<(), Blocked> {
    let (field, reason) = match bucket.extra.additions().private {
        None if needs_login(bucket) || has_private_child(site) => (
            "spec.websiteExposure.private",
            "is not set, and the website was behind a login: restore the field, or write private: false to open the website",
        ),
        Some(true) if wanted.backend.is_none_or(|backend| backend.port.is_none()) => (
            BACKEND_FIELD,
            "needs the name and the port of the login, because the website is private: set both, or write private: false \
             to open the website",
        ),
        _ => return Ok(()),
    };
    Err(blame_bucket(bucket, field, reason.to_owned()))
}

/// Names the login of a private site on its children. Fails if the backend is Garage itself.
pub(crate) fn mark_login(resolved: &mut Resolved, bucket: &Bucket, facts: &dyn Facts) -> Result<(), Blocked> {
    if !needs_login(bucket) {
        return Ok(());
    }
    if is_garage(&resolved.backend, bucket, facts) {
        let reason = "leads straight to Garage, and the website is private: name the Service and the port of the login, or \
                      write private: false to open the website";
        return Err(blame_bucket(bucket, BACKEND_FIELD, reason.to_owned()));
    }
    let login = name_login(&resolved.backend);
    resolved.annotations.insert(SERVICE_ANNOTATION.to_owned(), login);
    Ok(())
}

/// Whether the website is private, and the live child does not lead to a login.
pub(crate) fn lacks_login(live: &LiveChild, bucket: &Bucket, facts: &dyn Facts) -> bool {
    needs_login(bucket)
        && live.backend().is_none_or(|backend| {
            live.object.annotations.get(SERVICE_ANNOTATION) != Some(&name_login(backend))
                || is_garage(backend, bucket, facts)
        })
}
