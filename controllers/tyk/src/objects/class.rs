//! GatewayClass, as far as decisions need it.

use std::collections::BTreeSet;

use gateway_api::gatewayclasses::{GatewayClassParametersRef, GatewayClassSpec};
use serde_json::Value;

use super::{
    DecodeError, Meta, Scope,
    field::{Field, non_empty},
    meta::requires_authentication,
};

/// A GatewayClass of any controller.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GatewayClass {
    /// Metadata.
    pub meta: Meta,
    /// spec.controllerName
    pub controller_name: String,
    /// spec.parametersRef
    pub parameters: Option<ParametersRef>,
    /// Namespaces whose Gateways may be of the class, sorted; `None` for all. See [`GATEWAY_NAMESPACES`].
    pub(crate) gateway_namespaces: Option<Vec<String>>,
    /// It carries the demand for authentication, which has no effect here.
    pub(crate) has_stray_demand: bool,
}

/// Annotation of a GatewayClass: names of the namespaces whose Gateways may be of the class, with commas or white space
/// between them. An empty one allows none.
pub const GATEWAY_NAMESPACES: &str = "routewright.dev/gateway-namespaces";

/// A reference to parameters: of a GatewayClass, or (never with a namespace) of a Gateway's infrastructure.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct ParametersRef {
    pub group: String,
    pub kind: String,
    pub name: String,
    /// Namespace, if written.
    pub namespace: Option<String>,
}

impl GatewayClass {
    /// Reads a GatewayClass. A field that does not decode is empty; an empty controllerName matches no controller.
    pub fn decode(value: &Value) -> Result<Self, DecodeError> {
        let spec: GatewayClassSpec = Field::root(value, "spec").decode();
        // The annotation restricts access, so a value that is not a string allows no namespace.
        let annotations = value.pointer("/metadata/annotations").and_then(Value::as_object);
        let allowed = annotations.and_then(|all| all.get(GATEWAY_NAMESPACES));
        let gateway_namespaces = allowed.map(|allowed| {
            let names = allowed.as_str().unwrap_or_default();
            let names = names.split(|c: char| c == ',' || c.is_whitespace());
            let names: BTreeSet<&str> = names.filter(|name| !name.is_empty()).collect();
            names.into_iter().map(str::to_owned).collect()
        });
        Ok(Self {
            meta: Meta::decode(value, Scope::Cluster)?,
            controller_name: spec.controller_name,
            parameters: spec.parameters_ref.map(ParametersRef::reduce),
            gateway_namespaces,
            has_stray_demand: requires_authentication(value),
        })
    }
}

impl ParametersRef {
    pub(super) fn reduce(reference: GatewayClassParametersRef) -> Self {
        Self {
            group: reference.group,
            kind: reference.kind,
            name: reference.name,
            namespace: non_empty(reference.namespace),
        }
    }
}
