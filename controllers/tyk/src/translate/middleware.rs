//! Expresses each method of an API as Tyk middleware.
//!
//! Header changes that all matched methods share are global, so that the operations of an attached definition cannot
//! shadow them and methods outside of OpenAPI have them too. Methods that no rule matches get 404 in one of two ways.

use serde_json::{Map, Value, json};

use super::{
    api::{EXTENSION, REQUEST_HEADERS, RESPONSE_HEADERS, Refusal, object},
    base, rewrite,
};
use crate::{
    objects::route::{HeaderEdit, Method},
    verdict::ApiPlan,
};

/// The route's settings in `middleware` and `errorOverrides`.
#[derive(Clone, Debug, Default)]
pub(super) struct Middleware {
    /// `global.transformRequestHeaders`
    pub(super) request: HeaderEdit,
    /// `global.transformResponseHeaders`
    pub(super) response: HeaderEdit,
    /// One per operation of the document, matched or not.
    pub(super) operations: Vec<(Method, Operation)>,
    /// Methods that some rule matches.
    pub(super) matched: Vec<Method>,
    /// The gateway's answer to what is not in the allow list becomes 404.
    pub(super) not_found: bool,
}

/// The settings of one operation of the route.
#[derive(Clone, Debug, Default)]
pub(super) struct Operation {
    pub(super) allow: bool,
    pub(super) request: HeaderEdit,
    pub(super) response: HeaderEdit,
    pub(super) rewrite: Option<rewrite::Rewrite>,
    pub(super) mock: Option<Mock>,
}

/// An answer of the gateway itself, open to everyone.
#[derive(Clone, Debug, Default)]
pub(super) struct Mock {
    status: u16,
    headers: Vec<(&'static str, String)>,
    body: &'static str,
}

/// Chooses the middleware for a plan.
///
/// 404 for methods that no rule matches: an allow list of the matched ones whose refusal is
/// turned into 404 before authentication, which also covers methods outside of OpenAPI. Where the attached definition
/// brings an allow list of its own, entries of the route would widen it: there the other methods of OpenAPI get a fixed
/// answer instead.
pub(super) fn middleware(plan: &ApiPlan, theirs: Option<&Map<String, Value>>) -> Result<Middleware, Refusal> {
    let some_unmatched = plan.operations.len() < Method::ALL.len();
    let mocks = some_unmatched && theirs.is_some_and(base::has_allow_list);
    let allow = some_unmatched && !mocks;

    // A request to a redirect goes nowhere, so what happens to its headers does not matter.
    let request = shared(
        plan.operations
            .values()
            .filter(|operation| operation.redirect.is_none())
            .map(|operation| &*operation.request_headers),
    );
    let response = shared(
        plan.operations
            .values()
            .map(|operation| &*operation.response_headers),
    );

    let mut operations = Vec::new();
    for method in Method::ALL {
        let Some(wanted) = plan.operations.get(&method) else {
            if mocks {
                operations.push((method, not_found()));
            }
            continue;
        };
        let own = |shared: Option<&HeaderEdit>, edit: &HeaderEdit| match shared {
            Some(_) => HeaderEdit::default(),
            None => edit.clone(),
        };
        operations.push((
            method,
            Operation {
                allow,
                request: match &wanted.redirect {
                    Some(_) => HeaderEdit::default(),
                    None => own(request, &wanted.request_headers),
                },
                response: own(response, &wanted.response_headers),
                rewrite: rewrite::rewrite(plan, wanted)?,
                mock: wanted.redirect.as_ref().map(|redirect| Mock {
                    status: redirect.status,
                    headers: Vec::from_iter(
                        (!redirect.location.is_empty()).then(|| ("Location", redirect.location.clone())),
                    ),
                    body: "",
                }),
            },
        ));
    }
    Ok(Middleware {
        request: request.cloned().unwrap_or_default(),
        response: response.cloned().unwrap_or_default(),
        operations,
        matched: plan.operations.keys().copied().collect(),
        not_found: allow,
    })
}

/// The changes, if they are the same everywhere.
fn shared<'a>(mut edits: impl Iterator<Item = &'a HeaderEdit>) -> Option<&'a HeaderEdit> {
    let first = edits.next()?;
    edits.all(|edit| edit == first).then_some(first)
}

pub(super) fn not_found() -> Operation {
    Operation {
        mock: Some(Mock {
            status: 404,
            headers: vec![("Content-Type", "text/plain; charset=utf-8".to_owned())],
            body: NOT_FOUND,
        }),
        ..Operation::default()
    }
}

/// Body of the gateway's own 404.
const NOT_FOUND: &str = "Not Found";

