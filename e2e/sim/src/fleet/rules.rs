//! Judges the Pods of a fleet by the routes in the cluster, and by nothing that the operator decided.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde_json::Value;

use super::{MARKER, Pod, protocol_rules, protocol_steps::STRICT_PORT};
use crate::{oracle::Judgement, revivals::is_placeholder, world::World};

/// The operator knows of a change of the slice after this time.
const NOTICE: Duration = Duration::from_secs(10);

/// The owner of the Gateway's port APIs, as [`name_route`] names it.
const PORT_OWNER: &str = "HTTPRoute gateway:edge";

/// One route as the cluster last showed it.
struct SeenRoute {
    /// Its uid and generation; `None` once it is being deleted.
    revision: Option<String>,
    changed_at: Duration,
    /// What the cluster promises: the path that is served, or none for a route that is gone.
    promise: Option<BTreeSet<String>>,
    promised_at: Duration,
}

#[derive(Default)]
pub(super) struct RouteLog {
    /// By kind and name.
    routes: BTreeMap<String, SeenRoute>,
    /// The CA has been missing. A route's status then vouches only for the other port.
    has_lost_authority: bool,
    /// The uid of the CA's ConfigMap, which shows a loss between two looks.
    authority: Option<Value>,
}

fn list_routes(world: &World) -> Vec<Value> {
    ["HTTPRoute", "GRPCRoute"]
        .map(|kind| world.server.list(kind, ""))
        .concat()
}

/// Names a route, or the owner of an API.
fn name_route(kind: &Value, name: &Value) -> String {
    format!(
        "{} {}",
        kind.as_str().unwrap_or("HTTPRoute"),
        name.as_str().unwrap_or_default()
    )
}

fn find_condition<'a>(conditions: &'a Value, type_: &str) -> &'a Value {
    let mut all = conditions.as_array().into_iter().flatten();
    all.find(|one| one["type"] == type_).unwrap_or(&Value::Null)
}

fn is_accepted(route: &Value) -> bool {
    let accepted = find_condition(&route["status"]["parents"][0]["conditions"], "Accepted");
    accepted["status"] == "True" && accepted["observedGeneration"] == route["metadata"]["generation"]
}

fn list_wanted(world: &World, route: &Value) -> BTreeSet<String> {
    if protocol_rules::has_protocols(world) {
        return protocol_rules::list_wanted(route, protocol_rules::find_authority(world).is_some());
    }
    let path = route["spec"]["rules"][0]["matches"][0]["path"]["value"].as_str();
    path.map(str::to_owned).into_iter().collect()
}

/// Returns the listen paths of each route in a Pod.
fn list_served(loaded: &BTreeMap<String, Value>) -> BTreeMap<String, BTreeSet<String>> {
    let mut served = BTreeMap::<_, BTreeSet<_>>::new();
    // No request reaches a placeholder.
    for (_, api) in loaded
        .iter()
        .filter(|(id, api)| id.starts_with("gwapi-") && !is_placeholder(api))
    {
        let owner = &api["x-routewright-owner"]["route"];
        let path = api["x-tyk-api-gateway"]["server"]["listenPath"]["value"].as_str();
        let paths = served
            .entry(name_route(&owner["kind"], &owner["name"]))
            .or_default();
        paths.extend(protocol_rules::describe_api(api).or(path.map(str::to_owned)));
    }
    served
}

impl RouteLog {
    pub(super) fn observe(&mut self, world: &World) {
        let (now, routes) = (world.now(), list_routes(world));
        let authority = world
            .server
            .get("ConfigMap", "tyk", "clients")
            .map(|map| map["metadata"]["uid"].clone());
        self.authority = self.authority.take().or(authority.clone());
        self.has_lost_authority |= !routes.is_empty() && (authority.is_none() || authority != self.authority);
        let name_of = |route: &Value| name_route(&route["kind"], &route["metadata"]["name"]);
        let live: BTreeMap<String, &Value> = routes.iter().map(|route| (name_of(route), route)).collect();
        let names: BTreeSet<String> = self.routes.keys().chain(live.keys()).cloned().collect();
        for name in names {
            let route = live.get(&name);
            // No operator has written anything for a route without its finalizer, so the last promise of that name holds.
            // A route that has lost to its rival has given its finalizer back.
            let is_untouched = |route: &&Value| {
                route["metadata"]["finalizers"][0].is_null()
                    && protocol_rules::find_rival(route, &routes).is_none()
            };
            if route.is_some_and(is_untouched) {
                continue;
            }
            let staying = route.filter(|route| route["metadata"]["deletionTimestamp"].is_null());
            let revision = staying
                .map(|route| format!("{} {}", route["metadata"]["uid"], route["metadata"]["generation"]));
            let promise = match route {
                None => Some(BTreeSet::new()),
                Some(_) => staying
                    // A rival of the same second may come first although it came later.
                    .filter(|route| {
                        is_accepted(route)
                            && protocol_rules::find_rival(route, &routes)
                                .is_none_or(|[own, other]| own != other)
                    })
                    .map(|route| list_wanted(world, route)),
            };
            let old = self.routes.get(&name).filter(|old| old.revision == revision);
            // Only an invalid context gives this reason here, and a context withdraws nothing.
            let is_held = staying.is_some_and(|route| {
                find_condition(&route["status"]["parents"][0]["conditions"], "Accepted")["reason"]
                    == "NoMatchingParent"
                    && protocol_rules::find_rival(route, &routes).is_none()
            });
            let promise = promise.or_else(|| old.filter(|_| is_held)?.promise.clone());
            let seen = SeenRoute {
                changed_at: old.map_or(now, |old| old.changed_at),
                promised_at: old
                    .filter(|old| old.promise == promise)
                    .map_or(now, |old| old.promised_at),
                revision,
                promise,
            };
            self.routes.insert(name, seen);
        }
    }

