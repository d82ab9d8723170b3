//! Decides how each rule of a route is protected on one Gateway: by the attached definition, by its AuthenticationFilter, by a
//! login, or by answering 500. The planners only carry that out.

use std::{collections::BTreeMap, sync::Arc};

use reconcile_kit::Condition;

use super::{
    backend::Resolved,
    closed_rules::{DroppedRule, RuleClosing},
    document, filter,
    limits::RouteLimits,
    login, mixed_paths,
    parent::ParentRefusal,
};
use crate::{
    access::{
        self,
        authentication::{Authentication, find_exemption},
        demands::{AUTHENTICATION, RuleDemand, format_demands},
    },
    installation::{
        extension::Extension,
        markers::{ALLOW_ANONYMOUS, REQUIRE_AUTHENTICATION},
    },
    model::{
        engine::{
            facts::{Attached, DocumentFault, GatewayFacts},
            graph::TargetKind,
            view::View,
        },
        precedence::presences::{Access, Restriction},
    },
    objects::{
        AuthenticationFilter, HttpRoute, Key,
        route::{Filters, Match, Rule},
    },
    phrases::MEANT_TO_BE_OPEN,
    verdict::{BaseDocument, Mode, Notice, Spared},
};

const ACME_PATH: &str = "/.well-known/acme-challenge/";

/// The protection of one rule.
#[derive(Clone, Debug)]
struct RuleProtection {
    access: Access,
    /// `None` if no client can reach a backend past another rule's limits this way.
    restriction: Option<Restriction>,
    /// Only the route's login authenticates its clients.
    has_login: bool,
    /// The document that its APIs are made from.
    base: Option<Arc<BaseDocument>>,
    /// The documents that may stay while the route's APIs are only kept; `None` for all.
    spared: Option<Spared>,
}

/// The protection of a route on one Gateway.
#[derive(Clone, Debug)]
pub(in crate::model) struct Protection<'a> {
    pub(in crate::model) definition: Option<&'a Attached>,
    /// The Gateway's definition, if it has authentication and the route's own definition replaces it.
    replaced: Option<&'a Key>,
    /// Why no API can be written: the route is paused, its definition cannot be used, or its Gateway is held.
    pub(in crate::model) refusal: Option<ParentRefusal>,
    /// One for each rule.
    rules: Vec<RuleProtection>,
    /// One for each rule.
    pub(in crate::model) closings: Vec<RuleClosing>,
}

/// Whether a rule only answers the challenges of HTTP-01, as the route of cert-manager's solver does. A filter could lead elsewhere.
pub(super) fn is_acme_challenge(rule: &Rule) -> bool {
    let is_token = |text: &str| {
        !text.is_empty()
            && text
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    let is_challenge = |one: &Match| {
        one.refinement.as_ref().is_some_and(|found| found.is_exact)
            && one.path.strip_prefix(ACME_PATH).is_some_and(is_token)
    };
    !rule.has_custom_filter && *rule.filters == Filters::default() && rule.matches.iter().all(is_challenge)
}

/// A redirect, and a rule that only closes a path, have nothing to protect.
pub(super) fn reaches_backend(rule: &Rule) -> bool {
    !(rule.backends.is_empty() && rule.filters.mirrors.is_empty())
}

fn refuse_definition(attached: &Attached, fault: DocumentFault) -> ParentRefusal {
    let message = |why| format!("TykOasApiDefinition {}: {why}", attached.definition);
    match fault {
        DocumentFault::Unresolved(why) => ParentRefusal::keep("BaseDocumentUnresolved", message(why)),
        DocumentFault::Invalid(why) => ParentRefusal::keep("BaseDocumentInvalid", message(why)),
        DocumentFault::Slip(why) => ParentRefusal::remove("BaseDocumentInvalid", message(why)),
    }
}

fn describe_plainly(demand: RuleDemand) -> (RuleDemand, String) {
    (demand, demand.to_string())
}

fn describe_open(rule: &Rule) -> (RuleDemand, String) {
    let (demand, text) = describe_plainly(RuleDemand::NOTHING);
    let is_meant = rule.filters.authentication.is_some() && reaches_backend(rule);
    (
        demand,
        if is_meant {
            format!("{text} (open on purpose)")
        } else {
            text
        },
    )
}

fn describe_login(route: &Key, rule: &Rule) -> (RuleDemand, String) {
    let service = rule.backends.first().map(|one| one.target(route).to_string());
    let (demand, service) = (RuleDemand::Login, service.unwrap_or_default());
    (
        demand,
        format!("{demand} (Service {service}, which Tyk does not check)"),
    )
}

/// Whether a definition may exempt no requests. Only one from the namespace of a demanding Gateway may exempt some.
fn is_bound_by_demand(definition: &Attached, gateway: &GatewayFacts) -> bool {
    gateway.requires_authentication && definition.definition.namespace != gateway.key.namespace
}

/// Decides about the rules of one route on one Gateway.
struct Protector<'a> {
    view: &'a View<'a>,
    route: &'a HttpRoute,
    gateway: &'a GatewayFacts,
    resolved: &'a [Vec<Resolved>],
    definition: Option<&'a Attached>,
    /// The field by which the definition exempts requests although it must not.
    exemption: Option<String>,
    /// The definition is the Gateway's.
    is_inherited: bool,
    is_paused: bool,
    /// The definition's document, if it can be used.
    base: Option<Arc<BaseDocument>>,
    /// The document for each filter, so that its rules share one.
    filtered: BTreeMap<&'a str, Arc<BaseDocument>>,
}

