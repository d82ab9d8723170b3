//! Judges the meaning of documents with extensions. For each probe request, a reference matcher reads from the cluster's
//! objects which rule must get the request, and the interpreter must find the same in the documents.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use super::{
    super::{
        Judgement, hosts,
        snapshot::{World, at, text, texts},
    },
    Installation, Tri, backends,
    claims::{Claims, Outcome, Place, held},
    definitions,
    documents::is_of,
    interpreter::{Answer, Api, Interpreter, SLICES, Trace},
    matches::{Match, Patterns, Request, Traits},
    platform::Platform,
    routes::{Apis, Parent, Route},
};

/// A match of a route on one host and port, or a guard.
struct Candidate<'a> {
    route: &'a Route<'a>,
    port: Option<i64>,
    host: Option<&'a str>,
    /// `None` for a guard, which takes every request that no match of its host takes.
    matched: Option<&'a Match>,
    /// No request that it takes goes on to a later candidate.
    is_sure: bool,
    /// `None` if the leaf may be missing, or may stay as last written.
    answer: Option<Answer>,
    has_authentication: bool,
}

/// The Gateways whose APIs one Tyk gateway loads.
struct Plane<'a> {
    world: &'a World<'a>,
    installation: &'a Installation<'a>,
    platform: &'a Platform<'a>,
    routes: &'a [Route<'a>],
    claims: &'a Claims,
    gateways: Vec<usize>,
}

