//! Checks an exposure against the rules that need only the bucket and the guards. `spec` checks the cluster.

use std::collections::BTreeMap;

use routewright_crds::{BackendReference, GarageBucket};

use crate::phrases::NOT_ALLOWED;
use crate::{
    exposure::{
        httproute::settings::resolve_parents,
        ingress::settings::check_ingress_names,
        site::{
            blocked::{Blocked, blame_bucket},
            hostname::{self, Hostnames, ListProblem, MAX_HOSTNAMES},
            names::{MAX_NAME, child_name, is_label_value, is_metadata_key},
            selection::{WantedExposure, WantedVia, blame_section},
        },
    },
    facts::{
        Bucket, cluster,
        guards::Guards,
        hostname_labels::NamespaceLimit,
        metadata::{name_of, namespace_of},
        reference::{cluster_of, non_empty},
    },
};

pub(crate) const HOSTNAMES_FIELD: &str = "spec.websiteExposure.hostnames";
/// Checks the bucket by itself. Admission does the same; objects can be older than it, or escape it.
pub(crate) fn check_bucket(bucket: &GarageBucket, wanted: &WantedExposure<'_>) -> Result<(), Blocked> {
    if bucket.spec.website.as_ref().and_then(|website| website.enabled) != Some(true) {
        return Err(Blocked::WebsiteOff);
    }
    let invalid = |field: &str, reason: String| Err(blame_bucket(bucket, field, reason));
    let name = child_name(name_of(&bucket.metadata));
    if name.len() > MAX_NAME {
        let reason = format!("makes the name {name}, longer than {MAX_NAME} characters: use a shorter one");
        return invalid("metadata.name", reason);
    }
    if bucket.spec.cluster_ref.kube_config_secret_ref.is_some() {
        return invalid(
            "spec.clusterRef.kubeConfigSecretRef",
            "is not supported: remove it".into(),
        );
    }
    if bucket.spec.cluster_ref.name.is_empty() {
        return invalid("spec.clusterRef.name", "is empty: name a GarageCluster".into());
    }
    let listed = wanted.hostnames;
    hostname::check_list(listed)
        .map_err(|problem| blame_hostname_list(bucket, HOSTNAMES_FIELD, listed, &problem))?;
    if let Some(backend) = wanted.backend {
        check_backend_ref(bucket, backend, wanted.via)?;
    }
    match wanted.via {
        WantedVia::Ingress(ingress) => {
            let (namespace, cluster) = cluster_of(bucket);
            if namespace != namespace_of(&bucket.metadata) {
                let reason = format!(
                    "is {namespace}: an Ingress cannot reach GarageCluster {namespace}/{cluster} in another \
                     namespace; use spec.websiteExposure.gateway"
                );
                return invalid("spec.clusterRef.namespace", reason);
            }
            check_metadata(bucket, wanted)?;
            check_ingress_names(bucket, ingress)
        }
        WantedVia::Gateway(gateway) => {
            resolve_parents(bucket, gateway)?;
            check_metadata(bucket, wanted)
        }
    }
}

/// Checks the listed hostnames, labels and annotations against the limits of the installation.
pub(crate) fn check_guards(
    bucket: &GarageBucket,
    wanted: &WantedExposure<'_>,
    guards: &Guards,
) -> Result<(), Blocked> {
    for (index, host) in wanted.hostnames.iter().enumerate() {
        if !guards.allows_hostname(host) {
            let field = format!("spec.websiteExposure.hostnames[{index}]");
            return Err(blame_bucket(bucket, &field, describe_disallowed(host, guards)));
        }
    }
    let refuse = |part: &str, key: &str, prefixes: &[String]| {
        let prefixes = prefixes.join(" or ");
        let reason = format!("{key:?} {NOT_ALLOWED}: keys begin with {prefixes}");
        Err(blame_section(bucket, wanted.via, part, reason))
    };
    if let Some(key) = keys_of(wanted.labels).find(|key| !guards.allows_label(key)) {
        return refuse("labels", key, &guards.label_prefixes);
    }
    let kind = wanted.via.kind();
    match keys_of(wanted.annotations).find(|key| !guards.allows_annotation(kind, key)) {
        Some(key) => refuse("annotations", key, guards.annotation_prefixes(kind)),
        None => Ok(()),
    }
}

/// Applies the same limits to the default hostname of a bucket that lists no hostnames.
pub(crate) fn check_default_hostname(
    bucket: &GarageBucket,
    hostnames: &Hostnames,
    guards: &Guards,
) -> Result<(), Blocked> {
    let mut hosts = hostnames.entries.iter();
    let Some(host) = hosts.find(|host| !guards.allows_hostname(&host.name)) else {
        return Ok(());
    };
    let problem = describe_disallowed(&host.name, guards);
    let reason = format!("is not set, and the default hostname {problem}");
    Err(blame_bucket(bucket, "spec.websiteExposure.hostnames", reason))
}

