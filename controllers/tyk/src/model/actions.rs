//! Turns one rule into actions: the things that a matching request may get, each with the checks that select it. Used with
//! extensions only. Hosts, paths and other routes play no part here.

use std::sync::Arc;

use super::{
    backend::{self, Resolved},
    doors::{Door, find_port},
    facts::GatewayFacts,
    host,
    redirect::Origin,
    view::View,
    weights,
};
use crate::{
    extension::Extension,
    objects::{
        HttpRoute,
        route::{BackendRef, Cors, Filters, HeaderEdit, Match, PathRewrite, Redirect, Rule},
    },
    ranked::{Leaf, Location, MAX_PATH, MAX_SEGMENTS, RequestCheck, SLICES, TykPort, count_segments},
    verdict::{OperationPlan, StaticRedirect, Target},
};

/// One thing that a rule does with a request. The first action whose checks pass applies.
#[derive(Clone, Debug, Default)]
pub(super) struct Action {
    /// Tells the actions of a rule apart in ids. Empty for the last one, which has no checks.
    pub(super) label: String,
    pub(super) checks: Vec<RequestCheck>,
    /// Answers a CORS preflight, which carries no credentials: the attached definition does not apply.
    pub(super) is_preflight: bool,
    pub(super) operation: OperationPlan,
    pub(super) targets: Vec<Target>,
    pub(super) leaf: Leaf,
}

/// Plans the actions of a route's rules on one port of a Gateway's Tyk.
pub(super) struct ActionPlanner<'a> {
    pub(super) view: &'a View<'a>,
    pub(super) route: &'a HttpRoute,
    pub(super) gateway: &'a GatewayFacts,
    pub(super) port: Option<TykPort>,
    pub(super) door: &'a Door<'a>,
}