/// Judges every data plane of an installation.
pub(super) fn judge(
    world: &World<'_>,
    installation: &Installation<'_>,
    platform: &Platform<'_>,
    routes: &[Route<'_>],
    claims: &Claims,
    judgement: &mut Judgement,
) {
    let held = held(world, installation);
    let apis: Vec<Api<'_>> = held
        .iter()
        .filter(|held| held.owner.is_some())
        .map(Api::read)
        .collect();
    let count = platform.gateways.len();
    let list_sharing = |one: usize| {
        (0..count)
            .filter(|other| platform.share(one, *other))
            .collect::<Vec<_>>()
    };
    for gateways in (0..count)
        .map(list_sharing)
        .filter(|all| !all.is_empty())
        .collect::<BTreeSet<_>>()
    {
        if gateways.iter().any(|one| list_sharing(*one) != gateways) {
            judgement.skip("tyk: data planes that overlap in part");
            continue;
        }
        let plane = Plane {
            world,
            installation,
            platform,
            routes,
            claims,
            gateways,
        };
        let loaded: Vec<&Api<'_>> = apis.iter().filter(|api| plane.loads(api)).collect();
        let candidates = plane.list_candidates();
        plane.judge_references(&loaded, &candidates, judgement);
        plane.judge_requests(&loaded, &candidates, judgement);
    }
}

impl<'a> Plane<'a> {
    fn loads(&self, api: &Api<'_>) -> bool {
        let tags = texts(api.settings, "/server/gatewayTags/tags");
        self.gateways
            .iter()
            .map(|index| &self.platform.gateways[*index])
            .any(|gateway| {
                let is_tagged = tags.is_empty()
                    || gateway.tags.is_empty()
                    || tags.iter().any(|tag| gateway.tags.contains(tag));
                gateway.connection.as_ref().is_some_and(|connection| {
                    let is_in_org = text(api.settings, "/info/orgId") == connection.org.as_deref();
                    connection.url == api.held.url && (connection.is_open_source || (is_tagged && is_in_org))
                })
            })
    }

    /// Whether the oracle cannot tell what a document should hold. A kept API also stays in a Tyk that its Gateway has left.
    fn is_unknown(&self, api: &Api<'_>) -> bool {
        let has_left =
            |parent: &Parent<'_>| parent.apis == Apis::Stay && !self.gateways.contains(&parent.gateway);
        let route = self.routes.iter().find(|route| is_of(api.held, route));
        route.is_none_or(|route| route.is_unknown(self.platform) || route.parents.iter().any(has_left))
    }

    /// Lists the matches and guards in the order of Gateway API: host, path, conditions, age and name, position in the route.
    fn list_candidates(&self) -> Vec<Candidate<'a>> {
        let mut all = Vec::new();
        for (index, route) in self.routes.iter().enumerate() {
            for parent in route
                .parents
                .iter()
                .filter(|parent| self.gateways.contains(&parent.gateway))
            {
                self.add_matches(&mut all, index, parent);
                // Lenient: a parent that shares its data plane may be accepted if its route loses a claim.
                let may_serve = parent.accepted == ["DataPlaneShared"] && self.claims.loses(index);
                let guards = route.list_guards(parent).into_iter();
                for (one, host) in guards.filter(|_| parent.apis != Apis::Removed || may_serve) {
                    let is_sure =
                        parent.apis == Apis::Written && parent.open.is_none() && one.valid == Tri::Yes;
                    all.push(Candidate {
                        route,
                        port: one.port,
                        host: Some(host),
                        matched: None,
                        is_sure,
                        answer: is_sure.then_some(Answer::Status(404)),
                        has_authentication: false,
                    });
                }
            }
        }
        all.sort_by_key(|one| {
            let host = one.host.map(|host| (!host.starts_with('*'), host.len()));
            (
                Reverse((host, one.matched.map(Match::precedence))),
                one.route.rank(one.host),
            )
        });
        all
    }

    fn add_matches(&self, all: &mut Vec<Candidate<'a>>, index: usize, parent: &'a Parent<'a>) {
        let (route, gateway) = (&self.routes[index], self.platform.gateways[parent.gateway].object);
        // A route without a served rule only answers 500.
        let has_authentication = !route.rules.kept.is_empty()
            && definitions::has_authentication(self.world, route.object, gateway);
        for rule in route.list_rules(parent).filter(|_| parent.apis != Apis::Removed) {
            let (shares, sure) = backends::shares(self.world, self.installation, route.object, rule.backends);
            let answer = match rule.redirect {
                Some(status) => Answer::Status(status),
                None => Answer::Backends(shares, rule.list_request_headers()),
            };
            for one in parent.yields.iter().filter(|one| one.valid != Tri::No) {
                for matched in &rule.matches {
                    let place = Place {
                        gateway: parent.gateway,
                        port: one.port,
                        host: one.host.clone(),
                        path: matched.key(),
                    };
                    let is_sure = match self.claims.outcome(index, &place) {
                        None | Some(Outcome::Lost(_)) => continue,
                        Some(outcome) => *outcome == Outcome::Served,
                    };
                    all.push(Candidate {
                        route,
                        port: one.port,
                        host: one.host.as_deref(),
                        matched: Some(matched),
                        is_sure,
                        answer: (is_sure && sure == Tri::Yes && parent.apis == Apis::Written)
                            .then(|| answer.clone()),
                        has_authentication,
                    });
                }
            }
        }
    }

    /// All copies of a selector agree, and a document leads only to APIs that exist. A kept route may lack its leaves.
    fn judge_references(&self, loaded: &[&Api<'_>], candidates: &[Candidate<'_>], judgement: &mut Judgement) {
        let may_lack = |route: &Route<'_>| route.is_kept() || route.is_unknown(self.platform);
        let is_complete = !candidates.iter().any(|one| may_lack(one.route))
            && !loaded.iter().any(|api| self.is_unknown(api));
        let find = |id: &str| loaded.iter().find(|api| api.id == id);
        let mut selectors = BTreeMap::new();
        for api in loaded.iter().filter(|api| !self.is_unknown(api)) {
            let next = api.url().strip_prefix("tyk://");
            let targets = api.list_versions().into_values().chain(next.map(str::to_owned));
            for id in targets.filter(|_| is_complete) {
                judgement.check(
                    "tyk.chain.reference",
                    api.id,
                    find(&id).is_some(),
                    format!("the API {id}"),
                    "none",
                );
            }
            let operations = at(api.settings, "/middleware/operations");
            if !text(operations, "/get/urlRewrite/rewriteTo").is_some_and(|target| target.starts_with("/rw-"))
            {
                continue;
            }
            // The names of the versions begin with a mark that depends on the context.
            let dispatcher = next.and_then(find);
            let mark = dispatcher.and_then(|one| text(one.settings, "/info/versioning/name"));
            let content = (
                operations.to_string().replace(mark.unwrap_or("rw-"), ""),
                dispatcher.map(|one| one.list_versions().into_values().collect::<Vec<_>>()),
            );
            match selectors.get(&api.position()) {
                None => _ = selectors.insert(api.position(), (api.id, content)),
                Some((first, expected)) => {
                    let shown = format!("the decisions of {first}: {:?}", expected.1);
                    judgement.check(
                        "tyk.chain.copies",
                        api.id,
                        *expected == content,
                        shown,
                        format!("{:?}", content.1),
                    );
                }
            }
        }
    }

    fn judge_requests(&self, loaded: &[&Api<'_>], candidates: &[Candidate<'_>], judgement: &mut Judgement) {
        let mut interpreter = Interpreter {
            apis: loaded,
            patterns: Patterns::default(),
        };
        let has_unknown = self.routes.iter().any(|route| route.is_unknown(self.platform));
        for request in list_probes(candidates) {
            let allowed = match_request(candidates, &request, &mut interpreter.patterns);
            for trace in interpreter.send(&request) {
                if trace.apis.iter().any(|api| self.is_unknown(api)) || (trace.is_dangling && has_unknown) {
                    judgement.skip("tyk: a request that meets a route that the oracle does not know");
                } else if !judge_trace(&request, &allowed, &trace, judgement) {
                    // One wrong document fails hundreds of probes.
                    return;
                }
            }
        }
    }
}

