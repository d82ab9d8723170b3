//! Ranks the rules of all HTTPRoutes and GRPCRoutes for one request: in Gateway API's order, or in that of a Tyk without
//! extensions. The statuses say which routes and rules are served.

use std::cmp::Reverse;

use regex::Regex;
use routewright_tyk::{
    model::LIMITED,
    objects::{
        Key, Object,
        route::{Match, Method, Refinement},
    },
};
use serde_json::Value;

use super::{
    conditions::find_condition,
    entrance::{list_listeners, prefer},
    gateway::selects_listener,
    request::Request,
    route::{find_parent_entry, find_parent_kind},
};
use crate::cli::snapshot::{Fields, Snapshot};

/// The criteria of [`Candidate::rank`], each as the reason why the other rule wins.
const CRITERIA: [&str; 9] = [
    "has a more specific hostname",
    "has an exact path",
    "has a longer path",
    "has a more specific hostname",
    "has a regular expression",
    "names the method",
    "matches more headers",
    "matches more parameters",
    "has a more specific hostname",
];

/// Why a match does not get the request, whatever other rules there are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// The match is for other paths.
    Path,
    /// The request lacks something.
    Condition(String),
    /// The match fits, and is not served.
    Unserved(String),
}

/// The way from a listener to a route.
#[derive(Clone, Debug)]
pub(super) struct Approach<'a> {
    pub(super) gateway: Key,
    /// `None` if the Gateway cannot be read.
    pub(super) listener: Option<&'a Value>,
    /// How closely the listener and the route together, and the route alone, name the host.
    pub(super) host_rank: (usize, usize),
    /// A listener with a closer hostname, which takes the request.
    closer_listener: Option<&'a str>,
    conditions: &'a [Value],
}

/// One match of a route that has the request's host.
#[derive(Clone, Debug)]
pub(super) struct Candidate<'a> {
    pub(super) route: &'a Value,
    pub(super) approach: Approach<'a>,
    rule: usize,
    matched: Match,
    pub(super) obstacle: Option<Obstacle>,
    rank: [usize; 9],
}

/// The candidates for a request, the best first.
pub(super) struct Ranking<'a> {
    pub(super) candidates: Vec<Candidate<'a>>,
    /// Tyk runs without extensions: it compares paths as texts and before hosts, and tries no second API.
    is_plain: bool,
}

fn list_approaches<'a>(snapshot: &'a Snapshot, route: &'a Value, request: &Request) -> Vec<Approach<'a>> {
    let hostnames = route.items("spec.hostnames");
    let ranks = hostnames
        .iter()
        .filter_map(|name| request.rank_host(name.as_str()?));
    let (own_rank, mut approaches) = (ranks.max(), Vec::new());
    if own_rank.is_none() && !hostnames.is_empty() {
        return approaches;
    }
    for reference in route.items("spec.parentRefs") {
        let key = reference.target(route.text("metadata.namespace"));
        let Some(kind) = find_parent_kind(reference) else {
            continue;
        };
        let owner = snapshot.get(kind, &key).ok();
        let set = owner.filter(|owner| owner.text("kind") == "ListenerSet");
        let unknown = Approach {
            gateway: set.map_or(key.clone(), |set| set.at("spec.parentRef").target(&key.namespace)),
            listener: None,
            host_rank: (own_rank.unwrap_or(0), own_rank.unwrap_or(0)),
            closer_listener: None,
            conditions: find_parent_entry(route, reference).map_or(&[], |entry| entry.items("conditions")),
        };
        let Some(listeners) = owner.map(|owner| list_listeners(owner, request)) else {
            approaches.push(unknown);
            continue;
        };
        let is_selected = |listener: &Value| selects_listener(reference, listener);
        for (listener, rank) in listeners.iter().filter(|(listener, _)| is_selected(listener)) {
            let mut others = listeners.iter();
            let closer =
                others.find(|(other, theirs)| other.at("port") == listener.at("port") && theirs > rank);
            match closer {
                Some((other, _)) if is_selected(other) => {}
                _ => approaches.push(Approach {
                    listener: Some(listener),
                    host_rank: (own_rank.unwrap_or(0).max(*rank), own_rank.unwrap_or(*rank)),
                    closer_listener: closer.map(|(other, _)| other.text("name")),
                    ..unknown.clone()
                }),
            }
        }
    }
    approaches
}

