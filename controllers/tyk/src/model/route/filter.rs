//! Resolves the AuthenticationFilters that the rules of a route name, and judges a filter by itself.

use reconcile_kit::Condition;

use crate::{
    access::claims::find_strangers,
    model::{
        common::messages,
        engine::{facts::Fault, view::View},
    },
    objects::{AuthenticationFilter, HttpRoute, Key},
    verdict::Notice,
};

const NOT_FOUND: &str = "FilterNotFound";
const INVALID: &str = "InvalidFilter";

fn describe_problems(filter: &AuthenticationFilter) -> Option<String> {
    let problems = filter.problems.iter().map(ToString::to_string);
    (!filter.problems.is_empty()).then(|| messages::list(problems))
}

/// Returns the condition Accepted of a filter.
pub fn judge_filter(filter: &AuthenticationFilter) -> Condition {
    match describe_problems(filter) {
        Some(problems) => {
            let message = format!("{problems}; until then, the rules that name this filter answer 500");
            Condition::new("Accepted", false, INVALID, message)
        }
        None => {
            let usable = "the rules of routes in this namespace can name the filter".to_owned();
            let message = messages::list(
                [usable]
                    .into_iter()
                    .chain(warn_of_filter(filter).map(|one| one.message)),
            );
            Condition::new("Accepted", true, "Accepted", message)
        }
    }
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
    if !view.settings.has_policies {
        let why =
            "cannot be read, because the kind is off in this operator; set tyk.policies.enabled of its chart";
        return Err((NOT_FOUND, format!("AuthenticationFilter {key} {why}")));
    }
    let Some(filter) = view.filter(&key) else {
        return Err((
            NOT_FOUND,
            format!("AuthenticationFilter {key} does not exist; create it, or correct the name"),
        ));
    };
    match describe_problems(filter) {
        Some(problems) => Err((
            INVALID,
            format!("AuthenticationFilter {key} is not valid: {problems}"),
        )),
        None => Ok(filter),
    }
}

/// Returns `ResolvedRefs=False` if a rule names a filter that is missing or invalid.
pub(in crate::model) fn report_unresolved(view: &View<'_>, route: &HttpRoute) -> Option<Condition> {
    let rules = route.rules.iter().enumerate();
    let faults: Vec<Fault> = rules
        .filter_map(|(index, rule)| {
            let (reason, why) =
                resolve(view, &route.meta.key, rule.filters.authentication.as_ref()?).err()?;
            Some((reason, format!("spec.rules[{index}].filters: {why}")))
        })
        .collect();
    let (reason, _) = *faults.first()?;
    let message = messages::list(faults.into_iter().map(|(_, message)| message));
    Some(Condition::new("ResolvedRefs", false, reason, message))
}
