//! Picks the steps for the lifecycle, CORS and routing rules of a bucket. Pure; `rule_values` and `routing` validate the spec.
//!
//! Garage stores no owner of a rule. The object therefore records a kind of rules before the first write, and keeps the
//! record until the spec has dropped that kind and Garage has none of it. Rules of other kinds belong to S3 clients.

use kube::ResourceExt as _;
use routewright_crds::{GarageBucket, rules::LifecycleRuleStatus};

use super::{
    routing::{
        FALLBACK_FIELD, ROUTING_FIELD, find_document_fault, is_fallback, is_own_host, read_fallback,
        read_routing,
    },
    rule_values::{CORS_FIELD, LIFECYCLE_FIELD, RuleList, read_cors, read_lifecycle},
};
use crate::{
    admin::{
        BucketInfo, BucketUpdate, CorsRule, LifecycleRule, RoutingRule, WebsiteDocuments, WebsiteUpdate,
    },
    facts::Bucket,
};

/// Annotation that lists, separated by commas, the managed kinds of rules: `lifecycle`, `cors`, `routing`, `fallback`.
pub const RULES_ANNOTATION: &str = "routewright.dev/bucket-rules";

/// The rules in a spec.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WantedRules {
    pub(super) lifecycle: RuleList<LifecycleRule>,
    pub(super) cors: RuleList<CorsRule>,
    pub(super) routing: RuleList<RoutingRule>,
    fallback: RuleList<RoutingRule>,
    /// Why `spec.website.errorDocument` is refused. As with an unusable list, the value in Garage stays.
    pub(super) document_fault: Option<String>,
}

impl WantedRules {
    /// Reads and validates all kinds of rules. `web_root` is the cluster's root domain, if known.
    #[must_use]
    pub fn of(bucket: &Bucket, web_root: Option<&str>) -> Self {
        let website = bucket.spec.website.as_ref().filter(|w| w.enabled == Some(true));
        Self {
            document_fault: website.and_then(|w| find_document_fault(w.error_document.as_deref()?)),
            lifecycle: read_lifecycle(bucket.spec.lifecycle.as_ref()),
            cors: read_cors(bucket.spec.cors.as_ref()),
            routing: read_routing(bucket.extra.additions().routing_rules.as_ref(), |host| {
                is_own_host(bucket, web_root, host)
            }),
            fallback: read_fallback(bucket.extra.additions().fallback_document.as_ref()),
        }
    }

    /// Describes the first unusable kind of rules.
    pub(super) fn find_fault(&self) -> Option<&String> {
        let faults = [
            self.lifecycle.find_fault(),
            self.document_fault.as_ref(),
            self.cors.find_fault(),
            self.find_routing_fault(),
        ];
        faults.into_iter().flatten().next()
    }

    fn find_routing_fault(&self) -> Option<&String> {
        self.routing.find_fault().or(self.fallback.find_fault())
    }

    /// Returns the one list in which Garage keeps routing rules and the fallback. A fallback alone spares the other rules.
    fn merge_routing(
        &self,
        annotated: RuleKinds,
        website: Option<&WebsiteDocuments>,
    ) -> RuleList<RoutingRule> {
        if let Some(message) = self.find_routing_fault() {
            return RuleList::Invalid(message.clone());
        }
        let Some(website) = website else {
            return RuleList::Unnamed;
        };
        let mut rules = match &self.routing {
            RuleList::Named(rules) => rules.clone(),
            _ if annotated.routing => Vec::new(),
            _ if annotated.fallback || self.fallback.is_named() => {
                let held = website.routing_rules.iter().flatten();
                held.filter(|rule| !is_fallback(rule)).cloned().collect()
            }
            _ => return RuleList::Unnamed,
        };
        if let RuleList::Named(fallback) = &self.fallback {
            rules.extend_from_slice(fallback);
        }
        RuleList::Named(rules)
    }
}

/// The value of [`RULES_ANNOTATION`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RuleKinds {
    lifecycle: bool,
    cors: bool,
    routing: bool,
    fallback: bool,
}

impl RuleKinds {
    /// Returns `None` if no kind is managed.
    pub(super) fn to_annotation(self) -> Option<String> {
        let all = [
            self.lifecycle.then_some("lifecycle"),
            self.cors.then_some("cors"),
            self.routing.then_some("routing"),
            self.fallback.then_some("fallback"),
        ];
        let managed: Vec<_> = all.into_iter().flatten().collect();
        (!managed.is_empty()).then(|| managed.join(","))
    }
}

/// The kinds of rules that earlier runs managed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RuleRecord {
    pub(super) annotated: RuleKinds,
    /// `kubectl replace` drops the field and the annotation together, and a forgotten lifecycle rule keeps deleting objects.
    has_lifecycle_status: bool,
}

impl RuleRecord {
    pub(super) fn of(bucket: &GarageBucket) -> Self {
        let listed = bucket.status.as_ref().and_then(|s| s.lifecycle_rules.as_ref());
        Self {
            has_lifecycle_status: listed.is_some_and(|rules| !rules.is_empty()),
            ..Self::parse(bucket.annotations().get(RULES_ANNOTATION))
        }
    }

