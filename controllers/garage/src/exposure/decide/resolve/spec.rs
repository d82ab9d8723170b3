//! Resolves a wanted exposure against the bucket's cluster and grants. Never looks at flags, served APIs or the live child.

use std::collections::BTreeMap;

use routewright_crds::{GarageBucket, GarageCluster};

use super::{
    alias_use::{check_alias_kept, recorded_alias},
    validate::{HOSTNAMES_FIELD, blame_hostname_list, check_bucket, check_default_hostname, check_guards},
};
use crate::{
    exposure::{
        httproute::settings::resolve_route,
        ingress::settings::resolve_ingress,
        site::{
            blocked::{Blocked, blame_bucket, blame_cluster},
            hostname::{self, Hostnames, HostnamesProblem},
            names::{BUCKET_LABEL, child_name, label_value},
            resolved::{Backend, BackendPort, Resolved, Via},
            selection::{WantedExposure, WantedVia},
        },
    },
    facts::{
        FoundCluster, Grant, Unseen,
        cluster::{self, PortProblem, Shape, WEB_PORT_NAME},
        dns_name::HostnameProblem,
        grant,
        guards::Guards,
        metadata::{name_of, namespace_of},
        reference::{build_grant_reference, cluster_of, non_empty},
    },
};

/// Everything that the decision depends on.
#[derive(Clone, Debug)]
pub(crate) struct Inputs<'a> {
    pub bucket: &'a GarageBucket,
    /// The cluster that the bucket refers to ([`cluster_of`]).
    pub cluster: FoundCluster,
    /// Grants of the cluster's namespace; others are ignored. Not read when both are in one namespace.
    pub grants: Vec<&'a Grant>,
    /// Why some grants there cannot be seen, if so.
    pub unseen_grants: Option<Unseen>,
    /// Labels of the bucket's namespace, needed only if a grant selects by them. `None`: not found.
    pub namespace_labels: Option<&'a BTreeMap<String, String>>,
    pub guards: &'a Guards,
    /// The Service with the web port of a connect-only cluster, if one is needed and known.
    pub web_service: Option<&'a str>,
}

/// Decides what exposes the website of a bucket.
///
/// The checks run in the order in which a user can act on them: the bucket alone, then its permission to use the cluster
/// (before a message reveals anything about the cluster), then the cluster, then both together.
pub(crate) fn resolve(wanted: &WantedExposure<'_>, inputs: &Inputs<'_>) -> Result<Resolved, Blocked> {
    let bucket = inputs.bucket;
    // This comes first, because most other failures keep the child.
    check_alias_kept(bucket)?;
    check_bucket(bucket, wanted)?;
    check_guards(bucket, wanted, inputs.guards)?;

    // If the whole namespace is hidden, the operator cannot know that a grant is missing.
    if let FoundCluster::Unseen(why) = &inputs.cluster
        && why.hides_grants(inputs.unseen_grants.as_ref())
    {
        require_web_cluster(inputs)?;
    }
    grant::check(
        build_grant_reference(bucket),
        inputs.grants.iter().copied(),
        inputs.namespace_labels,
    )
    .map_err(|denied| Blocked::GrantDenied(denied.where_unseen(inputs.unseen_grants.clone())))?;
    let cluster = require_web_cluster(inputs)?;

    let alias = recorded_alias(bucket).ok_or(Blocked::WaitingForAlias)?;
    let hostnames = resolve_hostnames(wanted, bucket, cluster, alias)?;
    if wanted.hostnames.is_empty() {
        check_default_hostname(bucket, &hostnames, inputs.guards)?;
    }
    let backend = resolve_backend(wanted, bucket, cluster, inputs.web_service)?;
    let via = match wanted.via {
        WantedVia::Ingress(ingress) => Via::Ingress(resolve_ingress(bucket, ingress, &hostnames, alias)?),
        WantedVia::Gateway(gateway) => Via::HttpRoute(resolve_route(bucket, gateway, &hostnames)?),
    };
    let name = name_of(&bucket.metadata);
    let mut labels = wanted.labels.clone().unwrap_or_default();
    labels.insert(BUCKET_LABEL.to_owned(), label_value(name));
    Ok(Resolved {
        namespace: namespace_of(&bucket.metadata).to_owned(),
        name: child_name(name),
        hostnames: hostnames.entries.into_iter().map(|host| host.name).collect(),
        backend,
        labels,
        annotations: wanted.annotations.clone().unwrap_or_default(),
        via,
        url: String::new(),
        redirects: Vec::new(),
    })
}

