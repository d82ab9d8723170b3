//! Builds the document that is sent to Tyk, and reads the facts that sync compares: mark, owner, path, placement and digests.
//! The mark is the hash that `translate::stamp` writes into a document. Pure.

use std::{
    collections::BTreeSet,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    sync::Arc,
};

use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::{
    access::policy::POLICY,
    objects::document::{Document, canonical},
    translate::{
        CERTIFICATES, EXTENSION, OasApi, Owner,
        base::read_document,
        stamp::{HASH, digest, stamp},
        translate,
    },
    verdict::{ApiPlan, BaseDocument, RouteVerdict},
};

/// Root key that is changed to make a gateway look at a document again: an API that was renamed once gets its path back
/// by a changed document only.
pub(super) const NONCE: &str = "x-routewright-nonce";

/// Root key that says which Tyk a document was written to, as the annotation of its route does. Two names may lead to one
/// Tyk, and a removal by one name must not delete a document that was written by the other.
pub(super) const HERE: &str = "x-routewright-tyk";

/// Where an API is served, and which APIs it passes requests to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Placement {
    /// Host and listen path: no two APIs of a gateway can have the same.
    pub(super) slot: u64,
    /// Digests of the tags of the gateways that load the API; empty for the gateways without tags.
    pub(super) planes: Box<[u64]>,
    /// The sorted ids of the APIs that the document names.
    pub(super) targets: Box<[Arc<str>]>,
}

impl Placement {
    fn of(document: &Value) -> Self {
        Self {
            slot: slot(document),
            planes: planes(document),
            targets: list_targets(document),
        }
    }

    pub(super) fn has_target(&self, id: &str) -> bool {
        self.targets.binary_search_by(|target| (**target).cmp(id)).is_ok()
    }
}

/// Where the document of a [`PackedApi`] comes from. It is never a tree, which takes up to a hundred times the memory of text.
#[derive(Clone)]
enum DocumentSource {
    /// The plan with this index. The model holds the verdict anyway, so the desired state costs no document.
    Plan(Arc<RouteVerdict>, usize),
    Text(Box<str>),
    /// The text of a document that a sibling serves, with its stamp.
    Copy(Box<str>),
}

/// An API as the desired state holds it: the facts that order its write, and the means to build its document.
#[derive(Clone)]
pub struct PackedApi {
    /// The id of the API.
    pub id: Arc<str>,
    /// The SHA-256 of the document, which has no stamp yet.
    pub(crate) digest: [u8; 32],
    pub(super) place: Placement,
    /// The listen path.
    pub(super) path: Box<str>,
    /// Only other APIs reach this API.
    pub(super) is_internal: bool,
    source: DocumentSource,
    attached: Option<Document>,
}

impl PackedApi {
    fn new(OasApi { id, document }: &OasApi, source: DocumentSource) -> Self {
        Self {
            id: id.as_str().into(),
            digest: Sha256::digest(canonical(document)).into(),
            place: Placement::of(document),
            path: path(document).unwrap_or_default().into(),
            is_internal: is_internal(document),
            source,
            attached: None,
        }
    }

    /// Packs the translation of the plan that has this index in a verdict.
    pub(crate) fn of_plan(api: &OasApi, verdict: &Arc<RouteVerdict>, index: usize) -> Self {
        let base = verdict.apis.get(index).and_then(|plan| plan.base.as_ref());
        Self::new(api, DocumentSource::Plan(Arc::clone(verdict), index))
            .with_attached(base.map(|base| base.document.clone()))
    }

    /// Packs a document that a member shows, so that another one gets it unchanged.
    pub(super) fn of_copy(id: &str, mut document: Value) -> Self {
        remove_additions(&mut document);
        let source = DocumentSource::Copy(canonical(&document).into());
        let id = id.to_owned();
        Self::new(&OasApi { id, document }, source)
    }

    /// Sets the document of the attached definition. Tyk may drop fields that come from there.
    #[must_use]
    pub fn with_attached(mut self, attached: Option<Document>) -> Self {
        self.attached = attached;
        self
    }

    /// Returns the verdict that has the plan of this API.
    pub(super) fn verdict(&self) -> Option<&Arc<RouteVerdict>> {
        match &self.source {
            DocumentSource::Plan(verdict, _) => Some(verdict),
            _ => None,
        }
    }

    /// Returns the definition's document that this API is made from.
    pub(crate) fn find_base(&self) -> Option<&Arc<BaseDocument>> {
        self.find_plan()?.base.as_ref()
    }

