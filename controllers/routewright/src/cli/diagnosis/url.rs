//! Finds the route, Ingress or bucket that a URL leads to, and says which rules win and lose.

use routewright_tyk::objects::Key;
use serde_json::Value;

use super::{
    bucket::find_owning_bucket,
    demands::find_bypass,
    entrance::read_scheme,
    extensions::list_if_relevant,
    gateway::is_tyk_class,
    ingress::find_longest_path,
    link::Link,
    request::Request,
    rules::{Candidate, Obstacle, Ranking},
};
use crate::cli::{
    nearest::find_nearest,
    snapshot::{Fields, Gap, ObjectKind, Snapshot, kinds},
};

/// The most rules that are named besides the winner.
const MAX_LOSERS: usize = 10;

/// The object that a request leads to.
pub(super) struct Destination<'a> {
    pub(super) object: &'a Value,
    /// The findings about the rules.
    pub(super) links: Vec<Link>,
    /// The request to send; `None` to choose one that the object matches.
    pub(super) request: Option<Request>,
}

/// Why a request has no diagnosis.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoDestination {
    /// No object has the host. Holds a similar hostname.
    UnknownHost(Option<String>),
    /// The user may list none of the kinds.
    Unreadable(Gap),
}

fn list_texts(values: &[Value]) -> impl Iterator<Item = &str> {
    values.iter().filter_map(Value::as_str)
}

fn list_hostnames(object: &Value) -> impl Iterator<Item = &str> {
    let lists = [
        "spec.hostnames",
        "spec.websiteExposure.hostnames",
        "status.websiteExposure.hostnames",
    ];
    let rules = object.items("spec.rules").iter().map(|rule| rule.text("host"));
    let all = lists.into_iter().flat_map(|list| list_texts(object.items(list)));
    all.chain(rules).filter(|name| !name.is_empty())
}

/// Returns the Ingress with the closest host, and then with the longest path. Another one of its class may match equally.
fn find_ingress<'a>(ingresses: &'a [Value], request: &Request) -> Option<Destination<'a>> {
    let rank_rule = |rule: &Value| {
        let host = request.rank_host(rule.text("host")).filter(|rank| *rank > 0)?;
        let path = find_longest_path(rule, request);
        Some((host, path.map(|path| path.text("path").len())))
    };
    let ranked = ingresses.iter().filter_map(|ingress| {
        let best = ingress.items("spec.rules").iter().filter_map(rank_rule).max()?;
        Some((best, ingress))
    });
    let (best, chosen) = ranked.clone().max_by_key(|(rank, _)| *rank)?;
    let is_equal = |(rank, other): &((_, Option<_>), &Value)| {
        let class = "spec.ingressClassName";
        *rank == best
            && rank.1.is_some()
            && other.key() != chosen.key()
            && other.at(class) == chosen.at(class)
    };
    let equal = ranked.clone().find(is_equal);
    Some(Destination {
        object: chosen,
        links: Vec::from_iter(equal.map(|(_, other)| report_tie(&format!("GET {request}"), chosen, other))),
        request: Some(request.clone()),
    })
}

fn report_tie(subject: &str, chosen: &Value, other: &Value) -> Link {
    let message = format!(
        "{} and {} match equally, and their controller chooses; the links below follow the former",
        chosen.title(),
        other.title()
    );
    Link::warning(subject, "HostnameShared", message)
        .with_remedy("Give one of the two another hostname or path.")
}

/// Whether Routewright is known to serve a Gateway. Not every controller prefers the older route, as Gateway API asks.
fn is_own_gateway(snapshot: &Snapshot, key: &Key) -> bool {
    let gateway = snapshot.get(kinds::GATEWAY, key);
    let class = gateway.and_then(|one| {
        snapshot.get(
            kinds::GATEWAY_CLASS,
            &Key::cluster(one.text("spec.gatewayClassName")),
        )
    });
    class.is_ok_and(is_tyk_class)
}