fn matches_whole(pattern: &str, text: &str) -> bool {
    Regex::new(&format!("^(?:{pattern})$")).is_ok_and(|regex| regex.is_match(text))
}

/// Compares a match with the request.
fn find_mismatch(matched: &Match, refinement: &Refinement, request: &Request) -> Option<Obstacle> {
    let has_path = match &refinement.regex {
        Some(regex) => matches_whole(regex, &request.path),
        None if refinement.is_exact => request.path == matched.path,
        None => request.lies_under(&matched.path),
    };
    if !has_path {
        return Some(Obstacle::Path);
    }
    let method = matched.method.filter(|method| *method != Method::Get);
    let method = method.map(|method| format!("the method {}", method.as_str().to_uppercase()));
    let header = refinement
        .headers
        .first()
        .map(|one| format!("the header {}", one.name));
    let parameter = refinement.query.iter().find(|wanted| {
        let given = request.query.iter().find(|(name, _)| *name == wanted.name);
        !given.is_some_and(|(_, value)| match wanted.is_regex {
            true => matches_whole(&wanted.value, value),
            false => *value == wanted.value,
        })
    });
    let parameter = parameter.map(|one| format!("a value of the parameter {}", one.name));
    let lacking = method.or(header).or(parameter)?;
    Some(Obstacle::Condition(format!("it needs {lacking}")))
}

impl Approach<'_> {
    fn read_message(&self, type_: &str) -> &str {
        find_condition(self.conditions, type_).map_or("", |condition| condition.text("message"))
    }

    /// Returns why the status says that a rule is not served.
    fn find_refusal(&self, rule: usize) -> Option<String> {
        let accepted = find_condition(self.conditions, "Accepted");
        if accepted.is_none_or(|accepted| accepted.text("status") != "True") {
            let reason = accepted.map_or("no status", |accepted| accepted.text("reason"));
            return Some(format!("the route is not accepted ({reason})"));
        }
        let parts = self.read_message("PartiallyInvalid").split("Dropped Rule ");
        let mut own = parts.filter(|part| part.starts_with(&format!("{rule}: ")));
        // A rule that has lost one path to another route may have others.
        own.any(|part| !part.contains("is served by HTTPRoute"))
            .then(|| "the rule is dropped".to_owned())
    }
}

impl<'a> Candidate<'a> {
    /// Whether the route's status says that the rule is not served.
    pub(super) fn is_refused(&self) -> bool {
        self.approach.find_refusal(self.rule).is_some()
    }

    fn new(
        (route, approach): &(&'a Value, Approach<'a>),
        (rule, matched): (usize, &Match),
        request: &Request,
        is_plain: bool,
    ) -> Self {
        let refinement = matched.refinement.as_deref().cloned().unwrap_or_default();
        let isolated = approach.closer_listener.filter(|_| !is_plain);
        let isolated = isolated.map(|name| format!("listener {name} has a more specific hostname"));
        let refusal = approach.find_refusal(rule).or(isolated);
        let (host, own_host) = approach.host_rank;
        Self {
            route,
            approach: approach.clone(),
            rule,
            matched: matched.clone(),
            obstacle: find_mismatch(matched, &refinement, request).or(refusal.map(Obstacle::Unserved)),
            rank: [
                if is_plain { host.min(1) } else { host },
                usize::from(refinement.is_exact),
                matched.path.len(),
                host,
                usize::from(refinement.regex.is_some()),
                usize::from(matched.method.is_some()),
                refinement.headers.len(),
                refinement.query.len(),
                own_host,
            ],
        }
    }