/// The reference matcher: returns the first candidate that surely takes a request, after those that may take it.
fn match_request<'c>(
    candidates: &'c [Candidate<'c>],
    request: &Request,
    patterns: &mut Patterns,
) -> Vec<&'c Candidate<'c>> {
    let mut allowed = Vec::new();
    for one in candidates.iter().filter(|one| one.port == request.port) {
        if hosts::covers(one.host, &request.host)
            && one.matched.is_none_or(|matched| matched.takes(request, patterns))
        {
            allowed.push(one);
            if one.is_sure {
                break;
            }
        }
    }
    allowed
}

/// Compares the way of a request with the candidates that may take it. Returns whether they agree.
fn judge_trace(
    request: &Request,
    allowed: &[&Candidate<'_>],
    trace: &Trace<'_>,
    judgement: &mut Judgement,
) -> bool {
    let is_owner = |one: &Candidate<'_>| trace.apis.last().is_some_and(|api| is_of(api.held, one.route));
    let is_open = allowed.iter().any(|one| one.answer.is_none());
    let taker = allowed.iter().find(|one| {
        is_owner(one)
            && one
                .answer
                .as_ref()
                .is_none_or(|answer| is_same(answer, &trace.answer))
    });
    let fits = match trace.answer {
        // Lenient: a selector or forwarder leads to the leaf of a kept route even if Tyk lacks that leaf.
        Answer::Status(404) => is_open || allowed.iter().all(|one| one.matched.is_none()),
        _ => taker.is_some(),
    };
    let (mut shown, mut expected, mut found) = Default::default();
    let guarded = taker.filter(|one| matches!(one.answer, Some(Answer::Backends(..))));
    let is_closed = guarded.is_none_or(|one| one.has_authentication == trace.is_authenticated);
    if !fits || !is_closed {
        let describe = |one: &&Candidate<'_>| {
            format!(
                "{}: {:?}, authentication {}",
                one.route.object, one.answer, one.has_authentication
            )
        };
        let way: Vec<_> = trace
            .apis
            .iter()
            .map(|api| (api.id, api.held.owner.as_ref().map(|owner| &owner.name)))
            .collect();
        shown = format!("{request:?}");
        expected = format!("{:?}", allowed.iter().map(describe).collect::<Vec<_>>());
        found = format!(
            "{:?}, authentication {}, through {way:?}",
            trace.answer, trace.is_authenticated
        );
    }
    let rule = if is_open {
        "tyk.request.open"
    } else {
        "tyk.request"
    };
    judgement.check(rule, &shown, fits, &expected, &found);
    if guarded.is_some_and(|one| one.has_authentication || trace.is_authenticated) {
        judgement.check("tyk.request.authentication", shown, is_closed, expected, found);
    }
    fits && is_closed
}

/// Whether two answers are equal, with shares that differ by less than one slice.
fn is_same(expected: &Answer, found: &Answer) -> bool {
    let (Answer::Backends(shares, headers), Answer::Backends(other, others)) = (expected, found) else {
        return expected == found;
    };
    let is_near = |(one, other): (&f64, &f64)| (one - other).abs() < 1.0 / f64::from(SLICES);
    headers == others && shares.keys().eq(other.keys()) && shares.values().zip(other.values()).all(is_near)
}

/// Lists the probes: each port with each host, with paths at and around each match, with the traits of each match.
fn list_probes(candidates: &[Candidate<'_>]) -> Vec<Request> {
    let ports: BTreeSet<Option<i64>> = candidates.iter().map(|one| one.port).chain([None]).collect();
    let names = candidates.iter().filter_map(|one| one.host).chain(["other.test"]);
    let names: BTreeSet<String> = names.map(|host| host.replace('*', "z")).collect();
    let matches = || candidates.iter().filter_map(|one| one.matched);
    let folders = matches().map(|one| one.path.trim_end_matches('/')).chain([""]);
    let paths = folders.flat_map(|path| ["", "/", "/y", "z"].map(|rest| format!("{path}{rest}")));
    let paths: BTreeSet<String> = paths.filter(|path| path.starts_with('/')).collect();
    let mut traits: BTreeSet<Traits> = matches().map(Match::build_traits).collect();
    // Requests that meet many conditions at once show the precedence among them.
    let headers: BTreeMap<_, _> = traits.iter().flat_map(|one| one.headers.clone()).collect();
    let query: BTreeMap<_, _> = traits.iter().flat_map(|one| one.query.clone()).collect();
    for method in ["GET", "POST", "PUT"].map(str::to_owned) {
        traits.insert(Traits {
            method,
            headers: headers.clone(),
            query: query.clone(),
        });
    }
    let mut probes = Vec::new();
    for (port, host) in ports
        .iter()
        .flat_map(|port| names.iter().map(move |host| (*port, host)))
    {
        for (path, traits) in paths
            .iter()
            .flat_map(|path| traits.iter().map(move |one| (path, one)))
        {
            probes.push(Request {
                port,
                host: host.clone(),
                path: path.clone(),
                traits: traits.clone(),
            });
        }
    }
    probes
}
