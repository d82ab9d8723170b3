//! Resolves the filters that the rules of a route name, and judges a filter by itself.

use std::{fmt, sync::Arc};

use reconcile_kit::Condition;

use crate::{
    access::claims::find_strangers,
    model::{
        common::messages,
        engine::{facts::Fault, view::View},
    },
    objects::{AuthenticationFilter, HttpRoute, Key, LimitFilter, Problem, limit_filter::RuleLimits},
    phrases::{FILTER_INVALID, FILTER_MISSING},
    verdict::Notice,
};

const NOT_FOUND: &str = "FilterNotFound";
const INVALID: &str = "InvalidFilter";

fn describe_problems(problems: &[Problem]) -> Option<String> {
    (!problems.is_empty()).then(|| messages::list(problems.iter().map(ToString::to_string)))
}

fn judge(problems: &[Problem], warning: Option<Notice>) -> Condition {
    if let Some(problems) = describe_problems(problems) {
        let message = format!("{problems}; until then, the rules that name this filter answer 500");
        return Condition::new("Accepted", false, INVALID, message);
    }
    let usable = "the rules of routes in this namespace can name the filter".to_owned();
    let message = messages::list([usable].into_iter().chain(warning.map(|one| one.message)));
    Condition::new("Accepted", true, "Accepted", message)
}

/// Returns the condition Accepted of an AuthenticationFilter.
pub fn judge_filter(filter: &AuthenticationFilter) -> Condition {
    judge(&filter.problems, warn_of_filter(filter))
}

/// Returns the condition Accepted of a LimitFilter.
pub fn judge_limit_filter(filter: &LimitFilter) -> Condition {
    judge(&filter.problems, None)
}

/// Returns the warning for a valid filter that admits more clients than it seems to.
pub fn warn_of_filter(filter: &AuthenticationFilter) -> Option<Notice> {
    let jwt = filter.spec.jwt.as_ref().filter(|_| filter.problems.is_empty())?;
    Some(Notice::warning("AdmitsStrangers", find_strangers(jwt)?))
}

/// Repeats that warning for a route, about the first such filter of its rules.
pub(in crate::model) fn warn_of_strangers(view: &View<'_>, route: &HttpRoute) -> Option<Notice> {
    route.rules.iter().find_map(|rule| {
        let filter = resolve(view, &route.meta.key, rule.filters.authentication.as_ref()?).ok()?;
        let mut notice = warn_of_filter(filter)?;
        notice.message = format!("AuthenticationFilter {}: {}", filter.meta.key, notice.message);
        Some(notice)
    })
}

/// Returns a valid filter of a route's namespace.
pub(in crate::model) fn resolve<'a>(
    view: &View<'a>,
    route: &Key,
    name: &str,
) -> Result<&'a AuthenticationFilter, Fault> {
    let key = Key::new(&route.namespace, name);
    let title = format_args!("AuthenticationFilter {key}");
    check_usable(view, title, view.filter(&key), |filter| &filter.problems)
}

/// Returns the limits of a valid LimitFilter of a route's namespace.
pub(super) fn resolve_limits<'a>(
    view: &View<'a>,
    route: &Key,
    name: &str,
) -> Result<&'a Arc<RuleLimits>, Fault> {
    let key = Key::new(&route.namespace, name);
    let title = format_args!("LimitFilter {key}");
    Ok(&check_usable(view, title, view.limit_filter(&key), |filter| &filter.problems)?.limits)
}

fn check_usable<'a, F>(
    view: &View<'_>,
    title: fmt::Arguments<'_>,
    found: Option<&'a F>,
    list_problems: fn(&F) -> &[Problem],
) -> Result<&'a F, Fault> {
    if !view.settings.has_policies {
        let why =
            "cannot be read, because the kind is off in this operator; set tyk.policies.enabled of its chart";
        return Err((NOT_FOUND, format!("{title} {why}")));
    }
    let filter = found.ok_or_else(|| {
        (
            NOT_FOUND,
            format!("{title} {FILTER_MISSING}, or correct the name"),
        )
    })?;
    match describe_problems(list_problems(filter)) {
        Some(problems) => Err((INVALID, format!("{title} {FILTER_INVALID}: {problems}"))),
        None => Ok(filter),
    }
}

/// Returns `ResolvedRefs=False` if a rule names a filter that is missing or invalid.
pub(in crate::model) fn report_unresolved(view: &View<'_>, route: &HttpRoute) -> Option<Condition> {
    let (key, mut faults) = (&route.meta.key, Vec::<Fault>::new());
    for (index, rule) in route.rules.iter().enumerate() {
        let found = [
            (rule.filters.authentication.as_ref()).and_then(|name| resolve(view, key, name).err()),
            (rule.filters.limit.as_ref()).and_then(|name| resolve_limits(view, key, name).err()),
        ];
        for (reason, why) in found.into_iter().flatten() {
            faults.push((reason, format!("spec.rules[{index}].filters: {why}")));
        }
    }
    let (reason, _) = *faults.first()?;
    let message = messages::list(faults.into_iter().map(|(_, message)| message));
    Some(Condition::new("ResolvedRefs", false, reason, message))
}
