//! Makes the answer to an invalid request valid JSON. Tyk escapes its message for JavaScript, and JSON has no `\'`.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{
    api::{EXTENSION, Refusal, object},
    base,
    edit::JsonMap,
    middleware::find_overrides,
};
use crate::openapi::{VALIDATION, find_enabled, read_field};

/// A Go template that copies the cause without the backslash before each apostrophe. It stops after 1 000 bytes at a space, and
/// at a byte outside ASCII, which may be a client's invalid UTF-8.
///
/// For a request in XML, Tyk escapes for XML instead, and the cause is left out. The length of the escaped `.Message`, an
/// apostrophe, tells that case. Tyk takes a body for a template only if it has `{{.`.
const BODY: &str = concat!(
    r#"{"status":{{.StatusCode}},"error":"request validation error"#,
    "{{if and .InvalidParams (eq (len .Message) 2)}}: {{$m := .InvalidParams}}{{$from := 0}}{{$last := 0}}{{$end := len $m}}",
    "{{range $i := $end}}{{$c := index $m $i}}",
    "{{if or (gt $c 127) (and (gt $i 1000) (eq $c 32))}}{{$end = $i}}{{break}}{{end}}",
    "{{if gt $i 2000}}{{$end = $from}}{{break}}{{end}}",
    "{{if eq $c 39}}{{slice $m $from $last}}{{$from = $i}}{{end}}{{$last = $i}}{{end}}",
    r#"{{slice $m $from $end}}{{end}}"}"#,
);

/// Adds a rule for each status of a failed validation. The definition's own rules come first.
pub(super) fn answer_in_json(root: &mut JsonMap) -> Result<(), Refusal> {
    let entries = base::entries(root).into_iter().flat_map(JsonMap::values);
    let codes = entries
        .filter_map(|settings| find_enabled(settings, VALIDATION))
        .map(|validation| {
            let written = read_field(validation, "errorResponseCode").and_then(Value::as_u64);
            written.filter(|code| *code > 0).unwrap_or(422)
        });
    for code in codes.collect::<BTreeSet<u64>>() {
        // A rule for the exact status would come before these.
        if base::pointer(root, &[EXTENSION, "errorOverrides", "value", "4xx"]).is_none()
            && (400..500).contains(&code)
        {
            find_overrides(object(root, EXTENSION)?, &code.to_string())?.push(json!({
                // With a flag, the rule leaves a backend's answer alone.
                "match": {"flag": "BIV", "messagePattern": "^request validation error"},
                "response": {"statusCode": code, "body": BODY, "message": "'", "headers": {"Content-Type": "application/json"}},
            }));
        }
    }
    Ok(())
}
