//! Checks what the cluster must provide: the version of Kubernetes, the CRDs, and Gateway API. Pure.

use std::{collections::BTreeMap, ops::RangeInclusive, sync::LazyLock};

use routewright_tyk::{
    CONTROLLER_NAME, Settings,
    model::Model,
    objects::{Event, Key, Object},
};
use serde_json::{Value, json};

use crate::cli::{
    diagnosis::{
        link::{Health, Link},
        operator::Installation,
    },
    snapshot::{Fields, Gap, ObjectKind, Snapshot, kinds},
};

/// The minor versions of Kubernetes 1 that this release supports.
const SUPPORTED_MINORS: RangeInclusive<u32> = 33..=36;
const GARAGE_FEATURES: &[&str] = &[
    "ENABLE_INGRESS",
    "ENABLE_GATEWAY_API",
    "ENABLE_GARAGE_BUCKETS",
    "ENABLE_GARAGE_KEYS",
];
const TYK_FEATURES: &[&str] = &["ENABLE_TYK"];

/// Each CRD of the chart, the features that need it, and a field of its spec that another operator's CRD may lack.
const OWN_CRDS: [(ObjectKind, &[&str], &str); 8] = [
    (kinds::BUCKET, GARAGE_FEATURES, "websiteExposure"),
    (kinds::GARAGE_CLUSTER, GARAGE_FEATURES, "connectTo"),
    (kinds::GARAGE_GRANT, GARAGE_FEATURES, "from"),
    (kinds::KEY, &["ENABLE_GARAGE_KEYS"], "bucketPermissions"),
    (kinds::CONTEXT, TYK_FEATURES, "dataPlane"),
    (kinds::DEFINITION, TYK_FEATURES, "targetRefs"),
    (
        kinds::SECURITY_POLICY,
        &["ENABLE_TYK_POLICIES"],
        "access_rights_array",
    ),
    (kinds::SESSION, &["ENABLE_TYK_SESSIONS"], "policies"),
];

pub(super) fn check_kubernetes(snapshot: &Snapshot) -> Link {
    let version = match snapshot.read_version() {
        Ok(version) => version,
        Err(gap) => return Link::unknown("Version", gap),
    };
    let minor = version
        .split('.')
        .nth(1)
        .and_then(|minor| minor.parse().ok())
        .unwrap_or_default();
    let (oldest, newest) = (SUPPORTED_MINORS.start(), SUPPORTED_MINORS.end());
    match minor {
        _ if SUPPORTED_MINORS.contains(&minor) => Link::ok("Version", version),
        _ if minor > *newest => Link::warning(
            "Version",
            "Untested",
            format!("{version} is newer than 1.{newest}"),
        ),
        _ => Link::broken("Version", "TooOld", format!("{version} is older than 1.{oldest}"))
            .with_remedy("Upgrade Kubernetes."),
    }
}

