//! The middleware that may refuse a request: lists, authentication, scopes and validation. Their order is in `chain`.

use bytes::Bytes;
use http::{Method, Response};
use serde_json::{Value, json};

use crate::{
    answer::response,
    call::Call,
    credential::Places,
    document::list,
    fake::Mode,
    jwt,
    keys::Client,
    limits,
    openapi_router::Found,
    operations::{Access, Operation, decide_access, find_unshielded},
    scopes,
    url::Url,
    validation,
    visit::{Refusal, Visit},
};

const DISALLOWED: Refusal = (403, "Access to this API has been disallowed");

impl<'a> Visit<'a> {
    pub(crate) fn check_lists(&self, call: &mut Call) -> Result<(), Refusal> {
        if self.program.cors.is_some() && call.is_preflight() {
            return Ok(());
        }
        let on_path: Vec<_> = self.operations_on(&call.url.path).collect();
        match decide_access(
            &on_path,
            call.method.as_str(),
            self.program.listed,
            call.memory.loops > 0,
        ) {
            Access::Open => call.memory.open = true,
            Access::Allowed => {}
            Access::Forbidden => return Err((403, "Requested endpoint is forbidden")),
        }
        Ok(())
    }

    /// Returns the subject of a valid token; `None` under a Dashboard, whose policies are not modelled.
    fn verify_token(&self, call: &mut Call, scheme: &Value, token: &str) -> Result<Option<Client>, Refusal> {
        let shared = self.around.shared;
        let claims = jwt::authenticate(shared, &self.program.id, scheme, token)?;
        if self.program.context_variables {
            call.memory.variables.add_claims(&claims);
        }
        if shared.settings.mode == Mode::Dashboard {
            return Ok(None);
        }
        let policies = jwt::list_policies(scheme, &claims);
        let client = Client::of_subject(shared, jwt::find_subject(scheme, &claims)?, &policies);
        match (client.policies.first(), list(scheme, "/defaultPolicies").next()) {
            (Some(_), _) => Ok(Some(client)),
            (None, Some(_)) if !policies.is_empty() => Err((500, "failed to create key")),
            (None, _) => Err(jwt::NO_POLICY),
        }
    }

    pub(crate) fn authenticate(&self, call: &mut Call) -> Result<(), Refusal> {
        let Some(wanted) = &self.program.token else {
            return Ok(());
        };
        let (shared, api) = (self.around.shared, &self.program.id);
        let client = match (wanted.places.read(call).as_str(), &wanted.jwt) {
            _ if call.memory.open => None,
            (token, Some(scheme)) => self.verify_token(call, scheme, token)?,
            ("", None) => return Err((401, "Authorization field missing")),
            (key, None) => Some(Client::of_key(shared, key).ok_or(DISALLOWED)?),
        };
        if wanted.is_stripped {
            wanted.places.strip(call);
        }
        let Some(client) = client else { return Ok(()) };
        if !client.opens(api) {
            return Err(DISALLOWED);
        }
        call.memory.variables.metadata = client.merge_metadata();
        if call.memory.skips_limits {
            return Ok(());
        }
        let variables = &call.memory.variables;
        let pattern = variables
            .metadata
            .get("rate_limit_pattern")
            .and_then(Value::as_str);
        let named = variables.expand(pattern.unwrap_or_default(), self.around.environment, false);
        let counter = if named.is_empty() { &client.hash } else { &named };
        limits::spend(shared, counter, &client.policies, api)
    }

    /// Returns the answer to a token that lacks a scope. An operation that the router misses needs none of its own.
    pub(crate) fn check_scopes(&self, call: &Call) -> Result<Option<Response<Bytes>>, Refusal> {
        let Some(check) = self.program.scope_check.as_ref().filter(|_| !call.memory.open) else {
            return Ok(None);
        };
        let routed = self.find_routed(call).filter(|(_, own)| own.checks_scopes);
        let alternatives =
            check.list_alternatives(&self.api.file.document, routed.map(|(found, _)| found.operation));
        let Some(first) = alternatives.first() else {
            return Ok(None);
        };
        let claims = jwt::read_claims(&Places::usual().read(call));
        let claims = claims.ok_or((401, "Authorization field missing"))?;
        if alternatives.iter().any(|one| scopes::grants(&claims, one)) {
            return Ok(None);
        }
        let mut headers = call.memory.cors_headers.clone();
        headers.set("Content-Type", "application/json");
        let body = json!({"error": "insufficient_scope", "scope": first.join(" ")});
        Ok(Some(response(403, headers, &body.to_string())))
    }

    /// Under a template only the OpenAPI router looks for the operation, and most templates make it miss.
    pub(crate) fn validate(&self, call: &Call, meant: &[&Operation]) -> Result<(), Refusal> {
        let (listen, all) = (&self.api.listen, &self.program.operations);
        let validates = |one: &Operation| one.validation.is_some();
        let chosen = if listen.is_template() {
            let routed = all.iter().any(validates).then(|| self.find_routed(call));
            routed.flatten().map(|(found, own)| (Some(found), own))
        } else {
            find_unshielded(all, meant, validates).map(|own| {
                let url = Url::parse(&format!("{}{}", listen.text.trim_end_matches('/'), own.key));
                (
                    url.and_then(|url| self.find_in_document(&call.method, &url.escaped_path())),
                    own,
                )
            })
        };
        let Some((found, status)) = chosen.and_then(|(found, own)| Some((found, own.validation?))) else {
            return Ok(());
        };
        let found = found.ok_or((
            status,
            "request validation error: no matching operation was found",
        ))?;
        validation::check(&found, &listen.strip(&call.url.path), &call.body)
            .map_err(|message| (status, message))
    }

    /// Asks the OpenAPI router for a path with its escapes.
    fn find_in_document(&self, method: &Method, path: &str) -> Option<Found<'a>> {
        let document = &self.api.file.document;
        let router = self.program.router(document, &self.api.listen.text);
        router.find(document, method.as_str(), path)
    }

    /// Returns the request's operation as the OpenAPI router sees it, and the middleware of that operation.
    fn find_routed(&self, call: &Call) -> Option<(Found<'a>, &'a Operation)> {
        let path = match &call.memory.redirect_target {
            // Tyk holds the encoded target as a decoded path, and so encodes it again.
            Some(target) => target.replace('%', "%25"),
            None => call.url.escaped_path(),
        };
        let found = self.find_in_document(&call.method, &path)?;
        let id = found.operation.get("operationId")?;
        Some((found, self.program.operations.iter().find(|one| *id == one.id)?))
    }
}
