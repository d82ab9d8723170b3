//! Describes the matches of a route for the search for bypasses. Both planners use it.

use std::sync::Arc;

use super::{
    draft::build_claimant,
    parent::Parents,
    protection::{Protection, is_acme_challenge},
};
use crate::{
    model::{
        engine::facts::GatewayFacts,
        precedence::presences::{Access, Presence, Restriction, RuleMatch},
    },
    objects::{
        HttpRoute,
        route::{Match, Rule},
    },
    verdict::Mode,
};

/// Describes one match. `is_served`: otherwise its API only answers 500.
pub(in crate::model) fn describe_match(
    route: &HttpRoute,
    protection: &Protection<'_>,
    position: (usize, usize),
    matched: &Match,
    is_served: bool,
) -> RuleMatch {
    let rule = route.rules.get(position.0);
    let backends = rule.into_iter().flat_map(Rule::list_receivers);
    RuleMatch {
        position,
        matched: matched.clone(),
        access: match protection.find_access(position.0) {
            Access::Open if !is_served => Access::Harmless,
            access => access,
        },
        restriction: (protection.find_restriction(position.0))
            .filter(|one| is_served || *one == Restriction::Networks),
        has_login: protection.has_login(position.0),
        needs_consent: rule.is_some_and(|rule| !is_acme_challenge(rule)),
        services: backends.map(|backend| backend.target(&route.meta.key)).collect(),
    }
}

/// Builds the presence of a route on a served host of Tyk's main port, without extensions.
pub(in crate::model) fn build_presence(
    route: &HttpRoute,
    gateway: &GatewayFacts,
    host: Option<&str>,
    parents: Parents,
    matches: &Arc<[RuleMatch]>,
) -> Presence {
    let connection = gateway.connection.as_ref();
    let mode = connection.map_or(Mode::OpenSource, |connection| connection.mode);
    Presence {
        // A closure must outlast a fault of the connection.
        site: (gateway.site.clone()).unwrap_or_else(|| gateway.key.to_string().into()),
        port: None,
        entrance: (false, 80),
        host: host.map(Into::into),
        foreign_hosts: Box::default(),
        claimant: build_claimant(route, gateway, mode, host, &parents),
        parents,
        matches: Arc::clone(matches),
        is_served: true,
        is_ranked: false,
        has_demand: route.requires_authentication,
        shared_with: route.shared_with.clone(),
    }
}