/// `errorOverrides` rule: the refusal of an allow list, and nothing else that is 403.
fn not_found_rule() -> Value {
    json!({
        "match": {"messagePattern": "^Requested endpoint is forbidden$"},
        "response": {
            "statusCode": 404,
            "body": NOT_FOUND,
            "headers": {"Content-Type": "text/plain; charset=utf-8"},
        },
    })
}

impl Operation {
    /// Its entry in `middleware.operations`; empty when the operation does nothing of its own.
    pub(super) fn settings(&self) -> Map<String, Value> {
        let mut entry = Map::new();
        if self.allow {
            entry.insert("allow".to_owned(), json!({"enabled": true}));
        }
        if let Some(mock) = &self.mock {
            let headers: Vec<Value> = mock
                .headers
                .iter()
                .map(|(name, value)| json!({"name": name, "value": value}))
                .collect();
            entry.insert(
                "mockResponse".to_owned(),
                json!({"enabled": true, "code": mock.status, "body": mock.body, "headers": headers}),
            );
            entry.insert("ignoreAuthentication".to_owned(), json!({"enabled": true}));
        }
        if let Some(rewrite) = &self.rewrite {
            entry.insert(
                "urlRewrite".to_owned(),
                json!({"enabled": true, "pattern": rewrite.pattern, "rewriteTo": rewrite.to}),
            );
        }
        for (name, edit) in [
            (REQUEST_HEADERS, &self.request),
            (RESPONSE_HEADERS, &self.response),
        ] {
            if !edit.is_empty() {
                entry.insert(name.to_owned(), transform(&[], &[], edit));
            }
        }
        entry
    }
}

/// A header middleware: others' entries first, then those of the route, sorted by name.
pub(super) fn transform(add: &[Value], remove: &[Value], edit: &HeaderEdit) -> Value {
    let add: Vec<Value> = add
        .iter()
        .cloned()
        .chain(
            edit.set
                .iter()
                .map(|(name, value)| json!({"name": name, "value": value})),
        )
        // With raw header names, Tyk keeps a name in lower case apart from the canonical one, and so sends both values.
        .chain(
            edit.add
                .iter()
                .map(|(name, value)| json!({"name": name.to_ascii_lowercase(), "value": value})),
        )
        .collect();
    let remove: Vec<Value> = remove
        .iter()
        .cloned()
        .chain(edit.remove.iter().cloned().map(Value::String))
        .collect();
    let mut entry = Map::new();
    entry.insert("enabled".to_owned(), Value::Bool(true));
    if !add.is_empty() {
        entry.insert("add".to_owned(), Value::Array(add));
    }
    if !remove.is_empty() {
        entry.insert("remove".to_owned(), Value::Array(remove));
    }
    Value::Object(entry)
}

/// Makes the refusal of an allow list a 404.
pub(super) fn override_forbidden(extension: &mut Map<String, Value>) -> Result<(), Refusal> {
    override_error(extension, "403", not_found_rule())
}

/// Puts a rule for a status code in front of the definition's own, since the first that fits counts.
pub(super) fn override_error(
    extension: &mut Map<String, Value>,
    code: &str,
    rule: Value,
) -> Result<(), Refusal> {
    find_overrides(extension, code).map(|rules| rules.insert(0, rule))
}

/// Answers 503 in place of 500 if a backend takes no connection: for a Service without ready Pods, the network refuses it,
/// has no route, or lets it time out. Tyk tries the rules of an exact code first, so every rule of a definition comes before these.
pub(super) fn override_unreachable(extension: &mut Map<String, Value>) -> Result<(), Refusal> {
    let rules =
        ["UCF", "NRH", "UCT"].map(|flag| json!({"match": {"flag": flag}, "response": {"statusCode": 503}}));
    find_overrides(extension, "5xx").map(|others| others.extend(rules))
}

/// Enables `errorOverrides`, and returns its rules for a status code.
pub(super) fn find_overrides<'a>(
    extension: &'a mut Map<String, Value>,
    code: &str,
) -> Result<&'a mut Vec<Value>, Refusal> {
    let overrides = object(extension, "errorOverrides")?;
    if overrides.get("enabled").and_then(Value::as_bool) != Some(true) {
        // Overrides that the definition disabled stay disabled.
        overrides.clear();
    }
    overrides.insert("enabled".to_owned(), Value::Bool(true));
    let rules = object(overrides, "value")?.entry(code).or_insert(Value::Null);
    if rules.is_null() {
        *rules = Value::Array(Vec::new());
    }
    rules
        .as_array_mut()
        .ok_or_else(|| Refusal::Base(format!("{EXTENSION}.errorOverrides.value.{code}: must be a list")))
}
