//! Reads the inputs of the state machine from a GarageBucket: the spec and the records. `values` validates them.

use kube::ResourceExt as _;
use routewright_crds::{DeletionPolicy, GarageBucket, GarageBucketSpec, Quantity};

use super::{
    hazards::is_fatal_document,
    kept::{KEPT_ANNOTATION, KeptSettings},
    rules::{RuleRecord, WantedRules},
};
use crate::{admin::WebsiteDocuments, facts::Bucket};

/// Keeps a deleted GarageBucket until its bucket is deleted or retained.
pub const FINALIZER: &str = "routewright.dev/garage-bucket";
/// Annotation that records the reservation alias before the bucket is created.
pub const RESERVATION_ANNOTATION: &str = "garage.rajsingh.info/bucket-reservation-alias";
/// Annotation that lists, separated by commas, the global aliases that were or are about to be bound for this
/// object. A change of `spec.globalAlias` removes only these.
pub const ALIASES_ANNOTATION: &str = "routewright.dev/bucket-aliases";

pub(super) const DEFAULT_INDEX: &str = "index.html";

/// The desired state of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WantedBucket {
    /// metadata.namespace
    pub namespace: String,
    /// metadata.name
    pub name: String,
    /// metadata.uid
    pub uid: String,
    /// spec.globalAlias; metadata.name when absent or empty
    pub global_alias: Option<String>,
    /// spec.bucketId: an existing bucket to adopt
    pub bucket_id: Option<String>,
    /// The website's documents; `None` when it is switched off or not mentioned.
    pub website: Option<WebsiteDocuments>,
    /// spec.website.enabled is false, and not merely left out.
    pub is_website_off: bool,
    /// spec.quotas.maxSize
    pub max_size: Option<Size>,
    /// spec.quotas.maxObjects
    pub max_objects: Option<i64>,
    /// The lifecycle, CORS and routing rules.
    pub rules: WantedRules,
    /// The cluster's effective web root domain; `None` while its web API is off.
    pub web_root: Option<String>,
    /// The cluster's `webApi.scheme` is `https`.
    pub is_https: bool,
    /// An unsupported field, which blocks all changes.
    pub unsupported: Option<Unsupported>,
    /// spec.emptyOnDelete
    pub wants_emptying: bool,
    /// Set once the object is being deleted.
    pub deletion: Option<Deletion>,
}

/// A field of the spec that is refused rather than ignored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsupported {
    /// Its path.
    pub field: &'static str,
    /// The cause and the remedy.
    pub why: &'static str,
}

impl Unsupported {
    /// Returns the first field that needs the controller of keys.
    pub(super) fn of(spec: &GarageBucketSpec) -> Option<Self> {
        let field = if spec.local_aliases.as_ref().is_some_and(|list| !list.is_empty()) {
            "spec.localAliases"
        } else if spec.key_permissions.as_ref().is_some_and(|list| !list.is_empty()) {
            "spec.keyPermissions"
        } else {
            return None;
        };
        Some(Self {
            field,
            why: "needs the controller of keys, which is disabled. Remove the field, or set the chart value \
                  garageKeys.enabled=true (--enable-garage-keys)",
        })
    }
}

/// A size in the spec.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Size {
    /// Understood, in bytes.
    Bytes(u64),
    /// Not a size: the text as it was written.
    Bad(String),
}

/// The effect of deleting the object on its bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deletion {
    /// Removes it if it is empty, waits otherwise.
    Delete,
    /// Leaves it alone. No call is made.
    Retain,
}

/// The records of earlier reconciles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Known {
    /// status.bucketId
    pub bucket_id: Option<String>,
    /// [`RESERVATION_ANNOTATION`]
    pub reservation: Option<String>,
    /// [`ALIASES_ANNOTATION`]
    pub aliases: Vec<String>,
    /// The earlier aliases that the website may still need.
    pub held_aliases: Vec<String>,
    /// The managed kinds of rules.
    pub rules: RuleRecord,
    /// [`KEPT_ANNOTATION`]
    pub kept: KeptSettings,
    /// The website is marked as private.
    pub is_private: bool,
    /// The website belongs behind a login.
    pub has_login: bool,
    /// The emptying of the bucket has begun.
    pub is_emptying: bool,
    /// Another GarageBucket (`namespace/name`) that owns the bucket. This object then neither adopts, changes nor deletes it.
    pub claimed_by: Option<String>,
    /// The reservations under which other objects are creating their buckets. Listed only for an adoption.
    pub rival_reservations: Vec<String>,
    /// Creations for this object that were not answered.
    pub creation: Creation,
    /// The bucket of a deleted object held objects when Garage last said so.
    pub has_held_objects: bool,
    /// The answers that do not end a deletion yet.
    pub doubts: Vec<Doubt>,
    /// `status.websiteConfig` shows an error document that would stop Garage.
    pub shows_hazard: bool,
}

