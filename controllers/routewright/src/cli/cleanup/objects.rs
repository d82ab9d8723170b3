//! Lists and patches objects of any kind, with paging and retries. The callers decide what to change.

use std::time::Duration;

use kube::{
    Client, ResourceExt,
    api::{Api, DynamicObject, ListParams, Patch, PatchParams},
    core::{ApiResource, GroupVersionKind},
};
use reconcile_kit::{ErrorClass, error::classify, pruned::Pruned};
use routewright_tyk::{
    installation::extension::{Extension, Extensions},
    objects::{GATEWAY_GROUP, Key, KeyKind},
};
use serde_json::{Value, json};

use crate::cli::connect;

/// Objects per page.
pub(super) const PAGE: u32 = 500;
/// The attempts of a request that conflicts or fails transiently, and the pause between them.
pub(super) const TRIES: u32 = 5;
pub(super) const PAUSE: Duration = Duration::from_secs(2);

/// The objects of one kind.
pub(super) struct Objects<'a> {
    client: &'a Client,
    resource: ApiResource,
    /// A refused list counts as an empty one.
    is_optional: bool,
}

impl<'a> Objects<'a> {
    pub(super) fn new(client: &'a Client, group: &str, version: &str, kind: &str) -> Self {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
        Self {
            client,
            resource,
            is_optional: false,
        }
    }

    pub(super) fn of_gateway_api(client: &'a Client, kind: &str) -> Self {
        Self::new(client, GATEWAY_GROUP, "v1", kind)
    }

    /// Returns both kinds of route. Without the extension, GRPCRoutes may still have traces from a time with it.
    pub(super) fn of_routes(client: &'a Client, extensions: Extensions) -> [Self; 2] {
        let grpc = Self::of_gateway_api(client, "GRPCRoute");
        [
            Self::of_gateway_api(client, "HTTPRoute"),
            grpc.optional_unless(extensions.has(Extension::GrpcRoutes)),
        ]
    }

    /// Tolerates a missing right to list a kind that the installation does not serve.
    pub(super) fn optional_unless(mut self, is_served: bool) -> Self {
        self.is_optional = !is_served;
        self
    }

    /// Returns the key of a route of this kind.
    pub(super) fn name_route(&self, route: &DynamicObject) -> Key {
        let namespace = route.namespace().unwrap_or_default();
        Key::of_kind(KeyKind::of(&self.resource.kind), namespace, route.name_any())
    }

    fn api(&self, namespace: &str) -> Api<Pruned<DynamicObject>> {
        match namespace {
            "" => Api::all_with(self.client.clone(), &self.resource),
            namespace => Api::namespaced_with(self.client.clone(), namespace, &self.resource),
        }
    }

    /// Calls `each` with every page; a kind that is not served has no objects.
    pub(super) async fn for_each_page(
        &self,
        mut each: impl AsyncFnMut(Vec<DynamicObject>),
    ) -> Result<(), kube::Error> {
        let api = self.api("");
        let mut page = ListParams::default().limit(PAGE);
        loop {
            let list = match retry_request(|| api.list(&page)).await {
                Ok(list) => list,
                Err(error) if classify(&error).0 == ErrorClass::NotServed => return Ok(()),
                Err(error) if self.is_optional && classify(&error).0 == ErrorClass::Forbidden => {
                    return Ok(());
                }
                Err(error) => return Err(error),
            };
            each(list.items.into_iter().map(|item| item.0).collect()).await;
            match list.metadata.continue_ {
                Some(token) if !token.is_empty() => page = page.continue_token(&token),
                _ => return Ok(()),
            }
        }
    }

    /// Returns the new resourceVersion.
    pub(super) async fn patch_metadata(
        &self,
        key: &Key,
        metadata: Value,
    ) -> Result<Option<String>, kube::Error> {
        let (api, patch) = (self.api(&key.namespace), json!({ "metadata": metadata }));
        let Pruned(written) = api
            .patch(&key.name, &patch_params(), &Patch::Merge(patch))
            .await?;
        Ok(written.metadata.resource_version)
    }

