//! Turns one rule into actions: the things that a matching request may get, each with the checks that select it. Used with
//! extensions only. Hosts, paths and other routes play no part here.

use std::sync::Arc;

use super::{
    isolation::{Door, find_port},
    mirrors::{self, LiveMirror},
    sessions::SessionPods,
};
use crate::{
    installation::extension::Extension,
    model::{
        common::hostname,
        engine::{facts::GatewayFacts, view::View},
        route::{
            backend::{self, Resolved},
            redirect::Origin,
            weights,
        },
    },
    objects::{
        HttpRoute, KeyKind,
        route::{BackendRef, Filters, HeaderEdit, Match, PathRewrite, Redirect, Rule},
    },
    verdict::{
        OperationPlan, StaticRedirect, Target,
        ranked::{
            CallType, Leaf, Location, MAX_PATH, MAX_SEGMENTS, RequestCheck, SLICES, Transport, TykPort,
            is_rankable,
        },
    },
};

const CONTEXT: &str = "in the OperatorContext of the GatewayClass";

/// One thing that a rule does with a request. The first action whose checks pass applies.
#[derive(Clone, Debug, Default)]
pub(in crate::model) struct Action {
    /// Tells the actions of a rule apart in ids. Empty for the last one, which has no checks.
    pub(in crate::model) label: String,
    pub(in crate::model) checks: Vec<RequestCheck>,
    pub(in crate::model) operation: OperationPlan,
    /// Empty if there are hops.
    pub(in crate::model) targets: Vec<Target>,
    pub(in crate::model) hops: Vec<Hop>,
    /// The hops send the copies.
    pub(in crate::model) mirrors: Vec<LiveMirror>,
    pub(in crate::model) leaf: Leaf,
    /// Apart from `leaf`, because actions that differ in this can share one.
    pub(in crate::model) has_websockets: bool,
    /// The labels that the rule's actions gain when every backend has a weight.
    pub(in crate::model) spare_labels: Vec<String>,
}

/// An API on the hop port that does a part of an action, behind the leaf's authentication.
#[derive(Clone, Debug, Default)]
pub(in crate::model) struct Hop {
    /// The index of its backend reference; `None` if it serves all of them.
    pub(in crate::model) backend: Option<usize>,
    pub(in crate::model) weight: u32,
    pub(in crate::model) operation: OperationPlan,
    pub(in crate::model) targets: Vec<Target>,
    pub(in crate::model) leaf: Leaf,
    /// The hop keeps each client on one of these Pods.
    pub(in crate::model) sessions: Option<SessionPods>,
}

impl Action {
    /// Moves the targets to a hop, unless the action has hops.
    fn ensure_hop(&mut self) {
        if self.hops.is_empty() {
            self.hops.push(Hop {
                weight: 1,
                targets: std::mem::take(&mut self.targets),
                leaf: plan_hop_leaf(&self.leaf, self.leaf.transport),
                ..Hop::default()
            });
            if self.leaf.transport.is_tls() {
                self.leaf.transport = find_plain_transport(&self.leaf);
            }
        }
    }

    /// Moves the header changes, the time limit and the targets to hops, so that the leaf can serve other rules too.
    pub(in crate::model) fn move_to_hops(&mut self) {
        self.ensure_hop();
        let request = std::mem::take(&mut self.operation.request_headers);
        let response = std::mem::take(&mut self.operation.response_headers);
        let timeout = self.leaf.timeout.take();
        for Hop { operation, leaf, .. } in &mut self.hops {
            operation.request_headers = chain_edits(&request, &operation.request_headers);
            operation.response_headers = chain_edits(&response, &operation.response_headers);
            leaf.timeout = timeout;
        }
    }
}

/// Returns the protocol towards a hop, or towards a backend that is not resolved.
fn find_plain_transport(leaf: &Leaf) -> Transport {
    leaf.grpc.map_or(Transport::Http, |_| Transport::H2c)
}

