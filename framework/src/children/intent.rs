//! Builds and hashes the body of a child: the desired object plus the marks of its owner. Pure.

use std::{collections::BTreeMap, sync::Arc};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use serde_json::{Map, Value, json};

use super::compare::{Fingerprint, JsonHasher};
use crate::cache::Child;
use crate::children::plan::Desired;
use crate::hex::hex;
use crate::kind::ApiKind;

/// The marks of the owner that the framework adds to every child.
#[derive(Clone, Debug)]
pub(super) struct Stamp {
    /// Kind of the owner.
    pub kind: ApiKind,
    /// The owner, with `controller: true` and without `blockOwnerDeletion`.
    pub owner: OwnerReference,
    /// The owner's generation that was planned from, where its kind has one.
    pub generation: Option<i64>,
    /// The owner is being deleted.
    pub terminating: bool,
    /// Prefix of our annotations: `<prefix>/applied-hash` carries the hash of the applied intent, `<prefix>/applied-generation`
    /// the owner's generation that it was planned from, and by `<prefix>/adopt` an object's own side allows us, by our
    /// owner's uid, to take it over.
    pub prefix: Arc<str>,
    pub manager: Arc<str>,
}

pub(super) const HASH: &str = "applied-hash";
const GENERATION: &str = "applied-generation";
pub(super) const ADOPT: &str = "adopt";

impl Stamp {
    /// Whether `key` is our annotation with this name.
    pub(super) fn is_key(&self, key: &str, name: &str) -> bool {
        key.strip_prefix(&*self.prefix)
            .and_then(|rest| rest.strip_prefix('/'))
            == Some(name)
    }

    pub(super) fn annotation<'a>(&self, live: &'a Child, name: &str) -> Option<&'a str> {
        let mut all = live.annotations.iter();
        all.find(|(key, _)| self.is_key(key, name))
            .map(|(_, value)| value)
    }

    /// Whether the child claims a later generation of this owner, which makes the plan outdated. The caller must confirm
    /// the claim with the API server.
    pub(super) fn is_behind(&self, live: &Child) -> bool {
        let owned = live.controller().is_some_and(|owner| owner.uid == self.owner.uid);
        let applied = self
            .annotation(live, GENERATION)
            .and_then(|g| g.parse::<i64>().ok());
        owned
            && applied
                .zip(self.generation)
                .is_some_and(|(applied, known)| applied > known)
    }
}

/// Hashes the body of [`Intent::new`] without its hash annotation. Builds no body: most reconciles need only the hash.
pub(super) fn hash_desired(desired: &Desired, stamp: &Stamp) -> Fingerprint {
    let body = desired.body.as_object().into_iter().flatten();
    let mut fields = BTreeMap::from(["apiVersion", "kind", "metadata"].map(|key| (key, &Value::Null)));
    fields.extend(body.map(|(key, value)| (key.as_str(), value)));
    let mut hasher = JsonHasher::default();
    hasher.raw("{");
    for (key, value) in fields {
        hasher.text(key);
        match key {
            "apiVersion" => hasher.text(&desired.kind.api_version()),
            "kind" => hasher.text(desired.kind.kind),
            "metadata" => hash_metadata(&mut hasher, desired, &stamp.owner),
            _ => hasher.value(value),
        };
    }
    hasher.raw("}").finish()
}

fn hash_metadata<'a>(
    hasher: &'a mut JsonHasher,
    desired: &Desired,
    owner: &OwnerReference,
) -> &'a mut JsonHasher {
    hasher.raw("{");
    for (name, map) in [("annotations", &desired.annotations), ("labels", &desired.labels)] {
        if !map.is_empty() {
            hasher.text(name).raw("{");
            for (key, value) in map {
                hasher.text(key).text(value);
            }
            hasher.raw("}");
        }
    }
    hasher.text("name").text(&desired.name);
    hasher.text("namespace").text(&desired.namespace);
    hasher.text("ownerReferences").raw("[{");
    hasher.text("apiVersion").text(&owner.api_version);
    let is_fenced = desired.is_fenced_by(&owner.uid);
    hasher
        .text("controller")
        .raw(if is_fenced { "false;" } else { "true;" });
    hasher.text("kind").text(&owner.kind);
    hasher.text("name").text(&owner.name);
    hasher.text("uid").text(&owner.uid).raw("}]}")
}

/// A child's intent, ready to be compared and sent. `Debug` hides the body, because the child may be a Secret.
#[derive(Clone)]
pub struct Intent {
    /// The whole body for server-side apply, without uid and resourceVersion.
    pub body: Value,
    /// Annotation that every write adds and no comparison looks at: the owner's generation.
    generation: Option<(Arc<str>, i64)>,
}

impl std::fmt::Debug for Intent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut fields = f.debug_struct("Intent");
        fields
            .field("metadata", &self.body.get("metadata"))
            .finish_non_exhaustive()
    }
}

impl Intent {
    /// Stamps owner and hash on the desired object. Omits empty maps: the API server would count them as a change at every
    /// apply.
    pub(super) fn new(desired: &Desired, stamp: &Stamp) -> Self {
        let mut metadata = Map::new();
        metadata.insert("name".into(), desired.name.clone().into());
        metadata.insert("namespace".into(), desired.namespace.clone().into());
        if !desired.labels.is_empty() {
            metadata.insert("labels".into(), json!(desired.labels));
        }
        let mut annotations = desired.annotations.clone();
        let hash = hex(&hash_desired(desired, stamp));
        annotations.insert(format!("{}/{HASH}", stamp.prefix), hash);
        metadata.insert("annotations".into(), json!(annotations));
        let owner = OwnerReference {
            controller: Some(!desired.is_fenced_by(&stamp.owner.uid)),
            ..stamp.owner.clone()
        };
        metadata.insert("ownerReferences".into(), json!([owner]));
        let mut body = desired.body.as_object().cloned().unwrap_or_default();
        body.insert("apiVersion".into(), desired.kind.api_version().into());
        body.insert("kind".into(), desired.kind.kind.into());
        body.insert("metadata".into(), Value::Object(metadata));
        Self {
            body: body.into(),
            generation: stamp.generation.map(|g| (Arc::clone(&stamp.prefix), g)),
        }
    }

    /// Adds the parts of the live object that the options keep. The result is valid for that version of the object only.
    #[must_use]
    pub(super) fn keeping(mut self, desired: &Desired, live: &Child) -> Self {
        if let Some(keep) = desired.options.keep {
            keep(&mut self.body, &live.rest());
        }
        self
    }

    /// The body to send, with these metadata fields as preconditions.
    pub fn body_with(&self, preconditions: &[(&str, &str)]) -> Value {
        let mut body = self.body.clone();
        if let Some(metadata) = body.get_mut("metadata").and_then(Value::as_object_mut) {
            for &(field, value) in preconditions {
                metadata.insert(field.to_owned(), value.into());
            }
            if let (Some((prefix, generation)), Some(Value::Object(annotations))) =
                (&self.generation, metadata.get_mut("annotations"))
            {
                annotations.insert(format!("{prefix}/{GENERATION}"), generation.to_string().into());
            }
        }
        body
    }
}
