//! Carries a released type together with the parts of the object that it drops, because the released structs cannot gain a
//! field. The controllers share this module, which offers no stable API.

use std::{
    borrow::Cow,
    fmt::Debug,
    ops::{Deref, DerefMut},
};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{Resource, core::ObjectMeta};
use reconcile_kit::Object;
use serde::{
    Deserialize, Deserializer,
    de::{DeserializeOwned, Error as _},
};
use serde_json::Value;

/// An object of the kind `K` with its further fields, both from one version of one watch.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Extended<K, E> {
    typed: K,
    pub extra: E,
}

/// The fields that a controller reads and the type `K` lacks.
pub trait Extra<K: Object>: Clone + Debug + Send + Sync + Unpin + 'static {
    /// Reads the fields from the whole object. A field for which `typed` has room may go there. An error names the field.
    fn read(object: &Value, typed: &mut K) -> Result<Self, String>;

    /// Returns a field of the status, including the parts that `K` lacks.
    fn status_field(&self, typed: &K, field: &str) -> Option<Value> {
        typed.status_field(field)
    }
}

/// Reads the value at a JSON pointer, or the default if it is absent. An error names the field.
pub fn decode_part<T: DeserializeOwned + Default>(object: &Value, pointer: &str) -> Result<T, String> {
    match object.pointer(pointer) {
        None | Some(Value::Null) => Ok(T::default()),
        Some(part) => decode(part, pointer),
    }
}

fn decode<T: DeserializeOwned>(part: &Value, pointer: &str) -> Result<T, String> {
    // The second, slower attempt finds the path.
    T::deserialize(part)
        .or_else(|_| serde_path_to_error::deserialize(part))
        .map_err(|error| {
            let path = format!("{}.{error}", pointer.replace('/', "."));
            path.trim_start_matches('.').to_owned()
        })
}

impl<'de, K: Object, E: Extra<K>> Deserialize<'de> for Extended<K, E> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let object = Value::deserialize(deserializer)?;
        let mut typed = decode(&object, "").map_err(D::Error::custom)?;
        let extra = E::read(&object, &mut typed).map_err(D::Error::custom)?;
        Ok(Self { typed, extra })
    }
}

impl<K, E: Default> From<K> for Extended<K, E> {
    fn from(typed: K) -> Self {
        Self {
            typed,
            extra: E::default(),
        }
    }
}

impl<K, E> Deref for Extended<K, E> {
    type Target = K;

    fn deref(&self) -> &K {
        &self.typed
    }
}

impl<K, E> DerefMut for Extended<K, E> {
    fn deref_mut(&mut self) -> &mut K {
        &mut self.typed
    }
}

impl<K: Resource<DynamicType = ()>, E> Resource for Extended<K, E> {
    type DynamicType = ();
    type Scope = K::Scope;

    fn kind((): &()) -> Cow<'_, str> {
        K::kind(&())
    }
    fn group((): &()) -> Cow<'_, str> {
        K::group(&())
    }
    fn version((): &()) -> Cow<'_, str> {
        K::version(&())
    }
    fn api_version((): &()) -> Cow<'_, str> {
        K::api_version(&())
    }
    fn plural((): &()) -> Cow<'_, str> {
        K::plural(&())
    }
    fn meta(&self) -> &ObjectMeta {
        self.typed.meta()
    }
    fn meta_mut(&mut self) -> &mut ObjectMeta {
        self.typed.meta_mut()
    }
}

impl<K: Object, E: Extra<K>> Object for Extended<K, E> {
    fn conditions(&self) -> &[Condition] {
        self.typed.conditions()
    }

    fn status_field(&self, field: &str) -> Option<Value> {
        self.extra.status_field(&self.typed, field)
    }
}