/// The cluster, if it can be used and serves websites.
fn require_web_cluster<'a>(inputs: &'a Inputs<'_>) -> Result<&'a GarageCluster, Blocked> {
    let (namespace, name) = cluster_of(inputs.bucket);
    let unavailable = |problem| Blocked::ClusterUnavailable {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        problem,
    };
    let cluster = inputs.cluster.require_available().map_err(unavailable)?;
    if cluster::web_enabled(&cluster.spec) {
        Ok(cluster)
    } else {
        Err(Blocked::WebApiOff {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        })
    }
}

fn resolve_hostnames(
    wanted: &WantedExposure<'_>,
    bucket: &GarageBucket,
    cluster: &GarageCluster,
    alias: &str,
) -> Result<Hostnames, Blocked> {
    const ROOT_DOMAIN: &str = "spec.webApi.rootDomain";
    let root = cluster::root_domain(cluster).map_err(|problem| {
        let configured = cluster
            .spec
            .web_api
            .as_ref()
            .and_then(|web| web.root_domain.as_deref());
        let reason = match problem {
            HostnameProblem::Empty => "holds no domain: set one, for example .example.com".to_owned(),
            problem => format!("{:?} {problem}", configured.unwrap_or_default()),
        };
        blame_cluster(cluster, ROOT_DOMAIN, reason)
    })?;
    let listed = wanted.hostnames;
    hostname::for_exposure(listed, alias, root.as_ref()).map_err(|problem| match problem {
        HostnamesProblem::List(problem) => blame_hostname_list(bucket, HOSTNAMES_FIELD, listed, &problem),
        HostnamesProblem::Canonical { host, problem } => blame_bucket(
            bucket,
            "status.globalAlias",
            format!("and the root domain of the cluster make {host:?}, which {problem}: choose another spec.globalAlias"),
        ),
        HostnamesProblem::RootDomainNeeded => blame_cluster(
            cluster,
            ROOT_DOMAIN,
            "is not set, and it cannot be guessed for a Garage that runs elsewhere: set it to the root_domain of its \
             [s3_web]"
                .to_owned(),
        ),
    })
}

fn resolve_backend(
    wanted: &WantedExposure<'_>,
    bucket: &GarageBucket,
    cluster: &GarageCluster,
    web_service: Option<&str>,
) -> Result<Backend, Blocked> {
    let own_namespace = namespace_of(&bucket.metadata);
    let elsewhere = |namespace: &str| (namespace != own_namespace).then(|| namespace.to_owned());
    let default_port = || match wanted.via {
        WantedVia::Ingress(_) if web_service.is_none() => Ok(BackendPort::Name(WEB_PORT_NAME)),
        _ => cluster::web_port(cluster.spec.web_api.as_ref())
            .map(BackendPort::Number)
            .map_err(|problem: PortProblem| {
                blame_cluster(cluster, problem.field(), problem.hint().to_owned())
            }),
    };
    if let Some(reference) = wanted.backend {
        return Ok(Backend {
            group: non_empty(&reference.group).unwrap_or_default().to_owned(),
            kind: non_empty(&reference.kind).unwrap_or("Service").to_owned(),
            namespace: non_empty(&reference.namespace).and_then(elsewhere),
            name: reference.name.clone(),
            port: match reference.port.and_then(cluster::port_number) {
                Some(port) => BackendPort::Number(port),
                None => default_port()?,
            },
        });
    }
    let (namespace, name) = cluster_of(bucket);
    let own = Shape::of(&cluster.spec).web_service(name);
    let service = own.or(web_service.map(str::to_owned)).ok_or_else(|| {
        let reason = format!(
            "is not set, and GarageCluster {namespace}/{name} implies no Service for this website, or the live child has \
             another backend, which may be a login: name the backend"
        );
        blame_bucket(bucket, "spec.websiteExposure.backendRef", reason)
    })?;
    Ok(Backend {
        group: String::new(),
        kind: "Service".to_owned(),
        namespace: elsewhere(namespace),
        name: service,
        port: default_port()?,
    })
}

#[cfg(test)]
#[path = "spec_tests.rs"]
mod tests;