fn plan_hop_leaf(front: &Leaf, transport: Transport) -> Leaf {
    Leaf {
        keeps_path: true,
        transport,
        grpc: front.grpc,
        interleaves: front.interleaves,
        ..Leaf::default()
    }
}

/// Plans the actions of a route's rules on one port of a Gateway's Tyk.
pub(in crate::model) struct ActionPlanner<'a> {
    pub(in crate::model) view: &'a View<'a>,
    pub(in crate::model) route: &'a HttpRoute,
    pub(in crate::model) gateway: &'a GatewayFacts,
    pub(in crate::model) port: Option<TykPort>,
    pub(in crate::model) door: &'a Door<'a>,
}

impl ActionPlanner<'_> {
    /// Returns the actions of a rule, or why it is dropped, beginning with a field path inside the rule.
    pub(in crate::model) fn plan_actions(
        &self,
        rule: &Rule,
        resolved: &[Resolved],
    ) -> Result<Vec<Action>, String> {
        self.check_rule(rule)?;
        let filters = &rule.filters;
        let mut action = Action::default();
        action.operation.response_headers = filters.response_headers.clone().into();
        action.leaf.cors = filters.cors.clone().filter(|cors| !cors.origins.is_empty());
        if let Some(redirect) = &filters.redirect {
            let (origin, status) = (self.find_origin(rule, redirect)?, redirect.status);
            let (mut location, is_scripted) = (String::new(), self.gateway.abilities.runs_scripts);
            match (origin, &redirect.hostname, &redirect.path) {
                (Some(origin), Some(host), Some(PathRewrite::Full(path))) if !is_scripted => {
                    location = origin.format_url(host, path)
                }
                _ => {
                    action.leaf.location = Some(Location {
                        scheme: origin.map(Origin::scheme),
                        host: redirect.hostname.clone(),
                        port: origin.and_then(Origin::explicit_port),
                        path: redirect.path.clone(),
                        is_scripted,
                    });
                }
            }
            action.operation.redirect = Some(StaticRedirect { location, status });
            return Ok(vec![action]);
        }
        action.operation.request_headers = filters.request_headers.clone().into();
        if let Some(PathRewrite::Full(path)) = &filters.rewrite {
            action.operation.full_path = Some(path.clone());
        }
        action.leaf.timeout = rule.timeout;
        let speaks_websocket =
            |one: &BackendRef| backend::speaks_websocket(self.view, &self.route.meta.key, one);
        action.has_websockets = rule.backends.iter().any(speaks_websocket);
        action.leaf.interleaves = self.view.settings.extensions.has(Extension::EvenWeights);
        action.leaf.grpc = (self.route.meta.key.kind == KeyKind::GrpcRoute).then_some(
            match self.gateway.abilities.raw_header_names {
                true => CallType::Original,
                false => CallType::Fixed,
            },
        );
        let mut actions = self.plan_backends(action, rule, resolved)?;
        // On a hop, the script sees the request as the backend gets it, and is apart from the plugins of a definition.
        let live = mirrors::list_live(rule, resolved, |one| {
            backend::find_transport(self.view, &self.route.meta.key, &one.backend)
        });
        for action in actions.iter_mut().filter(|_| !live.is_empty()) {
            action.ensure_hop();
            action.mirrors.clone_from(&live);
        }
        // Tyk sends a changed Host only to a forward proxy, so the gateway acts as its own proxy, in HTTP/1.1.
        for action in actions.iter_mut().filter(|_| filters.host.is_some()) {
            action.ensure_hop();
            (action.leaf.hop_port, action.leaf.transport) =
                (self.gateway.abilities.hop_port, Transport::Http);
        }
        Ok(actions)
    }

    /// Refuses a rule that exceeds a limit or needs a setting that the gateways lack.
    fn check_rule(&self, rule: &Rule) -> Result<(), String> {
        if let Some(index) = rule.matches.iter().position(|one| !is_rankable(&one.path)) {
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
        if let Some(mirror) = rule.filters.mirrors.first()
            && !abilities.can_mirror()
        {
            return Err(format!(
                "filters[{}].requestMirror: the extension mirrors needs enable_jsvm and a port in ports_whitelist in Tyk, and \
                 spec.gateway.javascript and spec.gateway.hopPort {CONTEXT}",
                mirror.index
            ));
        }
        if rule.session.is_some() && !(abilities.raw_header_names && abilities.hop_port.is_some()) {
            return Err(format!(
                "sessionPersistence: the extension session-persistence needs ignore_canonical_mime_header_key and a port in \
                 ports_whitelist in Tyk, and spec.gateway.rawHeaderNames and spec.gateway.hopPort {CONTEXT}"
            ));
        }
        Ok(())
    }

    /// Refuses a rule whose backends speak protocols that do not go with it.
    fn check_transports(&self, rule: &Rule, backends: &[Backend<'_>]) -> Result<(), String> {
        let secure = backends
            .iter()
            .find(|one| one.transport.is_some_and(Transport::is_tls));
        if rule.session.is_some() && (secure.is_some() || differ(backends.iter())) {
            return Err(
                "sessionPersistence: needs backends that all speak one protocol, without appProtocol https or a BackendTLSPolicy".to_owned(),
            );
        }
        match secure
            .filter(|_| self.route.meta.key.kind == KeyKind::GrpcRoute && !self.gateway.abilities.has_http2)
        {
            Some(Backend { index, .. }) => Err(format!(
                "backendRefs[{index}]: gRPC over TLS needs proxy_enable_http2 in Tyk, and spec.gateway.http2 {CONTEXT}"
            )),
            None => Ok(()),
        }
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
                (Some(name), own) => {
                    hostname::covers(own.as_deref(), name) && hostname::covers(listener, name)
                }
                (None, Some(own)) => {
                    listener.is_none_or(|listener| hostname::intersect(listener, own).is_some())
                }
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

    /// Tyk's load balancer has neither filters per target nor two protocols. Where backends differ in these, it balances over a
    /// hop for each; without a hop port, each gets an action and a random share.
    fn plan_backends(
        &self,
        mut action: Action,
        rule: &Rule,
        resolved: &[Resolved],
    ) -> Result<Vec<Action>, String> {
        let all = rule.backends.iter().zip(resolved).enumerate();
        let all: Vec<Backend<'_>> = all
            .map(|(index, (reference, found))| Backend {
                index,
                reference,
                found,
                transport: backend::find_transport(self.view, &self.route.meta.key, reference),
            })
            .collect();
        self.check_transports(rule, &all)?;
        let weighted: Vec<&Backend<'_>> = all.iter().filter(|one| one.reference.weight > 0).collect();
        let has_hop_port = self.gateway.abilities.hop_port.is_some();
        if !has_hop_port && differ(all.iter()) {
            action.spare_labels = (weighted.len().max(1)..all.len())
                .map(|count| label_slice(count - 1))
                .collect();
        }
        let plain = find_plain_transport(&action.leaf);
        // Sessions also stay on backends without a weight.
        let used = all
            .iter()
            .filter(|one| one.reference.weight > 0 || rule.session.is_some());
        action.leaf.transport = find_common(used).unwrap_or(plain);
        if !differ(weighted.iter().copied()) {
            action.targets = weights::targets_of(rule.backends.iter().zip(resolved));
            if rule.session.is_some() {
                action.ensure_hop();
                let pods = SessionPods::of(&self.route.meta, resolved);
                action
                    .hops
                    .iter_mut()
                    .for_each(|hop| hop.sessions = Some(pods.clone()));
            }
            return Ok(vec![action]);
        }
        if has_hop_port && weighted.len() > 1 {
            let hop = |one: &&Backend<'_>| Hop {
                backend: Some(one.index),
                weight: one.reference.weight,
                operation: one.apply_filters(&OperationPlan::default()),
                targets: weights::targets_of([(one.reference, one.found)]),
                leaf: plan_hop_leaf(&action.leaf, one.transport.unwrap_or(plain)),
                sessions: None,
            };
            action.hops = weighted.iter().map(hop).collect();
            if action.leaf.transport.is_tls() {
                action.leaf.transport = plain;
            }
            return Ok(vec![action]);
        }
        let spare_labels = std::mem::take(&mut action.spare_labels);
        let slices = weighted
            .iter()
            .zip(list_slices(rule))
            .map(|(one, (label, checks))| Action {
                spare_labels: if label.is_empty() {
                    spare_labels.clone()
                } else {
                    Vec::new()
                },
                label,
                checks,
                operation: one.apply_filters(&action.operation),
                targets: weights::targets_of([(one.reference, one.found)]),
                hops: Vec::new(),
                mirrors: Vec::new(),
                has_websockets: action.has_websockets,
                leaf: Leaf {
                    transport: one.transport.unwrap_or(plain),
                    ..action.leaf.clone()
                },
            });
        Ok(slices.collect())
    }
}

/// A backend reference with what is known about its Service.
struct Backend<'a> {
    index: usize,
    reference: &'a BackendRef,
    found: &'a Resolved,
    /// `None` if the reference is not resolved.
    transport: Option<Transport>,
}

