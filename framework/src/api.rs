//! The few raw calls that the framework makes with JSON bodies of its own, so that nothing is lost in typed structs. Only
//! transport lives here, no decision.

use kube::{
    Client,
    Error::BuildRequest,
    api::{DeleteParams, ListParams, Patch, PatchParams, Preconditions},
    core::{ObjectMeta, Request, Status},
};
use serde::Deserialize;
use serde_json::Value;

use crate::{ApiKind, pruned::PrunedTree};

type RawRequest = http::Request<Vec<u8>>;

/// The address of an object.
#[derive(Clone, Copy, Debug)]
pub struct Target<'a> {
    /// Kind of the object.
    pub kind: &'a ApiKind,
    /// Its namespace; empty for a kind without namespaces.
    pub namespace: &'a str,
    /// Its name.
    pub name: &'a str,
}

impl Target<'_> {
    fn request(&self) -> Request {
        let base = if self.kind.group.is_empty() { "api" } else { "apis" };
        let (version, plural) = (self.kind.api_version(), &self.kind.plural);
        Request::new(match self.namespace {
            "" => format!("/{base}/{version}/{plural}"),
            namespace => format!("/{base}/{version}/namespaces/{namespace}/{plural}"),
        })
    }

    fn patch_request(
        &self,
        subresource: Option<&str>,
        manager: &str,
        force: bool,
        patch: &Patch<&Value>,
    ) -> Result<RawRequest, kube::Error> {
        let mut params = PatchParams::apply(manager);
        params.force = force;
        match subresource {
            None => self.request().patch(self.name, &params, patch),
            Some(sub) => self.request().patch_subresource(sub, self.name, &params, patch),
        }
        .map_err(BuildRequest)
    }
}

impl std::fmt::Display for Target<'_> {
    /// `Ingress ns/name`, `GatewayClass name`
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.namespace {
            "" => write!(f, "{} {}", self.kind.kind, self.name),
            namespace => write!(f, "{} {namespace}/{}", self.kind.kind, self.name),
        }
    }
}

/// A metadata-only answer.
#[derive(Debug, Deserialize)]
pub struct Metadata {
    /// The object's metadata, managedFields included.
    #[serde(default)]
    pub metadata: ObjectMeta,
}

/// A list of metadata.
#[derive(Deserialize)]
struct MetadataList {
    #[serde(default)]
    items: Vec<Metadata>,
}

fn decode<T: serde::de::DeserializeOwned>(answer: Value) -> Result<T, kube::Error> {
    serde_json::from_value(answer).map_err(kube::Error::SerdeError)
}

async fn send(
    client: &Client,
    mut request: RawRequest,
    operation: &'static str,
) -> Result<Value, kube::Error> {
    request.extensions_mut().insert(operation);
    client.request(request).await.map(|PrunedTree(answer)| answer)
}

async fn send_patch(client: &Client, request: RawRequest, sub: Option<&str>) -> Result<Value, kube::Error> {
    let is_status = sub == Some("status");
    send(client, request, if is_status { "patch_status" } else { "patch" }).await
}

/// Server-side apply of the main resource. The body decides by its `metadata` whether it may create or only change.
pub async fn apply(
    client: &Client,
    target: Target<'_>,
    manager: &str,
    force: bool,
    body: &Value,
) -> Result<Value, kube::Error> {
    let request = target.patch_request(None, manager, force, &Patch::Apply(body))?;
    send_patch(client, request, None).await
}

/// Server-side apply of `/status`.
pub async fn apply_status(
    client: &Client,
    target: Target<'_>,
    manager: &str,
    force: bool,
    body: &Value,
) -> Result<Value, kube::Error> {
    let request = target.patch_request(Some("status"), manager, force, &Patch::Apply(body))?;
    send_patch(client, request, Some("status")).await
}

/// JSON patch of the main resource or of a subresource. Guard it with a `replace` of /metadata/resourceVersion.
pub async fn json_patch(
    client: &Client,
    target: Target<'_>,
    subresource: Option<&'static str>,
    manager: &str,
    operations: &Value,
) -> Result<Value, kube::Error> {
    let body = serde_json::to_vec(operations).map_err(kube::Error::SerdeError)?;
    // kube's own Patch::Json wants typed operations; the bytes are the same.
    let patch = Patch::Merge(&Value::Null);
    let mut request = target.patch_request(subresource, manager, false, &patch)?;
    *request.body_mut() = body;
    request.headers_mut().insert(
        http::header::CONTENT_TYPE,
        http::HeaderValue::from_static("application/json-patch+json"),
    );
    send_patch(client, request, subresource).await
}

/// Merge patch of the main resource or of a subresource; put `metadata.resourceVersion` into it as its guard.
pub async fn merge_patch(
    client: &Client,
    target: Target<'_>,
    subresource: Option<&'static str>,
    manager: &str,
    patch: &Value,
) -> Result<Value, kube::Error> {
    let request = target.patch_request(subresource, manager, false, &Patch::Merge(patch))?;
    send_patch(client, request, subresource).await
}

/// Deletes this version of the object with this uid and no other; any version if it is empty. Absent already is success.
pub async fn delete(
    client: &Client,
    target: Target<'_>,
    uid: &str,
    version: &str,
) -> Result<(), kube::Error> {
    let params = DeleteParams {
        preconditions: Some(Preconditions {
            uid: Some(uid.to_owned()),
            resource_version: (!version.is_empty()).then(|| version.to_owned()),
        }),
        ..DeleteParams::background()
    };
    let request = target
        .request()
        .delete(target.name, &params)
        .map_err(BuildRequest)?;
    match send(client, request, "delete").await {
        Err(kube::Error::Api(status)) if is_object_missing(&status) => Ok(()),
        other => other.map(drop),
    }
}

/// Metadata of one object; `None` if it does not exist. An unserved kind is an error.
pub async fn metadata(client: &Client, target: Target<'_>) -> Result<Option<ObjectMeta>, kube::Error> {
    let request = target
        .request()
        .get_metadata(target.name, &kube::api::GetParams::default())
        .map_err(BuildRequest)?;
    match send(client, request, "get_metadata").await {
        Ok(found) => Ok(Some(decode::<Metadata>(found)?.metadata)),
        Err(kube::Error::Api(status)) if is_object_missing(&status) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Metadata of one object, or `None` if the list of its kind does not show it: asked with the right to list, which a watch
/// has anyway, where a controller has none to get.
pub async fn listed(client: &Client, target: Target<'_>) -> Result<Option<ObjectMeta>, kube::Error> {
    let named = ListParams::default().fields(&format!("metadata.name={}", target.name));
    let request = target.request().list_metadata(&named).map_err(BuildRequest)?;
    let found: MetadataList = decode(send(client, request, "list_metadata").await?)?;
    Ok(found.items.into_iter().next().map(|found| found.metadata))
}

/// Whether the status is a 404 for the object, not for its kind. For an unserved kind the API server answers in plain text.
pub fn is_object_missing(status: &Status) -> bool {
    status.code == 404 && status.reason == "NotFound"
}