impl<'a> Protector<'a> {
    fn is_exempt(&self, rule: &Rule) -> bool {
        self.gateway.allows_acme && is_acme_challenge(rule)
    }

    fn find_filter(&self, name: &str) -> Result<&'a AuthenticationFilter, String> {
        let route = &self.route.meta.key;
        let filter = filter::resolve(self.view, route, name).map_err(|(_, why)| why)?;
        let connection = self.gateway.connection.as_ref();
        if !filter.is_anonymous() && connection.is_ok_and(|connection| connection.mode == Mode::Dashboard) {
            return Err(format!(
                "AuthenticationFilter {} needs an open-source gateway, and Gateway {} is served through Tyk Dashboard; attach a \
                 TykOasApiDefinition instead",
                filter.meta.key, self.gateway.key
            ));
        }
        Ok(filter)
    }

    /// Returns the document of the rules that name a filter. A rule that is open on purpose needs none without a definition.
    fn apply_filter(&mut self, filter: &'a AuthenticationFilter) -> Option<Arc<BaseDocument>> {
        let theirs = self.base.as_deref();
        if filter.is_anonymous() && theirs.is_none() {
            return None;
        }
        let base = self.filtered.entry(&filter.meta.key.name).or_insert_with(|| {
            let document = theirs.map(|base| base.document.value()).unwrap_or_default();
            Arc::new(BaseDocument {
                definition: theirs.map_or(&filter.meta.key, |base| &base.definition).clone(),
                document: access::filter::build_document(filter, &self.route.meta.key, document).into(),
                contract: theirs.and_then(|base| base.contract.clone()),
                caches: theirs.is_some_and(|base| base.caches),
                filter: Some(Box::new(filter.clone())),
            })
        });
        Some(Arc::clone(base))
    }

    /// Explains that a rule cannot stand beside another one that has one of its paths, and is protected differently.
    fn find_clash(&self, index: usize, rule: &Rule, is_open: bool) -> Option<String> {
        let others = self.route.rules.iter().enumerate().filter(|(_, other)| {
            other.filters.authentication != rule.filters.authentication
                || self.is_exempt(other) != self.is_exempt(rule)
        });
        let is_ranked = self.view.settings.extensions.has(Extension::Precedence);
        let mut clashes = others.filter_map(|(at, other)| {
            let pair = mixed_paths::RulePair {
                own: (index, rule),
                other: (at, other),
            };
            pair.find_clash(is_ranked).or_else(|| {
                let name = other.filters.authentication.as_deref().filter(|_| is_open)?;
                let is_anonymous = self
                    .find_filter(name)
                    .is_ok_and(AuthenticationFilter::is_anonymous);
                pair.find_theft().filter(|_| !is_anonymous)
            })
        });
        clashes.next()
    }

    /// Explains that the Gateway's demand does not allow a rule that is open on purpose.
    fn refuse_anonymous(&self, index: usize, rule: &Rule) -> Option<String> {
        let (gateway, (name, value)) = (self.gateway, ALLOW_ANONYMOUS);
        (gateway.requires_authentication && !gateway.allows_anonymous && reaches_backend(rule)).then(|| {
            format!(
                "spec.rules[{index}].filters: Gateway {} demands authentication, and the rule's AuthenticationFilter is \
                 anonymous; name another filter, or ask the Gateway's owner to annotate it with {name}={value}",
                gateway.key
            )
        })
    }

    /// Names the object that demands authentication of a rule.
    fn find_demander(&self, rule: &Rule) -> Option<String> {
        if self.route.requires_authentication {
            return Some("the route".to_owned());
        }
        (self.gateway.requires_authentication && !self.is_exempt(rule))
            .then(|| format!("Gateway {}", self.gateway.key))
    }

    /// Whether a rule must have no exemptions.
    fn forbids_exemptions(&self, rule: &Rule) -> bool {
        self.definition
            .is_some_and(|one| is_bound_by_demand(one, self.gateway))
            && !self.is_exempt(rule)
            && reaches_backend(rule)
    }

    /// Explains that the definition exempts requests of a rule from the demand of its Gateway.
    fn refuse_exemption(&self, index: usize, rule: &Rule) -> Option<String> {
        let attached = self.definition.filter(|_| self.forbids_exemptions(rule))?;
        let field = self.exemption.as_ref()?;
        Some(format!(
            "spec.rules[{index}]: Gateway {} demands authentication, and TykOasApiDefinition {} exempts requests by {field}; \
             remove that field, or name an AuthenticationFilter",
            self.gateway.key, attached.definition
        ))
    }

    fn protect(&mut self, index: usize, rule: &'a Rule) -> (RuleProtection, RuleClosing) {
        let definition = self
            .definition
            .filter(|_| !(self.is_inherited && self.is_exempt(rule)));
        let demander = self.find_demander(rule);
        let filter = (rule.filters.authentication.as_deref()).map(|name| self.find_filter(name));
        let named = filter.as_ref().and_then(|found| found.as_ref().ok().copied());
        let is_anonymous = named.is_some_and(AuthenticationFilter::is_anonymous);
        // A definition that cannot be used may have authentication. Its refusal decides then.
        let is_open =
            filter.is_none() && definition.is_none_or(|one| one.document.is_ok() && !one.asks_authentication);
        let needs_login = self.route.names_login
            && filter.is_none()
            && reaches_backend(rule)
            && definition.is_none_or(|one| !one.asks_authentication);
        let login = needs_login.then(|| login::refuse_login(index, rule, self.gateway, definition));
        let has_login = login == Some(None);
        let fault = match (&filter, &demander) {
            (Some(Err(why)), _) => Some(format!("spec.rules[{index}].filters: {why}")),
            _ if needs_login && is_open => login.flatten().or_else(|| self.find_clash(index, rule, false)),
            (_, Some(demander)) if is_open && reaches_backend(rule) => Some(format!(
                "spec.rules[{index}].filters: {demander} has the annotation {REQUIRE_AUTHENTICATION} or one like it, and the \
                 rule has no authentication; name an AuthenticationFilter, or attach a TykOasApiDefinition that enables authentication"
            )),
            (Some(Ok(_)), _) => (self.refuse_anonymous(index, rule).filter(|_| is_anonymous))
                .or_else(|| self.find_clash(index, rule, false)),
            (None, _) => self
                .refuse_exemption(index, rule)
                .or_else(|| self.find_clash(index, rule, is_open && reaches_backend(rule))),
        };
        let limits = RouteLimits {
            view: self.view,
            route: self.route,
            gateway: self.gateway,
        };
        let restriction = (reaches_backend(rule) && !is_acme_challenge(rule)).then(|| limits.assess(rule));
        let fault = fault
            .or_else(|| limits.refuse(index, rule, definition))
            .or_else(|| restriction.and_then(|_| limits.find_theft(index, rule)));
        let spared = match definition {
            _ if fault.is_some() => Some(Spared::Nothing),
            _ if !reaches_backend(rule) || is_anonymous => None,
            _ if named.is_some() => named.map(Spared::of_filter),
            _ if has_login => self.resolved.get(index).map(|all| login::spare_login(all)),
            _ if self.forbids_exemptions(rule) => Some(Spared::WhollyProtected),
            _ if demander.is_some() => Some(Spared::Protected),
            Some(one) if one.asks_authentication => Some(Spared::Protected),
            _ if self.is_paused => None,
            Some(one) if one.document.is_err() => Some(Spared::ProtectedOrFrom(one.definition.clone())),
            _ => None,
        };
        let has_slip = definition.is_some_and(|one| matches!(one.document, Err(DocumentFault::Slip(_))));
        let base = match named {
            _ if fault.is_some() => None,
            Some(filter) => self.apply_filter(filter),
            None => definition.and(self.base.clone()),
        };
        let access = match fault {
            // A solver must renew certificates beside any protected rule.
            _ if !reaches_backend(rule) || is_anonymous || is_acme_challenge(rule) => Access::Harmless,
            None if is_open && !has_login => Access::Open,
            _ => Access::Protected,
        };
        let is_required = fault.is_some() || demander.is_some() || has_slip;
        (
            RuleProtection {
                access,
                restriction,
                has_login,
                base,
                spared: Spared::with_networks(spared, restriction.and(limits.find(rule)).map(Arc::as_ref)),
            },
            RuleClosing { fault, is_required },
        )
    }
}

