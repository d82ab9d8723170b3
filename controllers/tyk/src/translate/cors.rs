//! Writes the CORS filter. Tyk's own CORS serves the actual requests, so that its 401 has the headers too. It words a preflight's
//! answer differently from Gateway API, so preflights go to an API of their own.

use serde_json::{Value, json};

use super::{
    api::{RESPONSE_HEADERS, Refusal, object},
    edit::{JsonMap, choose_by_header, enable_variables, find_global, find_operation, set_header},
    middleware::{not_found, override_forbidden},
    triggers::{self, REQUEST_METHOD},
};
use crate::{
    objects::route::{Cors, Method},
    verdict::{
        ApiPlan,
        ranked::{Preflights, RequestCheck},
    },
};

/// The methods outside OpenAPI that count as "any method": Tyk takes no wildcard.
const OTHER_METHODS: [&str; 13] = [
    "ACL",
    "COPY",
    "LOCK",
    "MKCALENDAR",
    "MKCOL",
    "MOVE",
    "PROPFIND",
    "PROPPATCH",
    "PURGE",
    "QUERY",
    "REPORT",
    "SEARCH",
    "UNLOCK",
];

/// Lists the names of methods; of all methods if there are none or all of OpenAPI.
fn name_methods(methods: &[Method]) -> Vec<String> {
    let (own, others) = match methods.is_empty() || methods.len() == Method::ALL.len() {
        true => (&Method::ALL[..], &OTHER_METHODS[..]),
        false => (methods, &[][..]),
    };
    let own = own.iter().map(|method| method.as_str().to_uppercase());
    own.chain(others.iter().map(|name| (*name).to_owned())).collect()
}

/// Returns the settings and versions of `info.versioning` that send preflights to their API, and other requests to `default`.
pub(super) fn divert<'a>(preflights: &'a Preflights, default: &str) -> (Value, Vec<(String, &'a str)>) {
    let settings = choose_by_header(REQUEST_METHOD, default);
    let mut names = name_methods(&preflights.methods);
    names.sort();
    (
        settings,
        names
            .into_iter()
            .map(|name| (name, preflights.id.as_str()))
            .collect(),
    )
}

/// With credentials, a browser reads `*` as the name of a header.
fn list_exposed(cors: &Cors) -> Vec<&str> {
    let names = cors.exposed.iter().map(String::as_str);
    names
        .filter(|name| !(cors.allows_credentials && *name == "*"))
        .collect()
}

/// Makes a leaf add the headers for an allowed origin, in place of the CORS of its definition.
pub(super) fn apply_to_leaf(extension: &mut JsonMap, plan: &ApiPlan, cors: &Cors) -> Result<(), Refusal> {
    // For `*` itself Tyk would answer `*`, which a browser refuses with credentials. It repeats an origin that fits a pattern.
    let origins: Vec<String> = match cors.origins.iter().any(|origin| origin == "*") {
        true => ('a'..='z').map(|letter| format!("{letter}*")).collect(),
        false => cors.origins.clone(),
    };
    let methods: Vec<Method> = plan.operations.keys().copied().collect();
    let settings = find_global(extension, "cors")?;
    settings.clear();
    settings.extend([
        ("enabled".to_owned(), true.into()),
        ("allowedOrigins".to_owned(), origins.into()),
        ("allowedMethods".to_owned(), name_methods(&methods).into()),
        ("exposedHeaders".to_owned(), list_exposed(cors).into()),
        ("allowCredentials".to_owned(), cors.allows_credentials.into()),
    ]);
    Ok(())
}

/// Writes the API for preflights. A mock has fixed headers, so the API runs again with a method for each of the two answers.
pub(super) fn apply_preflight(extension: &mut JsonMap, cors: &Cors, passes_on: bool) -> Result<(), Refusal> {
    const ALLOWED: Method = Method::Trace;
    const REFUSED: Method = Method::Head;
    let again = |method: Method| format!("tyk://self/?method={}", method.as_str().to_uppercase());
    enable_variables(extension)?;
    override_forbidden(extension)?;
    let is_answered = |method: &Method| !passes_on || matches!(*method, Method::Options | ALLOWED | REFUSED);
    for method in Method::ALL.into_iter().filter(is_answered) {
        let operation = find_operation(extension, method)?;
        match method {
            Method::Options => {
                let checks = [RequestCheck::Origin(cors.origins.clone())];
                let rewrite = triggers::build_rewrite("^", &[(&checks, again(ALLOWED))], &again(REFUSED));
                operation.insert("urlRewrite".to_owned(), rewrite);
            }
            ALLOWED | REFUSED => {
                operation.insert("internal".to_owned(), json!({"enabled": true}));
                operation.insert(
                    "mockResponse".to_owned(),
                    json!({"enabled": true, "code": 204, "body": ""}),
                );
                set_header(object(operation, RESPONSE_HEADERS)?, "Vary", "Origin");
            }
            _ => operation.extend(not_found().settings()),
        }
    }
    let headers = object(find_operation(extension, ALLOWED)?, RESPONSE_HEADERS)?;
    for (name, value) in list_preflight_headers(cors) {
        if !value.is_empty() {
            set_header(headers, name, &value);
        }
    }
    Ok(())
}

fn list_preflight_headers(cors: &Cors) -> [(&'static str, String); 6] {
    let repeat = |header: &str| format!("$tyk_context.headers_{}", header.replace('-', "_"));
    let allow = |list: &[String], asked: &str| match list.iter().any(|entry| entry == "*") {
        true => repeat(asked),
        false => list.join(", "),
    };
    let credentials = if cors.allows_credentials { "true" } else { "" };
    [
        ("Access-Control-Allow-Credentials", credentials.to_owned()),
        (
            "Access-Control-Allow-Headers",
            allow(&cors.headers, "Access-Control-Request-Headers"),
        ),
        (
            "Access-Control-Allow-Methods",
            allow(&cors.methods, REQUEST_METHOD),
        ),
        ("Access-Control-Allow-Origin", repeat("Origin")),
        ("Access-Control-Expose-Headers", list_exposed(cors).join(", ")),
        ("Access-Control-Max-Age", cors.max_age.to_string()),
    ]
}