/// Checks the hostnames that the child would serve against the labels of the bucket's Namespace.
pub(crate) fn check_namespace_limit(
    bucket: &GarageBucket,
    wanted: &WantedExposure<'_>,
    hostnames: &[String],
    limit: &NamespaceLimit,
) -> Result<(), Blocked> {
    const FIELD: &str = "spec.websiteExposure.hostnames";
    for host in hostnames {
        let Some(why) = limit.find_refusal(namespace_of(&bucket.metadata), host) else {
            continue;
        };
        return Err(match wanted.hostnames.iter().position(|listed| listed == host) {
            Some(index) => blame_bucket(bucket, &format!("{FIELD}[{index}]"), why),
            None => blame_bucket(
                bucket,
                FIELD,
                format!("is not set, and the default hostname {why}"),
            ),
        });
    }
    Ok(())
}

pub(crate) fn describe_disallowed(host: &str, guards: &Guards) -> String {
    let suffixes = guards.hostname_suffixes.join(" or ");
    format!("{host:?} {NOT_ALLOWED}: use {suffixes} or a name below")
}

fn keys_of(map: &Option<BTreeMap<String, String>>) -> impl Iterator<Item = &String> {
    map.iter().flat_map(BTreeMap::keys)
}

/// Checks what the API server would refuse on the generated object, where its message names no field of the bucket.
fn check_metadata(bucket: &GarageBucket, wanted: &WantedExposure<'_>) -> Result<(), Blocked> {
    const KEY: &str = "is no key: it has at most 63 letters, digits, '-', '_' and '.', with a letter or digit at both \
                       ends, perhaps behind a DNS name and '/'";
    let invalid = |part, reason| Err(blame_section(bucket, wanted.via, part, reason));
    let (labels, annotations) = (wanted.labels, wanted.annotations);
    for (part, map) in [("labels", labels), ("annotations", annotations)] {
        if let Some(key) = keys_of(map).find(|key| !is_metadata_key(key)) {
            return invalid(part, format!("{key:?} {KEY}"));
        }
    }
    let bad = labels.iter().flatten().find(|(_, value)| !is_label_value(value));
    if let Some((key, value)) = bad {
        let reason = format!(
            "{key:?}: {value:?} is no label value: at most 63 letters, digits, '-', '_' and '.', with a letter or digit at \
             both ends"
        );
        return invalid("labels", reason);
    }
    Ok(())
}

fn check_backend_ref(
    bucket: &GarageBucket,
    backend: &BackendReference,
    via: WantedVia<'_>,
) -> Result<(), Blocked> {
    const FIELD: &str = "spec.websiteExposure.backendRef";
    let invalid =
        |field: &str, reason: String| Err(blame_bucket(bucket, &format!("{FIELD}.{field}"), reason));
    if backend.name.is_empty() {
        return invalid("name", "is empty: name the backend".into());
    }
    if backend
        .port
        .is_some_and(|port| cluster::port_number(port).is_none())
    {
        return invalid("port", "must be a port from 1 to 65535".into());
    }
    if let WantedVia::Gateway(_) = via {
        return Ok(());
    }
    let group = non_empty(&backend.group).unwrap_or_default();
    if !group.is_empty() {
        return invalid(
            "group",
            format!("is {group}: an Ingress can only point to a core Service; use gateway"),
        );
    }
    let kind = non_empty(&backend.kind).unwrap_or("Service");
    if kind != "Service" {
        return invalid(
            "kind",
            format!("is {kind}: an Ingress can only point to a core Service; use gateway"),
        );
    }
    match non_empty(&backend.namespace) {
        Some(namespace) if namespace != namespace_of(&bucket.metadata) => invalid(
            "namespace",
            format!(
                "is {namespace}: an Ingress can only point to a Service of its own namespace; use gateway"
            ),
        ),
        _ => Ok(()),
    }
}

pub(crate) fn blame_hostname_list(
    bucket: &GarageBucket,
    field: &str,
    listed: &[String],
    problem: &ListProblem,
) -> Blocked {
    let at = |index: &usize| {
        let host = listed.get(*index).map(String::as_str).unwrap_or_default();
        (format!("{field}[{index}]"), format!("{host:?}"))
    };
    match problem {
        ListProblem::TooMany(count) => blame_bucket(
            bucket,
            field,
            format!("has {count} entries: at most {MAX_HOSTNAMES} are possible"),
        ),
        ListProblem::Bad { index, problem } => {
            let (field, host) = at(index);
            blame_bucket(bucket, &field, format!("{host} {problem}"))
        }
        ListProblem::Duplicate { index } => {
            let (field, host) = at(index);
            blame_bucket(bucket, &field, format!("{host} is listed twice: remove one"))
        }
    }
}

/// Fails while the spec has an unknown field that may be meant to protect the website.
pub(crate) fn check_slips(bucket: &Bucket) -> Result<(), Blocked> {
    let Some(slips) = &bucket.extra.additions().protection_slips else {
        return Ok(());
    };
    let reason = format!(
        "is not applied, because {slips}, and may be meant to protect the website: correct, move or remove the field"
    );
    Err(blame_bucket(bucket, "spec.websiteExposure", reason))
}