impl<'a> Protection<'a> {
    pub(in crate::model) fn decide(
        view: &'a View<'a>,
        route: &'a HttpRoute,
        gateway: &'a GatewayFacts,
        resolved: &'a [Vec<Resolved>],
        is_paused: bool,
    ) -> Self {
        let own = view.attached(TargetKind::Route, &route.meta.key);
        // A fault of the Gateway's definition must not stop the renewal of a certificate.
        let is_solver = gateway.allows_acme && route.rules.iter().all(is_acme_challenge);
        let definition = own.or_else(|| {
            view.attached(TargetKind::Gateway, &gateway.key)
                .filter(|_| !is_solver)
        });
        let mode = gateway.connection.as_ref().ok().map(|connection| connection.mode);
        let bound = definition.map(|attached| {
            document::bind(attached, &route.meta.key.namespace, mode)
                .map_err(|fault| refuse_definition(attached, fault))
        });
        let (base, refusal) = match bound.transpose() {
            _ if is_paused => (None, Some(ParentRefusal::pause())),
            Ok(base) => (base, None),
            Err(refusal) => (None, Some(refusal)),
        };
        let refusal = refusal.or_else(|| ParentRefusal::hold(gateway));
        let exemption = definition
            .filter(|one| is_bound_by_demand(one, gateway))
            .and_then(|one| find_exemption(&one.document.as_ref().ok()?.document.value()));
        let mut protector = Protector {
            view,
            route,
            gateway,
            resolved,
            definition,
            exemption,
            is_inherited: own.is_none(),
            is_paused,
            base,
            filtered: BTreeMap::new(),
        };
        let rules = route.rules.iter().enumerate();
        let (rules, closings) = rules.map(|(index, rule)| protector.protect(index, rule)).unzip();
        let replaced = own.and_then(|_| view.attached(TargetKind::Gateway, &gateway.key));
        Self {
            definition,
            replaced: replaced
                .filter(|one| one.asks_authentication)
                .map(|one| &one.definition),
            refusal,
            rules,
            closings,
        }
    }