    /// Runs `act` on an object. After a transient failure, reads the object again and retries. Not found is a success.
    pub(super) async fn update_object(
        &self,
        first: DynamicObject,
        mut act: impl AsyncFnMut(DynamicObject) -> Result<(), kube::Error>,
    ) -> Result<(), String> {
        let key = key_of(&first);
        let api = self.api(&key.namespace);
        let describe =
            |error: &kube::Error| format!("{} {key}: {}", self.resource.kind, connect::one_line(error));
        let mut object = first;
        let mut tries = 0;
        loop {
            tries += 1;
            let error = match act(object).await {
                Ok(()) => return Ok(()),
                Err(error) => error,
            };
            match classify(&error).0 {
                ErrorClass::NotFound => return Ok(()),
                _ if tries < TRIES && is_transient(&error) => {}
                _ => return Err(describe(&error)),
            }
            tokio::time::sleep(PAUSE).await;
            // A list of one object needs no right to `get`.
            let one = ListParams::default().fields(&format!("metadata.name={}", key.name));
            let list = match retry_request(|| api.list(&one)).await {
                Ok(list) => list,
                Err(error) if classify(&error).0 == ErrorClass::NotServed => return Ok(()),
                Err(error) => return Err(describe(&error)),
            };
            match list.items.into_iter().next() {
                Some(Pruned(found)) => object = found,
                None => return Ok(()),
            }
        }
    }

    pub(super) async fn patch_status(
        &self,
        key: &Key,
        version: Option<String>,
        status: Value,
    ) -> Result<(), kube::Error> {
        let patch = json!({"metadata": {"resourceVersion": version}, "status": status});
        let api = self.api(&key.namespace);
        api.patch_status(&key.name, &patch_params(), &Patch::Merge(patch))
            .await
            .map(drop)
    }
}

pub(super) fn patch_params() -> PatchParams {
    PatchParams {
        field_manager: Some("routewright-cleanup".to_owned()),
        ..PatchParams::default()
    }
}

pub(super) fn key_of(object: &DynamicObject) -> Key {
    Key::new(object.namespace().unwrap_or_default(), object.name_any())
}

/// Returns the string at a JSON pointer, or an empty one.
pub(super) fn text_at<'v>(value: &'v Value, pointer: &str) -> &'v str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Returns a list of the status, or an empty one.
pub(super) fn status_list<'v>(object: &'v DynamicObject, field: &str) -> &'v [Value] {
    let status = object.data.get("status");
    let list = status.and_then(|status| status.get(field)?.as_array());
    list.map_or(&[], Vec::as_slice)
}

async fn retry_request<T, F: Future<Output = Result<T, kube::Error>>>(
    mut act: impl FnMut() -> F,
) -> Result<T, kube::Error> {
    let mut tries = 0;
    loop {
        tries += 1;
        match act().await {
            Err(error) if tries < TRIES && is_transient(&error) => tokio::time::sleep(PAUSE).await,
            other => return other,
        }
    }
}

fn is_transient(error: &kube::Error) -> bool {
    matches!(
        classify(error).0,
        ErrorClass::Transient | ErrorClass::Conflict | ErrorClass::RateLimited(_) | ErrorClass::Timeout
    )
}

#[cfg(test)]
mod tests {
    use fake_apiserver::{ApiServer, Fault, Matcher, Times};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_object_that_cannot_be_read_again_does_not_count_as_gone() {
        let server = ApiServer::new();
        let metadata = json!({"namespace": "default", "name": "held"});
        let object = server.create(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}));
        server.fault(Matcher::any(), Fault::Status(503), Times::Always);
        let client = server.client();
        let maps = Objects::new(&client, "", "v1", "ConfigMap");
        let release = async |map| {
            maps.patch_metadata(&key_of(&map), json!({"finalizers": []}))
                .await
                .map(drop)
        };
        let result = maps
            .update_object(serde_json::from_value(object).unwrap(), release)
            .await;
        assert!(result.unwrap_err().contains("ConfigMap default/held"));
    }
}
