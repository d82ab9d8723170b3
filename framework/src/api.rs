//! The few raw calls that the framework makes with JSON bodies of its own, so that nothing is lost in typed structs. Only
//! transport lives here, no decision.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")] async fn main() {
//! # use reconcile_kit::{ApiKind, api::{Target, metadata}};
//! # let client = fake_apiserver::ApiServer::new().client();
//! let kind = ApiKind::new("", "v1", "ConfigMap", "configmaps");
//! let target = Target { kind: &kind, namespace: "default", name: "absent" };
//! assert_eq!(metadata(&client, target).await.unwrap(), None);
//! # }
//! ```

use http::header::CONTENT_TYPE;
use kube::{
    Client,
    Error::BuildRequest,
    api::{DeleteParams, ListParams, Patch, PatchParams, Preconditions, ValidationDirective},
    core::{ObjectMeta, Request, Status},
};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::kind::ApiKind;
use crate::pruned::PrunedTree;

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

/// A metadata-only answer, with managedFields.
#[derive(Deserialize)]
struct Metadata {
    #[serde(default)]
    metadata: ObjectMeta,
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
    mut request: http::Request<Vec<u8>>,
    operation: &'static str,
) -> Result<Value, kube::Error> {
    request.extensions_mut().insert(operation);
    client.request(request).await.map(|PrunedTree(answer)| answer)
}

/// The body of a [`patch`].
#[derive(Debug)]
pub enum PatchBody<'a> {
    /// Server-side apply. The `metadata` decides whether it may create or only change.
    Apply(&'a Value),
    /// Server-side apply that takes over the fields of other managers.
    Force(&'a Value),
    /// Merge patch. Put `metadata.resourceVersion` into it as its guard.
    Merge(&'a Value),
    /// The resourceVersion that the object must have, and the operations of a JSON patch.
    Json(&'a str, Vec<Value>),
}

/// Patches the main resource or a subresource as field manager `manager`, and returns the whole object.
pub async fn patch(
    client: &Client,
    target: Target<'_>,
    subresource: Option<&str>,
    manager: &str,
    body: PatchBody<'_>,
) -> Result<Value, kube::Error> {
    let (mut params, is_json) = (PatchParams::apply(manager), matches!(body, PatchBody::Json(..)));
    params.force = matches!(body, PatchBody::Force(_));
    // By default the API server parses the body a second time, only for warnings that no code here reads. An apply
    // with an unknown field fails either way.
    params.field_validation = Some(ValidationDirective::Ignore);
    let guarded;
    let patch = match body {
        PatchBody::Apply(body) | PatchBody::Force(body) => Patch::Apply(body),
        PatchBody::Merge(body) => Patch::Merge(body),
        // kube's own Patch::Json wants typed operations. Only the content type differs from a merge patch.
        PatchBody::Json(version, operations) => {
            let guard = json!({"op": "replace", "path": "/metadata/resourceVersion", "value": version});
            guarded = std::iter::once(guard).chain(operations).collect();
            Patch::Merge(&guarded)
        }
    };
    let (base, name) = (target.request(), target.name);
    let request = match subresource {
        None => base.patch(name, &params, &patch),
        Some(sub) => base.patch_subresource(sub, name, &params, &patch),
    };
    let mut request = request.map_err(BuildRequest)?;
    if matches!(patch, Patch::Apply(_)) {
        escape_for_yaml(request.body_mut());
    }
    if is_json {
        let json_patch = http::HeaderValue::from_static("application/json-patch+json");
        request.headers_mut().insert(CONTENT_TYPE, json_patch);
    }
    let is_status = subresource == Some("status");
    send(client, request, if is_status { "patch_status" } else { "patch" }).await
}

/// The API server reads an apply as YAML, which refuses or folds some characters that JSON leaves unescaped in a string.
fn escape_for_yaml(json: &mut Vec<u8>) {
    let is_special = |c| {
        matches!(
            c,
            '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}'
        )
    };
    let Some(text) = std::str::from_utf8(json)
        .ok()
        .filter(|text| text.contains(is_special))
    else {
        return;
    };
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if is_special(c) {
            escaped.push_str(&format!("\\u{:04x}", u32::from(c)));
        } else {
            escaped.push(c);
        }
    }
    *json = escaped.into_bytes();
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

/// One whole object.
pub(crate) async fn get(client: &Client, target: Target<'_>) -> Result<Value, kube::Error> {
    let request = target
        .request()
        .get(target.name, &kube::api::GetParams::default());
    send(client, request.map_err(BuildRequest)?, "get").await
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_apply_escapes_what_yaml_refuses_and_stays_the_same_json() {
        let body = json!({"text": "ä\\\u{7f}\u{85} \u{2028}\u{feff}"});
        let mut sent = body.to_string().into_bytes();
        escape_for_yaml(&mut sent);
        assert_eq!(sent, r#"{"text":"ä\\\u007f\u0085 \u2028\ufeff"}"#.as_bytes());
        assert_eq!(serde_json::from_slice::<Value>(&sent).unwrap(), body);
    }
}
