//! Judges the documents of each route with extensions: none is left over, the annotation records them, and no backend lies
//! outside of the route's authentication. The meaning of the documents is judged in `requests`.

use std::collections::BTreeSet;

use super::{
    super::{
        Judgement,
        snapshot::{World, text_map},
    },
    Installation, Tri,
    backends::UNRESOLVED,
    claims::{Claims, Outcome, Place, held},
    definitions,
    documents::{describe, find_route, judge_frame},
    interpreter::Api,
    platform::Platform,
    routes::{Apis, Parent, Route},
};

/// Begins the name of the annotation with a route's ids, under every controllerName.
const ANNOTATION: &str = "routewright.dev/tyk-apis";

/// The documents of one route in one Tyk.
struct Chain<'a> {
    platform: &'a Platform<'a>,
    claims: &'a Claims,
    index: usize,
    route: &'a Route<'a>,
    url: &'a str,
    apis: Vec<&'a Api<'a>>,
}

/// Judges the documents of every route of an installation.
pub(super) fn judge(
    world: &World<'_>,
    installation: &Installation<'_>,
    platform: &Platform<'_>,
    routes: &[Route<'_>],
    claims: &Claims,
    judgement: &mut Judgement,
) {
    let held = held(world, installation);
    let owned = held.iter().filter_map(|held| {
        let index = find_route(world, platform, routes, held, judgement)?;
        Some(((index, held.url.as_str()), Api::read(held)))
    });
    let owned: Vec<_> = owned.collect();
    for (index, url) in owned.iter().map(|(key, _)| *key).collect::<BTreeSet<_>>() {
        let apis = owned.iter().filter(|(key, _)| *key == (index, url));
        let (route, apis) = (&routes[index], apis.map(|(_, api)| api).collect());
        let chain = Chain {
            platform,
            claims,
            index,
            route,
            url,
            apis,
        };
        let has_left = |parent: &Parent<'_>| parent.apis == Apis::Stay && !chain.is_here(parent);
        if route.is_unknown(platform) || route.parents.iter().any(has_left) {
            judgement.skip("tyk: the documents of a route that the oracle does not know");
            continue;
        }
        chain.judge_leftovers(judgement);
        if !route.is_kept() {
            chain.judge_written(world, judgement);
        }
    }
}

impl Chain<'_> {
    fn is_here(&self, parent: &Parent<'_>) -> bool {
        let connection = self.platform.gateways[parent.gateway].connection.as_ref();
        connection.is_some_and(|connection| connection.url == self.url)
    }

    fn list_ids(&self) -> BTreeSet<String> {
        self.apis.iter().map(|api| api.id.to_owned()).collect()
    }

    /// Lists the ids that the annotations record, Tyk by Tyk.
    fn list_recorded(&self) -> Vec<BTreeSet<String>> {
        let annotations = text_map(self.route.object.0, "/metadata/annotations");
        let own = annotations
            .iter()
            .filter(|(name, _)| name.starts_with(ANNOTATION));
        own.flat_map(|(_, value)| value.split(';'))
            .filter_map(|part| part.split_once('='))
            .map(|(_, ids)| ids.split(',').map(|id| format!("gwapi-{id}")).collect())
            .collect()
    }

    /// Whether another document of the route leads to an API.
    fn is_reached(&self, api: &Api<'_>) -> bool {
        self.apis.iter().any(|other| {
            other.url().strip_prefix("tyk://") == Some(api.id)
                || other.list_versions().values().any(|id| id == api.id)
                || other.hops_to(api)
        })
    }

    /// Whether the route has a guard or a match that it has not lost at the port, host and path of a public API.
    fn is_wanted(&self, api: &Api<'_>) -> bool {
        let (route, host) = (self.route, &api.held.host);
        let path = api.find_folder();
        let path = path.as_deref();
        route
            .parents
            .iter()
            .filter(|parent| self.is_here(parent))
            .any(|parent| {
                let is_claimed = |path: String| {
                    let place = Place {
                        gateway: parent.gateway,
                        port: api.port,
                        host: host.clone(),
                        path,
                    };
                    matches!(
                        self.claims.outcome(self.index, &place),
                        Some(Outcome::Served | Outcome::Open)
                    )
                };
                let may_serve = parent.apis != Apis::Removed || self.claims.loses(self.index);
                let is_guard = route.list_guards(parent).iter().any(|(one, name)| {
                    one.valid != Tri::No
                        && (one.port, Some(*name), Some("/")) == (api.port, host.as_deref(), path)
                });
                let mut matches = route.list_rules(parent).flat_map(|rule| &rule.matches);
                (is_guard && may_serve)
                    || matches.any(|one| path.is_none_or(|path| one.path == path) && is_claimed(one.key()))
            })
    }

    fn has_idle_backend(&self) -> bool {
        let mut backends = self.route.rules.kept.iter().flat_map(|rule| rule.backends);
        backends.any(|backend| backend["weight"] == 0)
    }

    /// A public API belongs to a match or a guard, and some document leads to every other API.
    fn judge_leftovers(&self, judgement: &mut Judgement) {
        // Lenient: a kept route cannot replace a document that Tyk lost or never got.
        let may_have_gaps = self.route.is_kept() && !self.list_recorded().contains(&self.list_ids());
        for api in &self.apis {
            let is_hop = api.held.path.starts_with("/rw-");
            let (rule, fits, expected) = match api.is_internal || is_hop {
                true if may_have_gaps => {
                    judgement.skip("tyk: an internal API of a kept route that lacks documents");
                    continue;
                }
                // A leaf without a backend holds an id for keys, until its backend gets a weight.
                true if api.url() == UNRESOLVED && self.has_idle_backend() => continue,
                true => (
                    "tyk.chain.reached",
                    self.is_reached(api),
                    "a document that leads to it",
                ),
                false => (
                    "tyk.leftover",
                    self.is_wanted(api),
                    "a match or a guard at this place",
                ),
            };
            let expected = format!("{}: {expected}", self.route.object);
            judgement.check(rule, describe(api.held), fits, expected, "none");
        }
    }

    /// Judges a route whose documents are all up to date.
    fn judge_written(&self, world: &World<'_>, judgement: &mut Judgement) {
        let (object, ids, recorded) = (self.route.object, self.list_ids(), self.list_recorded());
        judgement.check(
            "tyk.chain.recorded",
            object,
            recorded.contains(&ids),
            format!("{ids:?}"),
            format!("{recorded:?}"),
        );
        let mut serving = self
            .route
            .parents
            .iter()
            .filter(|parent| parent.apis != Apis::Removed);
        let is_closed = serving.all(|parent| {
            definitions::has_authentication(world, object, self.platform.gateways[parent.gateway].object)
        });
        for api in &self.apis {
            judge_frame(self.route, api.held, &describe(api.held), judgement);
            let has_backend = api.url().starts_with("http") && api.url() != UNRESOLVED;
            if is_closed && has_backend && !self.apis.iter().any(|other| other.hops_to(api)) {
                let expected = format!("the authentication of {object}");
                judgement.check(
                    "tyk.chain.authentication",
                    describe(api.held),
                    api.has_authentication(),
                    expected,
                    "none",
                );
            }
        }
    }
}
