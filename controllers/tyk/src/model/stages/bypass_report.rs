//! Words the bypasses of a protected route for its status, and the closures of an open one. `precedence::bypasses` finds them.

use std::collections::{BTreeMap, BTreeSet};

use reconcile_kit::Condition;

use crate::{
    access::demands::{AUTHENTICATION, BYPASSED, LIMIT_FILTER, RuleDemand, add_bypasses, format_demands},
    installation::markers::{REQUIRE_AUTHENTICATION, SHARE_WITH},
    model::{
        common::messages,
        precedence::{
            bypasses::{Bypass, BypassCause, Closure},
            presences::Safeguard,
            sample_requests::SampleRequest,
        },
        route::{closed_rules::DroppedRule, limits::OPEN_ON_PURPOSE},
    },
    objects::{HttpRoute, Key},
    phrases::{FOREIGN_RULE, MEANT_TO_BE_OPEN},
    verdict::{Notice, ParentVerdict, RouteVerdict},
};

/// Makes the condition Authentication or LimitFilter False for each parent with a bypass, and adds a warning.
pub(super) fn report_bypasses(verdict: &mut RouteVerdict, route: &HttpRoute, bypasses: &[Bypass]) {
    for safeguard in [Safeguard::Credential, Safeguard::Limits] {
        report_safeguard(verdict, route, safeguard, bypasses);
    }
}

fn report_safeguard(
    verdict: &mut RouteVerdict,
    route: &HttpRoute,
    safeguard: Safeguard,
    bypasses: &[Bypass],
) {
    let mut first = None;
    for (position, parent) in verdict.parents.iter_mut().enumerate() {
        let own = bypasses
            .iter()
            .filter(|one| one.safeguard == safeguard && one.parents.contains(&position));
        let rules: BTreeSet<usize> = own.clone().map(|one| one.rule).collect();
        let type_ = match safeguard {
            Safeguard::Credential => {
                add_missing_demands(parent, route, &rules);
                AUTHENTICATION
            }
            Safeguard::Limits => LIMIT_FILTER,
        };
        let mut conditions = parent.conditions.iter_mut();
        if let Some(condition) = conditions.find(|one| one.type_ == type_ && !rules.is_empty()) {
            let are_all_open = own.clone().all(|one| !one.is_stranger);
            let sentences: Vec<String> = own.map(|one| describe_bypass(one, &route.meta.key)).collect();
            first = first.or_else(|| sentences.first().cloned());
            *condition = add_bypasses(condition, &rules, &messages::list(sentences), are_all_open);
        }
    }
    if let Some(message) = first {
        let notice = Notice::warning(BYPASSED, messages::cut(message, 900));
        verdict.notices = [&*verdict.notices, &[notice]].concat().into();
    }
}

/// A parent whose protected rules are all dropped has no condition about them, until one of them is `bypassed`.
fn add_missing_demands(parent: &mut ParentVerdict, route: &HttpRoute, bypassed: &BTreeSet<usize>) {
    let is_served = (parent.conditions.first()).is_some_and(|accepted| accepted.reason == "Accepted");
    if bypassed.is_empty() || !is_served || parent.conditions.iter().any(|one| one.type_ == AUTHENTICATION) {
        return;
    }
    let demands = (0..route.rules.len()).map(|rule| {
        if bypassed.contains(&rule) {
            RuleDemand::Dropped
        } else {
            RuleDemand::NOTHING
        }
    });
    let message = format_demands(demands.map(|demand| demand.to_string()));
    parent
        .conditions
        .push(Condition::new(AUTHENTICATION, false, BYPASSED, message));
}

fn describe_bypass(bypass: &Bypass, route: &Key) -> String {
    let is_own = bypass.open_route.namespace == route.namespace;
    let quality = if bypass.is_stranger {
        FOREIGN_RULE
    } else {
        "open rule"
    };
    let open = format!(
        "{quality} {} of {}",
        bypass.open_rule,
        bypass.open_route.route_title()
    );
    let fact = match &bypass.request {
        Some(request) => format!(
            "{} matches rule {}, but the {open} gets it",
            messages::cut(describe_request(bypass, request, is_own), 250),
            bypass.rule
        ),
        None => format!(
            "the {open} may get requests of rule {}, and their regular expressions are too complex to tell",
            bypass.rule
        ),
    };
    let own_step = match bypass.cause {
        BypassCause::OtherListener => "serve this route on that listener too, or ",
        BypassCause::OtherHost => "name that host in this route too, or ",
        BypassCause::EarlierMatch => "",
    };
    if bypass.is_stranger {
        return format!(
            "{fact} ({own_step}have that rule removed; if its namespace may see your clients' credentials, add {} to this \
             route's annotation {SHARE_WITH})",
            bypass.open_route.namespace
        );
    }
    let step = if is_own { "give" } else { "ask its owner to give" };
    let filter = match bypass.safeguard {
        Safeguard::Credential => {
            &format!("an AuthenticationFilter, with anonymous if it is {MEANT_TO_BE_OPEN}")
        }
        Safeguard::Limits => OPEN_ON_PURPOSE,
    };
    format!("{fact} ({own_step}{step} that rule {filter})")
}

/// The values that another namespace's rule matches may be its secrets, so only `is_own` shows values.
fn describe_request(bypass: &Bypass, request: &SampleRequest, is_own: bool) -> String {
    let host = bypass.host.as_deref().unwrap_or("*.example").replace('*', "any");
    let mut url = match bypass.entrance {
        (false, 80) => format!("http://{host}"),
        (true, 443) => format!("https://{host}"),
        (false, port) => format!("http://{host}:{port}"),
        (true, port) => format!("https://{host}:{port}"),
    };
    url.push_str(&request.path);
    for (index, (name, value)) in request.query.iter().enumerate() {
        url.extend([
            if index == 0 { "?" } else { "&" },
            name,
            "=",
            if is_own { value } else { "…" },
        ]);
    }
    let mut text = format!("{} {url}", request.method.as_str().to_uppercase());
    for (name, value) in &request.headers {
        text.extend([" with ", name, ": ", if is_own { value } else { "…" }]);
    }
    text
}

/// Lists each rule that has closures, with the reason.
pub(super) fn describe_closures(closures: &[&Closure], is_ranked: bool) -> Vec<DroppedRule> {
    let mut rules: BTreeMap<usize, &Closure> = BTreeMap::new();
    for closure in closures {
        rules.entry(closure.open.position.0).or_insert(closure);
    }
    let scope = if is_ranked {
        "those requests"
    } else {
        "all requests for the rule's path"
    };
    let reasons = rules.into_iter().map(|(rule, closure)| {
        let why = format!(
            "spec.rules[{rule}]: the rule is open, and would get requests that {} protects with the annotation \
             {REQUIRE_AUTHENTICATION} or a login, on {}, path {}; {scope} answer 500 until you give it an AuthenticationFilter, with \
             anonymous if it is {MEANT_TO_BE_OPEN}",
            closure.protected_route.route_title(),
            messages::host(closure.host.as_deref().or(closure.open.host.as_deref())),
            closure.protected_path,
        );
        DroppedRule::new(rule, why)
    });
    reasons.collect()
}
