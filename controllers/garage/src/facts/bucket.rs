//! A GarageBucket as the controllers cache it: the released type, and the fields that only the schema has.

use std::{collections::BTreeMap, sync::LazyLock};

use kube::core::ObjectMeta;
use reconcile_kit::Object as _;
use routewright_crds::{
    GarageBucket, Open,
    extended::{Extended, Extra, decode_part},
    site::{ExposureAdditions, ExposureStatusAdditions, GatewayAdditions, HttpsRedirect, StatusAdditions},
};
use serde_json::Value;

use super::{
    foreign::has_foreign_finalizer,
    slips::{describe_ignored, describe_protection_slips, describe_retention_slips},
};

/// The condition that exposure writes.
pub(crate) const EXPOSED: &str = "WebsiteExposed";
/// The field of the status that copies the records in the annotations.
pub(crate) const RECORDS: &str = "records";
/// The field of the status that holds `UID/ID` if the object created its bucket. A copy of the status proves nothing.
pub(crate) const CREATION_RECORD: &str = "creationRecord";

/// A GarageBucket with all fields that Routewright reads.
pub type Bucket = Extended<GarageBucket, BucketExtra>;

/// The parts of a bucket that [`GarageBucket`] drops.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BucketExtra {
    /// Boxed, because most buckets have none.
    additions: Option<Box<Additions>>,
    /// `status.websiteExposure.url`
    url: Option<Box<str>>,
    wants_emptying: bool,
    is_creator: bool,
}

/// The rare parts of [`BucketExtra`].
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Additions {
    /// `spec.website.routingRules`, not yet validated.
    pub routing_rules: Option<Open>,
    /// `spec.website.fallbackDocument`, not yet validated.
    pub fallback_document: Option<Open>,
    /// `spec.websiteExposure.redirectHostnames`
    pub redirect_hostnames: Vec<String>,
    /// `spec.websiteExposure.scheme`
    pub scheme: Option<String>,
    /// `spec.websiteExposure.gateway.httpsRedirect`
    pub https_redirect: Option<HttpsRedirect>,
    /// `spec.websiteExposure.redirectStatusCode`
    pub redirect_status_code: Option<i32>,
    /// `spec.websiteExposure.gateway.filters`, not yet validated.
    pub filters: Option<Open>,
    /// `spec.websiteExposure.private`
    pub private: Option<bool>,
    /// `status.websiteExposure.provenClass`
    pub proven_class: Option<String>,
    /// `status.records`
    pub shown_records: BTreeMap<String, String>,
    /// `status.websiteExposure.redirectHostnames`
    pub shown_redirects: Vec<String>,
    /// Describes the unknown fields of the spec.
    pub ignored: Option<String>,
    /// Describes the unknown fields that may be meant to protect the website.
    pub protection_slips: Option<String>,
    /// Describes the unknown fields that may be meant to keep the bucket.
    pub retention_slips: Option<String>,
}

impl BucketExtra {
    pub(crate) fn additions(&self) -> &Additions {
        static NONE: LazyLock<Additions> = LazyLock::new(Additions::default);
        self.additions.as_deref().unwrap_or(&NONE)
    }

    /// Returns `status.websiteExposure.url`.
    pub(crate) fn public_url(&self) -> Option<&str> {
        self.url.as_deref()
    }

    /// Whether `spec.emptyOnDelete` is true.
    pub(crate) fn wants_emptying(&self) -> bool {
        self.wants_emptying
    }

    /// Whether [`CREATION_RECORD`] names this object and its present bucket.
    pub(crate) fn is_creator(&self) -> bool {
        self.is_creator
    }
}

impl Extra<GarageBucket> for BucketExtra {
    fn read(object: &Value, typed: &mut GarageBucket) -> Result<Self, String> {
        let exposure: ExposureAdditions = decode_part(object, "/spec/websiteExposure")?;
        let gateway: GatewayAdditions = decode_part(object, "/spec/websiteExposure/gateway")?;
        // Another operator's CRD may let these have another type.
        let shown: ExposureStatusAdditions =
            decode_part(object, "/status/websiteExposure").unwrap_or_default();
        let status: StatusAdditions = decode_part(object, "/status").unwrap_or_default();
        let carry = |pointer| {
            object
                .pointer(pointer)
                .filter(|value| !value.is_null())
                .cloned()
                .map(Open::from)
        };
        let is_foreign = has_foreign_finalizer(&typed.metadata);
        let own = (!is_foreign).then_some(object);
        let additions = Additions {
            routing_rules: carry("/spec/website/routingRules"),
            fallback_document: carry("/spec/website/fallbackDocument"),
            redirect_hostnames: exposure.redirect_hostnames.unwrap_or_default(),
            scheme: exposure.scheme,
            https_redirect: gateway.https_redirect,
            redirect_status_code: exposure.redirect_status_code,
            filters: carry("/spec/websiteExposure/gateway/filters"),
            private: exposure.private,
            proven_class: shown.proven_class,
            shown_records: status.records.unwrap_or_default(),
            shown_redirects: shown.redirect_hostnames.unwrap_or_default(),
            ignored: own.and_then(describe_ignored),
            protection_slips: describe_protection_slips(object, is_foreign),
            retention_slips: own.and_then(describe_retention_slips),
        };
        Ok(Self {
            wants_emptying: own.and_then(|own| own.pointer("/spec/emptyOnDelete")?.as_bool()) == Some(true),
            is_creator: check_creation_record(object, &typed.metadata) == Some(true),
            additions: (additions != Additions::default()).then(|| Box::new(additions)),
            url: shown.url.map(String::into_boxed_str),
        })
    }

    fn status_field(&self, typed: &GarageBucket, field: &str) -> Option<Value> {
        if field == RECORDS {
            let shown = &self.additions().shown_records;
            return (!shown.is_empty()).then(|| serde_json::json!(shown));
        }
        let value = typed.status_field(field)?;
        Some(match field {
            "websiteExposure" => {
                let Additions {
                    shown_redirects,
                    proven_class,
                    ..
                } = self.additions();
                complete_exposure(value, self.public_url(), shown_redirects, proven_class.as_deref())
            }
            _ => value,
        })
    }
}

fn check_creation_record(object: &Value, metadata: &ObjectMeta) -> Option<bool> {
    let status = object.get("status")?;
    let (uid, id) = status.get(CREATION_RECORD)?.as_str()?.split_once('/')?;
    Some(metadata.uid.as_deref()? == uid && status.get("bucketId")? == id)
}

/// Completes a `status.websiteExposure` with the fields that its type lacks.
pub(crate) fn complete_exposure(
    mut block: Value,
    url: Option<&str>,
    redirects: &[String],
    proven_class: Option<&str>,
) -> Value {
    if let Some(fields) = block.as_object_mut() {
        fields.extend(url.map(|url| ("url".to_owned(), url.into())));
        fields.extend(proven_class.map(|class| ("provenClass".to_owned(), class.into())));
        if !redirects.is_empty() {
            fields.insert("redirectHostnames".to_owned(), redirects.into());
        }
    }
    block
}