impl ActionPlanner<'_> {
    /// Returns the actions of a rule, or why it is dropped, beginning with a field path inside the rule.
    pub(super) fn plan_actions(&self, rule: &Rule, resolved: &[Resolved]) -> Result<Vec<Action>, String> {
        self.check_rule(rule)?;
        let filters = &rule.filters;
        let mut action = Action::default();
        action.operation.response_headers = filters.response_headers.clone().into();
        let actions = if let Some(redirect) = &filters.redirect {
            let (origin, status) = (self.find_origin(rule, redirect)?, redirect.status);
            let mut location = String::new();
            match (origin, &redirect.hostname, &redirect.path) {
                (Some(origin), Some(host), Some(PathRewrite::Full(path))) => {
                    location = origin.format_url(host, path)
                }
                _ => {
                    action.leaf.location = Some(Location {
                        scheme: origin.map(Origin::scheme),
                        host: redirect.hostname.clone(),
                        port: origin.and_then(Origin::explicit_port),
                        path: redirect.path.clone(),
                    });
                }
            }
            action.operation.redirect = Some(StaticRedirect { location, status });
            vec![action]
        } else {
            action.operation.request_headers = filters.request_headers.clone().into();
            if let Some(PathRewrite::Full(path)) = &filters.rewrite {
                action.operation.full_path = Some(path.clone());
            }
            action.leaf.timeout = rule.timeout;
            action.leaf.interleaves = self.view.settings.extensions.has(Extension::EvenWeights);
            self.split_by_backend(action, rule, resolved)
        };
        Ok(
            match filters.cors.as_deref().filter(|cors| !cors.origins.is_empty()) {
                Some(cors) => add_cors(actions, cors, self.gateway.abilities.raw_header_names),
                None => actions,
            },
        )
    }

    /// Refuses a rule that exceeds a limit or needs a setting that the gateways lack.
    fn check_rule(&self, rule: &Rule) -> Result<(), String> {
        const CONTEXT: &str = "in the OperatorContext of the GatewayClass";
        let is_long = |one: &Match| one.path.len() > MAX_PATH || count_segments(&one.path) > MAX_SEGMENTS;
        if let Some(index) = rule.matches.iter().position(is_long) {
            return Err(format!(
                "matches[{index}].path.value: must have at most {MAX_PATH} bytes and {MAX_SEGMENTS} segments with the \
                 extension precedence"
            ));
        }
        let abilities = self.gateway.abilities;
        let adds = |filters: &Filters| {
            !(filters.request_headers.add.is_empty() && filters.response_headers.add.is_empty())
        };
        let of_backends = rule
            .backends
            .iter()
            .position(|backend| backend.filters.as_deref().is_some_and(adds));
        let field = of_backends.map(|index| format!("backendRefs[{index}].filters"));
        if let Some(field) = field.or_else(|| adds(&rule.filters).then(|| "filters".to_owned()))
            && !abilities.raw_header_names
        {
            return Err(format!(
                "{field}: the extension header-add needs ignore_canonical_mime_header_key in Tyk, and \
                 spec.gateway.rawHeaderNames {CONTEXT}; until then use set"
            ));
        }
        if rule.filters.host.is_some() && abilities.hop_port.is_none() {
            return Err(format!(
                "filters[{}].urlRewrite.hostname: the extension host-rewrite needs a port in Tyk's ports_whitelist, and \
                 spec.gateway.hopPort {CONTEXT}",
                rule.filter_at.rewrite
            ));
        }
        Ok(())
    }

    /// Returns where a redirect leads; `None` if the client stays at its scheme, host and port.
    fn find_origin(&self, rule: &Rule, redirect: &Redirect) -> Result<Option<Origin>, String> {
        if redirect.hostname.is_none() && redirect.scheme.is_none() && redirect.port.is_none() {
            return Ok(None);
        }
        let at = rule.filter_at.redirect;
        let origin = Origin::of(redirect, at, &self.door.entrances)?;
        if self.comes_back(rule, redirect, origin) {
            return Err(format!(
                "filters[{at}].requestRedirect: the redirect comes back to this rule, because one port of Tyk serves both \
                 listeners; give the listeners ports of their own (extension data-planes)"
            ));
        }
        Ok(Some(origin))
    }

    /// Whether a redirect to another listener loops only because Tyk serves both listeners on one port.
    fn comes_back(&self, rule: &Rule, redirect: &Redirect, origin: Origin) -> bool {
        let destination = (origin.is_secure, origin.port);
        let keeps_path = match &redirect.path {
            None => true,
            Some(PathRewrite::Full(path) | PathRewrite::Prefix(path)) => {
                let is_same = |one: &Match| one.path.trim_end_matches('/') == path.trim_end_matches('/');
                rule.matches.iter().any(is_same)
            }
        };
        let is_reached = |listener: Option<&str>| {
            self.door.reach.iter().any(|own| match (&redirect.hostname, own) {
                (Some(name), own) => host::covers(own.as_deref(), name) && host::covers(listener, name),
                (None, Some(own)) => listener.is_none_or(|listener| host::intersect(listener, own).is_some()),
                (None, None) => true,
            })
        };
        keeps_path
            && self
                .door
                .entrances
                .iter()
                .any(|entrance| *entrance != destination)
            && self.gateway.claiming_listeners().any(|(_, listener)| {
                (listener.secure, listener.port) == destination
                    && find_port(listener) == self.port
                    && is_reached(listener.hostname.as_deref())
            })
    }

    /// Gives each backend its own action if Tyk's load balancer cannot serve them: it has neither filters per target nor h2c.
    fn split_by_backend(&self, action: Action, rule: &Rule, resolved: &[Resolved]) -> Vec<Action> {
        let namespace = &self.route.meta.key.namespace;
        let backends = rule
            .backends
            .iter()
            .zip(resolved)
            .filter(|(backend, _)| backend.weight > 0);
        let backends: Vec<(&BackendRef, &Resolved, bool)> = backends
            .map(|(backend, found)| {
                (
                    backend,
                    found,
                    found.is_ok() && backend::is_h2c(self.view, namespace, backend),
                )
            })
            .collect();
        if !backends
            .iter()
            .any(|(backend, _, is_h2c)| backend.filters.is_some() || *is_h2c)
        {
            let targets = weights::targets_of(rule.backends.iter().zip(resolved));
            return vec![Action { targets, ..action }];
        }
        let total: u64 = backends
            .iter()
            .map(|(backend, ..)| u64::from(backend.weight))
            .sum();
        let (mut sum, mut bound, mut actions) = (0, 0, Vec::new());
        for (index, (backend, found, is_h2c)) in backends.iter().enumerate() {
            let mut action = action.clone();
            action.targets = weights::targets_of([(*backend, *found)]);
            action.leaf.is_h2c = *is_h2c;
            if let Some(filters) = &backend.filters {
                let operation = &mut action.operation;
                chain_edits(
                    Arc::make_mut(&mut operation.request_headers),
                    &filters.request_headers,
                );
                chain_edits(
                    Arc::make_mut(&mut operation.response_headers),
                    &filters.response_headers,
                );
            }
            let later = u32::try_from(backends.len() - index - 1).unwrap_or_default();
            if later > 0 {
                // Every backend gets at least one slice.
                sum += u64::from(backend.weight);
                let exact = u32::try_from(sum * u64::from(SLICES) / total).unwrap_or(SLICES);
                bound = exact.max(bound + 1).min(SLICES - later);
                action.checks.push(RequestCheck::SliceBelow(bound));
                action.label = format!("backend-{index}");
            }
            actions.push(action);
        }
        actions
    }
}

