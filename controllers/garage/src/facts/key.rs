//! A GarageKey as the controllers cache it: the released type, and the field of its status that only the schema has.

use std::{borrow::Cow, ops::Deref};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{
    Resource,
    core::{NamespaceResourceScope, ObjectMeta},
};
use reconcile_kit::{Object, status::progress::OBSERVED_GENERATION};
use routewright_crds::GarageKey;
use serde::{Deserialize, Deserializer, de::Error as _};
use serde_json::Value;

use super::bucket::decode_part;

/// A GarageKey with `status.observedGeneration`. A report compares that field, so it must come from the same watch.
#[derive(Clone, Debug)]
pub(crate) struct CachedKey {
    typed: GarageKey,
    observed_generation: Option<i64>,
}

impl<'de> Deserialize<'de> for CachedKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let object = Value::deserialize(deserializer)?;
        let observed = object.pointer("/status/observedGeneration");
        Ok(Self {
            typed: decode_part(&object, "").map_err(D::Error::custom)?,
            observed_generation: observed.and_then(Value::as_i64),
        })
    }
}

impl Deref for CachedKey {
    type Target = GarageKey;

    fn deref(&self) -> &GarageKey {
        &self.typed
    }
}

impl Resource for CachedKey {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind((): &()) -> Cow<'_, str> {
        GarageKey::kind(&())
    }
    fn group((): &()) -> Cow<'_, str> {
        GarageKey::group(&())
    }
    fn version((): &()) -> Cow<'_, str> {
        GarageKey::version(&())
    }
    fn plural((): &()) -> Cow<'_, str> {
        GarageKey::plural(&())
    }
    fn meta(&self) -> &ObjectMeta {
        &self.typed.metadata
    }
    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.typed.metadata
    }
}

impl Object for CachedKey {
    fn conditions(&self) -> &[Condition] {
        self.typed.conditions()
    }

    fn status_field(&self, field: &str) -> Option<Value> {
        match field {
            OBSERVED_GENERATION => self.observed_generation.map(Value::from),
            _ => self.typed.status_field(field),
        }
    }
}
