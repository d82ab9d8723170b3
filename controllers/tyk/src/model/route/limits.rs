//! Decides whether the LimitFilter of each rule can apply on one Gateway, and words the route's condition about them.

use std::sync::Arc;

use reconcile_kit::Condition;

use super::{closed_rules::DroppedRule, filter::resolve_limits, mixed_paths::RulePair};
use crate::{
    access::demands::{LIMIT_FILTER, RuleDemand, SOURCE_HIDDEN, format_demands},
    model::{
        engine::{
            facts::{Attached, GatewayFacts},
            view::View,
        },
        precedence::presences::Restriction,
    },
    objects::{HttpRoute, limit_filter::RuleLimits, route::Rule},
    translate::needs::DefinitionNeeds,
    verdict::{Mode, ranked::Scopes},
};

/// The LimitFilters of one route on one Gateway.
#[derive(Clone, Copy)]
pub(in crate::model) struct RouteLimits<'a> {
    pub(in crate::model) view: &'a View<'a>,
    pub(in crate::model) route: &'a HttpRoute,
    pub(in crate::model) gateway: &'a GatewayFacts,
}

impl<'a> RouteLimits<'a> {
    /// Returns the limits of a rule that names a valid filter.
    pub(in crate::model) fn find(self, rule: &Rule) -> Option<&'a Arc<RuleLimits>> {
        resolve_limits(self.view, &self.route.meta.key, rule.filters.limit.as_ref()?).ok()
    }

    /// A filter that cannot be read may have networks.
    pub(super) fn assess(self, rule: &Rule) -> Restriction {
        match self.find(rule) {
            _ if rule.filters.limit.is_none() => Restriction::None,
            Some(limits) if !limits.has_networks() => Restriction::Rate,
            _ => Restriction::Networks,
        }
    }

    /// Explains why the filter of a rule cannot apply.
    pub(super) fn refuse(self, index: usize, rule: &Rule, definition: Option<&Attached>) -> Option<String> {
        let why = match resolve_limits(self.view, &self.route.meta.key, rule.filters.limit.as_ref()?) {
            Err((_, why)) => why,
            Ok(limits) => format!(
                "LimitFilter {} {}",
                limits.filter,
                self.find_obstacle(definition)?
            ),
        };
        Some(format!("spec.rules[{index}].filters: {why}"))
    }

    fn find_obstacle(self, definition: Option<&Attached>) -> Option<String> {
        if (self.gateway.connection.as_ref()).is_ok_and(|connection| connection.mode == Mode::Dashboard) {
            return Some(format!(
                "needs an open-source gateway, and Gateway {} is served through Tyk Dashboard; remove the filter",
                self.gateway.key
            ));
        }
        let attached = definition?;
        let needs = DefinitionNeeds::of(&attached.document.as_ref().ok()?.document.value());
        (needs.scopes != Scopes::None).then(|| {
            format!(
                "would make Tyk skip the scopeCheck of TykOasApiDefinition {}; remove one of them",
                attached.definition
            )
        })
    }

    /// Explains that a rule without networks would get requests of one that has some. Tools for canaries add such rules.
    pub(super) fn find_theft(self, index: usize, rule: &Rule) -> Option<String> {
        let others = self.route.rules.iter().enumerate();
        let mut stricter = others.filter(|(_, other)| {
            self.assess(other) == Restriction::Networks && self.assess(rule) != Restriction::Networks
        });
        stricter.find_map(|(at, other)| {
            let pair = RulePair {
                own: (index, rule),
                other: (at, other),
            };
            Some(format!(
                "spec.rules[{index}].filters: the rule admits every address, and would get requests for path {} that \
                 spec.rules[{at}] limits; give it {OPEN_ON_PURPOSE}",
                pair.find_taken_path()?
            ))
        })
    }

    fn describe(self, index: usize, rule: &Rule, dropped: &[DroppedRule]) -> String {
        match (dropped.iter().find(|one| one.index == index), self.find(rule)) {
            (Some(one), _) if one.is_closed => RuleDemand::Closed.to_string(),
            (Some(_), _) => RuleDemand::Dropped.to_string(),
            (None, None) => RuleDemand::NOTHING.to_string(),
            (None, Some(limits)) => describe_limits(limits),
        }
    }

    /// Explains that a filter judges addresses which Tyk does not see.
    fn warn_of_hidden_source(self) -> Option<String> {
        let service = self.gateway.hiding_service.as_ref()?;
        let mut all = self.route.rules.iter().filter_map(|rule| self.find(rule));
        let limits = all.find(|limits| limits.has_networks() || limits.counts_addresses())?;
        Some(format!(
            "Service {service} replaces a client's address by that of a node, so LimitFilter {} cannot tell clients apart, and a \
             private range admits everyone; set externalTrafficPolicy: Local for that Service, or \
             spec.clientAddress.trustedProxies in the class's OperatorContext if a proxy is in front",
            limits.filter
        ))
    }

    /// Returns the condition that tells how each rule is limited; `None` if no rule names a filter.
    pub(in crate::model) fn report(self, dropped: &[DroppedRule]) -> Option<Condition> {
        let rules = &self.route.rules;
        rules.iter().find(|rule| rule.filters.limit.is_some())?;
        let texts = rules.iter().enumerate();
        let message = format_demands(texts.map(|(index, rule)| self.describe(index, rule, dropped)));
        Some(match self.warn_of_hidden_source() {
            Some(why) => Condition::new(LIMIT_FILTER, false, SOURCE_HIDDEN, format!("{message}; {why}")),
            None => Condition::new(LIMIT_FILTER, true, "Enforced", message),
        })
    }
}

/// The remedy for a rule that gets the requests of a limited one.
pub(in crate::model) const OPEN_ON_PURPOSE: &str =
    "the same LimitFilter, or one that allows 0.0.0.0/0 and ::/0 if it is meant for everyone";

fn describe_limits(limits: &RuleLimits) -> String {
    let mut parts = Vec::new();
    for (name, list) in [("allowed", &limits.allow), ("denied", &limits.deny)] {
        parts.extend((!list.is_empty()).then(|| format!("{name} networks")));
    }
    parts.extend(limits.rate.map(|rate| {
        let whose = if rate.is_per_address {
            "each address"
        } else {
            "the route"
        };
        format!("{} in {} s for {whose}", rate.requests, rate.seconds)
    }));
    parts.extend(parts.is_empty().then(|| RuleDemand::NOTHING.to_string()));
    format!("{} (LimitFilter {})", parts.join(", "), limits.filter)
}