/// Makes `edit` also do what `later` does afterwards.
fn chain_edits(edit: &mut HeaderEdit, later: &HeaderEdit) {
    let is_replaced = |name: &String| later.remove.contains(name) || later.set.contains_key(name);
    edit.set.retain(|name, _| !is_replaced(name));
    edit.add.retain(|name, _| !is_replaced(name));
    edit.remove.retain(|name| !is_replaced(name));
    edit.set.extend(later.set.clone());
    edit.remove.extend(later.remove.clone());
    for (name, value) in &later.add {
        let known = edit.add.entry(name.clone());
        known
            .and_modify(|first| *first = format!("{first},{value}"))
            .or_insert_with(|| value.clone());
    }
}

/// Puts the preflights and the actions for an allowed origin in front of the plain actions. Tyk's own CORS answers every
/// OPTIONS request, and words its headers differently from Gateway API.
fn add_cors(plain: Vec<Action>, cors: &Cors, can_add: bool) -> Vec<Action> {
    let allow = |mut action: Action| {
        action.label = format!("cors{}", action.label);
        action.checks.push(RequestCheck::Origin(cors.origins.clone()));
        action.leaf.echoes.push(("Access-Control-Allow-Origin", "Origin"));
        let edit = Arc::make_mut(&mut action.operation.response_headers);
        // With credentials, a browser reads `*` as the name of a header.
        let exposed = cors
            .exposed
            .iter()
            .filter(|name| !(cors.allows_credentials && *name == "*"));
        set_list(edit, "Access-Control-Expose-Headers", exposed);
        if cors.allows_credentials {
            set_list(edit, "Access-Control-Allow-Credentials", ["true"]);
        }
        // Setting `Vary` would drop the backend's own, which may keep private answers out of caches.
        if can_add {
            edit.add
                .entry("Vary".to_owned())
                .or_insert_with(|| "Origin".to_owned());
        }
        action
    };
    // A preflight of another origin gets the same answer without the headers.
    let mut refused = Action {
        label: "preflight".to_owned(),
        checks: vec![RequestCheck::Preflight],
        is_preflight: true,
        ..Action::default()
    };
    let (location, status) = (String::new(), 204);
    refused.operation.redirect = Some(StaticRedirect { location, status });
    let mut preflight = allow(refused.clone());
    let edit = Arc::make_mut(&mut preflight.operation.response_headers);
    set_list(edit, "Access-Control-Max-Age", [cors.max_age.to_string()]);
    for (list, name, asked) in [
        (
            &cors.methods,
            "Access-Control-Allow-Methods",
            "Access-Control-Request-Method",
        ),
        (
            &cors.headers,
            "Access-Control-Allow-Headers",
            "Access-Control-Request-Headers",
        ),
    ] {
        match list.iter().any(|entry| entry == "*") {
            true => preflight.leaf.echoes.push((name, asked)),
            false => set_list(edit, name, list),
        }
    }
    let allowed: Vec<Action> = plain.iter().cloned().map(allow).collect();
    [vec![preflight, refused], allowed, plain].concat()
}

fn set_list(edit: &mut HeaderEdit, name: &str, values: impl IntoIterator<Item = impl AsRef<str>>) {
    let values: Vec<String> = values
        .into_iter()
        .map(|value| value.as_ref().to_owned())
        .collect();
    if !values.is_empty() {
        edit.remove.remove(name);
        edit.set.insert(name.to_owned(), values.join(", "));
    }
}
