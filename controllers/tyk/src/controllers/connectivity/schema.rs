//! Finds out whether the installed CRD of OperatorContext can store a condition. Tyk Operator's CRD cannot, and Routewright
//! never changes a CRD.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{
    Api, Client, ResourceExt,
    api::{DynamicObject, ListParams},
    core::{ApiResource, PartialObjectMeta},
};
use reconcile_kit::{
    Context, ReconcileError,
    cache::{Handle, Scope, Selector},
    error::classify,
};
use serde_json::Value;

use crate::index::cached::CONTEXTS;

const CRD: &str = "operatorcontexts.tyk.tyk.io";

/// Reads the CRD once for each of its versions.
pub(crate) struct InstalledSchema {
    client: Client,
    /// The watch that presence runs anyway.
    pub(crate) crd: Handle<PartialObjectMeta<CustomResourceDefinition>>,
    /// The resourceVersion of the CRD, and the answer for it.
    known: tokio::sync::Mutex<Option<(Option<String>, bool)>>,
}

impl InstalledSchema {
    pub(crate) fn new(context: &Context) -> Self {
        let selector = Selector::fields(format!("metadata.name={CRD}"));
        Self {
            client: context.client.clone(),
            crd: context.hub.metadata(&Scope::All, &selector),
            known: tokio::sync::Mutex::default(),
        }
    }

    /// Whether a condition can be stored. Lists one object, so that it needs no right to `get`.
    pub(super) async fn stores_conditions(&self) -> Result<bool, ReconcileError> {
        let mut known = self.known.lock().await;
        let cached = self.crd.store().get_cluster(CRD);
        let version = cached.and_then(|crd| crd.resource_version());
        if let Some((_, answer)) = known.as_ref().filter(|(of, _)| *of == version) {
            return Ok(*answer);
        }
        let resource = ApiResource::erase::<CustomResourceDefinition>(&());
        let api: Api<DynamicObject> = Api::all_with(self.client.clone(), &resource);
        let one = ListParams::default().fields(&format!("metadata.name={CRD}"));
        let found = api.list(&one).await.map_err(|error| {
            let (class, why) = classify(&error);
            ReconcileError::new(class, format!("read the CRD {CRD}: {why}"))
        })?;
        let answer = found.items.iter().any(|crd| has_conditions(&crd.data));
        *known = Some((version, answer));
        Ok(answer)
    }
}

/// The conditions must be a map by type: an apply would take over any other list, with the conditions of other controllers.
fn has_conditions(crd: &Value) -> bool {
    const LIST_TYPE: &str =
        "/schema/openAPIV3Schema/properties/status/properties/conditions/x-kubernetes-list-type";
    let versions = crd.pointer("/spec/versions").and_then(Value::as_array);
    versions.into_iter().flatten().any(|version| {
        let text = |pointer| version.pointer(pointer).and_then(Value::as_str);
        text("/name") == Some(CONTEXTS.version)
            && version.pointer("/subresources/status").is_some()
            && text(LIST_TYPE) == Some("map")
    })
}
