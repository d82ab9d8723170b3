//! The objects of a running data plane that the model reads, for a preview without a cluster. Pure.

use serde_json::{Value, json};

use super::{metadata::Names, service::build_service, workloads::merge};
use crate::{data_plane::managed, objects::Key, verdict::ManagedPlane};

/// The address of a previewed Gateway that asks for none. It is reserved for documentation.
pub const PREVIEW_ADDRESS: &str = "192.0.2.1";

/// Returns the OperatorContext, the Secret and the Service of a data plane, with an invented credential and address.
pub fn preview_objects(gateway: &Key, plane: &ManagedPlane) -> [Value; 3] {
    let names = Names::of(gateway);
    let head = |api_version: &str, kind: &str| {
        let metadata = json!({"namespace": names.tyk.namespace, "name": names.tyk.name});
        json!({"apiVersion": api_version, "kind": kind, "metadata": metadata})
    };
    let context = json!({"spec": managed::build_context_spec(&names.tyk, plane.settings.runs_scripts)});
    let secret = json!({"stringData": {managed::AUTH_KEY: "invented"}});
    let mut service = build_service(&names, plane, None);
    if let Some(Value::Object(spec)) = service.get_mut("spec") {
        spec.insert("clusterIP".to_owned(), PREVIEW_ADDRESS.into());
    }
    let address = plane
        .address
        .map_or(PREVIEW_ADDRESS.to_owned(), |ip| ip.to_string());
    let status = json!({"status": {"loadBalancer": {"ingress": [{"ip": address}]}}});
    [
        merge([head("tyk.tyk.io/v1alpha1", "OperatorContext"), context]),
        merge([head("v1", "Secret"), secret]),
        merge([head("v1", "Service"), service, status]),
    ]
}