    fn judge(
        &self,
        world: &World,
        rule: &'static str,
        pod: &Pod,
        loaded: &BTreeMap<String, Value>,
        binds: impl Fn(&SeenRoute) -> bool,
    ) {
        let served = list_served(loaded);
        let mut unrevived = loaded.clone();
        unrevived.retain(|id, _| !pod.site.is_revived(id));
        let unrevived = list_served(&unrevived);
        for (name, route) in self.routes.iter().filter(|(_, route)| binds(route)) {
            let found = served.get(name.as_str()).cloned().unwrap_or_default();
            let counts =
                |api: &String| !(self.has_lost_authority && api.starts_with(&STRICT_PORT.to_string()));
            let unexcused = unrevived.get(name.as_str()).cloned().unwrap_or_default();
            let is_broken = |promise: &&BTreeSet<String>| {
                promise
                    .difference(&found)
                    .chain(unexcused.difference(promise))
                    .any(counts)
            };
            if let Some(promise) = route.promise.as_ref().filter(is_broken) {
                let detail = format!("{} serves {found:?} of {name}, and not {promise:?}", pod.name);
                world.judge.violated(rule, detail);
            }
        }
    }

    /// A Pod that passes its probe for the first time has every route that was accepted before the Pod began. One that
    /// never hung or restarted has every accepted route.
    pub(super) fn judge_first_probe(&self, world: &World, pod: &Pod, loaded: &BTreeMap<String, Value>) {
        let has_ports = list_served(loaded).get(PORT_OWNER) == Some(&protocol_rules::list_port_apis(world));
        let was_promised =
            |route: &SeenRoute| route.promised_at < pod.born_at && route.promise.iter().flatten().count() > 0;
        if protocol_rules::has_protocols(world)
            && !self.has_lost_authority
            && self.routes.values().any(was_promised)
            && !has_ports
        {
            world.judge.violated(
                "fleet.marker",
                format!("{} is ready without its port APIs", pod.name),
            );
        }
        self.judge(world, "fleet.marker", pod, loaded, |route| {
            route.promised_at < pod.born_at || !pod.was_troubled
        });
    }

    /// A Pod that has been ready since before a change serves it once the route is accepted, or gone.
    pub(super) fn judge_ready_pod(&self, world: &World, pod: &Pod, loaded: &BTreeMap<String, Value>) {
        if let Some(since) = pod.ready_since.filter(|_| pod.leaves.is_none()) {
            self.judge(world, "fleet.ready", pod, loaded, |route| {
                since + NOTICE <= route.changed_at
            });
        }
    }
}

/// Judges the statuses of the routes. Returns the APIs that each accepted route needs.
fn judge_routes(world: &World, judgement: &mut Judgement) -> BTreeMap<String, BTreeSet<String>> {
    let (routes, mut wanted) = (list_routes(world), BTreeMap::new());
    for route in &routes {
        let name = name_route(&route["kind"], &route["metadata"]["name"]);
        let rival = protocol_rules::find_rival(route, &routes);
        if rival.is_some_and(|[own, other]| {
            (own, route["kind"] == "GRPCRoute") > (other, route["kind"] != "GRPCRoute")
        }) {
            let accepted = find_condition(&route["status"]["parents"][0]["conditions"], "Accepted");
            judgement.check(
                "fleet.rivals",
                &name,
                accepted["reason"] == "HostnameConflict",
                "HostnameConflict",
                accepted,
            );
        } else {
            judgement.check(
                "fleet.accepted",
                &name,
                is_accepted(route),
                "Accepted=True",
                &route["status"],
            );
            wanted.insert(name, list_wanted(world, route));
        }
    }
    if protocol_rules::has_protocols(world) {
        wanted.insert(PORT_OWNER.to_owned(), protocol_rules::list_port_apis(world));
    }
    wanted
}

/// Judges a quiet world: every Pod is ready and has exactly the routes, and the statuses say so.
pub fn judge_end(world: &World) -> Judgement {
    let mut judgement = Judgement::default();
    let (Some(fleet), Some(gateway)) = (&world.fleet, world.server.get("Gateway", "tyk", "edge")) else {
        return judgement;
    };
    let wanted = judge_routes(world, &mut judgement);
    let in_sync = find_condition(&gateway["status"]["conditions"], "routewright.dev/ReplicasInSync");
    let is_shown = fleet.has_marker || fleet.pods.len() > 1;
    for pod in &fleet.pods {
        let loaded = pod.site.handle.loaded();
        let served = list_served(&loaded);
        judgement.check(
            "fleet.routes",
            &pod.name,
            served == wanted,
            format!("{wanted:?}"),
            format!("{served:?}"),
        );
        protocol_rules::judge_end(world, pod, &loaded, &mut judgement);
        let has_marker = loaded.contains_key(MARKER);
        judgement.check(
            "fleet.marked",
            &pod.name,
            has_marker == fleet.has_marker,
            fleet.has_marker,
            has_marker,
        );
        let text = format!("{} is in sync", pod.name);
        let is_named =
            in_sync["status"] == "True" && in_sync["message"].as_str().is_some_and(|m| m.contains(&text));
        let is_right = if is_shown { is_named } else { in_sync.is_null() };
        judgement.check("fleet.condition", &pod.name, is_right, text, in_sync);
    }
    judgement
}
