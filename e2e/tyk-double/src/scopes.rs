//! `scopeCheck`: the scopes that a request needs, and whether a token has them. Tokens are not verified here.

use serde_json::Value;

use crate::document::{flag, list, text};

/// The OAuth 2.0 scheme of an API that checks scopes.
#[derive(Debug)]
pub(crate) struct ScopeCheck {
    scheme: String,
    /// `operation`, `global`, or anything else for both.
    source: String,
}

impl ScopeCheck {
    pub(crate) fn of(extension: &Value) -> Option<Self> {
        let authentication = extension
            .pointer("/server/authentication")
            .filter(|value| flag(value, "/enabled"))?;
        let mut schemes = authentication.get("securitySchemes")?.as_object()?.iter();
        let (name, scheme) =
            schemes.find(|(_, scheme)| flag(scheme, "/enabled") && flag(scheme, "/scopeCheck/enabled"))?;
        Some(Self {
            scheme: name.clone(),
            source: text(scheme, "/scopeCheck/scopeSource").to_owned(),
        })
    }

    /// Returns the sets of scopes of which a token needs one; none if it needs no scope. `operation`: the request's
    /// operation, if the router found one and its check is on.
    pub(crate) fn list_alternatives<'a>(
        &self,
        document: &'a Value,
        operation: Option<&'a Value>,
    ) -> Vec<Vec<&'a str>> {
        let scopes = |requirement: &'a Value| -> Option<Vec<&'a str>> {
            let scopes = requirement.get(&self.scheme)?.as_array()?;
            Some(scopes.iter().filter_map(Value::as_str).collect())
        };
        let own = operation.filter(|_| self.source != "global").into_iter();
        let own = own.flat_map(|operation| list(operation, "/security"));
        let mut own: Vec<_> = own.map(|one| scopes(one).unwrap_or_default()).collect();
        let shared = list(document, "/security").filter(|_| self.source != "operation");
        let mut shared: Vec<_> = shared.filter_map(scopes).collect();
        for level in [&mut own, &mut shared] {
            if level.is_empty() {
                level.push(Vec::new());
            }
        }
        let pairs = own
            .iter()
            .flat_map(|a| shared.iter().map(move |b| [a.as_slice(), b].concat()));
        let alternatives: Vec<_> = pairs.collect();
        if alternatives.iter().any(Vec::is_empty) {
            return Vec::new();
        }
        alternatives
    }
}

/// Whether the claims `scope` and `scp` hold all of these scopes.
pub(crate) fn grants(claims: &Value, scopes: &[&str]) -> bool {
    let granted = ["/scope", "/scp"].into_iter().flat_map(|claim| {
        let listed = list(claims, claim).filter_map(Value::as_str);
        text(claims, claim).split(' ').chain(listed)
    });
    let granted: Vec<&str> = granted.collect();
    scopes.iter().all(|scope| granted.contains(scope))
}
