//! Reads an object of the API server without the parts that a JSON decoder does not survive. Knows nothing of kinds.
//!
//! A schema with an open field lets any user store a megabyte of any shape. As a tree that takes up to a hundred times the
//! memory of its text, and one object that is too deep fails its whole list.
//!
//! ```
//! let deep = format!("{}{}", "[".repeat(1_000), "]".repeat(1_000));
//! assert!(serde_json::from_str::<serde_json::Value>(&deep).is_err());
//! assert!(serde_json::from_str::<reconcile_kit::pruned::PrunedTree>(&deep).is_ok());
//! ```

use std::{borrow::Cow, fmt};

use kube::{Resource, core::ObjectMeta};
use serde::de::{
    Deserialize, DeserializeOwned, DeserializeSeed, Deserializer, Error as _, IgnoredAny, MapAccess,
    SeqAccess, Visitor,
};
use serde_json::{Map, Value};

/// The most memory for the nodes of one tree, in bytes. An EndpointSlice of 1 000 endpoints takes a fifth of it.
const MOST_BYTES: usize = 16 << 20;
/// Approximate bytes of one value in its list or map.
const VALUE_BYTES: usize = 64;
/// Approximate bytes of the first node of a map.
const MAP_BYTES: usize = 640;
/// The most levels of nesting. serde_json fails at 128; the API server allows thousands.
const MOST_DEPTH: usize = 100;
/// The depth of the fields of `metadata`, `spec` and `status`.
const FIELD_DEPTH: usize = 2;
/// serde_json takes a key with this prefix for an order to parse the value once more.
const RESERVED: &str = "$serde_json::private::";
/// Replaces a list or map, so that a type that needs it fails with the name of the field.
const TOO_LARGE: &str = "(too large to read)";

/// One object, decoded after pruning.
///
/// A field of `spec` or `status` that would take the tree over 16 MiB becomes the text `(too large to read)`. Values below
/// 100 levels become null, and keys that serde_json reserves are dropped.
#[derive(Clone, Debug)]
pub struct Pruned<T>(pub T);

impl<'de, T: DeserializeOwned> Deserialize<'de> for Pruned<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        serde_json::from_value(read_tree(deserializer, true)?)
            .map(Self)
            .map_err(D::Error::custom)
    }
}

/// Lets `kube::Api<Pruned<K>>` prune every answer. Its `*_metadata` methods decode another type, and do not prune.
impl<K: Resource> Resource for Pruned<K> {
    type DynamicType = K::DynamicType;
    type Scope = K::Scope;

    fn kind(dt: &Self::DynamicType) -> Cow<'_, str> {
        K::kind(dt)
    }
    fn group(dt: &Self::DynamicType) -> Cow<'_, str> {
        K::group(dt)
    }
    fn version(dt: &Self::DynamicType) -> Cow<'_, str> {
        K::version(dt)
    }
    fn plural(dt: &Self::DynamicType) -> Cow<'_, str> {
        K::plural(dt)
    }
    fn meta(&self) -> &ObjectMeta {
        self.0.meta()
    }
    fn meta_mut(&mut self) -> &mut ObjectMeta {
        self.0.meta_mut()
    }
}

/// One pruned object as JSON. `Pruned<Value>` would build the tree twice.
#[derive(Clone, Debug)]
pub struct PrunedTree(pub Value);

impl<'de> Deserialize<'de> for PrunedTree {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        read_tree(deserializer, true).map(Self)
    }
}

/// Reads one object as [`Pruned`] describes. Fails only if the input is not JSON.
pub(crate) fn read_tree<'de, D: Deserializer<'de>>(
    deserializer: D,
    keeps_managed_fields: bool,
) -> Result<Value, D::Error> {
    Node {
        bytes: &mut 0,
        depth: 0,
        is_metadata: false,
        keeps_managed_fields,
    }
    .deserialize(deserializer)
}

struct Node<'a> {
    /// The size of the whole tree so far.
    bytes: &'a mut usize,
    depth: usize,
    is_metadata: bool,
    keeps_managed_fields: bool,
}

impl Node<'_> {
    fn descend(&mut self, key: &str) -> Node<'_> {
        Node {
            bytes: self.bytes,
            depth: self.depth + 1,
            is_metadata: self.depth == 0 && key == "metadata",
            keeps_managed_fields: self.keeps_managed_fields,
        }
    }

    fn is_full(&self) -> bool {
        self.depth >= FIELD_DEPTH && *self.bytes > MOST_BYTES
    }

    /// Ends a list or map that began when the tree had `before` bytes. A field is kept whole or not at all.
    fn close_container(self, container: Value, before: usize) -> Value {
        if self.depth == FIELD_DEPTH && self.is_full() {
            *self.bytes = before;
            return TOO_LARGE.into();
        }
        container
    }
}

impl<'de> DeserializeSeed<'de> for Node<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        *self.bytes += VALUE_BYTES;
        if self.depth > MOST_DEPTH {
            return IgnoredAny::deserialize(deserializer).map(|_| Value::Null);
        }
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Node<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }
    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }
    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }
    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }
    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }
    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }
    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Value, A::Error> {
        let (mut list, before) = (Vec::new(), *self.bytes);
        while let Some(item) = items.next_element_seed(self.descend(""))? {
            if !self.is_full() {
                list.push(item);
            }
        }
        Ok(self.close_container(Value::Array(list), before))
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Value, A::Error> {
        let (mut map, before) = (Map::new(), *self.bytes);
        while let Some(key) = entries.next_key::<String>()? {
            let is_managed_fields = self.is_metadata && key == "managedFields";
            if self.is_full()
                || key.starts_with(RESERVED)
                || (is_managed_fields && !self.keeps_managed_fields)
            {
                entries.next_value::<IgnoredAny>()?;
                continue;
            }
            if map.is_empty() {
                *self.bytes += MAP_BYTES;
            }
            let value = entries.next_value_seed(self.descend(&key))?;
            // managedFields grow with an open field, and metadata has to stay decodable.
            if !(is_managed_fields && value == TOO_LARGE) {
                map.insert(key, value);
            }
        }
        Ok(self.close_container(Value::Object(map), before))
    }
}

#[cfg(test)]
mod tests {
    use kube::core::DynamicObject;
    use serde_json::json;

    use super::*;

    #[test]
    fn an_ordinary_object_is_read_whole() {
        let object = json!({"metadata": {"managedFields": [{}]}, "spec": {"a": [null, true, -1, u64::MAX, 0.5, "\n", [], {}]}});
        let PrunedTree(read) = serde_json::from_str(&object.to_string()).unwrap();
        assert_eq!(read, object);
    }

    #[test]
    fn hostile_content_costs_only_its_own_field() {
        let hostile = [
            format!("{}{}", "[".repeat(5_000), "]".repeat(5_000)),
            format!("{}0{}", r#"{"a":"#.repeat(200), "}".repeat(200)),
            r#"{"$serde_json::private::RawValue":1}"#.to_owned(),
            format!(r#"{{"a":[{}0]}}"#, r#"{"":0},"#.repeat(100_000)),
        ];
        for content in hostile {
            let text = format!(
                r#"{{"metadata":{{"managedFields":[{{"fieldsV1":{content}}}],"name":"n"}},"spec":{{"a":{content},"b":[1]}}}}"#
            );
            let Pruned::<DynamicObject>(object) = serde_json::from_str(&text).unwrap();
            assert_eq!(object.metadata.name.as_deref(), Some("n"));
            assert_eq!(object.data["spec"]["b"], json!([1]));
            assert!(serde_json::to_string(&object).unwrap().len() < 2_000);
        }
    }
}