    fn find_plan(&self) -> Option<&ApiPlan> {
        match &self.source {
            DocumentSource::Plan(verdict, index) => verdict.apis.get(*index),
            _ => None,
        }
    }

    /// Returns the document of the attached definition, or null.
    pub(super) fn read_attached(&self) -> Value {
        // Only the API's own part has the ids of all its operations.
        if let Some(Ok(Some(own))) = self.find_plan().map(read_document) {
            return own.into();
        }
        self.attached.as_ref().map(Document::value).unwrap_or_default()
    }

    /// Builds the document again.
    pub fn unpack(&self) -> OasApi {
        let document = match &self.source {
            DocumentSource::Text(text) | DocumentSource::Copy(text) => serde_json::from_str(text).ok(),
            // Translation is pure, and has succeeded before.
            DocumentSource::Plan(verdict, index) => verdict
                .apis
                .get(*index)
                .and_then(|plan| Some(translate(plan).ok()?.document)),
        };
        OasApi {
            id: self.id.to_string(),
            document: document.unwrap_or_default(),
        }
    }
}

impl From<OasApi> for PackedApi {
    fn from(api: OasApi) -> Self {
        Self::new(&api, DocumentSource::Text(canonical(&api.document).into()))
    }
}

impl PartialEq for PackedApi {
    fn eq(&self, other: &Self) -> bool {
        (&self.id, &self.digest) == (&other.id, &other.digest)
    }
}

// A document may hold secrets of an attached definition.
impl std::fmt::Debug for PackedApi {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "PackedApi({})", self.id)
    }
}

/// The facts that a batch keeps of a document in Tyk, in place of the document.
pub(super) struct Summary {
    owner: Option<Owner>,
    pub(super) mark: Option<u128>,
    /// See [`shown_digest`].
    pub(super) digest: u128,
    pub(super) nonce: u32,
    /// The listen path; empty if the document has no path.
    pub(super) path: String,
    /// See [`HERE`].
    written_to: Option<String>,
    /// Whether the document holds everything that would be sent.
    pub(super) is_as_sent: bool,
    /// The path of a field that the route needs and the document lacks.
    pub(super) dropped: Option<String>,
    pub(super) place: Placement,
    /// Only other APIs reach this API.
    pub(super) is_internal: bool,
    /// The entries of Tyk's store that its domain names.
    pub(super) certificates: Vec<String>,
}

impl Summary {
    pub(super) fn of(document: &Value) -> Self {
        Self {
            owner: Owner::of(document),
            mark: mark(document),
            digest: shown_digest(document),
            nonce: nonce(document),
            path: path(document).unwrap_or_default().to_owned(),
            written_to: document.get(HERE).and_then(Value::as_str).map(str::to_owned),
            is_as_sent: false,
            dropped: None,
            place: Placement::of(document),
            is_internal: is_internal(document),
            certificates: list_certificates(document),
        }
    }

    /// The other name of this Tyk that the document was written by, if any.
    pub(super) fn other_name(&self, here: &str) -> Option<&str> {
        self.written_to.as_deref().filter(|there| *there != here)
    }

    pub(super) fn belongs_to(&self, owner: &Owner) -> bool {
        self.owner
            .as_ref()
            .is_some_and(|found| is_same_owner(found, owner))
    }

    /// The owner, for messages.
    pub(super) fn owner_text(&self) -> String {
        match &self.owner {
            Some(owner) => owner_name(owner),
            None => "an unknown owner (it has no x-routewright-owner)".to_owned(),
        }
    }
}

/// The version of a document that is to be sent. [`render`] builds the document only when needed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WantedVersion {
    /// See [`mark`].
    pub(super) hash: u128,
    /// See [`NONCE`].
    pub(super) nonce: u32,
}

impl WantedVersion {
    pub(super) fn of(api: &PackedApi, owner: &Owner, here: &str, nonce: u32) -> Self {
        let hash = mark(&render(api, owner, here, nonce)).unwrap_or_default();
        Self { hash, nonce }
    }
}

/// The document that is sent for `api` to the Tyk `here`.
pub(super) fn render(api: &PackedApi, owner: &Owner, here: &str, nonce: u32) -> Value {
    let mut unpacked = api.unpack();
    if matches!(api.source, DocumentSource::Copy(_)) {
        return unpacked.document;
    }
    if let Some(root) = unpacked.document.as_object_mut() {
        root.insert(HERE.to_owned(), Value::from(here));
        if nonce > 0 {
            root.insert(NONCE.to_owned(), Value::from(nonce));
        }
    }
    stamp(unpacked, owner).document
}

