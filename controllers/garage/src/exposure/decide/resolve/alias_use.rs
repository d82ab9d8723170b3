//! Relates the live child of a bucket to the bucket's aliases, so that a host leads to its own bucket or nowhere. Pure.

use kube::ResourceExt as _;
use reconcile_kit::{Object as _, status::condition::find};
use routewright_crds::GarageBucket;

use crate::{
    bucket::{ALIASES_ANNOTATION, FINALIZER, RefusalReason, parse_aliases},
    exposure::{
        ExposureKind,
        observe::{live_child::LiveChild, live_site::LiveSite, lookup::ExposureFacts},
        site::{
            blocked::Blocked,
            hostname::{self, may_mean},
        },
    },
    facts::{
        Facts, FoundCluster,
        alias::{AliasUse, AliasUsers, TAKEN_REASON, is_reservation},
        cluster::root_domain,
        dns_name::RootDomain,
        reference::{cluster_of, non_empty},
    },
};

/// The alias that Garage has recorded for the bucket. A reservation does not count.
pub(crate) fn recorded_alias(bucket: &GarageBucket) -> Option<&str> {
    non_empty(&bucket.status.as_ref()?.global_alias).filter(|alias| !is_reservation(alias))
}

/// Whether Routewright manages the bucket. Only on other buckets can the status have another rightful writer.
pub(crate) fn is_managed(bucket: &kube::core::ObjectMeta) -> bool {
    bucket.finalizers.iter().flatten().any(|name| name == FINALIZER)
}

/// Fails if the controller of buckets has withdrawn the alias from the status.
pub(crate) fn check_alias_kept(bucket: &GarageBucket) -> Result<(), Blocked> {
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

/// Returns the present root domain of the bucket's cluster, if it has a usable one.
fn find_root_domain(bucket: &GarageBucket, facts: &dyn Facts) -> Option<RootDomain> {
    let (namespace, name) = cluster_of(bucket);
    match facts.cluster(namespace, name) {
        Ok(FoundCluster::Found(found)) => root_domain(&found).ok()?,
        _ => None,
    }
}

/// Whether a host of the child leads to none of the aliases that the bucket holds. Only the records of a managed bucket list them.
pub(crate) fn is_astray(child: &LiveChild, bucket: &GarageBucket, facts: &dyn Facts) -> bool {
    if !is_managed(&bucket.metadata) {
        return false;
    }
    // A lost bucket holds no alias, whatever its record says.
    let is_lost = find(bucket.conditions(), "Ready")
        .is_some_and(|ready| ready.reason == RefusalReason::BucketLost.as_str());
    let record = if is_lost {
        Some("")
    } else {
        bucket.annotations().get(ALIASES_ANNOTATION).map(String::as_str)
    };
    let Some(record) = record else {
        return false;
    };
    let mut aliases = parse_aliases(record);
    aliases.extend(recorded_alias(bucket).map(str::to_owned));
    let hosts = child.list_sent_hosts();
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
            let site = LiveSite::observe(kind, bucket, self);
            match &site.child {
                Some(live) if live.list_sent_hosts().iter().any(needs_alias) => return AliasUse::Used,
                Some(_) => is_exposed = true,
                // The flag of the kind is off, or its cache does not show the child.
                None if site.is_recorded => return AliasUse::Used,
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