/// An answer that a node of Garage also gives when it is behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Doubt {
    /// The recorded bucket does not exist.
    Absent,
    /// The recorded bucket holds no objects.
    Empty,
}

/// The state of the create calls for one object.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Creation {
    /// No call is unanswered.
    #[default]
    Settled,
    /// An unanswered call may still take effect.
    Open,
    /// An unanswered create is old enough that it has taken effect or never will. The controller has not checked since.
    Late,
}

impl WantedBucket {
    /// Reads the spec. For `web_root`, see [`Self::web_root`].
    #[must_use]
    pub fn of(bucket: &Bucket, web_root: Option<&str>) -> Self {
        let spec = &bucket.spec;
        let website = spec.website.as_ref().filter(|w| w.enabled == Some(true));
        let quotas = spec.quotas.clone().unwrap_or_default();
        let deletion = bucket
            .metadata
            .deletion_timestamp
            .as_ref()
            .map(|_| match spec.deletion_policy {
                None | Some(DeletionPolicy::Delete) => Deletion::Delete,
                // Nothing is ever removed for a policy that this version does not know.
                Some(DeletionPolicy::Retain | DeletionPolicy::Unknown) => Deletion::Retain,
            });
        Self {
            namespace: bucket.namespace().unwrap_or_default(),
            name: bucket.name_any(),
            uid: bucket.uid().unwrap_or_default(),
            global_alias: spec.global_alias.clone(),
            bucket_id: spec.bucket_id.clone(),
            website: website
                .map(|w| website_documents(w.index_document.as_deref(), w.error_document.as_deref())),
            is_website_off: spec
                .website
                .as_ref()
                .is_some_and(|website| website.enabled == Some(false)),
            max_size: quotas.max_size.as_ref().map(Size::of),
            max_objects: quotas.max_objects,
            rules: WantedRules::of(bucket, web_root),
            web_root: web_root.map(str::to_owned),
            is_https: false,
            unsupported: Unsupported::of(spec),
            wants_emptying: bucket.extra.wants_emptying(),
            deletion,
        }
    }
}

impl Size {
    fn of(quantity: &Quantity) -> Self {
        quantity
            .bytes()
            .map_or_else(|| Self::Bad(quantity.0.clone()), Self::Bytes)
    }
}

impl Known {
    /// Reads the records on the object. The caller adds the fields that come from memory.
    #[must_use]
    pub fn of(bucket: &GarageBucket) -> Self {
        let annotation = |key: &str| bucket.annotations().get(key);
        let website = bucket.status.as_ref().and_then(|s| s.website_config.as_ref());
        let document = website.and_then(|website| website.error_document.as_deref());
        Self {
            shows_hazard: document.is_some_and(is_fatal_document),
            bucket_id: recorded_id(bucket).map(str::to_owned),
            reservation: annotation(RESERVATION_ANNOTATION).cloned(),
            aliases: annotation(ALIASES_ANNOTATION)
                .map(|a| parse_aliases(a))
                .unwrap_or_default(),
            rules: RuleRecord::of(bucket),
            kept: KeptSettings::parse(annotation(KEPT_ANNOTATION)),
            ..Self::default()
        }
    }
}

/// Returns `status.bucketId`, unless it is empty.
pub(super) fn recorded_id(bucket: &GarageBucket) -> Option<&str> {
    let id = bucket.status.as_ref()?.bucket_id.as_deref()?;
    (!id.is_empty()).then_some(id)
}

/// Splits the value of [`ALIASES_ANNOTATION`].
pub fn parse_aliases(annotation: &str) -> Vec<String> {
    annotation
        .split(',')
        .map(str::trim)
        .filter(|a| !a.is_empty())
        .map(str::to_owned)
        .collect()
}

/// Documents in the form in which Garage stores them: an index document always, and no error document that is empty or
/// would stop Garage.
#[must_use]
pub fn website_documents(index: Option<&str>, error: Option<&str>) -> WebsiteDocuments {
    let given = |text: Option<&str>| text.filter(|t| !t.is_empty()).map(str::to_owned);
    WebsiteDocuments {
        // No key that Garage looks up begins with a slash.
        index_document: given(index.map(|name| name.trim_start_matches('/')))
            .unwrap_or_else(|| DEFAULT_INDEX.to_owned()),
        error_document: given(error.filter(|name| !is_fatal_document(name))),
        routing_rules: None,
    }
}