fn is_needed(installations: &[Installation<'_>], features: &[&str]) -> bool {
    installations
        .iter()
        .any(|one| features.iter().any(|feature| one.is_enabled(feature)))
}

fn find_version(crd: &Value, kind: ObjectKind) -> Option<&Value> {
    let mut versions = crd.items("spec.versions").iter();
    versions.find(|one| {
        *one.at("served") == true && kind.api_version == format!("{}/{}", kind.group(), one.text("name"))
    })
}

pub(super) fn check_crds(snapshot: &Snapshot, installations: &[Installation<'_>]) -> Vec<Link> {
    let check = |(kind, features, field): (ObjectKind, &[&str], &str)| {
        let is_needed = is_needed(installations, features);
        let remedy = "Upgrade the CRD with its owner. `routewright crds` prints the CRDs of this release.";
        let crd = match snapshot.get(kinds::CRD, &Key::cluster(kind.crd_name())) {
            Ok(crd) => crd,
            Err(Gap::NotFound) if is_needed => {
                return Link::broken(kind.name, "NotInstalled", "an enabled feature needs this CRD").with_remedy("Upgrade the Helm release with its CRDs enabled, or apply this CRD from `routewright crds`.");
            }
            Err(Gap::NotFound) if installations.is_empty() => {
                return Link::ok(kind.name, "not installed; the chart can install it");
            }
            Err(Gap::NotFound) => return Link::ok(kind.name, "not installed, and not needed"),
            Err(gap) => return Link::unknown(kind.name, gap),
        };
        let (state, owner) = (
            if is_needed {
                Health::Broken
            } else {
                Health::Warning
            },
            describe_owner(crd),
        );
        match find_version(crd, kind).map(|version| version.at("schema.openAPIV3Schema.properties.spec")) {
            None => Link::new(
                state,
                kind.name,
                "VersionNotServed",
                format!("the CRD, {owner}, does not serve {}", kind.api_version),
            )
            .with_remedy(remedy),
            Some(spec)
                if spec.at("properties").get(field).is_none()
                    && *spec.at("x-kubernetes-preserve-unknown-fields") != true =>
            {
                Link::new(
                    state,
                    kind.name,
                    "FieldMissing",
                    format!("the CRD, {owner}, has no spec.{field}"),
                )
                .with_remedy(remedy)
            }
            Some(spec) => match describe_missing_fields(kind, spec).filter(|_| is_needed) {
                Some(fields) => Link::warning(
                    kind.name,
                    "FieldMissing",
                    format!("the CRD, {owner}, refuses {fields}"),
                )
                .with_remedy(remedy),
                None => Link::ok(kind.name, format!("{}, {owner}", kind.api_version)),
            },
        }
    };
    OWN_CRDS.into_iter().map(check).collect()
}

/// Names the fields of this release that the installed schema of a spec refuses.
fn describe_missing_fields(kind: ObjectKind, installed: &Value) -> Option<String> {
    static OWN: LazyLock<Value> = LazyLock::new(|| json!(routewright_crds::all().ok()));
    let own = OWN
        .as_array()?
        .iter()
        .find(|crd| crd.text("spec.names.kind") == kind.name)?;
    let mut missing = Vec::new();
    let own = find_version(own, kind)?.at("schema.openAPIV3Schema.properties.spec");
    list_missing_fields(own, installed, "spec", &mut missing);
    (!missing.is_empty()).then(|| missing.join(", "))
}

fn list_missing_fields(own: &Value, installed: &Value, path: &str, missing: &mut Vec<String>) {
    if let (Some(own), Some(installed)) = (own.get("items"), installed.get("items")) {
        return list_missing_fields(own, installed, &format!("{path}[]"), missing);
    }
    for (name, field) in own.at("properties").as_object().into_iter().flatten() {
        let path = format!("{path}.{name}");
        match installed.at("properties").get(name) {
            Some(installed) => list_missing_fields(field, installed, &path, missing),
            None if *installed.at("x-kubernetes-preserve-unknown-fields") == true => {}
            None => missing.push(path),
        }
    }
}

fn describe_owner(crd: &Value) -> String {
    let mut managers = crd.items("metadata.managedFields").iter();
    let manager = managers.find(|entry| entry.at("fieldsV1").get("f:spec").is_some());
    match crd.annotation("meta.helm.sh/release-name") {
        "" => format!(
            "written by {}",
            manager.map_or("an unknown client", |entry| entry.text("manager"))
        ),
        release => format!(
            "owned by Helm release {}/{release}",
            crd.annotation("meta.helm.sh/release-namespace")
        ),
    }
}

pub(super) fn check_gateway_api(snapshot: &Snapshot, installations: &[Installation<'_>]) -> Link {
    let subject = "Gateway API";
    let all = [kinds::GATEWAY_CLASS, kinds::GATEWAY, kinds::ROUTE, kinds::GRANT];
    let (mut bundles, mut missing) = (BTreeMap::new(), Vec::new());
    for (kind, crd) in all.map(|kind| (kind, snapshot.get(kinds::CRD, &Key::cluster(kind.crd_name())))) {
        match crd {
            Ok(crd) if find_version(crd, kind).is_some() => {
                let version = crd.annotation("gateway.networking.k8s.io/bundle-version");
                bundles.insert(
                    kind.crd_name(),
                    Some(version.to_owned()).filter(|version| !version.is_empty()),
                );
            }
            Ok(_) | Err(Gap::NotFound) => missing.push(kind.name),
            Err(gap) => return Link::unknown(subject, gap),
        }
    }
    if !missing.is_empty() {
        let message = format!("the API server does not serve {}", missing.join(", "));
        let remedy = "Install the standard channel of the Gateway API CRDs. Only tyk.enabled and gatewayAPI.enabled need them.";
        return match is_needed(installations, &["ENABLE_TYK", "ENABLE_GATEWAY_API"]) {
            true => Link::broken(subject, "NotInstalled", message).with_remedy(remedy),
            false if installations.is_empty() => {
                Link::warning(subject, "NotInstalled", message).with_remedy(remedy)
            }
            false => Link::ok(subject, "not installed, and not needed"),
        };
    }
    let version = bundles.values().flatten().next().cloned().unwrap_or_default();
    match find_bundle_problem(bundles) {
        None => Link::ok(subject, version),
        Some(message) => Link::warning(subject, "UnsupportedVersion", message)
            .with_remedy("Install a known release when you can."),
    }
}

/// Asks the operator's model what it would report on a GatewayClass with these CRDs.
fn find_bundle_problem(bundles: BTreeMap<String, Option<String>>) -> Option<String> {
    let class = json!({
        "apiVersion": kinds::GATEWAY_CLASS.api_version, "kind": "GatewayClass",
        "metadata": {"name": "check"}, "spec": {"controllerName": CONTROLLER_NAME},
    });
    let mut model = Model::new(Settings::default());
    model.apply_all([
        Event::Bundles(bundles),
        Event::Seen(Box::new(Object::decode(&class).ok()??)),
    ]);
    let mut conditions = model.class("check")?.conditions.iter();
    conditions
        .find(|condition| condition.reason == "UnsupportedVersion")
        .map(|condition| condition.message.clone())
}