    /// Returns the protection of a route that is refused as a whole. APIs that only answer 500 need no document.
    pub(in crate::model) fn without_documents(&self) -> Self {
        Self {
            definition: None,
            replaced: None,
            refusal: None,
            rules: (self.rules.iter())
                .map(|rule| RuleProtection {
                    access: rule.access,
                    restriction: rule.restriction,
                    has_login: rule.has_login,
                    base: None,
                    spared: None,
                })
                .collect(),
            closings: self.closings.clone(),
        }
    }

    /// Returns the document of a rule's APIs; `None` without one, and while no API is written.
    pub(in crate::model) fn find_base(&self, rule: usize) -> Option<&Arc<BaseDocument>> {
        self.rules
            .get(rule)?
            .base
            .as_ref()
            .filter(|_| self.refusal.is_none())
    }

    pub(in crate::model) fn find_access(&self, rule: usize) -> Access {
        self.rules.get(rule).map_or(Access::Harmless, |rule| rule.access)
    }

    pub(in crate::model) fn find_restriction(&self, rule: usize) -> Option<Restriction> {
        self.rules.get(rule)?.restriction
    }

    pub(in crate::model) fn has_login(&self, rule: usize) -> bool {
        self.rules.get(rule).is_some_and(|rule| rule.has_login)
    }

