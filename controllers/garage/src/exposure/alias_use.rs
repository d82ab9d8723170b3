//! Relates the live child of a bucket to the bucket's aliases, so that a host leads to its own bucket or nowhere. Pure.

use kube::ResourceExt as _;
use reconcile_kit::{Child, Object as _, status::condition::find};
use routewright_crds::GarageBucket;
use serde_json::Value;

use super::{
    ExposureKind,
    blocked::Blocked,
    child::{ChildRef, hostnames_of},
    hostname,
    lookup::ExposureFacts,
};
use crate::{
    bucket::{ALIASES_ANNOTATION, FINALIZER, RefusalReason, parse_aliases},
    facts::{
        Facts, FoundCluster,
        alias::{AliasUse, AliasUsers, TAKEN_REASON, is_reservation},
        cluster::root_domain,
        dns_name::RootDomain,
        reference::{cluster_of, non_empty},
    },
};

/// The alias that Garage has recorded for the bucket. A reservation does not count.
pub(super) fn recorded_alias(bucket: &GarageBucket) -> Option<&str> {
    non_empty(&bucket.status.as_ref()?.global_alias).filter(|alias| !is_reservation(alias))
}

/// Whether Routewright manages the bucket. Only on other buckets can the status have another rightful writer.
pub(super) fn is_managed(bucket: &kube::core::ObjectMeta) -> bool {
    bucket.finalizers.iter().flatten().any(|name| name == FINALIZER)
}

/// Fails if the controller of buckets has withdrawn the alias from the status.
pub(super) fn check_alias_kept(bucket: &GarageBucket) -> Result<(), Blocked> {
    if recorded_alias(bucket).is_some() {
        return Ok(());
    }
    // An outage can replace the reason of Ready. The creation time is first written with the alias, and stays.
    let had_alias = bucket
        .status
        .as_ref()
        .is_some_and(|status| status.created_at.is_some());
    match find(bucket.conditions(), "Ready") {
        Some(ready) if ready.reason == TAKEN_REASON => Err(Blocked::AliasTaken),
        _ if had_alias && is_managed(&bucket.metadata) => Err(Blocked::AliasLost),
        _ => Ok(()),
    }
}

/// Lists the values of `Host` with which the requests of a child reach Garage.
fn list_sent_hosts(kind: ExposureKind, child: &Child) -> Vec<String> {
    let spec = child.part("spec");
    let rewritten = spec
        .pointer("/rules/0/filters/0/urlRewrite/hostname")
        .and_then(Value::as_str);
    rewritten.map_or_else(|| hostnames_of(kind, child), |host| vec![host.to_owned()])
}

/// Whether a host means the alias under some root domain. A kept child may be older than the cluster's present one.
pub(super) fn may_mean(host: &str, alias: &str) -> bool {
    host.strip_prefix(alias)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Returns the present root domain of the bucket's cluster, if it has a usable one.
fn find_root_domain(bucket: &GarageBucket, facts: &dyn Facts) -> Option<RootDomain> {
    let (namespace, name) = cluster_of(bucket);
    match facts.cluster(namespace, name) {
        Ok(FoundCluster::Found(found)) => root_domain(&found).ok()?,
        _ => None,
    }
}

/// Whether a host of the child leads to none of the aliases that the bucket holds. Only the records of a managed bucket list them.
pub(super) fn is_astray(kind: ExposureKind, child: &Child, bucket: &GarageBucket, facts: &dyn Facts) -> bool {
    // A lost bucket holds no alias, whatever its record says.
    let is_lost = find(bucket.conditions(), "Ready")
        .is_some_and(|ready| ready.reason == RefusalReason::BucketLost.as_str());
    let record = if is_lost {
        Some("")
    } else {
        bucket.annotations().get(ALIASES_ANNOTATION).map(String::as_str)
    };
    let Some(record) = record.filter(|_| is_managed(&bucket.metadata)) else {
        return false;
    };
    let mut aliases = parse_aliases(record);
    aliases.extend(recorded_alias(bucket).map(str::to_owned));
    let hosts = list_sent_hosts(kind, child);
    match find_root_domain(bucket, facts) {
        Some(root) => {
            let mut reached = hosts.iter().map(|host| hostname::resolve(host, root.as_str()));
            hosts.is_empty() || !reached.all(|alias| alias.is_some_and(|alias| aliases.contains(&alias)))
        }
        None => !(hosts.iter()).any(|host| aliases.iter().any(|alias| may_mean(host, alias))),
    }
}

impl<F: ExposureFacts> AliasUsers for F {
    fn find_use(&self, bucket: &GarageBucket, alias: &str, root_domain: &str) -> AliasUse {
        let current = recorded_alias(bucket);
        let needs_alias = |host: &String| {
            may_mean(host, alias) && hostname::resolve(host, root_domain).as_deref() != current
        };
        let mut is_exposed = bucket.spec.website_exposure.is_some();
        for kind in [ExposureKind::Ingress, ExposureKind::HttpRoute] {
            let child = ChildRef::new(kind, bucket);
            match child.find_owned(self) {
                Some(live) if list_sent_hosts(kind, &live).iter().any(needs_alias) => return AliasUse::Used,
                Some(_) => is_exposed = true,
                // The flag of the kind is off, or its cache does not show the child.
                None if child.is_recorded => return AliasUse::Used,
                None => {}
            }
        }
        if !is_exposed {
            AliasUse::NotExposed
        } else if current == Some(alias) {
            // Children are built from the status, so one may be on its way.
            AliasUse::Used
        } else {
            AliasUse::Unused
        }
    }
}