    /// Returns the route, the rule and the path. Values of headers and parameters may be secret.
    pub(super) fn title(&self) -> String {
        let path = match self.matched.refinement.as_deref() {
            Some(Refinement {
                regex: Some(regex), ..
            }) => format!("RegularExpression {regex}"),
            Some(Refinement { is_exact: true, .. }) => format!("Exact {}", self.matched.path),
            _ => format!("PathPrefix {}", self.matched.path),
        };
        format!("Rule {} of {} ({path})", self.rule, self.route.title())
    }

    /// Explains why this match, which fits the request, comes after `winner`.
    pub(super) fn explain_loss(&self, winner: &Self) -> &'static str {
        let mut pairs = self.rank.iter().zip(&winner.rank).zip(CRITERIA);
        match pairs.find(|((own, theirs), _)| own != theirs) {
            Some((_, criterion)) => criterion,
            None if self.route.key() == winner.route.key() => "comes first in the route",
            None => "is in the older route, or in the first by name",
        }
    }
}

impl<'a> Ranking<'a> {
    pub(super) fn of(snapshot: &'a Snapshot, routes: &[&'a Value], request: &Request) -> Self {
        let ways = routes.iter().flat_map(|&route| {
            let approaches = list_approaches(snapshot, route, request);
            approaches.into_iter().map(move |approach| (route, approach))
        });
        let mut ways: Vec<_> = ways.collect();
        let field = |approach: &Approach<'a>, name| approach.listener.map(|listener| listener.at(name));
        prefer(&mut ways, |(_, way)| {
            request.port.is_some() && field(way, "port").and_then(Value::as_i64) == request.port
        });
        prefer(&mut ways, |(_, way)| {
            field(way, "protocol").is_some_and(|protocol| protocol == "HTTPS")
        });
        // Without extensions, each prefix but `/` reports a limit. Among routes for `/` alone, both orders agree.
        let is_limited =
            |(_, way): &(&Value, Approach<'_>)| way.read_message(LIMITED).contains("SegmentPrefix:");
        let is_plain = ways.iter().any(is_limited);
        let mut candidates = Vec::new();
        for way in &ways {
            let Ok(Some(Object::HttpRoute(decoded))) = Object::decode(way.0) else {
                continue;
            };
            for (index, rule) in decoded.rules.iter().enumerate() {
                let build = |matched| Candidate::new(way, (index, matched), request, is_plain);
                candidates.extend(rule.matches.iter().map(build));
            }
        }
        candidates.sort_by_cached_key(|one| {
            let created = one.route.text("metadata.creationTimestamp");
            (Reverse(one.rank), created, one.route.key(), one.rule)
        });
        Self { candidates, is_plain }
    }

    /// Returns the best match that fits and is served.
    pub(super) fn find_winner(&self) -> Option<&Candidate<'a>> {
        self.candidates.iter().find(|one| one.obstacle.is_none())
    }

    /// Returns a match of another route on the winner's Gateway that loses only by its age or name.
    pub(super) fn find_equal(&self, winner: &Candidate<'_>) -> Option<&Candidate<'a>> {
        self.candidates.iter().find(|one| {
            one.obstacle.is_none()
                && (one.rank, &one.approach.gateway) == (winner.rank, &winner.approach.gateway)
                && one.route.key() != winner.route.key()
        })
    }

    /// Returns the match whose API takes the request from `winner` in a Tyk without extensions, and answers 404.
    pub(super) fn find_interceptor(
        &self,
        winner: &Candidate<'_>,
        request: &Request,
    ) -> Option<&Candidate<'a>> {
        let intercepts = |one: &&Candidate<'a>| {
            one.rank[..4] > winner.rank[..4]
                && one.approach.gateway == winner.approach.gateway
                && one.approach.find_refusal(one.rule).is_none()
                && request.path.starts_with(&one.matched.path)
        };
        self.candidates.iter().find(intercepts).filter(|_| self.is_plain)
    }
}