    pub(in crate::model) fn has_open_rule(&self) -> bool {
        self.rules.iter().any(|rule| rule.access == Access::Open)
    }

    pub(in crate::model) fn find_spared(&self, rule: usize) -> Option<&Spared> {
        self.rules.get(rule)?.spared.as_ref()
    }

    fn describe_rule(
        &self,
        route: &Key,
        index: usize,
        rule: &Rule,
        dropped: &[DroppedRule],
    ) -> (RuleDemand, String) {
        let base = self.find_base(index).filter(|_| rule.filters.redirect.is_none());
        let base = match (dropped.iter().find(|one| one.index == index), base) {
            (Some(one), _) if one.is_closed => {
                return describe_plainly(RuleDemand::Closed);
            }
            (Some(_), _) => return describe_plainly(RuleDemand::Dropped),
            (None, _) if self.has_login(index) => return describe_login(route, rule),
            (None, None) => return describe_open(rule),
            (None, Some(base)) => base,
        };
        let document = base.document.value();
        let demand = RuleDemand::Served(Authentication::of(&document));
        if demand == RuleDemand::NOTHING {
            return describe_open(rule);
        }
        let note = if find_exemption(&document).is_some() {
            ", which leaves some operations open"
        } else {
            ""
        };
        (demand, format!("{demand} ({}{note})", base.name_authentication()))
    }

    /// Warns that the route's definition takes the Gateway's authentication from a rule that is not open on purpose.
    pub(in crate::model) fn warn_of_removal(&self) -> Option<Notice> {
        let (own, replaced) = (&self.definition?.definition, self.replaced?);
        let index = self.rules.iter().position(|rule| rule.access == Access::Open)?;
        let message = format!(
            "spec.rules[{index}] is open, because TykOasApiDefinition {own} replaces the Gateway's {replaced} with its \
             authentication; give the rule an AuthenticationFilter, with anonymous if it is {MEANT_TO_BE_OPEN}"
        );
        self.refusal
            .is_none()
            .then(|| Notice::warning("AuthenticationRemoved", message))
    }

    /// Returns the condition that tells what each rule demands; `None` if no rule is protected or closed.
    pub(in crate::model) fn report(&self, route: &HttpRoute, dropped: &[DroppedRule]) -> Option<Condition> {
        let has_closed = dropped.iter().any(|one| one.is_closed);
        if !has_closed
            && self
                .rules
                .iter()
                .all(|rule| rule.base.is_none() && !rule.has_login)
        {
            return None;
        }
        let rules = route.rules.iter().enumerate();
        let (demands, texts): (Vec<_>, Vec<_>) = rules
            .map(|(index, rule)| self.describe_rule(&route.meta.key, index, rule, dropped))
            .unzip();
        if let Some(removal) = self.warn_of_removal() {
            let message = format!("{}; {}", format_demands(texts.into_iter()), removal.message);
            return Some(Condition::new(AUTHENTICATION, false, removal.reason, message));
        }
        let is_open = |demand: &RuleDemand| [RuleDemand::NOTHING, RuleDemand::Dropped].contains(demand);
        (!demands.iter().all(is_open)).then(|| {
            Condition::new(
                AUTHENTICATION,
                true,
                if demands.contains(&RuleDemand::Login) {
                    "Delegated"
                } else {
                    "Enforced"
                },
                format_demands(texts.into_iter()),
            )
        })
    }
}
