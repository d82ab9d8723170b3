//! Patches the reconciled object itself, guarded by its resourceVersion: finalizers, annotations and early status fields.
//! Decides nothing; layers and effects ask for each patch.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")] async fn main() {
//! # use {std::sync::Arc, reconcile_kit::{OwnerPatch, Request, owner::KubeOwnerWriter}};
//! # let server = fake_apiserver::ApiServer::new();
//! # let live = server.create(serde_json::json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": "default", "name": "a"}}));
//! # let request = Request::<k8s_openapi::api::core::v1::Secret>::new(Arc::new(serde_json::from_value(live).unwrap()));
//! let owner = OwnerPatch::new(&request, "pages".into(), Arc::new(KubeOwnerWriter(server.client())));
//! owner.annotate("example.org/file", Some("a.html")).await.unwrap();
//! assert!(request.patches.latest().is_some(), "the status write starts from the new version");
//! # }
//! ```

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use kube::{Client, Resource, core::ObjectMeta};
use serde_json::{Map, Value, json};

use crate::api::{self, PatchBody, Target};
use crate::error::{ErrorClass, ReconcileError};
use crate::kind::ApiKind;
use crate::request::{Patches, Request};

/// A patch of the owner.
#[derive(Clone, Debug, PartialEq)]
pub enum OwnerWrite {
    /// Replace the list of finalizers.
    Finalizers(Vec<String>),
    /// Set or remove one annotation.
    Annotation {
        /// Key of the annotation.
        key: String,
        /// Its value; `None` removes it.
        value: Option<String>,
    },
    /// Change finalizers and annotations atomically.
    Metadata {
        /// Replace the list of finalizers; `None` leaves it as it is.
        finalizers: Option<Vec<String>>,
        /// Annotations to set, or to remove where the value is `None`.
        annotations: BTreeMap<String, Option<String>>,
    },
    /// Set top-level fields of status.
    Status(Value),
}

/// Patches of owners. A seam, so that layers can be tested alone.
#[async_trait]
pub trait OwnerWriter: Send + Sync + 'static {
    /// Patches the object if it still has this version, and returns the result.
    async fn write(
        &self,
        target: Target<'_>,
        version: &str,
        manager: &str,
        write: &OwnerWrite,
    ) -> Result<Value, ReconcileError>;
}

/// [`OwnerWriter`] by a kube client.
#[derive(Clone)]
pub struct KubeOwnerWriter(pub Client);

#[async_trait]
impl OwnerWriter for KubeOwnerWriter {
    async fn write(
        &self,
        target: Target<'_>,
        version: &str,
        manager: &str,
        write: &OwnerWrite,
    ) -> Result<Value, ReconcileError> {
        let mut metadata = Map::from_iter([("resourceVersion".to_owned(), version.into())]);
        let mut set = |key: &str, value| drop(metadata.insert(key.into(), value));
        match write {
            OwnerWrite::Finalizers(list) => set("finalizers", json!(list)),
            OwnerWrite::Annotation { key, value } => set("annotations", json!({key.as_str(): value})),
            OwnerWrite::Metadata {
                finalizers,
                annotations,
            } => {
                if let Some(list) = finalizers {
                    set("finalizers", json!(list));
                }
                // Some kinds store an empty map of annotations, and that is a write.
                if !annotations.is_empty() {
                    set("annotations", json!(annotations));
                }
            }
            OwnerWrite::Status(_) => {}
        }
        let (subresource, patch) = match write {
            OwnerWrite::Status(fields) => (Some("status"), json!({"metadata": metadata, "status": fields})),
            _ => (None, json!({"metadata": metadata})),
        };
        api::patch(&self.0, target, subresource, manager, PatchBody::Merge(&patch))
            .await
            .map_err(|error| ReconcileError::from_kube(&format!("patch {target}"), &error))
    }
}

/// The owner of one reconcile, and the version that the next patch of it must find.
pub struct OwnerPatch {
    writer: Arc<dyn OwnerWriter>,
    kind: ApiKind,
    namespace: String,
    name: String,
    manager: Arc<str>,
    cached_version: String,
    patches: Patches,
}

impl OwnerPatch {
    /// Creates the handle for the object of `request`.
    pub fn new<K: Resource<DynamicType = ()>>(
        request: &Request<K>,
        manager: Arc<str>,
        writer: Arc<dyn OwnerWriter>,
    ) -> Self {
        let meta: &ObjectMeta = request.object.meta();
        Self {
            writer,
            kind: ApiKind::of::<K>(),
            namespace: meta.namespace.clone().unwrap_or_default(),
            name: meta.name.clone().unwrap_or_default(),
            manager,
            cached_version: meta.resource_version.clone().unwrap_or_default(),
            patches: request.patches.clone(),
        }
    }

    /// Patches the owner and returns the result. Fails with a conflict if another client changed the owner.
    pub async fn write(&self, write: &OwnerWrite) -> Result<Value, ReconcileError> {
        let target = Target {
            kind: &self.kind,
            namespace: &self.namespace,
            name: &self.name,
        };
        let version = self
            .patches
            .latest()
            .map_or_else(|| self.cached_version.clone(), |p| p.version);
        let object = self.writer.write(target, &version, &self.manager, write).await?;
        let version = object
            .pointer("/metadata/resourceVersion")
            .and_then(Value::as_str)
            .ok_or_else(|| {
                ReconcileError::new(
                    ErrorClass::Transient,
                    format!("patch {target}: the answer has no version"),
                )
            })?;
        let status = match write {
            OwnerWrite::Status(Value::Object(fields)) => fields.clone(),
            _ => Map::new(),
        };
        self.patches.note(version, status);
        Ok(object)
    }

    /// Sets or removes one annotation.
    pub async fn annotate(&self, key: &str, value: Option<&str>) -> Result<(), ReconcileError> {
        let write = OwnerWrite::Annotation {
            key: key.to_owned(),
            value: value.map(str::to_owned),
        };
        self.write(&write).await.map(drop)
    }

    /// Sets top-level fields of status before the report is written, for what must not be lost in between.
    pub async fn status(&self, fields: Value) -> Result<(), ReconcileError> {
        self.write(&OwnerWrite::Status(fields)).await.map(drop)
    }
}