impl Backend<'_> {
    fn apply_filters(&self, operation: &OperationPlan) -> OperationPlan {
        let Some(filters) = &self.reference.filters else {
            return operation.clone();
        };
        OperationPlan {
            request_headers: chain_edits(&operation.request_headers, &filters.request_headers),
            response_headers: chain_edits(&operation.response_headers, &filters.response_headers),
            ..operation.clone()
        }
    }
}

/// Returns the protocol that all resolved backends speak, if they have one in common.
fn find_common<'a>(backends: impl Iterator<Item = &'a Backend<'a>>) -> Option<Transport> {
    let mut spoken = backends.filter_map(|one| one.transport);
    spoken.next().filter(|first| spoken.all(|other| other == *first))
}

/// Whether one load balancer cannot serve these backends.
fn differ<'a>(backends: impl Iterator<Item = &'a Backend<'a>> + Clone) -> bool {
    let is_any_resolved = backends.clone().any(|one| one.transport.is_some());
    backends.clone().any(|one| one.reference.filters.is_some())
        || (is_any_resolved && find_common(backends).is_none())
}

pub(in crate::model) fn label_slice(index: usize) -> String {
    format!("backend-{index}")
}

/// Lists the label and the checks of each backend that has a weight, for an action each.
pub(in crate::model) fn list_slices(rule: &Rule) -> Vec<(String, Vec<RequestCheck>)> {
    let weights = rule.backends.iter().map(|backend| u64::from(backend.weight));
    let weights: Vec<u64> = weights.filter(|weight| *weight > 0).collect();
    let total: u64 = weights.iter().sum();
    let (mut sum, mut bound, mut slices) = (0, 0, Vec::new());
    for (index, weight) in weights.iter().enumerate().take(weights.len().saturating_sub(1)) {
        // Every backend gets at least one slice.
        let later = u32::try_from(weights.len() - index - 1).unwrap_or_default();
        sum += weight;
        let exact = u32::try_from(sum * u64::from(SLICES) / total).unwrap_or(SLICES);
        bound = exact.max(bound + 1).min(SLICES - later);
        slices.push((label_slice(index), vec![RequestCheck::SliceBelow(bound)]));
    }
    slices.push(Default::default());
    slices
}

/// Returns the edit that does what `first` does, and then what `later` does.
fn chain_edits(first: &HeaderEdit, later: &HeaderEdit) -> Arc<HeaderEdit> {
    let mut edit = first.clone();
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
    edit.into()
}
