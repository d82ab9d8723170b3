//! Adapts a leaf to gRPC calls: streams of any content type, and `Unavailable` for a backend that does not answer.

use serde_json::{Value, json};

use super::{
    api::{REQUEST_HEADERS, Refusal, object},
    edit::{JsonMap, enable_variables, find_global, find_operation, set_header},
    middleware::override_error,
};
use crate::{
    objects::route::Method,
    verdict::{ApiPlan, ranked::CallType},
};

const CONTENT_TYPE: &str = "Content-Type";
const STATUS: &str = "grpc-status";
const UNAVAILABLE: &str = "14";
/// A template without output: Tyk replaces an empty body by its own.
const NO_BODY: &str = "{{if false}}{{.Message}}{{end}}";
/// The answers of a definition's middleware, each with the status that gRPC assigns to it.
const REFUSALS: [(u16, &str); 3] = [(401, "16"), (403, "7"), (429, UNAVAILABLE)];

/// Builds the response of an `errorOverrides` rule for one of [`REFUSALS`].
pub(super) fn build_refusal(code: u16) -> Value {
    let found = REFUSALS.into_iter().find(|(known, _)| *known == code);
    let status = found.map_or(UNAVAILABLE, |(_, status)| status);
    json!({"statusCode": code, "body": NO_BODY, "headers": {STATUS: status}})
}

/// Gives each of [`REFUSALS`] its status, unless the document has a rule for it.
pub(super) fn word_refusals(extension: &mut JsonMap) -> Result<(), Refusal> {
    for (code, _) in REFUSALS {
        let path = format!("/value/{code}/0");
        let has_own = extension
            .get("errorOverrides")
            .is_some_and(|all| all.pointer(&path).is_some());
        if !has_own {
            override_error(
                extension,
                &code.to_string(),
                json!({"response": build_refusal(code)}),
            )?;
        }
    }
    Ok(())
}

pub(super) fn apply_calls(
    extension: &mut JsonMap,
    plan: &ApiPlan,
    type_: CallType,
    is_hop: bool,
) -> Result<(), Refusal> {
    // A client reads 500 as `Unknown`, and 503 as `Unavailable`, which it may retry. Some clients read only the header,
    // and only in an answer without a body.
    let unavailable = json!({
        "match": {"messagePattern": "^(?:There was a problem proxying|Upstream host lookup failed)"},
        "response": {"statusCode": 503, "body": NO_BODY, "headers": {STATUS: UNAVAILABLE, "grpc-message": "no backend answers"}},
    });
    override_error(extension, "500", unavailable)?;
    if plan.base.is_some() {
        word_refusals(extension)?;
    }
    // Tyk would fill in `$tyk_meta` in the client's text, and a definition's keys have such data.
    let is_original = type_ == CallType::Original && plan.base.is_none();
    if is_original {
        enable_variables(extension)?;
    }
    let headers = match is_hop {
        true => object(find_operation(extension, Method::Post)?, REQUEST_HEADERS)?,
        false => find_global(extension, REQUEST_HEADERS)?,
    };
    set_header(headers, CONTENT_TYPE, "application/grpc");
    if is_original {
        // Tyk decides to stream by the canonical name, and then drops it as a header of this connection. The other spelling stays.
        set_header(headers, "Connection", CONTENT_TYPE);
        if let Some(Value::Array(added)) = headers.get_mut("add") {
            added.push(json!({"name": "content-type", "value": "$tyk_context.headers_Content_Type"}));
        }
    }
    Ok(())
}
