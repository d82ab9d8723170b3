//! A child object as the cache keeps it: typed metadata, and the rest as compact JSON text. managedFields are reduced to the
//! names of their managers, unless the operator must take over another manager's fields. Decoding fails only on broken
//! metadata, so no child can stall its watch.

use std::{borrow::Cow, collections::BTreeMap, sync::Arc};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{
    Resource,
    core::{ApiResource, ObjectMeta},
};
use serde::{
    Deserialize, Deserializer,
    de::{DeserializeOwned, Error as _},
};
use serde_json::{Map, Value};

/// Ends the key of the annotation on a fenced child.
pub(crate) const FENCE: &str = "/fenced-by";

/// Labels or annotations, sorted by key. A `BTreeMap` takes 640 bytes for its first entry; this list takes 32 for each.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyValues(Box<[(Box<str>, Box<str>)]>);

impl KeyValues {
    fn take_from(map: &mut Option<BTreeMap<String, String>>) -> Self {
        let entries = map.take().unwrap_or_default().into_iter();
        Self(entries.map(|(key, value)| (key.into(), value.into())).collect())
    }

    fn to_map(&self) -> Option<BTreeMap<String, String>> {
        (!self.0.is_empty()).then(|| {
            self.iter()
                .map(|(key, value)| (key.into(), value.into()))
                .collect()
        })
    }

    /// Returns the value of a key.
    pub fn get(&self, key: &str) -> Option<&str> {
        let at = self.0.binary_search_by(|(other, _)| (**other).cmp(key)).ok()?;
        self.0.get(at).map(|(_, value)| &**value)
    }

    /// Returns all keys with their values.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (&**key, &**value))
    }
}

/// A cached object of any kind. `Debug` shows only its identity, because the object may be a Secret.
#[derive(Clone, Default)]
pub struct Child {
    /// Metadata without managedFields, labels and annotations. [`Resource::meta`] returns the same, so generic code needs
    /// [`Child::to_metadata`] to see labels.
    pub metadata: ObjectMeta,
    /// `metadata.labels`.
    pub labels: KeyValues,
    /// `metadata.annotations`.
    pub annotations: KeyValues,
    /// Managers with an `Apply` entry on the main resource.
    pub appliers: Box<[Box<str>]>,
    /// managedFields as JSON text, kept only where a manager other than a single applier wrote an ownerReference:
    /// taking such a child over needs them.
    shared: Option<Box<str>>,
    /// The object without metadata, as JSON text: a tenth of a decoded tree in memory.
    rest: Box<str>,
}

impl std::fmt::Debug for Child {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut fields = f.debug_struct("Child");
        fields
            .field("metadata", &self.metadata)
            .field("labels", &self.labels);
        fields.finish_non_exhaustive()
    }
}

impl Child {
    /// Compacts a whole object. Fails on broken metadata.
    pub fn from_value(value: Value) -> Result<Self, serde_json::Error> {
        let Value::Object(mut map) = value else {
            return Err(serde_json::Error::custom(
                "a Kubernetes object must be a JSON object",
            ));
        };
        let mut metadata = map.remove("metadata").unwrap_or(Value::Object(Map::new()));
        let managed = metadata.as_object_mut().and_then(|m| m.remove("managedFields"));
        let entries = managed
            .as_ref()
            .and_then(Value::as_array)
            .map_or(&[][..], Vec::as_slice);
        let main = || {
            entries.iter().filter(|e| {
                let sub = e.get("subresource").and_then(Value::as_str);
                sub.is_none_or(str::is_empty)
            })
        };
        let applied = |e: &&Value| e.get("operation").and_then(Value::as_str) == Some("Apply");
        let appliers = main()
            .filter(applied)
            .filter_map(|e| e.get("manager").and_then(Value::as_str).map(Box::from))
            .collect();
        let owners = || {
            main().filter(|e| {
                e.pointer("/fieldsV1/f:metadata/f:ownerReferences")
                    .is_some_and(|owners| owners.as_object().is_some_and(|o| !o.is_empty()))
            })
        };
        let shared = owners().count() > 1 || owners().any(|e| !applied(&e));
        Ok(Self {
            appliers,
            shared: shared.then(|| Value::from(entries).to_string().into_boxed_str()),
            rest: Value::Object(map).to_string().into_boxed_str(),
            ..Self::of_metadata(serde_json::from_value(metadata)?)
        })
    }

