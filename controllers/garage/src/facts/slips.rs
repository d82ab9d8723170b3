//! Finds the unknown fields of a GarageBucket, and those that may be meant to protect its website or its objects. Pure.

use std::sync::LazyLock;

use routewright_crds::{
    GarageBucket,
    unknown_fields::{KnownFields, WrittenField, describe_problems},
};
use serde_json::Value;

const PROTECTION: [&str; 4] = ["private", "backendRef", "filters", "extensionRef"];
/// Parts of the names that a user may guess for a limit on the visitors. A dot or a slash marks a misplaced annotation.
#[rustfmt::skip]
const HINTS: [&str; 14] = [
    "annotation", "auth", "backend", "class", "filter", "login", "password", "private", "protect", "public", "service", "visib",
    ".", "/",
];
const RETENTION: [&str; 3] = ["deletionPolicy", "emptyOnDelete", "retain"];

static KNOWN: LazyLock<KnownFields> = LazyLock::new(|| {
    KnownFields::of::<GarageBucket>().declare(&["keyPermissions", "keyRef"], &["name", "namespace"])
});

/// Describes every unknown field.
pub(super) fn describe_ignored(object: &Value) -> Option<String> {
    describe_problems(&KNOWN.find_unknown(object), Vec::new())
}

/// Describes the unknown fields that forbid publishing the website. The CRD of a foreign object may have more fields.
pub(super) fn describe_protection_slips(object: &Value, is_foreign: bool) -> Option<String> {
    object.get("spec")?.get("websiteExposure")?;
    let slips = KNOWN.find_unknown_where(object, &|field| {
        (!is_foreign && is_slip_in_exposure(field)) || field.resembles_any(&PROTECTION)
    });
    describe_problems(&slips, Vec::new())
}

/// Describes the unknown fields that forbid emptying the bucket.
pub(super) fn describe_retention_slips(object: &Value) -> Option<String> {
    object.get("spec")?.get("emptyOnDelete")?;
    let slips = KNOWN.find_unknown_where(object, &|field| {
        field.resembles_any(&RETENTION)
            || field
                .value
                .as_str()
                .is_some_and(|text| text.eq_ignore_ascii_case("Retain"))
    });
    describe_problems(&slips, Vec::new())
}

/// Every field of the exposure counts, because a class, a listener or an annotation can limit the visitors too. An unrelated
/// name may belong to a newer CRD.
fn is_slip_in_exposure(field: WrittenField<'_>) -> bool {
    let name = field.name.to_lowercase();
    let has_hint = HINTS.iter().any(|hint| name.contains(hint));
    if !field.parent.starts_with("spec.websiteExposure") {
        return has_hint && (field.is_at_root() || field.parent == "spec");
    }
    let exposure = KNOWN.find_below("websiteExposure");
    has_hint || exposure.is_some_and(|known| known.resembles(&name))
}
