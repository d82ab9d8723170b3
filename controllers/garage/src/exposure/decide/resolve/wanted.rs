//! Looks up the objects that a spec refers to, and runs all checks of the wanted child in their order.

use std::sync::Arc;

use super::{
    address::add_redirects,
    backend::{choose_port, find_web_service},
    login::{check_login_kept, mark_login},
    spec::{Inputs, resolve},
    validate::{check_namespace_limit, check_slips},
};
use crate::{
    exposure::{
        httproute::filters::resolve_filters,
        observe::live_site::LiveSite,
        site::{
            blocked::{Blocked, ChildEffect},
            resolved::{Resolved, Via},
            selection::WantedExposure,
        },
    },
    facts::{Bucket, Facts, FoundCluster, NotReady, grant, reference::build_grant_reference},
};

/// Consults only the caches that this bucket needs, so that it does not wait for the other ones to sync.
pub(crate) fn resolve_wanted(
    bucket: &Bucket,
    wanted: &WantedExposure<'_>,
    site: &LiveSite,
    facts: &dyn Facts,
) -> Result<Result<Resolved, Blocked>, NotReady> {
    let reference = build_grant_reference(bucket);
    let namespace = reference.to_namespace;
    let cluster = facts.cluster(namespace, reference.to_name)?;
    let (grants, unseen_grants) = if namespace == reference.from_namespace {
        (Vec::new(), None)
    } else {
        (facts.grants(namespace)?, facts.unseen_grants(namespace))
    };
    let grants = grants.iter().map(Arc::as_ref);
    let labels = if grant::depends_on_labels(reference, grants.clone()) {
        facts.namespace_labels(reference.from_namespace)?
    } else {
        None
    };
    let inputs = Inputs {
        bucket,
        cluster: cluster.clone(),
        grants: grants.collect(),
        unseen_grants,
        namespace_labels: labels.as_ref(),
        guards: facts.guards(),
        web_service: match &cluster {
            FoundCluster::Found(cluster) if wanted.backend.is_none() => {
                find_web_service(cluster, site, facts)
            }
            _ => None,
        },
    };
    let resolved = resolve(wanted, &inputs);
    // A cause that removes the child comes first, because this one keeps it.
    if let Err(blocked) = check_slips(bucket)
        && !matches!(&resolved, Err(cause) if cause.effect().child == ChildEffect::Removed)
    {
        return Ok(Err(blocked));
    }
    let mut resolved = match (resolved, check_login_kept(bucket, wanted, site)) {
        (Ok(resolved), Ok(())) => resolved,
        // Another remedy could advise a backend that opens the website.
        (Ok(_) | Err(Blocked::Invalid(_)), Err(blocked)) | (Err(blocked), _) => return Ok(Err(blocked)),
    };
    if let FoundCluster::Found(cluster) = &cluster
        && wanted.backend.is_some()
    {
        resolved.backend.port = choose_port(&resolved.backend, bucket, cluster, site, facts);
    }
    let limit = facts.namespace_limit(reference.from_namespace)?;
    let checked = check_namespace_limit(bucket, wanted, &resolved.hostnames, &limit);
    Ok(checked.and_then(|()| {
        mark_login(&mut resolved, bucket, facts)?;
        if let Via::HttpRoute(settings) = &mut resolved.via {
            settings.filters = resolve_filters(bucket, facts.guards())?;
        }
        add_redirects(resolved, bucket, facts.guards(), &limit)
    }))
}