/// Removes what Tyk adds when it shows a document.
pub(super) fn remove_additions(document: &mut Value) {
    if let Some(root) = document.as_object_mut() {
        // Tyk adds its own address here.
        root.remove("servers");
    }
    remove_derived_operations(document);
}

/// Tyk shows an operation whose key is a pattern once more, with a parameter in place of the pattern. If that one were written,
/// its middleware would apply to other paths.
fn remove_derived_operations(document: &mut Value) {
    let Some(Value::Object(paths)) = document.get_mut("paths") else {
        return;
    };
    // Such an operation is named after the key and the method of its original.
    let originals: BTreeSet<String> = paths
        .keys()
        .filter(|key| !key.contains("{customRegex"))
        .cloned()
        .collect();
    let mut ids = Vec::new();
    paths.retain(|key, item| {
        let (Value::Object(item), false) = (item, originals.contains(key)) else {
            return true;
        };
        item.retain(|method, operation| {
            let id = operation
                .get("operationId")
                .and_then(Value::as_str)
                .unwrap_or_default();
            let original = id.strip_suffix(&method.to_uppercase());
            let is_derived = original.is_some_and(|original| originals.contains(&format!("/{original}")));
            ids.extend(is_derived.then(|| id.to_owned()));
            !is_derived
        });
        item.keys().any(|key| key != "parameters")
    });
    if let Some(Value::Object(settings)) =
        document.pointer_mut(&format!("/{EXTENSION}/middleware/operations"))
    {
        settings.retain(|id, _| !ids.contains(id));
    }
}

/// Leaves out embedded certificates, which hold keys.
pub(super) fn list_certificates(document: &Value) -> Vec<String> {
    let entries = part(document, CERTIFICATES).and_then(Value::as_array);
    let entries = entries.into_iter().flatten().filter_map(Value::as_str);
    entries
        .filter(|entry| !entry.contains('\n'))
        .map(str::to_owned)
        .collect()
}

/// Puts the certificates that an API has in Tyk in place of those that `is_missing` from the store. Returns `None` if none is
/// missing, or none can stand in.
pub(super) fn keep_certificates(
    api: &PackedApi,
    shown: &Summary,
    is_missing: impl Fn(&str) -> bool,
) -> Option<PackedApi> {
    let mut unpacked = api.unpack();
    let wanted = list_certificates(&unpacked.document);
    let kept = shown.certificates.iter().filter(|id| !wanted.contains(id));
    if !wanted.iter().any(|id| is_missing(id)) || kept.clone().next().is_none() {
        return None;
    }
    // Of two certificates for one name, Tyk serves the later one.
    let ids = kept.chain(wanted.iter().filter(|id| !is_missing(id)));
    *unpacked.document.get_mut(EXTENSION)?.pointer_mut(CERTIFICATES)? = ids.map(String::as_str).collect();
    Some(PackedApi::from(unpacked).with_attached(api.attached.clone()))
}

pub(super) fn part<'v>(document: &'v Value, pointer: &str) -> Option<&'v Value> {
    document.get(EXTENSION)?.pointer(pointer)
}

/// The digest in the document's mark, shortened.
pub(super) fn mark(document: &Value) -> Option<u128> {
    short(document.get(HASH)?.as_str()?)
}

fn short(hex: &str) -> Option<u128> {
    u128::from_str_radix(hex.get(..32)?, 16).ok()
}

/// Digest of all of a document as Tyk shows it.
pub(super) fn shown_digest(document: &Value) -> u128 {
    short(&digest(document)).unwrap_or_default()
}

pub(super) fn is_internal(document: &Value) -> bool {
    part(document, "/info/state/internal") == Some(&Value::Bool(true))
}

fn path(document: &Value) -> Option<&str> {
    part(document, "/server/listenPath/value")?.as_str()
}

/// The nonce; 0 for none.
pub(super) fn nonce(document: &Value) -> u32 {
    document
        .get(NONCE)
        .and_then(Value::as_u64)
        .and_then(|nonce| u32::try_from(nonce).ok())
        .unwrap_or_default()
}

fn hashed(values: [Option<&Value>; 2]) -> u64 {
    let mut hasher = DefaultHasher::new();
    for value in values {
        // Tyk leaves out what is empty or false.
        let value = value
            .filter(|value| !value.is_null() && value.as_bool() != Some(false) && value.as_str() != Some(""));
        value.map(ToString::to_string).hash(&mut hasher);
    }
    hasher.finish()
}

