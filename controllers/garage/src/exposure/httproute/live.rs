//! Reads a live HTTPRoute. Its JSON stays in this folder: other controllers write entries that fit no type.

use reconcile_kit::Child;
use serde_json::{Value, json};

use super::{
    filters::list_extensions,
    readiness::{Readiness, judge_readiness},
};
use crate::exposure::site::{
    hostname::list_distinct,
    resolved::{Backend, Parent},
};

/// The parts of a live HTTPRoute that exposure reads.
#[derive(Clone, Debug)]
pub(crate) struct LiveRoute {
    pub hostnames: Vec<String>,
    pub backend: Option<Backend>,
    /// The generation of the bucket for which the route was written.
    pub(super) written_for: Option<i64>,
    /// Spec and status, with namespace and generation.
    pub(super) object: Value,
}

impl LiveRoute {
    pub(crate) fn read(child: &Child) -> Self {
        let mut object = child.rest();
        if let Some(fields) = object.as_object_mut() {
            let meta =
                json!({ "namespace": child.metadata.namespace, "generation": child.metadata.generation });
            fields.insert("metadata".into(), meta);
        }
        let spec = object.get("spec").unwrap_or_default();
        let hostnames = spec
            .get("hostnames")
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        let written_for = child.annotations.get("routewright.dev/applied-generation");
        Self {
            hostnames: list_distinct(hostnames.filter_map(Value::as_str)),
            backend: spec.pointer("/rules/0/backendRefs/0").and_then(Backend::read),
            written_for: written_for.and_then(|text| text.parse().ok()),
            object,
        }
    }

    pub(super) fn spec(&self) -> &Value {
        self.object.get("spec").unwrap_or_default()
    }

    pub(crate) fn list_parents(&self) -> Vec<Parent> {
        Parent::list(&self.object)
    }

    pub(crate) fn count_extensions(&self) -> usize {
        list_extensions(self.spec()).len()
    }

    /// Returns the host that replaces that of each request.
    pub(crate) fn find_rewritten_host(&self) -> Option<&str> {
        self.spec()
            .pointer("/rules/0/filters/0/urlRewrite/hostname")?
            .as_str()
    }
}

/// Reads whether these parents serve a route, which may not exist yet.
pub(crate) fn read_readiness(route: Option<&LiveRoute>, parents: &[Parent]) -> Readiness {
    judge_readiness(route.map(|route| &route.object).unwrap_or_default(), parents)
}
