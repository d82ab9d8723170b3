//! `spec.openAPI` of a `TykOasApiDefinition`. It is only in the schema, as the fields of [`site`](crate::site) are.
#![allow(dead_code, reason = "only the schemas of these types are used")]

use schemars::JsonSchema;

#[derive(JsonSchema)]
pub(crate) struct DefinitionAdditions {
    /// Reads the document as a framework generates it: with whole paths, and with or without x-tyk-api-gateway. Left out:
    /// the paths lie below the path of each rule. Needs targetRefs.
    #[serde(rename = "openAPI")]
    open_api: Option<OpenApi>,
}

#[derive(JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true))]
struct OpenApi {
    /// Tyk validates the requests of each operation that has no validateRequest of its own. Default: true.
    validate_requests: Option<bool>,
    /// The path in front of the document's paths, or `/` for none. Default: the path of the first entry of `servers`.
    base_path: Option<String>,
}
