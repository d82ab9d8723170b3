//! Finds out whether the S3 endpoint in the Secret of a key leads nowhere. Judges only Services of this cluster. Pure.

use routewright_crds::GarageKey;

use crate::facts::{Facts, FoundService, reference::cluster_of_key, service::ServiceAddress};

/// Explains that the endpoint names a Service or a port that does not exist, with the remedy.
pub(super) fn find_dead_endpoint(key: &GarageKey, endpoint: &str, facts: &dyn Facts) -> Option<String> {
    let template = key.spec.secret_template.as_ref();
    if template.is_some_and(|template| template.include_endpoint == Some(false)) {
        return None;
    }
    let address = ServiceAddress::parse(endpoint, facts.cluster_domain())?;
    let problem = match facts.service(address.namespace, address.name) {
        FoundService::Missing if address.is_certain => "does not exist".to_owned(),
        // These names lead to hosts, with all their ports.
        FoundService::Found(found) if found.shape.is_headless || found.shape.is_external_name => return None,
        FoundService::Found(found) if found.shape.find_port(address.port).is_none() => {
            format!("has no port {}", address.port)
        }
        _ => return None,
    };
    let (namespace, name) = cluster_of_key(key);
    Some(format!(
        "The endpoint {endpoint} in the Secret leads nowhere, because Service {}/{} {problem}: correct the Service, or set \
         spec.connectTo.s3ApiEndpoint of GarageCluster {namespace}/{name}",
        address.namespace, address.name
    ))
}
