//! Checks and resolves the parents in `spec.websiteExposure.gateway`. Pure. `filters` and `redirects` have its other fields.

use routewright_crds::{GarageBucket, GatewayExposure, ParentReference};

use crate::{
    exposure::site::{
        blocked::{Blocked, blame_bucket},
        hostname::Hostnames,
        resolved::{GATEWAY_GROUP, Parent, RouteSettings},
    },
    facts::{cluster, metadata::namespace_of, reference::non_empty},
};

/// Most parents of an HTTPRoute.
const MAX_PARENTS: usize = 32;

pub(crate) fn resolve_route(
    bucket: &GarageBucket,
    gateway: &GatewayExposure,
    hostnames: &Hostnames,
) -> Result<RouteSettings, Blocked> {
    Ok(RouteSettings {
        parents: resolve_parents(bucket, gateway)?,
        rewrite_to: hostnames
            .first_to_rewrite()
            .and_then(|_| hostnames.canonical.clone()),
        filters: Vec::new(),
    })
}

/// The parents of the route with every default filled in.
pub(crate) fn resolve_parents(
    bucket: &GarageBucket,
    gateway: &GatewayExposure,
) -> Result<Vec<Parent>, Blocked> {
    resolve_parent_list(
        bucket,
        "spec.websiteExposure.gateway.parentRefs",
        &gateway.parent_refs,
    )
}

pub(crate) fn resolve_parent_list(
    bucket: &GarageBucket,
    field: &str,
    listed: &[ParentReference],
) -> Result<Vec<Parent>, Blocked> {
    let invalid =
        |path: &str, reason: &str| Err(blame_bucket(bucket, &format!("{field}{path}"), reason.into()));
    let count = listed.len();
    if count == 0 {
        return invalid("", "is empty: name at least one Gateway");
    }
    if count > MAX_PARENTS {
        let reason = format!("has {count} entries: at most {MAX_PARENTS} are possible");
        return invalid("", &reason);
    }
    let mut parents = Vec::with_capacity(count);
    for (index, parent) in listed.iter().enumerate() {
        if parent.name.is_empty() {
            return invalid(&format!("[{index}].name"), "is empty: name the Gateway");
        }
        let port = parent.port.and_then(cluster::port_number);
        if parent.port.is_some() && port.is_none() {
            return invalid(&format!("[{index}].port"), "must be a port from 1 to 65535");
        }
        parents.push(Parent {
            // An empty group is the core group; only an absent one has a default.
            group: parent.group.clone().unwrap_or_else(|| GATEWAY_GROUP.to_owned()),
            kind: non_empty(&parent.kind).unwrap_or("Gateway").to_owned(),
            namespace: non_empty(&parent.namespace)
                .unwrap_or_else(|| namespace_of(&bucket.metadata))
                .to_owned(),
            name: parent.name.clone(),
            section_name: non_empty(&parent.section_name).map(str::to_owned),
            port,
        });
    }
    for (index, parent) in parents.iter().enumerate() {
        if parents.iter().take(index).any(|other| other.overlaps(parent)) {
            let reason = format!(
                "names {} {}/{} again: leave it out, or give each entry of one parent a sectionName of its own",
                parent.kind, parent.namespace, parent.name
            );
            return invalid(&format!("[{index}]"), &reason);
        }
    }
    Ok(parents)
}