/// Returns a bucket that wants the host. One that is not exposed has no hostnames yet, but its alias would begin them.
fn find_bucket<'a>(buckets: &'a [Value], request: &Request) -> Option<&'a Value> {
    let has_alias = |bucket: &&Value| {
        let alias = bucket.text_or("spec.globalAlias", bucket.text("metadata.name"));
        let rest = request.host.strip_prefix(alias);
        list_hostnames(bucket).next().is_none()
            && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let wanting = || {
        buckets
            .iter()
            .filter(|bucket| !bucket.at("spec.websiteExposure").is_null())
    };
    let named = wanting().find(|bucket| list_hostnames(bucket).any(|name| name == request.host));
    named.or_else(|| wanting().find(has_alias))
}

fn suggest_diagnosis(route: &Value) -> String {
    format!(
        "routewright why {}/{}",
        route.text("kind").to_lowercase(),
        route.key()
    )
}

/// Describes the matches for the request's path besides the winner.
fn list_losers(ranking: &Ranking<'_>, winner: Option<&Candidate<'_>>) -> Vec<Link> {
    let (mut links, mut is_ahead) = (Vec::<Link>::new(), true);
    let winning = winner.map(Candidate::title);
    for one in &ranking.candidates {
        let subject = one.title();
        is_ahead &= winner.is_none_or(|winner| !std::ptr::eq(one, winner));
        let link = match (&one.obstacle, winner) {
            (Some(Obstacle::Path), Some(_)) | (None, None) => continue,
            (Some(Obstacle::Path), None) => Link::ok(subject, "is for other paths"),
            (Some(Obstacle::Unserved(why)), Some(_)) if is_ahead => {
                Link::warning(subject, "RuleNotServed", format!("it would win, but {why}"))
                    .with_remedy("If the request is meant for this rule, ask about its route.")
                    .with_command(suggest_diagnosis(one.route))
            }
            (Some(Obstacle::Condition(why) | Obstacle::Unserved(why)), _) => {
                Link::ok(subject, format!("loses: {why}"))
            }
            (None, Some(winner)) if one.approach.gateway != winner.approach.gateway => Link::ok(
                subject,
                format!(
                    "is on Gateway {}; DNS decides between the Gateways",
                    one.approach.gateway
                ),
            ),
            (None, Some(_)) if Some(&subject) == winning.as_ref() => continue,
            (None, Some(winner)) => {
                Link::ok(subject, format!("loses: the winner {}", one.explain_loss(winner)))
            }
        };
        if links.len() > MAX_LOSERS {
            break;
        } else if !links.contains(&link) {
            links.push(link);
        }
    }
    if let Some(last) = links.get_mut(MAX_LOSERS) {
        *last = Link::ok("Further rules", "are left out");
    }
    links
}