/// A policy has no host and path, so its id stands in.
fn slot(document: &Value) -> u64 {
    let policy = document.get(POLICY).and_then(|policy| policy.get("id"));
    hashed([
        part(document, "/server/listenPath/value").or(policy),
        part(document, "/server/customDomain/name"),
    ])
}

fn planes(document: &Value) -> Box<[u64]> {
    let tags = part(document, "/server/gatewayTags").filter(|tags| {
        let enabled = tags.get("enabled").and_then(Value::as_bool);
        enabled == Some(true)
    });
    let tags = tags.and_then(|tags| tags.get("tags")?.as_array());
    let tag = |tag: &Value| hashed([Some(tag), None]);
    tags.into_iter().flatten().map(tag).collect()
}

/// A document names an API as its upstream, or as a version. Versions spell the id in upper case.
fn list_targets(document: &Value) -> Box<[Arc<str>]> {
    let url = part(document, "/upstream/url").and_then(Value::as_str);
    let upstream = url.and_then(|url| url.strip_prefix("tyk://")?.split('/').next());
    let versions = part(document, "/info/versioning/versions").and_then(Value::as_array);
    let versions = versions
        .into_iter()
        .flatten()
        .filter_map(|version| version.get("id")?.as_str());
    let ids: BTreeSet<String> = versions.chain(upstream).map(str::to_ascii_lowercase).collect();
    ids.into_iter().map(Arc::from).collect()
}

pub(super) fn is_owned_by(document: &Value, owner: &Owner) -> bool {
    Owner::of(document).is_some_and(|found| is_same_owner(&found, owner))
}

/// The uid does not count: names are unique in a cluster.
fn is_same_owner(a: &Owner, b: &Owner) -> bool {
    (&a.cluster, &a.controller, &a.route) == (&b.cluster, &b.controller, &b.route)
}

/// Describes an owner in messages.
pub(super) fn owner_name(owner: &Owner) -> String {
    format!(
        "{} of cluster {} (controllerName {})",
        owner.route.route_title(),
        owner.cluster,
        owner.controller
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::Key;
    use serde_json::json;

    #[test]
    fn a_copy_lacks_the_operations_that_tyk_derives_from_patterns() {
        let limit = json!({"rateLimit": {"enabled": true}});
        let sent = json!({
            "paths": {"/a/?": {"get": {"operationId": "a"}}, "/b/{customRegex1}": {"get": {"operationId": "b/.+GET"}}},
            EXTENSION: {"middleware": {"operations": {"a": limit, "b/.+GET": limit}}},
        });
        let mut shown = sent.clone();
        shown["paths"]["/a/{customRegex1}"] = json!({"get": {"operationId": "a/?GET"}, "parameters": []});
        shown[EXTENSION]["middleware"]["operations"]["a/?GET"] = limit;
        assert_eq!(PackedApi::of_copy("id", shown).unpack().document, sent);
    }

    fn api() -> PackedApi {
        OasApi {
            id: "gwapi-1".to_owned(),
            document: json!({EXTENSION: {"server": {"listenPath": {"value": "/a"}}, "upstream": {"url": "http://b"}}}),
        }.into()
    }

    fn owner(uid: &str) -> Owner {
        Owner {
            cluster: "c".to_owned(),
            controller: "example.org/tyk".to_owned(),
            route: Key::new("n", "r"),
            uid: uid.to_owned(),
        }
    }

    #[test]
    fn a_nonce_changes_the_mark_and_nothing_that_is_served() {
        let (plain, again) = (
            WantedVersion::of(&api(), &owner("1"), "here", 0),
            WantedVersion::of(&api(), &owner("1"), "here", 1),
        );
        assert_ne!(plain.hash, again.hash);
        let document = render(&api(), &owner("1"), "here", 1);
        assert_eq!((nonce(&document), mark(&document)), (1, Some(again.hash)));
    }

    #[test]
    fn the_owner_is_the_route_of_the_cluster_whatever_its_uid() {
        let sent = render(&api(), &owner("1"), "here", 0);
        assert!(is_owned_by(&sent, &owner("2")));
        let other = Owner {
            cluster: "d".to_owned(),
            ..owner("1")
        };
        assert!(!is_owned_by(&sent, &other));
        let beside = Owner {
            controller: "example.org/beside".to_owned(),
            ..owner("1")
        };
        assert!(!is_owned_by(&sent, &beside));
        assert!(!is_owned_by(&json!({}), &owner("1")));
    }
}