    /// Creates a child from its metadata alone.
    pub fn of_metadata(mut metadata: ObjectMeta) -> Self {
        Self {
            labels: KeyValues::take_from(&mut metadata.labels),
            annotations: KeyValues::take_from(&mut metadata.annotations),
            metadata,
            ..Self::default()
        }
    }

    /// Copies the metadata, with labels and annotations.
    pub fn to_metadata(&self) -> ObjectMeta {
        ObjectMeta {
            labels: self.labels.to_map(),
            annotations: self.annotations.to_map(),
            ..self.metadata.clone()
        }
    }

    /// Metadata with managedFields, where they were worth keeping.
    pub fn with_managed_fields(&self) -> Option<ObjectMeta> {
        Some(ObjectMeta {
            managed_fields: serde_json::from_str(self.shared.as_deref()?).ok()?,
            ..self.to_metadata()
        })
    }

    /// Everything but metadata, decoded anew at every call.
    pub fn rest(&self) -> Value {
        serde_json::from_str(&self.rest).unwrap_or_default()
    }

    /// A top-level part (`spec`, `status`), decoded anew at every call.
    pub fn part(&self, name: &str) -> Value {
        match self.rest() {
            Value::Object(mut map) => map.remove(name).unwrap_or_default(),
            _ => Value::Null,
        }
    }

    /// Decodes the whole object, without managedFields.
    ///
    /// # Errors
    /// The object does not fit the type.
    pub fn decode<K: DeserializeOwned>(&self) -> Result<K, serde_json::Error> {
        let mut object: Map<String, Value> = serde_json::from_str(&self.rest).unwrap_or_default();
        object.insert("metadata".into(), serde_json::to_value(self.to_metadata())?);
        serde_json::from_value(object.into())
    }

    /// The ownerReference with `controller: true`, or else that of the owner which has [fenced](crate::Desired::fenced) the child.
    pub fn controller(&self) -> Option<&OwnerReference> {
        let owners = self.metadata.owner_references.as_deref()?;
        owners.iter().find(|o| o.controller == Some(true)).or_else(|| {
            let uid = self.fenced_by()?;
            owners.iter().find(|o| o.uid == uid)
        })
    }

    /// The uid of the owner that has [fenced](crate::Desired::fenced) the child.
    pub fn fenced_by(&self) -> Option<&str> {
        let mut all = self.annotations.iter();
        all.find(|(key, _)| key.ends_with(FENCE)).map(|(_, uid)| uid)
    }

    /// `metadata.uid`, empty if absent.
    pub fn uid(&self) -> &str {
        self.metadata.uid.as_deref().unwrap_or_default()
    }

    /// `metadata.resourceVersion`, empty if absent.
    pub fn version(&self) -> &str {
        self.metadata.resource_version.as_deref().unwrap_or_default()
    }

    /// Whether the object is being deleted.
    pub fn terminating(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }
}

impl<'de> Deserialize<'de> for Child {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::from_value(Value::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

impl Resource for Child {
    type DynamicType = Arc<ApiResource>;
    type Scope = kube::core::DynamicResourceScope;

    fn kind(dt: &Self::DynamicType) -> Cow<'_, str> {
        dt.kind.as_str().into()
    }
    fn group(dt: &Self::DynamicType) -> Cow<'_, str> {
        dt.group.as_str().into()
    }
    fn version(dt: &Self::DynamicType) -> Cow<'_, str> {
        dt.version.as_str().into()
    }
    fn plural(dt: &Self::DynamicType) -> Cow<'_, str> {
        dt.plural.as_str().into()
    }
    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }
    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}
