//! TykOasApiDefinition, as far as an attached definition needs it.

use routewright_crds::tyk::{TargetReference, TykOas, TykReference};
use serde_json::Value;

use super::{
    DecodeError, Meta, Problem, Scope,
    field::{Field, non_empty},
    unknown_fields::{DEFINITION_FIELDS, prune_definition, refuse_root_fields, refuse_target_slips},
};

/// A TykOasApiDefinition. Without `targets` it belongs to another operator, and Routewright reports nothing about it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TykOasApiDefinition {
    /// Metadata.
    pub meta: Meta,
    /// spec.targetRefs
    pub targets: Vec<TargetRef>,
    /// spec.tykOAS.configmapRef; `None` when missing.
    pub(crate) config_map: Option<ConfigMapRef>,
    /// Field paths of the object itself that set what the route sets, e.g. `spec.customDomain`.
    pub(crate) route_owned: Vec<String>,
    /// The names in spec.jwtAuth.defaultPoliciesRef.
    pub(crate) jwt_policies: Vec<String>,
    /// spec.openAPI
    pub(crate) open_api: Option<OpenApiOptions>,
    /// Fields that do not decode.
    pub problems: Vec<Problem>,
}

/// How a generated document is read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenApiOptions {
    /// spec.openAPI.validateRequests
    pub validates: bool,
    /// spec.openAPI.basePath
    pub base_path: Option<String>,
}

/// An object that a definition is attached to, in the definition's namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct TargetRef {
    pub group: String,
    pub kind: String,
    pub name: String,
}

/// The location of the document.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigMapRef {
    pub(crate) name: String,
    /// Namespace, if written. Any but the definition's own is refused.
    pub(crate) namespace: Option<String>,
    /// spec.tykOAS.configmapRef.keyName, if written.
    pub(crate) key: Option<String>,
}

/// Fields of spec that belong to the document of an attached definition and are read nowhere else. Ignoring one
/// would leave an API more open than its author asked for.
const NOT_WITH_TARGETS: [&str; 5] = [
    "certificatePinning",
    "clientCertificate",
    "mutualTLS",
    "upstreamRequestSigning",
    "versioning",
];

impl TykOasApiDefinition {
    /// Reads a TykOasApiDefinition.
    pub fn decode(value: &Value) -> Result<Self, DecodeError> {
        let mut definition = Self {
            meta: Meta::decode(value, Scope::Namespaced)?,
            ..Self::default()
        };
        ((), definition.problems) =
            Field::root(&prune_definition(value), "spec").collect(|spec| definition.read(spec));
        if !definition.targets.is_empty() {
            let slips = refuse_target_slips(value);
            definition
                .problems
                .retain(|problem| slips.iter().all(|slip| slip.path != problem.path));
            definition.problems.extend(slips);
            definition
                .problems
                .extend(refuse_root_fields(&DEFINITION_FIELDS, value));
        }
        Ok(definition)
    }

    fn read(&mut self, spec: Field<'_>) {
        self.targets = spec.field("targetRefs").read_each(read_target);
        // A definition without targets belongs to another operator, so its problems are not reported.
        if self.targets.is_empty() && !spec.has_problems() {
            return;
        }
        let reference = spec.field("tykOAS").decode::<TykOas>().configmap_ref;
        let reference = reference.filter(|reference| !reference.name.is_empty());
        self.config_map = reference.map(|reference| ConfigMapRef {
            name: reference.name,
            namespace: non_empty(reference.namespace),
            key: non_empty(reference.key_name),
        });
        spec.field("tykOAS")
            .forbid("openAPI", "belongs directly below spec");
        for (name, at) in spec.entries() {
            match name {
                // The connection is that of the class; categories are a matter of the Dashboard's lists.
                "targetRefs" | "tykOAS" | "contextRef" | "categories" => {}
                "jwtAuth" => {
                    at.forbid_unknown(&["defaultPoliciesRef"]);
                    at.limit("defaultPoliciesRef", 16);
                    let own = &self.meta.key.namespace;
                    self.jwt_policies = at
                        .field("defaultPoliciesRef")
                        .read_each(|entry| read_policy(entry, own));
                }
                "openAPI" => self.open_api = Some(read_options(at)),
                _ if name.eq_ignore_ascii_case("openAPI") => at.refuse("is spelt openAPI"),
                "validateRequests" | "basePath" => at.refuse("belongs below spec.openAPI"),
                "customDomain" => self.route_owned.push(at.to_string()),
                _ if NOT_WITH_TARGETS.contains(&name) => {
                    at.refuse("is not supported together with targetRefs; put the setting into the document");
                }
                _ => at.refuse("is not supported together with targetRefs; remove the field"),
            }
        }
    }
}

fn read_options(at: Field<'_>) -> OpenApiOptions {
    at.forbid_unknown(&["validateRequests", "basePath"]);
    let base_path: Option<String> = at.field("basePath").decode();
    if base_path.as_ref().is_some_and(|path| !path.starts_with('/')) {
        at.forbid("basePath", "must begin with /");
    }
    OpenApiOptions {
        validates: at
            .field("validateRequests")
            .decode::<Option<bool>>()
            .unwrap_or(true),
        base_path,
    }
}

fn read_policy(at: Field<'_>, own: &str) -> Option<String> {
    let policy: TykReference = at.decode_strict();
    if non_empty(policy.namespace).is_some_and(|namespace| namespace != own) {
        at.forbid(
            "namespace",
            "only the definition's own namespace is allowed; remove the field",
        );
    }
    at.require("name", policy.name)
}

fn read_target(at: Field<'_>) -> Option<TargetRef> {
    let target: TargetReference = at.decode();
    Some(TargetRef {
        group: target.group,
        kind: at.require("kind", target.kind)?,
        name: at.require("name", target.name)?,
    })
}
