//! Finds the S3 API of a cluster, for the Secrets of keys and for emptying a bucket. Pure.

use routewright_crds::GarageCluster;

use super::HandleSpec;
use crate::{
    admin::{Endpoint, S3Api},
    facts::{
        cluster::{Shape, port_number},
        metadata::{name_of, namespace_of},
        reference::non_empty,
    },
};

const DEFAULT_S3_PORT: u16 = 3900;

/// The S3 API as a client's configuration names it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct S3Address {
    pub endpoint: String,
    pub region: String,
}

impl S3Address {
    pub(crate) fn into_api(self) -> Option<S3Api> {
        Some(S3Api {
            endpoint: Endpoint::parse(&self.endpoint).ok()?,
            region: self.region,
        })
    }
}

/// Finds the S3 API of `cluster`, whose Admin API is that of `target`.
pub(crate) fn locate_s3(
    cluster: &GarageCluster,
    target: &GarageCluster,
    cluster_domain: &str,
) -> Option<S3Address> {
    let specs = [&cluster.spec, &target.spec];
    let apis = || specs.iter().filter_map(|spec| spec.s3_api.as_ref());
    let port = apis().find_map(|api| {
        let of_address = api
            .bind_address
            .as_deref()
            .and_then(|a| a.rsplit_once(':')?.1.parse().ok());
        of_address.or_else(|| port_number(api.bind_port?))
    });
    let port = port.unwrap_or(DEFAULT_S3_PORT);
    let declared = specs
        .iter()
        .find_map(|spec| non_empty(&spec.connect_to.as_ref()?.s3_api_endpoint));
    // One Service fronts both the web API and the S3 API.
    let endpoint = match (
        declared,
        Shape::of(&target.spec).web_service(name_of(&target.metadata)),
    ) {
        (Some(url), _) => Endpoint::parse(url).ok()?.to_string(),
        (None, Some(service)) => format!(
            "http://{service}.{}.svc.{cluster_domain}:{port}",
            namespace_of(&target.metadata)
        ),
        (None, None) => Endpoint::parse(&HandleSpec::of(target)?.endpoint?)
            .ok()?
            .with_port(port),
    };
    let region = apis().find_map(|api| non_empty(&api.region)).unwrap_or("garage");
    Some(S3Address {
        endpoint,
        region: region.to_owned(),
    })
}
