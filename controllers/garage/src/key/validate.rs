//! Checks the spec of a key, apart from its buckets. Pure. The CRD may be another operator's, so no rule relies on it.

use jiff::{SignedDuration, Span, SpanRelativeTo};
use kube::ResourceExt as _;
use routewright_crds::{GarageKey, key::KeyImport};

use super::{
    inputs::{ROTATE_ANNOTATION, RotationSchedule},
    problem::{KeyProblem, KeyReason},
    secret::SecretLayout,
};
use crate::{
    admin::{KeySettings, Permissions},
    exposure::names::is_subdomain,
    facts::{
        metadata::namespace_of,
        reference::{cluster_of_key, non_empty},
    },
};

const DEFAULT_OVERLAP: SignedDuration = SignedDuration::from_hours(24);
const SHORTEST_PERIOD: SignedDuration = SignedDuration::from_mins(1);

fn invalid<T>(message: &str) -> Result<T, KeyProblem> {
    Err(KeyReason::InvalidSpec.because(message))
}

/// Refuses a field that bypasses GarageBuckets, unless the key lives in the namespace that holds the admin token.
pub(super) fn require_cluster_namespace(
    key: &GarageKey,
    field: &str,
    remedy: &str,
) -> Result<(), KeyProblem> {
    match cluster_of_key(key).0 == namespace_of(&key.metadata) {
        true => Ok(()),
        false => Err(KeyReason::NotPermitted.because(format!(
            "{field}: is allowed only in the namespace of the GarageCluster; {remedy}"
        ))),
    }
}

/// Returns the permissions on every bucket, if the key may ask for them. No grant can open buckets that have no object.
pub(super) fn read_all_buckets(key: &GarageKey) -> Result<Permissions, KeyProblem> {
    let all = key.spec.all_buckets.unwrap_or_default();
    let permissions = Permissions::from_fields(all.read, all.write, all.owner);
    if permissions != Permissions::NONE {
        require_cluster_namespace(
            key,
            "spec.allBuckets",
            "list each bucket in spec.bucketPermissions",
        )?;
    }
    Ok(permissions)
}

/// Returns the schedule of rotations if the spec is valid.
pub(super) fn validate_spec(key: &GarageKey) -> Result<RotationSchedule, KeyProblem> {
    let spec = &key.spec;
    if spec.cluster_ref.kube_config_secret_ref.is_some() {
        return invalid("spec.clusterRef.kubeConfigSecretRef: is not supported; remove it");
    }
    read_all_buckets(key)?;
    if spec
        .permissions
        .as_ref()
        .is_some_and(|p| p.create_bucket == Some(true))
    {
        require_cluster_namespace(
            key,
            "spec.permissions.createBucket",
            "create a GarageBucket instead",
        )?;
    }
    if spec
        .expires_at
        .as_deref()
        .is_some_and(|text| KeySettings::parse_expiration(text).is_none())
    {
        return invalid("spec.expiresAt: is not a time; write e.g. 2027-06-30T00:00:00Z");
    }
    if spec.expires_at.is_some() && spec.never_expires == Some(true) {
        return invalid("spec.expiresAt and spec.neverExpires exclude each other: remove one");
    }
    if spec
        .name
        .as_ref()
        .is_some_and(|name| name.chars().any(char::is_control))
    {
        return invalid("spec.name: has a control character; remove it");
    }
    let layout = SecretLayout::of(key);
    layout.validate()?;
    let entries = spec.bucket_permissions.as_deref().unwrap_or_default();
    if layout.includes_bucket() && !matches!(entries, [one] if non_empty(&one.bucket_id).is_none()) {
        return invalid(
            "spec.secretTemplate.includeBucketName: needs exactly one entry in spec.bucketPermissions, with bucketRef or \
             globalAlias",
        );
    }
    if let Some(import) = &spec.import_key {
        if find_import_secret(key, import)? == layout.name() {
            return invalid(
                "spec.importKey.secretRef: names the Secret that this object writes; set another spec.secretTemplate.name",
            );
        }
        if spec.rotation.is_some() {
            return invalid("spec.rotation: an imported key cannot be rotated; remove the field");
        }
    }
    read_rotation(key)
}

/// Returns the name of the Secret to import from.
pub(super) fn find_import_secret<'a>(key: &GarageKey, import: &'a KeyImport) -> Result<&'a str, KeyProblem> {
    if import.access_key_id.is_some() || import.secret_access_key.is_some() {
        return Err(KeyReason::Unsupported.because(
            "spec.importKey: every reader of this object sees inline credentials; move them to a Secret and set secretRef",
        ));
    }
    let Some(reference) = import
        .secret_ref
        .as_ref()
        .filter(|reference| is_subdomain(&reference.name))
    else {
        return invalid("spec.importKey.secretRef: must name a Secret");
    };
    if non_empty(&reference.namespace).is_some_and(|namespace| namespace != namespace_of(&key.metadata)) {
        return invalid(
            "spec.importKey.secretRef.namespace: the Secret must be in this namespace; remove the field",
        );
    }
    Ok(&reference.name)
}

fn read_rotation(key: &GarageKey) -> Result<RotationSchedule, KeyProblem> {
    let rotation = key.spec.rotation.clone().unwrap_or_default();
    let every = parse_duration("every", &rotation.every)?;
    if every.is_some_and(|every| every < SHORTEST_PERIOD) {
        return invalid("spec.rotation.every: must be at least 1m");
    }
    let default = every.map_or(DEFAULT_OVERLAP, |every| DEFAULT_OVERLAP.min(every / 2));
    let overlap = parse_duration("overlap", &rotation.overlap)?.unwrap_or(default);
    if every.is_some_and(|every| overlap >= every) {
        return invalid("spec.rotation.overlap: must be shorter than spec.rotation.every");
    }
    let request = key.annotations().get(ROTATE_ANNOTATION).cloned();
    if request.as_ref().is_some_and(|value| value.len() > 253) {
        return invalid(&format!(
            "metadata.annotations: the value of {ROTATE_ANNOTATION} is too long; use at most 253 bytes"
        ));
    }
    Ok(RotationSchedule {
        every,
        overlap,
        request,
    })
}

fn parse_duration(field: &str, text: &Option<String>) -> Result<Option<SignedDuration>, KeyProblem> {
    let Some(text) = non_empty(text) else {
        return Ok(None);
    };
    match text
        .parse::<Span>()
        .and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()))
    {
        Ok(duration) if !duration.is_negative() => Ok(Some(duration)),
        _ => invalid(&format!(
            "spec.rotation.{field}: {text:?} is not a duration; write e.g. 30d, 12h or 90m"
        )),
    }
}
