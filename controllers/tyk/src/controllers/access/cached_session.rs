//! A TykSession with the unknown fields that the types of its references drop.

use std::{borrow::Cow, ops::Deref, sync::LazyLock};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{
    Resource,
    core::{NamespaceResourceScope, ObjectMeta},
};
use routewright_crds::{TykSession, unknown_fields::KnownFields};
use serde::Deserialize;
use serde_json::Value;

use crate::objects::unknown_fields::UnknownFields;

#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "Value")]
pub(super) struct CachedSession {
    typed: TykSession,
    pub(super) unknown: Option<Box<UnknownFields>>,
}

impl TryFrom<Value> for CachedSession {
    type Error = serde_json::Error;

    fn try_from(object: Value) -> Result<Self, Self::Error> {
        static KNOWN: LazyLock<KnownFields> = LazyLock::new(KnownFields::of::<TykSession>);
        Ok(Self {
            unknown: object
                .get("spec")
                .and_then(|spec| UnknownFields::find(&KNOWN, spec)),
            typed: serde_json::from_value(object)?,
        })
    }
}

impl Deref for CachedSession {
    type Target = TykSession;

    fn deref(&self) -> &TykSession {
        &self.typed
    }
}

impl reconcile_kit::Object for CachedSession {
    fn conditions(&self) -> &[Condition] {
        self.typed.conditions()
    }

    fn status_field(&self, field: &str) -> Option<Value> {
        self.typed.status_field(field)
    }
}

impl Resource for CachedSession {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind((): &()) -> Cow<'_, str> {
        TykSession::kind(&())
    }
    fn group((): &()) -> Cow<'_, str> {
        TykSession::group(&())
    }
    fn version((): &()) -> Cow<'_, str> {
        TykSession::version(&())
    }
    fn plural((): &()) -> Cow<'_, str> {
        TykSession::plural(&())
    }
    fn meta(&self) -> &ObjectMeta {
        &self.typed.metadata
    }
    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.typed.metadata
    }
}