/// Returns the route that gets the request, or else the one that comes closest.
fn choose_route<'a>(
    snapshot: &Snapshot,
    ranking: &Ranking<'a>,
    request: &Request,
) -> Option<Destination<'a>> {
    let (winner, all) = (ranking.find_winner(), &ranking.candidates);
    let unserved = all
        .iter()
        .find(|one| matches!(one.obstacle, Some(Obstacle::Unserved(_))));
    let chosen = winner.or(unserved).or(all.first())?;
    let is_call = chosen.route.text("kind") == kinds::GRPC_ROUTE.name;
    let subject = format!("{} {request}", if is_call { "POST" } else { "GET" });
    let equal = winner.and_then(|winner| ranking.find_equal(winner));
    let tie = equal
        .filter(|_| !is_own_gateway(snapshot, &chosen.approach.gateway))
        .map(|other| report_tie(&subject, chosen.route, other.route));
    let first = match (
        winner.map(|winner| ranking.find_interceptor(winner, request)),
        unserved,
    ) {
        (Some(None), _) => Link::ok(chosen.title(), format!("wins {subject}")),
        (Some(Some(other)), _) => {
            let message = format!(
                "{} matches, but Tyk gives the request to {} and answers 404",
                chosen.title(),
                other.title()
            );
            Link::broken(subject, "Intercepted", message).with_remedy("Enable the extension precedence.")
        }
        (None, Some(_)) => Link::broken(
            subject,
            "RuleNotServed",
            format!("only {} matches", chosen.title()),
        )
        .with_remedy(if chosen.is_refused() {
            "Remove the fault that the status of the route names."
        } else {
            "Attach the route to the listener of this hostname."
        })
        .into_symptom(),
        (None, None) if is_call && request.path == "/" => {
            Link::ok(subject, "names no method; add /SERVICE/METHOD to choose a rule")
        }
        (None, None) if request.is_bare() => Link::ok(subject, "matches no rule; give a URL to choose one"),
        (None, None) => Link::broken(
            subject,
            "NoMatchingRule",
            "the host has routes, but no rule matches",
        )
        .with_remedy("Correct the URL, or add a rule for it."),
    };
    let mut sent = request.clone();
    if let Some(listener) = chosen.approach.listener {
        (sent.scheme, sent.port) = (Some(read_scheme(listener)), listener.at("port").as_i64());
    }
    Some(Destination {
        object: chosen.route,
        links: tie.map_or_else(
            || [vec![first], list_losers(ranking, winner)].concat(),
            |tie| vec![tie],
        ),
        request: (winner.is_some() || is_call).then_some(sent),
    })
}

/// Explains a route that has the host, but no listener for the request.
fn report_no_listener<'a>(route: &'a Value, request: &Request) -> Destination<'a> {
    let message = format!(
        "{} has the host, but none of its listeners has this scheme and hostname",
        route.title()
    );
    let link = Link::broken(format!("GET {request}"), "NoListener", message);
    Destination {
        object: route,
        links: vec![
            link.with_remedy("Correct the scheme of the URL, or attach the route to such a listener."),
        ],
        request: None,
    }
}

/// Searches a namespace, or all if the name is empty. An object that names the host comes before a route for every host.
pub(super) fn find_destination<'a>(
    snapshot: &'a Snapshot,
    request: &Request,
    namespace: &str,
) -> Result<Destination<'a>, NoDestination> {
    let searched: [ObjectKind; 4] = [kinds::ROUTE, kinds::GRPC_ROUTE, kinds::INGRESS, kinds::BUCKET];
    let lists = searched.map(|kind| list_if_relevant(snapshot, kind, namespace));
    if lists.iter().all(Result::is_err)
        && let Some(Err(gap)) = lists.iter().find(|list| **list != Err(Gap::NotServed))
    {
        return Err(NoDestination::Unreadable(gap.clone()));
    }
    let [http, grpc, ingresses, buckets] = lists.map(Result::unwrap_or_default);
    let routes: Vec<&Value> = http.iter().chain(grpc).collect();
    let ranking = Ranking::of(snapshot, &routes, request);
    let is_named = ranking.candidates.iter().any(|one| one.approach.host_rank.0 > 0);
    let whole = |object| Destination {
        object,
        links: Vec::new(),
        request: Some(request.clone()),
    };
    let website = find_ingress(ingresses, request).or_else(|| find_bucket(buckets, request).map(whole));
    let has_host = |route: &&Value| list_hostnames(route).any(|name| request.rank_host(name).is_some());
    let found = (website.filter(|_| !is_named))
        .or_else(|| choose_route(snapshot, &ranking, request))
        .or_else(|| {
            Some(report_no_listener(
                routes.iter().copied().find(has_host)?,
                request,
            ))
        });
    let mut found = found.ok_or_else(|| {
        let known = [http, grpc, ingresses, buckets]
            .into_iter()
            .flatten()
            .flat_map(list_hostnames);
        NoDestination::UnknownHost(find_nearest(&request.host, known).map(str::to_owned))
    })?;
    let bypassed = routes.iter().filter_map(|route| find_bypass(route, found.object));
    found.links.extend(bypassed.take(MAX_LOSERS));
    found.object = find_owning_bucket(snapshot, found.object).unwrap_or(found.object);
    Ok(found)
}
