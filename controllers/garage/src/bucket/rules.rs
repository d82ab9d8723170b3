//! Picks the steps for the lifecycle and CORS rules of a bucket. Pure; `rule_values` validates the spec.
//!
//! Garage stores no owner of a rule. The object therefore records a kind of rules before the first write, and keeps the
//! record until the spec has dropped that kind and Garage has none of it. Rules of other kinds belong to S3 clients.

use kube::ResourceExt as _;
use routewright_crds::{GarageBucket, GarageBucketSpec, rules::LifecycleRuleStatus};

use super::rule_values::{CORS_FIELD, LIFECYCLE_FIELD, RuleList, read_cors, read_lifecycle};
use crate::admin::{BucketInfo, BucketUpdate, CorsRule, LifecycleRule};

/// Annotation that lists the managed kinds of rules: `lifecycle`, `cors`, or both with a comma between them.
pub const RULES_ANNOTATION: &str = "routewright.dev/bucket-rules";

/// The rules in a spec.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WantedRules {
    lifecycle: RuleList<LifecycleRule>,
    cors: RuleList<CorsRule>,
}

impl WantedRules {
    /// Reads and validates `spec.lifecycle` and `spec.cors`.
    #[must_use]
    pub fn of(spec: &GarageBucketSpec) -> Self {
        Self {
            lifecycle: read_lifecycle(spec.lifecycle.as_ref()),
            cors: read_cors(spec.cors.as_ref()),
        }
    }
}

/// The value of [`RULES_ANNOTATION`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RuleKinds {
    lifecycle: bool,
    cors: bool,
}

impl RuleKinds {
    /// Returns `None` if no kind is managed.
    pub(super) fn to_annotation(self) -> Option<&'static str> {
        match (self.lifecycle, self.cors) {
            (true, true) => Some("lifecycle,cors"),
            (true, false) => Some("lifecycle"),
            (false, true) => Some("cors"),
            (false, false) => None,
        }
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
    fn is_named(&self) -> bool {
        matches!(self.wanted, RuleList::Named(_))
    }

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
    let managed = RuleKinds {
        lifecycle: lifecycle.is_named() || (annotated.lifecycle && !lifecycle.is_released()),
        cors: cors.is_named() || (annotated.cors && !cors.is_released()),
    };
    if managed != annotated {
        return RuleStep::Persist(managed);
    }
    let update = BucketUpdate {
        lifecycle_rules: lifecycle.compute_update(),
        cors_rules: cors.compute_update(),
        ..BucketUpdate::default()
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
        problem: problem.or_else(|| cors.find_problem()),
    })
}