    /// Reads [`RULES_ANNOTATION`].
    pub(crate) fn parse(annotation: Option<&String>) -> Self {
        let has = |kind| annotation.is_some_and(|kinds| kinds.split(',').any(|listed| listed == kind));
        Self {
            annotated: RuleKinds {
                lifecycle: has("lifecycle"),
                cors: has("cors"),
                routing: has("routing"),
                fallback: has("fallback"),
            },
            has_lifecycle_status: false,
        }
    }
}

/// The next action for the rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RuleStep {
    Persist(RuleKinds),
    Write(BucketUpdate),
    End(RulesOutcome),
}

/// Why Garage does not have the wanted rules, with the message for the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RuleProblem {
    Invalid(String),
    NotKept(String),
}

/// The state of the rules after a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RulesOutcome {
    /// The rest of the bucket matches the spec despite a problem.
    pub(super) problem: Option<RuleProblem>,
    /// status.lifecycleRules
    pub(super) lifecycle: Vec<LifecycleRuleStatus>,
    /// The lifecycle rules are not applied, so status.lifecycleRules stays.
    pub(super) is_lifecycle_pending: bool,
}

/// One kind of rules in the spec and in Garage.
struct RuleComparison<'a, T> {
    field: &'static str,
    wanted: &'a RuleList<T>,
    held: &'a [T],
    is_recorded: bool,
}

impl<T: Clone + PartialEq> RuleComparison<'_, T> {
    fn is_released(&self) -> bool {
        *self.wanted == RuleList::Unnamed && self.held.is_empty()
    }

    fn compute_update(&self) -> Option<Vec<T>> {
        let wanted: &[T] = match self.wanted {
            RuleList::Named(rules) => rules,
            RuleList::Unnamed if self.is_recorded => &[],
            RuleList::Unnamed | RuleList::Invalid(_) => return None,
        };
        (wanted != self.held).then(|| wanted.to_vec())
    }

    /// Judges the rules after the write. Garage before 2.3 answers with success and drops the rules.
    fn find_problem(&self) -> Option<RuleProblem> {
        if let RuleList::Invalid(message) = self.wanted {
            return Some(RuleProblem::Invalid(message.clone()));
        }
        let detail = "Garage accepted the rules and does not return them; upgrade Garage to 2.3 or newer, or remove \
                      the field and set the rules with an S3 client";
        self.compute_update()
            .map(|_| RuleProblem::NotKept(format!("{}: {detail}", self.field)))
    }
}

/// `is_written` tells that `info` is the answer to a write of the rules: a run writes them at most once.
pub(super) fn pick_rule_step(
    wanted: &WantedRules,
    record: RuleRecord,
    info: &BucketInfo,
    is_written: bool,
) -> RuleStep {
    let annotated = record.annotated;
    let lifecycle = RuleComparison {
        field: LIFECYCLE_FIELD,
        wanted: &wanted.lifecycle,
        held: info.lifecycle_rules.as_deref().unwrap_or_default(),
        is_recorded: annotated.lifecycle || record.has_lifecycle_status,
    };
    let cors = RuleComparison {
        field: CORS_FIELD,
        wanted: &wanted.cors,
        held: info.cors_rules.as_deref().unwrap_or_default(),
        is_recorded: annotated.cors,
    };
    let website = info.website_config.as_ref().filter(|_| info.website_access);
    let routing = RuleComparison {
        field: if wanted.fallback.is_named() && !wanted.routing.is_named() {
            FALLBACK_FIELD
        } else {
            ROUTING_FIELD
        },
        wanted: &wanted.merge_routing(annotated, website),
        held: website
            .and_then(|website| website.routing_rules.as_deref())
            .unwrap_or_default(),
        is_recorded: false,
    };
    let routing_rules = routing.compute_update();
    let is_routing_pending = routing_rules.is_some() || routing.wanted.find_fault().is_some();
    let managed = RuleKinds {
        routing: wanted.routing.is_named() || (annotated.routing && is_routing_pending),
        fallback: wanted.fallback.is_named() || (annotated.fallback && is_routing_pending),
        lifecycle: wanted.lifecycle.is_named() || (annotated.lifecycle && !lifecycle.is_released()),
        cors: wanted.cors.is_named() || (annotated.cors && !cors.is_released()),
    };
    if managed != annotated {
        return RuleStep::Persist(managed);
    }
    let update = BucketUpdate {
        lifecycle_rules: lifecycle.compute_update(),
        cors_rules: cors.compute_update(),
        website: website.filter(|_| routing_rules.is_some()).map(|website| {
            WebsiteUpdate::Enable(WebsiteDocuments {
                routing_rules,
                ..website.clone()
            })
        }),
        quotas: None,
    };
    if !is_written && update != BucketUpdate::default() {
        return RuleStep::Write(update);
    }
    let summarize = |rule: &LifecycleRule| LifecycleRuleStatus {
        id: rule.id.clone().unwrap_or_default(),
        status: rule.status.clone(),
    };
    let problem = lifecycle.find_problem();
    RuleStep::End(RulesOutcome {
        lifecycle: match &wanted.lifecycle {
            RuleList::Named(rules) => rules.iter().map(summarize).collect(),
            RuleList::Unnamed | RuleList::Invalid(_) => Vec::new(),
        },
        is_lifecycle_pending: problem.is_some(),
        problem: problem
            .or_else(|| wanted.document_fault.clone().map(RuleProblem::Invalid))
            .or_else(|| cors.find_problem())
            .or_else(|| routing.find_problem()),
    })
}
